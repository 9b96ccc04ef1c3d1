"""What the steps share: two workstations, their network and the printed commands."""

from __future__ import annotations

import os
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import mirror
import network
from guest import Guest, wait_for
from printed import Printed

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parent.parent


class Lab:
    def __init__(self, image: Path, work: Path, cleanup: ExitStack) -> None:
        self.image, self.work, self.cleanup = image, work, cleanup
        self.served = work / "served"
        self.printed = Printed(CHECKOUT)
        network.create(work, cleanup)
        mirror.start(image, self.served, cleanup)
        self.gpu1 = Guest("gpu1", image, work, cleanup)
        self.gpu2 = Guest("gpu2", image, work, cleanup)
        self.pack_projects()

    def pack_projects(self) -> None:
        """Locks the test project, and gives examples/digits the same dependencies."""
        project, digits = self.work / "project", self.work / "digits"
        shutil.copytree(HERE / "project", project)
        shutil.copytree(CHECKOUT / "examples/digits", digits, ignore=shutil.ignore_patterns("model.json"))
        lock = ["uv", "lock", "--quiet", "--no-config", "--no-cache", "--default-index", f"{mirror.URL}/simple"]
        subprocess.run(lock, cwd=project, env={"PATH": os.environ["PATH"]}, check=True)
        for name in ("pyproject.toml", "uv.lock"):
            shutil.copy(project / name, digits)
        subprocess.run(["tar", "-cf", self.served / "projects.tar", "project", "digits"], cwd=self.work, check=True)

    def wait_for_state(self, experiment: str, state: str) -> Any:
        """Returns the experiment as `show` prints it. Fails as soon as it ends in another state."""

        def probe() -> Any:
            shown = self.gpu1.json(f"muster show {experiment}")
            now = shown["summary"]["state"]
            if now != state and now in ("finished", "failed", "stopped"):
                self.gpu1.run(f"muster why {experiment}; muster logs {experiment}")
                raise AssertionError(f"{experiment} is {now}, not {state}")
            return shown if now == state else None

        return wait_for(f"{experiment} to be {state}", probe)

    def save_journals(self) -> None:
        for guest in (self.gpu1, self.gpu2):
            (self.work / f"{guest.name}.journal").write_text(guest.attempt("sudo journalctl --no-pager").stdout)
