"""Gives an environment that uv created the pip of its Python, so that a job's `pip` does not describe the node's packages.

pip runs from an archive, which needs neither an index nor time to install. It has no metadata, so no list of packages has it.
"""

from __future__ import annotations

import importlib.util
import shutil
import sys
import sysconfig
import zipfile
from pathlib import Path

# The environment is shared, so what a job installs goes into the prefix of its attempt.
LAUNCHER = """#!/bin/sh
case " $* " in
*" --target"* | *" -t"* | *" --user "*) ;;
*) export PIP_PREFIX="${PIP_PREFIX:-${MUSTER_PROJECT_PREFIX-}}" ;;
esac
exec "${0%/*}/python" -m pip "$@"
"""
# That prefix comes directly before the packages of the environment.
HOOK = (
    "import os, site, sys; prefix = os.environ.get('MUSTER_PROJECT_PREFIX'); own = '%s/{0}' % prefix; "
    "shared = os.path.join(sys.prefix, '{0}'); at = sys.path.index(shared) if shared in sys.path else len(sys.path); "
    "prefix and own not in sys.path and (sys.path.insert(at, own), site.addsitedir(own))\n"
)


def copy_pip(place: Path) -> Path | None:
    """Returns the entry for `sys.path`. Debian's Python may have pip only as a package."""
    bundled = Path(sysconfig.get_path("stdlib"), "ensurepip", "_bundled")
    for directory in (bundled, Path(sysconfig.get_config_var("WHEEL_PKG_DIR") or "/usr/share/python-wheels")):
        for wheel in directory.glob("pip-*.whl"):
            archive = place.with_suffix(".zip")
            with zipfile.ZipFile(wheel) as source, zipfile.ZipFile(archive, "w") as copy:
                for name in source.namelist():
                    if name.startswith("pip/"):
                        copy.writestr(name, source.read(name))
            return archive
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
    site = Path(sysconfig.get_path("purelib"))
    hook = HOOK.format(site.relative_to(sys.prefix))
    (site / "muster-pip.pth").write_text(f"{entry}\n{hook}", encoding="utf-8")
    for name in ("pip", "pip3", f"pip3.{sys.version_info[1]}"):
        launcher = Path(sysconfig.get_path("scripts"), name)
        launcher.write_text(LAUNCHER, encoding="utf-8")
        launcher.chmod(0o755)


main()
