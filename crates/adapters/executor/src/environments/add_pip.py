"""Gives an environment that uv created the pip of its Python, so that a job's `pip` does not describe the node's packages.

pip runs from its wheel, which needs neither an index nor time to install.
"""

from __future__ import annotations

import importlib.util
import shutil
import sys
import sysconfig
from pathlib import Path

LAUNCHER = '#!/bin/sh\nexec "${0%/*}/python" -m pip "$@"\n'


def copy_pip(place: Path) -> Path | None:
    """Returns the entry for `sys.path`. Debian's Python may have pip only as a package."""
    bundled = Path(sysconfig.get_path("stdlib"), "ensurepip", "_bundled")
    for directory in (bundled, Path(sysconfig.get_config_var("WHEEL_PKG_DIR") or "/usr/share/python-wheels")):
        for wheel in directory.glob("pip-*.whl"):
            place.mkdir()
            return Path(shutil.copy(wheel, place))
    package = Path(sys.base_prefix, "lib/python3/dist-packages/pip")
    if package.is_dir():
        shutil.copytree(package, place / "pip")
        return place
    return None


def main() -> None:
    if importlib.util.find_spec("pip"):
        return
    entry = copy_pip(Path(sys.prefix, "muster-pip"))
    if entry is None:
        return
    Path(sysconfig.get_path("purelib"), "muster-pip.pth").write_text(f"{entry}\n", encoding="utf-8")
    for name in ("pip", "pip3", f"pip3.{sys.version_info[1]}"):
        launcher = Path(sysconfig.get_path("scripts"), name)
        launcher.write_text(LAUNCHER, encoding="utf-8")
        launcher.chmod(0o755)


main()
