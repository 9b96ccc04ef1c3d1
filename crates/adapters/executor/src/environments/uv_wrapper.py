"""The `uv` that a job finds first. It lets `uv run` use the node's environment only if that has what the command asks for.

uv itself says what a command asks for, through `uv export`. In every other case, and for options that this file does not know,
uv creates the project's own `.venv`, as it does in a checkout. So does a uv that the job reaches without this file.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from operator import length_hint
from pathlib import Path

HERE = Path(__file__).resolve().parent
SELECTING = "--extra --no-extra --group --no-group --only-group --package --project --directory".split()
SELECTING_FLAGS = "--all-extras --all-groups --all-packages --dev --no-dev --only-dev --no-default-groups".split()
# These do not matter to a lock, but change what a script gets.
RESOLVING = "--index --default-index --index-url -i --extra-index-url --find-links -f --index-strategy --config-file".split()
NEUTRAL = """--with -w --with-editable --with-requirements --env-file --keyring-provider --cache-dir --color --link-mode
    --allow-insecure-host --refresh-package""".split() + RESOLVING
NEUTRAL_FLAGS = """--module -m --script -s --gui-script --no-env-file --locked --frozen --exact --inexact --no-index --refresh
    --compile-bytecode --no-cache -n --offline --quiet -q -qq --verbose -v -vv -vvv --no-progress --no-config --native-tls
    --system-certs --no-python-downloads --preview --active --no-sync --no-project --help -h""".split()
EXCLUDING = "--no-extra --no-group --only-group --no-dev --only-dev --no-default-groups".split()
ADDING = {"--with", "-w", "--with-editable", "--with-requirements"}
PYTHON = ["--python", "-p"]
# With these, uv does not use the project's environment.
SCRIPT_FLAGS = {"--script", "-s", "--gui-script"}
WITHOUT_PROJECT = {"--no-project", "--help", "-h"} | SCRIPT_FLAGS
EXCLUDING_VARIABLES = "UV_NO_DEV UV_NO_GROUP UV_NO_DEFAULT_GROUPS".split()
CHANGING_VARIABLES = "UV_ISOLATED UV_NO_SOURCES UV_NO_EDITABLE UV_NO_BINARY UV_NO_BINARY_PACKAGE UV_RESOLUTION".split()


class Command:
    """The arguments of uv, up to the program that it runs."""

    def __init__(self, arguments: list[str]) -> None:
        self.verb = self.target = ""
        self.after_verb = 0
        self.options: dict[str, str] = {}
        self.selection: list[str] = []
        self.unknown = [name for name in CHANGING_VARIABLES if os.environ.get(name)]
        words = iter(arguments)
        for word in words:
            name, attached, value = word.partition("=")
            if not word.startswith("-") and not self.verb:
                self.verb, self.after_verb = word, len(arguments) - length_hint(words)
            elif word == "--":
                self.target = next(words, "")
                break
            elif word == "-" or not word.startswith("-"):
                self.target = word
                break
            elif name in SELECTING + NEUTRAL + PYTHON:
                self.options[name] = value if attached else next(words, "")
                self.selection += [f"{name}={self.options[name]}"] if name in SELECTING else []
            elif word in SELECTING_FLAGS + NEUTRAL_FLAGS:
                self.options[word] = ""
                self.selection += [word] if word in SELECTING_FLAGS else []
            else:
                self.unknown.append(name)
        self.before_target = len(arguments) - length_hint(words) - 1

    def setting(self, option: str, variable: str) -> str:
        return self.options.get(option) or os.environ.get(variable, "")

    def directory(self) -> Path:
        return Path(self.setting("--directory", "UV_WORKING_DIR")).resolve()

    def script_metadata(self) -> str | None:
        """The inline metadata (PEP 723) of the script that it runs."""
        script = self.directory() / self.target
        is_script = self.target.endswith(".py") or SCRIPT_FLAGS & self.options.keys()
        if self.verb != "run" or not is_script or not script.is_file():
            return None
        text = script.read_text(encoding="utf-8-sig", errors="replace")
        block = re.search(r"(?m)^# /// script\n((?:#(?: .*)?\n)*)# ///$", text)
        return re.sub(r"(?m)^# ?", "", block[1]) if block else None

    def uses_project(self) -> bool:
        return self.verb in ("run", "sync") and not WITHOUT_PROJECT & self.options.keys()

    def other_python(self) -> str:
        """The Python that it asks for, unless the environment has it."""
        python = self.options.get("-p") or self.setting("--python", "UV_PYTHON")
        return "" if "{}.{}.{}.".format(*sys.version_info).startswith(f"{python}.") else python

    def projects(self) -> list[Path]:
        """The projects that uv may use. Depending on its version, it starts from a script or from the current directory."""
        start = self.directory()
        named = self.setting("--project", "UV_PROJECT")
        starts = [start / named]
        if not named and self.target.endswith(".py"):
            starts.append((start / self.target).parent)
        found = (nearest(directory.resolve(), "pyproject.toml") for directory in starts)
        return list(dict.fromkeys(project for project in found if project))


def say(notice: str) -> None:
    print(f"muster: {notice}", file=sys.stderr, flush=True)


def nearest(start: Path, name: str) -> Path | None:
    return next((directory for directory in (start, *start.parents) if (directory / name).is_file()), None)


def requirements(export: str) -> set[str]:
    lines = (" ".join(line.split()) for line in export.replace("\\\n", "").splitlines())
    return {line for line in lines if line and not line.startswith("#")}


def without_marker(requirement: str) -> str:
    pinned, *hashes = requirement.split(" --hash")
    return " --hash".join([pinned.split(" ;")[0], *hashes])


def addresses(pylock: str) -> set[str]:
    return set(re.findall(r'(?:url|path) = "[^"]*\.(?:whl|tar\.gz|zip)"', pylock.replace("../", "")))


def without_urls(text: str) -> list[str]:
    """The submitted copy of a file lacks the passwords in its URLs."""
    return [word for word in text.split() if "://" not in word]


def declarations(path: Path) -> list[str]:
    return without_urls(path.read_text(encoding="utf-8-sig", errors="replace"))


def is_built_for_script(command: Command, metadata: str) -> bool:
    built = HERE / "script.txt"
    has_lock = (command.directory() / f"{command.target}.lock").exists()
    is_plain = not (has_lock or command.unknown or command.other_python() or set(RESOLVING) & command.options.keys())
    return is_plain and built.exists() and declarations(built) == without_urls(metadata)


def is_outdated(uv: str, directory: Path) -> bool:
    """The job may lack the settings that name the lock's default index, so each of its indexes is tried."""
    indexes = set(re.findall(r'registry = "(.*?)"', (directory / "uv.lock").read_text(encoding="utf-8")))
    line = [uv, "lock", "--check", "--offline", "--python", sys.executable]
    lines = [line, *([*line, "--default-index", index] for index in sorted(indexes))]
    # Other failures have the code 2.
    return all(subprocess.run(line, cwd=directory, capture_output=True, check=False).returncode == 1 for line in lines)


