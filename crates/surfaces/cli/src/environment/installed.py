"""Prints what this Python has installed, as JSON.

The arguments name modules, and a program after `!`. The answer says which are missing, and which packages they need.
"""

from __future__ import annotations

import sys

# The current directory must not stand in for the modules below.
sys.path = [place for place in sys.path if place]

import base64  # noqa: E402
import email  # noqa: E402
import filecmp  # noqa: E402
import hashlib  # noqa: E402
import importlib.util  # noqa: E402
import json  # noqa: E402
import os  # noqa: E402
import re  # noqa: E402
import site  # noqa: E402
import sysconfig  # noqa: E402
from pathlib import Path  # noqa: E402
from typing import Any  # noqa: E402
from urllib.parse import unquote  # noqa: E402


class Distribution:
    """What this script needs of `importlib.metadata`, which Python 3.7 lacks."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.metadata = email.message_from_string(self.read_text("METADATA") or self.read_text("PKG-INFO") or "")
        self.version = self.metadata["Version"]
        self.requires = self.metadata.get_all("Requires-Dist") or (self.read_text("requires.txt") or "").split("\n[")[0].split()
        self.files = [Path(line.rsplit(",", 2)[0]) for line in (self.read_text("RECORD") or "").splitlines()]

    def read_text(self, name: str) -> str | None:
        return (self.path / name).read_text("utf-8", "replace") if (self.path / name).is_file() else None

    def locate_file(self, name: str) -> Path:
        return self.path.parent / name


def distributions() -> list[Any]:
    try:
        from importlib import metadata
    except ImportError:
        patterns = ("*.dist-info", "*.egg-info", "EGG-INFO")
        return [Distribution(path) for place in sys.path for pattern in patterns for path in Path(place).glob(pattern)]
    return list(metadata.distributions())


def origin_of(module: str) -> str | None:
    try:
        spec = importlib.util.find_spec(module)
    except (ImportError, ValueError):
        return None
    return (spec.origin or next(iter(spec.submodule_search_locations or []), "")) if spec else None


def has_program(name: str) -> bool:
    places = (sysconfig.get_path("scripts"), os.path.join(site.getuserbase(), "bin"))
    return not re.fullmatch(r"python[\d.]*", name) and any(os.path.exists(os.path.join(place, name)) for place in places)


def normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def offered_by(package: Any, name: str) -> set[str]:
    modules = (package.read_text("top_level.txt") or "").split()
    modules = modules or [re.split(r"[/.,]", line)[0] for line in (package.read_text("RECORD") or "").splitlines()]
    programs = re.findall(r"(?m)^\s*([\w.-]+)\s*=", package.read_text("entry_points.txt") or "")
    return {name.replace("-", "_"), *modules, *("!" + program for program in programs)}


def edited_file(package: Any) -> str | None:
    """A file that differs from what was installed. Only small ones that are newer than the installation are read."""
    rows = [line.rsplit(",", 2) for line in (package.read_text("RECORD") or "").splitlines()]
    root = str(package.locate_file(""))
    try:
        installed_at = next(os.stat(os.path.join(root, row[0])).st_mtime for row in rows if row[0].endswith(".dist-info/RECORD"))
        for path, digest, size in (row for row in rows if row[1].startswith("sha256=")):
            # Installers rewrite these.
            if path.startswith("..") or ".dist-info/" in path or path.endswith(".pyc"):
                continue
            if not os.path.exists(os.path.join(root, path)):
                # Images and distributions leave out tests and data.
                if path.endswith((".py", ".so")) and "test" not in path:
                    return str(path)
            elif int(size or 0) <= 4 << 20 and os.stat(os.path.join(root, path)).st_mtime > installed_at:
                with open(os.path.join(root, path), "rb") as file:
                    if base64.urlsafe_b64encode(hashlib.sha256(file.read()).digest()).decode().rstrip("=") != digest[7:]:
                        return str(path)
    except (OSError, StopIteration, IndexError, ValueError):
        pass  # Its record is incomplete.
    return None


def outdated_file(package: Any, source: str) -> str | None:
    """A source file that differs from the one in the directory that the package was installed from."""
    for path in (str(file) for file in package.files or [] if file.suffix == ".py"):
        own = str(package.locate_file(path))
        for original in (os.path.join(source, path), os.path.join(source, "src", path)):
            if os.path.isfile(original) and os.path.isfile(own) and not filecmp.cmp(original, own, shallow=False):
                return path
    return None


def is_among_code(place: str) -> bool:
    """Whether a directory is in the checkout, or without one in the current directory."""
    here = Path.cwd()
    root = next((above for above in [here, *here.parents] if (above / ".git").exists()), here)
    return root in [Path(place), *Path(place).parents]


def needed_by(imported: list[str], requires: dict[str, list[str]], extras: str = "*") -> set[str]:
    """The extras of an imported package are unknown, so all that are installed count, such as the part of JAX for GPUs."""
    waiting = [(name, extras) for name in imported]
    seen: set[tuple[str, str]] = set()
    while waiting:
        name, extras = one = waiting.pop()
        if one in seen:
            continue
        seen.add(one)
        for line in requires.get(name, []):
            parts = re.match(r"\s*([\w.-]+)\s*(?:\[([^\]]*)\])?[^;]*;?(.*)", line)
            if not parts:
                continue
            chosen = {extra.strip() for extra in extras.split(",")} & set(re.findall(r"[\"'](.*?)[\"']", parts[3]))
            if "extra" not in parts[3] or extras == "*" or chosen:
                waiting.append((normalized(parts[1]), parts[2] or ""))
    return {name for name, _ in seen}


def version_of(package: Any, name: str) -> str:
    """Conda's own, if its build has added a suffix that no index has, as in `2.0.0.post104` or `0.15.2a0`."""
    version: str = package.version
    release = re.match(r"([\d.]*\d)(?:\.post|a0|\+)", version or "")
    if release:
        own = re.compile(rf"/{name.replace('-', '[-_.]')}-{re.escape(release[1])}[^/]*-info\b", re.IGNORECASE)
        for record in Path(sys.prefix, "conda-meta").glob(f"*-{release[1]}-*.json"):
            if own.search(record.read_text("utf-8", "replace")):
                return release[1]
    return version


