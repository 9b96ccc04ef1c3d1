"""Starts a ClearML task as a muster job: checks out its commit, applies its diff, and runs its script until the task ends."""

from __future__ import annotations

import http.client
import json
import os
import re
import shlex
import shutil
import signal
import site
import ssl
import subprocess
import sys
import tempfile
import threading
import urllib.request
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent
# The node reads this list, and keeps what is on it out of the job's outputs and metrics. While it is empty, the node waits.
CHECKOUT_LIST = HERE / "checkout.json"
POLL_SECONDS = 5
# SIGSTKFLT, with which the node asks Python processes for their stacks.
STACK_DUMP_SIGNAL = 16
OPTIONAL_FILE = "# -r requirements.txt"
PASSWORD_HELPER = '!f() { printf "username=%s\\npassword=%s\\n" "$CLEARML_AGENT_GIT_USER" "$CLEARML_AGENT_GIT_PASS"; }; f'
LIST_PACKAGES = """import importlib.metadata as m, site
print(*sorted({d.metadata['Name'] + '==' + d.version for d in m.distributions(path=site.getsitepackages())}), sep='\\n')"""


def run(*command: str, remedy: str = "") -> str:
    done = subprocess.run(command, cwd=ROOT, env={**os.environ, "GIT_TERMINAL_PROMPT": "0"}, stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}muster: cannot prepare the ClearML task: " + (remedy or f"`{' '.join(command[:4])}` failed"))
    return done.stdout.strip()


def login_options(repository: str) -> list[str]:
    """Gives the agent's git variables to one host only. As with the agent, a password turns SSH addresses into HTTPS."""
    address = re.match(r"(?:(https?)://|ssh://)?(?:[^@/]+@)?([^:/]+)(:\d+(?=/))?[:/]", repository)
    if not address or not os.environ.get("CLEARML_AGENT_GIT_PASS"):
        return []
    scheme, host, port = address.groups()
    if os.environ.get("CLEARML_AGENT_GIT_HOST", host).split(":")[0] not in ("", host):
        return []
    origin = f"{scheme}://{host}{port or ''}" if scheme else f"https://{host}"
    rewrites = [f"url.{origin}/.insteadOf={prefix}" for prefix in (f"git@{host}:", f"ssh://git@{host}{port or ''}/")]
    return [word for setting in [f"credential.{origin}.helper={PASSWORD_HELPER}", *rewrites] for word in ("-c", setting)]


def check_out(task: dict[str, str]) -> str:
    """Returns the commit. Uses `init` and `fetch`, because the directory already holds this file and any earlier outputs."""
    if not shutil.which("git"):
        sys.exit("muster: the ClearML task needs git, which its machine or image lacks")
    login = login_options(task["repository"])
    run("git", "init", "--quiet", f"--separate-git-dir={tempfile.mkdtemp()}")
    run("git", "remote", "add", "--", "origin", task["repository"])
    branch = task["branch"] or "HEAD"
    revision = task["version_num"] or task["tag"] or (branch if branch.startswith("origin/") else f"origin/{branch}")
    branches = ["+refs/heads/*:refs/remotes/origin/*"]
    # The HEAD of a bare repository may name a branch that was never pushed.
    if revision == "origin/HEAD":
        branches.append("+HEAD:refs/remotes/origin/HEAD")
    remedy = "`git fetch` failed; `muster queue inputs` can give tasks CLEARML_AGENT_GIT_USER and CLEARML_AGENT_GIT_PASS"
    run("git", *login, "fetch", "--quiet", "--tags", "origin", *branches, remedy=remedy)
    # As in `git checkout`, the branch may be a tag.
    if revision == f"origin/{branch}" and not run("git", "for-each-ref", f"refs/remotes/{revision}"):
        revision = branch
    remedy = f"the repository has no {revision}: push it"
    commit = run("git", "rev-parse", "--quiet", "--verify", "--end-of-options", f"{revision}^{{commit}}", remedy=remedy)
    run("git", "checkout", "--quiet", "--force", "--detach", commit, "--")
    run("git", *login, "submodule", "--quiet", "update", "--init", "--recursive", remedy="its submodules cannot be fetched")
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
    return commit


def install(requirements: str, versions: str) -> str | None:
    """Installs requirements that name files of the checkout. Returns the new interpreter, or None if there is nothing to add."""
    if requirements.startswith(OPTIONAL_FILE):
        if not (ROOT / "requirements.txt").exists():
            return None
        requirements = requirements.lstrip("# ")
    environment = Path(tempfile.mkdtemp())
    python = str(environment / "bin" / "python")
    run(sys.executable, "-m", "venv", "--without-pip", str(environment))
    for layer in Path(site.getsitepackages()[0]).glob("*muster-image.pth"):
        shutil.copy(layer, next(environment.glob("lib/*/site-packages")))
    (environment / "versions.txt").write_text(versions)
    # Paths in the list are relative to its own directory.
    with tempfile.NamedTemporaryFile("w", dir=ROOT, suffix=".txt") as listed:
        listed.write(requirements)
        listed.flush()
        arguments = ["--quiet", "--disable-pip-version-check", "-r", listed.name, "-c", str(environment / "versions.txt")]
        run(sys.executable, "-m", "pip", "--python", python, "install", *arguments, remedy="its packages cannot be installed")
    os.environ.update(VIRTUAL_ENV=str(environment), PATH=f"{environment}/bin{os.pathsep}{os.environ['PATH']}")
    return python