def difference(uv: str, command: Command, locked: list[Path]) -> str:
    """What the command needs and the node's environment lacks; empty if nothing."""
    built_for = os.environ.get("MUSTER_UV_LOCK_DIRECTORY")
    if not built_for or locked != [Path(built_for).resolve()] or len(command.projects()) > 1:
        return f"the project {command.projects()[-1].name}"
    if command.other_python():
        return f"Python {command.other_python()}"
    if command.unknown:
        return command.unknown[0]
    if declarations(locked[0] / "pyproject.toml") != declarations(HERE / "project.txt"):
        return "the changed pyproject.toml"
    if ("--locked" in command.options or os.environ.get("UV_LOCKED") in ("1", "true")) and is_outdated(uv, locked[0]):
        return "a pyproject.toml that does not match its lock"

    def export(*options: str) -> str | None:
        line = [uv, "export", "--frozen", "--offline", "--python", sys.executable, *command.selection, *options]
        line += [] if "--project" in command.options else [f"--project={command.projects()[0]}"]  # It may be that of the script.
        result = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, encoding="utf-8", check=False)
        return None if result.returncode else result.stdout

    selected = " ".join(command.selection) or "its project"
    exported = export()
    if exported is None:
        return selected
    wanted, built = requirements(exported), requirements((HERE / "exported.txt").read_text(encoding="utf-8"))
    missing = sorted(line for line in wanted - built if without_marker(line) not in built)
    if missing:
        return missing[0].split(" ;")[0].split(" --hash")[0]
    # Conflicting extras or groups can take one version from different indexes. Without hashes, only the files' addresses differ.
    unhashed = any("==" in line and "--hash" not in line for line in wanted)
    if unhashed and b"\nconflicts = " in (locked[0] / "uv.lock").read_bytes():
        files, known = export("--format", "pylock.toml"), HERE / "pylock.toml"
        if files is None or not known.exists() or not addresses(files) <= addresses(known.read_text(encoding="utf-8")):
            return selected
    excluding = [name for name in command.options if name in EXCLUDING]
    excluding += [name for name in EXCLUDING_VARIABLES if os.environ.get(name)]
    if excluding and built - wanted:
        say(f"the job's environment also has the packages that {excluding[0]} leaves out")
    return ""