def installed(wanted: dict[str, str]) -> list[dict[str, Any]]:
    """The first package of each name on the path, which is the one that is imported."""
    homes = [*site.getsitepackages(), site.getusersitepackages(), sysconfig.get_path("purelib"), sysconfig.get_path("platlib")]
    homes = [os.path.realpath(home) for home in homes]
    found: dict[str, dict[str, Any]] = {}
    requires, offered, published = {}, {}, {}
    for package in distributions():
        name = normalized(package.metadata["Name"] or "")
        if not name or name in found:
            continue
        place = os.path.realpath(str(package.locate_file("")))
        direct = json.loads(package.read_text("direct_url.json") or "null")
        offered[name] = offered_by(package, name)
        modules = offered[name] & set(wanted)
        source = unquote(direct["url"])[len("file://") :].rstrip("/") + "/" if direct and "dir_info" in direct else ""
        if source and direct["dir_info"].get("editable"):
            # Its metadata may not name its modules.
            modules |= {module for module, origin in wanted.items() if origin.startswith(source) and "-packages/" not in origin}
        is_at_home = place in homes or "dist-packages" in place
        # `pip install --target` makes such a copy.
        is_copy = not is_at_home and package.read_text("RECORD") is not None
        if is_copy and not direct and is_among_code(place):
            continue
        is_usual = is_at_home or is_copy and not is_among_code(place)
        version = version_of(package, name)
        found[name] = {"name": name, "version": version, "direct": direct, "place": None if is_usual else place}
        found[name]["modules"] = sorted(modules)
        if is_usual and not direct:
            published[name] = package
            record = re.search(r"(?m)^([^/\n]+\.dist-info)/RECORD,", package.read_text("RECORD") or "")
            found[name]["info"] = record and os.path.join(place, record[1])
        if modules and source:
            found[name]["edited"] = outdated_file(package, source)
        requires[name] = package.requires or []
    used = needed_by([name for name, package in found.items() if package["modules"]], requires)
    # With importlib, the code may load any package by a computed name.
    for name in set(published) if "importlib" in sys.argv[1:] and sys.prefix != sys.base_prefix else used & set(published):
        found[name]["edited"] = edited_file(published[name])
    absent = needed_by(list(found), requires, extras="") - set(found)
    for name, entry in found.items():
        entry["lacks"] = sorted(absent & {normalized(re.split(r"[^\w.-]", line)[0]) for line in requires[name]})
        # A fork such as pygame-ce has the module of the original.
        forks = absent & set(map(normalized, offered[name]))
        entry["replaces"] = sorted(original for original in forks if original in name)
    return [dict(package, used=name in used) for name, package in found.items()]


