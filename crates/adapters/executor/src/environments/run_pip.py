"""Runs pip. A Python without it, such as Debian's with only python3-venv, still has the wheel for virtual environments."""

import glob
import importlib.util
import os
import runpy
import sys
import sysconfig

if importlib.util.find_spec("pip") is None:
    bundled = os.path.join(sysconfig.get_path("stdlib"), "ensurepip", "_bundled")
    directories = [sysconfig.get_config_var("WHEEL_PKG_DIR") or "/usr/share/python-wheels", bundled]
    wheels = [wheel for directory in directories for wheel in glob.glob(os.path.join(directory, "pip-*.whl"))]
    if not wheels:
        sys.exit("Python has neither pip nor ensurepip: install python3-venv")
    sys.path.insert(0, wheels[0])
runpy.run_module("pip", run_name="__main__", alter_sys=True)
