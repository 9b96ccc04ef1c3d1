"""Runs the code cells of a notebook in order, and saves their figures as files."""

from __future__ import annotations

import json
import linecache
import os
import re
import sys
from importlib.machinery import PathFinder
from typing import Any, Callable

# These only set up Jupyter's display and reloading.
DISPLAY_MAGICS = r"(?m)^([ \t]*)%(matplotlib|config InlineBackend|load_ext autoreload|autoreload)\b.*"

path, sys.argv = sys.argv[1], sys.argv[1:]
figures = os.path.abspath(os.path.splitext(os.path.basename(path))[0] + "_figures")
scope: dict[str, Any] = dict(__name__="__main__")
saved: list[str] = []


def save_figures(*_args: object, **_kwargs: object) -> None:
    pyplot = sys.modules.get("matplotlib.pyplot")
    if pyplot is None:
        return
    for number in pyplot.get_fignums():
        os.makedirs(figures, exist_ok=True)
        saved.append(os.path.join(figures, "figure-" + str(len(saved) + 1) + ".png"))
        pyplot.figure(number).savefig(saved[-1], bbox_inches="tight")
    pyplot.close("all")


class ShowHook:
    """An import hook that makes plt.show() save and close the open figures, as Jupyter displays and closes them."""

    def find_spec(self, name: str, paths: Any, _target: object = None) -> Any:
        spec: Any = PathFinder.find_spec(name, paths) if name == "matplotlib.pyplot" else None
        if spec:
            load = spec.loader.exec_module

            def load_and_patch(module: Any) -> None:
                load(module)
                module.show = save_figures

            spec.loader.exec_module = load_and_patch
        return spec


def run_plain(name: str, text: str) -> None:
    linecache.cache[name] = len(text), None, text.splitlines(True), name
    try:
        code = compile(text, name, "exec")
    except SyntaxError:
        if re.search(r"(?m)^\s*[%!]", text):
            sys.exit(name + " has lines with % or !, which take IPython: add ipython to the packages")
        raise
    exec(code, scope)


def runner() -> Callable[[str, str], None]:
    try:
        shell = __import__("IPython").InteractiveShell.instance()
    except ImportError:
        return run_plain
    # Python's own traceback is plain text, which the diagnosis reads.
    shell.showtraceback = shell.showsyntaxerror = lambda *_args, **_kwargs: None
    return lambda _name, text: shell.run_cell(text).raise_error()


def main() -> None:
    with open(path, "rb") as file:
        cells = ["".join(cell["source"]) for cell in json.load(file)["cells"] if cell["cell_type"] == "code"]
    sys.meta_path.insert(0, ShowHook())
    run = runner()
    for number, text in enumerate(cells, 1):
        try:
            run(path + ", cell " + str(number), re.sub(DISPLAY_MAGICS, r"\1pass", text))
        finally:
            save_figures()


main()
