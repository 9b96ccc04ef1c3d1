"""Moves the packages that came from the source tree out of a freshly built, shared environment.

Arguments: the root of the tree, the list to write, and the command that uninstalls packages.
Each attempt installs the listed packages again from its own code, into a prefix that a .pth file adds to sys.path.
"""

from __future__ import annotations

import json
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

HOOK = "".join(
    "import os, site, sys; prefix = os.environ.get('MUSTER_PROJECT_PREFIX'); "
    f"prefix and site.addsitedir('%s/{lib}/python%d.%d/site-packages' % (prefix, *sys.version_info[:2]))\n"
    for lib in ("lib", "lib64")
)


def installed_from_paths(site: Path) -> Iterator[tuple[str, Path, bool]]:
    """Yields the name, the origin and whether the installation is editable."""
    for record in sorted(site.glob("*.dist-info/direct_url.json")):
        origin = json.loads(record.read_text(encoding="utf-8"))
        url = urlsplit(origin["url"])
        if url.scheme == "file":
            path = Path(unquote(url.path), origin.get("subdirectory", ""))
            yield record.parent.name.split("-")[0], path, origin.get("dir_info", {}).get("editable", False)
    # Older versions of pip run `setup.py develop` instead.
    for link in sorted(site.glob("*.egg-link")):
        yield link.stem, Path(*link.read_text(encoding="utf-8").splitlines()), True


def main(root: Path, listing: Path, uninstall: list[str]) -> None:
    site = Path(sysconfig.get_path("purelib"))
    names, lines = [], []
    for name, origin, editable in installed_from_paths(site):
        path = origin.resolve()
        if path == root or root in path.parents:
            names.append(name)
            relative = f"./{path.relative_to(root)}"
            if editable and quote(relative) != relative:
                # pip and uv agree on no way to quote a path, but both take a URL.
                relative = f"file:{quote(relative)}"
            lines.append(f"-e {relative}\n" if editable else f"{relative}\n")
    listing.write_text("".join(lines), encoding="utf-8")
    (site / "muster-project.pth").write_text(HOOK, encoding="utf-8")
    if names:
        subprocess.run(uninstall + names, check=True)


main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]), sys.argv[3:])
