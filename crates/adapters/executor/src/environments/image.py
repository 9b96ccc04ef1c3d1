"""Runs with the Python of a container image, and layers a virtual environment over that image's packages.

describe FILE: writes what the node needs to know about this Python.
create ENVIRONMENT: creates an environment that also sees the image's packages.
finish FILE: run by the environment's Python; adds the image's commands, and lists the packages that were added.
"""

import hashlib
import importlib.util
import json
import os
import platform
import site
import sys
import sysconfig
import venv
from importlib import metadata
from pathlib import Path
from typing import Iterable, List

# The image's own commands start the image's Python, which does not see the environment.
COMMAND = """#!{python}
import sys
from importlib.metadata import EntryPoint
if __name__ == "__main__":
    sys.exit(EntryPoint({name!r}, {value!r}, "console_scripts").load()())
"""


def listed(distributions: Iterable[metadata.Distribution]) -> List[str]:
    return sorted({one.metadata["Name"] + " " + one.version for one in distributions if one.metadata["Name"]})


def describe(target: Path) -> None:
    image = {
        "packages": hashlib.sha256(repr(listed(metadata.distributions())).encode()).hexdigest(),
        "path": os.environ.get("PATH", ""),
        "python_path": os.environ.get("PYTHONPATH", ""),
    }
    answer = {"executable": sys.executable, "version": platform.python_version(), "platform": platform.platform(), "image": image}
    target.write_text(json.dumps(answer))


def create(environment: Path) -> None:
    has_pip = importlib.util.find_spec("pip") is not None
    if not has_pip and importlib.util.find_spec("ensurepip") is None:
        sys.exit("the image's Python has no pip, so no packages can be added to it")
    venv.create(environment, symlinks=True, with_pip=not has_pip)
    # `system_site_packages` would skip the image's packages if they are in a virtual environment themselves.
    lines = [f"import site; site.addsitedir({directory!r})\n" for directory in site.getsitepackages()]
    # Python reads these files in the order of their names, and the job's own project must come first.
    (next(environment.glob("lib/*/site-packages")) / "zz-muster-image.pth").write_text("".join(lines))


def finish(target: Path) -> None:
    for distribution in metadata.distributions():
        for entry in distribution.entry_points:
            command = Path(sys.prefix, "bin", entry.name)
            if entry.group == "console_scripts" and "/" not in entry.name and not command.exists():
                command.write_text(COMMAND.format(python=sys.executable, name=entry.name, value=entry.value))
                command.chmod(0o755)
    target.write_text("\n".join(listed(metadata.distributions(path=[sysconfig.get_path("purelib")]))))


{"describe": describe, "create": create, "finish": finish}[sys.argv[1]](Path(sys.argv[2]))
