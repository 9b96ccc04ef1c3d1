"""Starts a ClearML task as a muster job: checks out its commit, applies its diff and runs its script."""

from __future__ import annotations

import json
import os
import shlex
import ssl
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent


def run(*command: str) -> None:
    if subprocess.run(command, cwd=ROOT, env={**os.environ, "GIT_TERMINAL_PROMPT": "0"}).returncode != 0:
        sys.exit(f"muster: cannot prepare the ClearML task: `{' '.join(command[:4])}` failed")


def check_out(task: dict[str, Any]) -> None:
    """Uses `init` and `fetch`, because the directory already holds this file and any earlier attempt's outputs."""
    run("git", "init", "--quiet", f"--separate-git-dir={tempfile.mkdtemp()}")
    run("git", "remote", "add", "--", "origin", task["repository"])
    run("git", "fetch", "--quiet", "--tags", "origin", "+HEAD:refs/remotes/origin/HEAD", "+refs/heads/*:refs/remotes/origin/*")
    branch = task["branch"] or "HEAD"
    revision = task["version_num"] or task["tag"] or (branch if branch.startswith("origin/") else f"origin/{branch}")
    run("git", "checkout", "--quiet", "--force", "--detach", f"{revision}^{{commit}}", "--")
    run("git", "submodule", "--quiet", "update", "--init", "--recursive")
    diff = HERE / "changes.diff"
    if diff.exists():
        # The SDK strips the last newline, which git needs.
        patch = Path(tempfile.mkdtemp()) / "changes.diff"
        patch.write_bytes(diff.read_bytes() + b"\n")
        run("git", "apply", "--unidiff-zero", "--whitespace=nowarn", str(patch))
    source = HERE / "script"
    if source.exists():
        script = ROOT / task["working_dir"].lstrip("/") / task["entry_point"].lstrip("/")
        script.parent.mkdir(parents=True, exist_ok=True)
        script.write_bytes(source.read_bytes())


def task_of_this_job(original: str) -> str:
    if "CLEARML_API_HOST" not in os.environ:
        sys.exit("muster: a ClearML task needs a node with an HTTP port (api_address)")
    request = urllib.request.Request(
        os.environ["CLEARML_API_HOST"] + "/tasks.adopt",
        json.dumps({"task": original}).encode(),
        {"Authorization": "Bearer " + os.environ["CLEARML_API_SECRET_KEY"]},
    )
    # The address is this machine's own, which its certificate need not name.
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(request) as response:
        return str(json.load(response)["data"]["id"])


def main() -> None:
    task = json.loads((HERE / "task.json").read_text())
    if task["repository"]:
        check_out(task)
    paths = [str(ROOT)]
    if task["install_from_repository"] and (ROOT / "requirements.txt").exists():
        paths.append(tempfile.mkdtemp())
        run(sys.executable, "-m", "pip", "install", "--quiet", "--target", paths[-1], "-r", "requirements.txt")
    os.environ["PYTHONPATH"] = os.pathsep.join(paths + [path for path in [os.environ.get("PYTHONPATH")] if path])
    os.environ.update(CLEARML_TASK_ID=task_of_this_job(task["task"]), CLEARML_LOG_TASK_TO_BACKEND="0")
    os.chdir(ROOT / task["working_dir"].lstrip("/"))
    entry_point = task["entry_point"]
    arguments = [entry_point] if Path(entry_point).exists() else shlex.split(entry_point)
    program = task["binary"] if task["binary"].endswith("sh") else sys.executable
    os.execvp(program, [program, *arguments])


if __name__ == "__main__":
    main()
