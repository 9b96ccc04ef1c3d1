"""Moves some entries of the output of `uv export` to a second requirements file.

Arguments: the exported file, the file to write, and the `name==version` of each entry to move.
"""

from __future__ import annotations

import sys
from pathlib import Path


def main(exported: Path, moved: Path, pins: list[str]) -> None:
    entries: dict[Path, list[str]] = {exported: [], moved: []}
    for line in exported.read_text(encoding="utf-8").replace("\\\n", "").splitlines(keepends=True):
        words = line.replace(";", " ").split()
        entries[moved if words and words[0] in pins else exported].append(line)
    for path, lines in entries.items():
        path.write_text("".join(lines), encoding="utf-8")


main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:])
