"""Runs `uv pip install`, and repeats it where uv refuses packages that work for the submitter.

Arguments: `complete` if the requirements list a whole environment, or else `partial`; then the command.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path


def main() -> int:
    scope, *command = sys.argv[1:]
    with tempfile.TemporaryDirectory() as scratch:
        lists = [Path(path).read_bytes() for option, path in zip(command, command[1:]) if option == "--requirement"]
        replaced = re.findall(rb"# muster-replaces (\S+)", b"\n".join(lists))
        if replaced:
            # A marker that never holds removes a dependency, in every version of uv.
            Path(scratch, "overrides.txt").write_bytes(b"".join(name + b'; sys_platform == "never"\n' for name in replaced))
            command += ["--override", Path(scratch, "overrides.txt").as_uri()]

        constraints = Path(scratch, "constraints.txt")
        constraints.write_text("setuptools<81\n")
        remedies = {
            b"No module named 'pkg_resources'": (
                "with an older setuptools, which has pkg_resources",
                ["--build-constraint", constraints.as_uri()],
            )
        }
        if scope == "complete":
            remedies[b"No solution found"] = ("with exactly the submitter's versions, whatever they require", ["--no-deps"])

        while True:
            error = None
            with subprocess.Popen(command, stderr=subprocess.PIPE) as uv:
                for line in uv.stderr or ():
                    sys.stderr.buffer.write(line)
                    sys.stderr.buffer.flush()
                    error = next((text for text in remedies if text in line), error)
            if uv.returncode == 0 or error is None:
                return uv.returncode
            how, options = remedies.pop(error)
            print("retrying", how, file=sys.stderr, flush=True)
            command += options


sys.exit(main())
