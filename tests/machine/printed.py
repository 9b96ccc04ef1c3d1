"""The commands in the code blocks of the README and the deployment guide."""

from __future__ import annotations

import re
from pathlib import Path

DOCUMENTS = ("README.md", "deploy/README.md")

# The start of a command, or the heading of its section -> why this stage does not run it.
SKIPPED = {
    "apt-get install build-essential": "a build from source takes hours under emulation",
    "cargo ": "a build from source takes hours under emulation; the gate runs it",
    "deploy/packaging/build": "the stage `packages` runs it",
    "## Amazon EC2": "it needs the AWS SDK and EC2's API; the stage `packages` runs it against moto",
}


class Printed:
    def __init__(self, checkout: Path) -> None:
        self.commands: set[str] = set()
        self.used: set[str] = set()
        for document in DOCUMENTS:
            heading, in_block = "", False
            for line in (checkout / document).read_text().replace("\\\n", "").splitlines():
                if line.startswith("```"):
                    in_block = not in_block
                elif not in_block:
                    heading = line if line.startswith("## ") else heading
                elif line and heading not in SKIPPED and not line.startswith(tuple(SKIPPED)):
                    self.commands.add(re.sub(r"\s+# .*", "", line))

    def __call__(self, pattern: str, placeholders: dict[str, str] | None = None) -> str:
        """Returns the one command that starts with a regular expression, without its prompt."""
        found = [command for command in self.commands if re.match(pattern, command)]
        assert len(found) == 1, f"{pattern!r} must match one printed command, but matches {found}"
        self.used.add(found[0])
        command = re.sub(r"^\w+\$ ", "", found[0])
        for placeholder, value in (placeholders or {}).items():
            assert placeholder in command, f"{command} has no {placeholder}"
            command = command.replace(placeholder, value)
        return command

    def check_all_were_run(self) -> None:
        missed = sorted(self.commands - self.used)
        assert not missed, "run these printed commands, or add them to SKIPPED:\n" + "\n".join(missed)