def list_tree() -> set[tuple[str, int, int, int, str | None]]:
    """The path, inode, modification time, size and link target of each entry."""
    entries = set()
    for directory, directories, files in os.walk(ROOT):
        for path in (Path(directory, name) for name in directories + files):
            status, target = path.lstat(), os.readlink(path) if path.is_symlink() else None
            if str(path).isprintable():
                entries.add((str(path.relative_to(ROOT)), status.st_ino, status.st_mtime_ns, status.st_size, target))
    return entries


def call(endpoint: str, **body: object) -> dict[str, Any]:
    if "CLEARML_API_HOST" not in os.environ:
        sys.exit("muster: a ClearML task needs a node with an HTTP port (api_address)")
    request = urllib.request.Request(
        os.environ["CLEARML_API_HOST"] + "/" + endpoint,
        json.dumps(body).encode(),
        {"Authorization": "Bearer " + os.environ["CLEARML_API_SECRET_KEY"]},
    )
    # The address is this machine's own, which its certificate need not name.
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(request, timeout=120) as response:
        return dict(json.load(response)["data"])


def prepare(task: dict[str, str]) -> list[str]:
    """Returns the command."""
    own = call("tasks.adopt", task=task["task"])
    os.environ.update(CLEARML_TASK_ID=own["id"], CLEARML_LOG_TASK_TO_BACKEND="0")
    commit = check_out({**task, "version_num": task["version_num"] or own["commit"]}) if task["repository"] else None
    python = install(task["requirements"], own["installed"]) if task["requirements"] else None
    installed = python and run(python, "-I", "-c", LIST_PACKAGES)
    call("tasks.adopt", task=task["task"], commit=commit, installed=installed, supervises=True)
    python = python or sys.executable
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
    os.chdir(ROOT / task["working_dir"].lstrip("/"))
    entry_point = task["entry_point"]
    if task.get("note"):
        print(f"muster: {task['note']}", file=sys.stderr)
    if entry_point.endswith(".ipynb"):
        run(python, "-m", "nbconvert", "--log-level=WARN", "--to", "python", str(Path(entry_point).resolve()))
        # Magics become calls of `get_ipython()`.
        return [python, "-m", "IPython", "--colors=nocolor", str(Path(entry_point).with_suffix(".py"))]
    arguments = [entry_point] if Path(entry_point).exists() else shlex.split(entry_point)
    if arguments[0].endswith(".py") and not Path(arguments[0]).exists():
        sys.exit(f"muster: the repository has no {arguments[0]}; ClearML records no files that git does not track: `git add` it")
    return [task["binary"] if task["binary"].endswith("sh") else python, *arguments]


def is_marked_failed(has_exited: bool) -> bool:
    """If the task was marked as stopped, this call also has muster stop the job."""
    try:
        return bool(call("tasks.supervise", task=os.environ["CLEARML_TASK_ID"], has_exited=has_exited)["failed"])
    except (OSError, http.client.HTTPException):
        return False  # The node is restarting, or the cluster has no leader.


def supervise(command: list[str]) -> int:
    """Runs the script, and ends it when its task is marked as failed, as the agent does. Returns its exit code."""
    script = subprocess.Popen(command, close_fds=False)
    # The node signals the script itself.
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, STACK_DUMP_SIGNAL):
        signal.signal(number, signal.SIG_IGN)
    waiter = threading.Thread(target=script.wait)
    waiter.start()
    has_exited = False
    while not has_exited:
        waiter.join(POLL_SECONDS)
        has_exited = not waiter.is_alive()
        if is_marked_failed(has_exited):
            break
    else:
        return script.returncode

    # A script that reports its own failure usually exits by itself, with a better message.
    waiter.join(POLL_SECONDS)
    if script.returncode:
        return script.returncode
    script.terminate()
    waiter.join(POLL_SECONDS)
    script.kill()
    print("muster: the ClearML task was marked as failed", file=sys.stderr)
    return 1


def main() -> None:
    (HERE / "CACHEDIR.TAG").touch()
    CHECKOUT_LIST.write_text("")
    before = list_tree()
    try:
        command = prepare(json.loads((HERE / "task.json").read_text()))
    finally:
        CHECKOUT_LIST.write_text(json.dumps(list(list_tree() - before)))
    code = supervise(command)
    if code < 0:
        # The job ends by the same signal, from which muster diagnoses a crash.
        if code != -signal.SIGKILL:
            signal.signal(-code, signal.SIG_DFL)
        os.kill(os.getpid(), -code)
    sys.exit(code)


if __name__ == "__main__":
    main()