def unpackaged(wanted: dict[str, str], packages: list[dict[str, Any]]) -> list[str]:
    """The modules that were copied into the environment by hand, or that such a `.pth` file adds."""
    owned = {module for package in packages for module in package["modules"]}
    # The job's start directory and PYTHONPATH are checked elsewhere.
    known = [".", *os.environ.get("PYTHONPATH", "").split(os.pathsep), sysconfig.get_path("stdlib")]
    known = [os.path.realpath(place) for place in known]
    wanted = dict(wanted, sitecustomize=origin_of("sitecustomize") or "", usercustomize=origin_of("usercustomize") or "")
    files = [Path(origin) for module, origin in wanted.items() if module not in owned and os.path.isfile(origin)]
    added = [Path(place) for place in sys.path if os.path.realpath(place) not in known and not place.endswith("lib-dynload")]
    return [str(file) for file in files if file.parents[file.stem == "__init__"] in added]


def newer_modules(package: Any, home: Path) -> list[Path]:
    """The modules in the directories of a package that are newer than its installation."""
    paths = [line.rsplit(",", 2)[0] for line in (package.read_text("RECORD") or "").splitlines()]
    directories = {home / os.path.dirname(path) for path in paths if path.endswith(".py") and "/" in path and path[0] != "."}
    try:
        installed_at = next((home / path).stat().st_mtime for path in paths if path.endswith(".dist-info/RECORD"))
        changed = [place for place in directories if place.stat().st_mtime > installed_at]
        return sorted(file for place in changed for file in place.glob("*.py") if file.stat().st_mtime > installed_at)
    except (OSError, StopIteration):
        return []  # It is installed elsewhere, or its record is incomplete.


def added_by_hand(imported: set[str]) -> list[str]:
    """What a virtual environment has from no package: startup code, data, and modules inside the `imported` packages."""
    if sys.prefix == sys.base_prefix:
        return []
    prefix, home = Path(sys.prefix), Path(sysconfig.get_path("purelib"))
    # Installers write the others.
    hooks = [file for file in home.glob("*.pth") if not re.fullmatch("_virtualenv|easy-install|muster-.*", file.stem)]
    hooks = [file for file in hooks if re.search(rb"(?m)^import[ \t]", file.read_bytes())]
    data = [*prefix.glob("nltk_data"), *prefix.glob("lib/nltk_data"), *prefix.glob("share/*"), *prefix.glob("etc/*")]
    # Kernels and settings of the editor.
    data = [place for place in data if place.name not in ("jupyter", "python-wheels") and not is_empty(place)]
    records = "".join("\n" + (package.read_text("RECORD") or "") for package in distributions())
    packages = [package for package in distributions() if normalized(package.metadata["Name"] or "") in imported]
    data += [file for package in packages for file in newer_modules(package, home)]
    return [str(path) for path in hooks + data if not re.search(f"\n{re.escape(os.path.relpath(path, home))}[/,]", records)]


def is_empty(place: Path) -> bool:
    return not place.is_file() and not any(files for _, _, files in os.walk(place))


def main() -> None:
    asked = sys.argv[1:]
    standard = {"__main__", *getattr(sys, "stdlib_module_names", ())}
    origins = {name: origin_of(name) for name in asked if name[0] != "!" and name not in standard}
    wanted = {name: origin for name, origin in origins.items() if origin is not None}
    wanted.update((name, "") for name in asked if name[0] == "!" and has_program(name[1:]))
    is_conda = os.path.isdir(os.path.join(sys.prefix, "conda-meta"))
    packages = installed(wanted) if wanted or is_conda or not asked or sys.prefix != sys.base_prefix else []
    facts = {
        "python": f"{sys.version_info[0]}.{sys.version_info[1]}",
        "executable": sys.executable,
        "apart": sys.prefix != sys.base_prefix,
        "conda": is_conda,
        "missing": [name for name, origin in origins.items() if origin is None],
        "packages": packages,
        "unpackaged": unpackaged(wanted, packages),
        "added": added_by_hand({package["name"] for package in packages if package["modules"]}),
    }
    print("\n" + json.dumps(facts))


main()
