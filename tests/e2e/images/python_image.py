"""Copies this Python into the directory argv[1], as the root of an image with one package, `base`, and its command."""

import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

root = Path(sys.argv[1])


def inside(path):
    target = root / Path(path).relative_to("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    return target


for name in ["bin", "dev", "etc", "proc", "sys", "tmp", "var/tmp"]:
    (root / name).mkdir(parents=True)
unused = shutil.ignore_patterns("test", "site-packages", "config-*", "idlelib", "tkinter", "_tkinter*", "*.opt-?.pyc")
library, python = Path(sysconfig.get_path("stdlib")), Path(sys.executable).resolve()
shutil.copytree(library, inside(library), ignore=unused)
shutil.copy(python, inside(python))
for wheel in Path("/usr/share/python-wheels").glob("*.whl"):
    shutil.copy(wheel, inside(wheel))
needed = subprocess.run(["ldd", python, *inside(library).glob("lib-dynload/*.so")], capture_output=True, text=True).stdout
for shared in {*re.findall(r"(/\S+) \(0x", needed), *map(str, Path("/lib").glob("*/lib[dgmprsu]*.so.[0-6]"))}:
    if re.search(r"lib(dl|gcc_s|m|pthread|rt|stdc\+\+|util)\.so", shared) or shared in needed:
        shutil.copy(shared, inside(shared))
shutil.copy(shutil.which("busybox"), root / "bin")
for name in ["sh", "touch", "uname", "cat"]:
    (root / "bin" / name).symlink_to("busybox")
(root / "bin/python3").symlink_to(python)

site = inside(Path(sysconfig.get_path("purelib"), "base.py")).parent
(site / "base.py").write_text("def main():\n    import tiny\n    print('base with', tiny.version)\n")
(site / "base-7.dist-info").mkdir()
(site / "base-7.dist-info/METADATA").write_text("Metadata-Version: 2.1\nName: base\nVersion: 7\n")
(site / "base-7.dist-info/entry_points.txt").write_text("[console_scripts]\nbase-run = base:main\n")