def with_shared_environment(uv: str, command: Command, arguments: list[str]) -> list[str]:
    """Uses options where it can, because variables would also reach any uv that the program starts."""
    added = ["--no-sync"]
    if b"--active" in subprocess.run([uv, "run", "--help"], capture_output=True, check=False).stdout:
        os.environ["VIRTUAL_ENV"] = sys.prefix
        added.append("--active")
    else:
        os.environ["UV_PROJECT_ENVIRONMENT"] = sys.prefix
    added = [option for option in added if option not in command.options]
    return arguments[: command.after_verb] + added + arguments[command.after_verb :]


def with_python_as_target(command: Command, arguments: list[str]) -> list[str]:
    """uv ignores the inline metadata of a script that it does not start itself."""
    os.environ["VIRTUAL_ENV"] = sys.prefix
    dropped = SCRIPT_FLAGS | {"--no-project"}
    options = [word for word in arguments[command.after_verb : command.before_target] if word not in dropped]
    return [*arguments[: command.after_verb], "--no-project", *options, "python", *arguments[command.before_target :]]


def report_own(lacking: str, advice: str) -> None:
    say(
        f"the job's environment was not built for {lacking}, so uv creates its own, which is neither cached nor "
        f"listed by `muster show --packages`. {advice}"
    )


def main(arguments: list[str]) -> None:
    directories = [entry for entry in os.get_exec_path() if Path(entry).resolve() != HERE]
    uv = shutil.which("uv", path=os.pathsep.join(directories))
    if uv is None:
        sys.exit("uv is not on the job's PATH")
    command = Command(arguments)
    projects = command.projects()
    locked = [lock for lock in (nearest(project, "uv.lock") for project in projects) if lock]
    # uv writes a lock without packages beside a pyproject.toml that only sets tools.
    locked = [lock for lock in locked if b"[[package]]" in (lock / "uv.lock").read_bytes()]
    # The job may have chosen or created an environment itself.
    has_own = any(os.environ.get(name, sys.prefix) != sys.prefix for name in ("UV_PROJECT_ENVIRONMENT", "VIRTUAL_ENV"))
    has_own = has_own or any((project / ".venv/pyvenv.cfg").exists() for project in projects + locked)
    added = sorted(ADDING & command.options.keys()) if command.verb == "run" else []
    if added:
        say(f"the packages of {added[0]} are not listed by `muster show --packages`, and a rerun may get other versions.")
    if command.verb in ("add", "remove") and projects:
        report_own(f"what `uv {command.verb}` changes", "To avoid this, run that command in your checkout.")
        has_own = True
    metadata = command.script_metadata()
    if metadata is not None and is_built_for_script(command, metadata):
        os.execv(uv, [uv, *with_python_as_target(command, arguments)])
    elif metadata is not None:
        report_own(f"the script {command.target}", "Only a lock from `uv lock --script` fixes its versions.")
        has_own = True
    elif not has_own and projects and command.uses_project():
        syncs = command.verb == "sync" or not ("--no-sync" in command.options or os.environ.get("UV_NO_SYNC") in ("1", "true"))
        lacking = difference(uv, command, locked) if locked and syncs else ""
        if command.verb == "sync" and not locked:
            lacking = "a project without a lock"
        if lacking:
            report_own(lacking, "To avoid this, choose the packages with --env-extra or --env-file.")
            has_own = True
        elif command.verb == "sync":
            return
        else:
            arguments = with_shared_environment(uv, command, arguments)
    if has_own:
        os.environ.setdefault("UV_LINK_MODE", "copy")  # The job's cache is on another mount.
        for name in ("UV_PROJECT_ENVIRONMENT", "VIRTUAL_ENV"):
            if os.environ.get(name) == sys.prefix:
                del os.environ[name]
    os.execv(uv, [uv, *arguments])


main(sys.argv[1:])
