"""Copies the files that a package's wheel left out, from the source directory in the first argument."""

import filecmp
import shutil
import sys
import sysconfig
from pathlib import Path

installed = Path(sysconfig.get_path("platlib"))
for base in (Path(sys.argv[1]), Path(sys.argv[1], "src")):
    for directory in base.glob("*/"):
        pairs = [(file, installed / file.relative_to(base)) for file in directory.rglob("*") if file.is_file()]
        # A directory such as `tests` may only share its name with an installed package.
        if any(file.suffix == ".py" and copy.is_file() and filecmp.cmp(file, copy, shallow=False) for file, copy in pairs):
            for file, copy in pairs:
                if not copy.exists():
                    copy.parent.mkdir(parents=True, exist_ok=True)
                    shutil.copyfile(file, copy)
