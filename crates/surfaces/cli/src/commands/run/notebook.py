"""Runs the code cells of a notebook in order, and saves their figures as files."""

from __future__ import annotations

import ast
import base64
import io
import json
import linecache
import os
import re
import sys
from importlib.machinery import PathFinder
from typing import Any, Callable

# These only set up Jupyter's display and reloading.
DISPLAY_MAGICS = r"(?m)^([ \t]*)%(matplotlib|config InlineBackend|load_ext autoreload|autoreload)\b.*"
# Of the cell with the defaults, and of the one in which papermill has stored the values of an earlier run.
TAGS = ["parameters", "injected-parameters"]
# `muster run` fills this in: for each variable of those cells, its environment variable.
PARAMETERS: dict[str, str] = dict()
# A displayed object is saved in the first of these forms that it has.
IMAGES = [("image/png", "png"), ("image/jpeg", "jpg"), ("image/gif", "gif"), ("image/svg+xml", "svg")]
# These are saved only if the object's plain text shows nothing of it.
DOCUMENTS = [("text/html", "html"), ("text/markdown", "md"), ("text/latex", "tex")]

path, sys.argv = sys.argv[1], sys.argv[1:]
figures = os.path.abspath(os.path.splitext(os.path.basename(path))[0] + "_figures")
scope: dict[str, Any] = dict(__name__="__main__")
counts = dict(figure=0, display=0)


def save(kind: str, extension: str, content: bytes) -> None:
    counts[kind] += 1
    os.makedirs(figures, exist_ok=True)
    with open(os.path.join(figures, kind + "-" + str(counts[kind]) + "." + extension), "wb") as file:
        file.write(content)


def png_of(figure: Any) -> bytes:
    buffer = io.BytesIO()
    figure.savefig(buffer, format="png", bbox_inches="tight")
    return buffer.getvalue()


def save_displayed(data: dict[str, Any]) -> None:
    is_opaque = str(data.get("text/plain", "<")).startswith("<")
    for kind, extension in IMAGES + (DOCUMENTS if is_opaque else []):
        content = data.get(kind)
        if isinstance(content, str):
            content = base64.b64decode(content) if extension in ("png", "jpg", "gif") else content.encode()
        if isinstance(content, bytes):
            return save("display", extension, content)


def save_figures(*_args: object, **_kwargs: object) -> None:
    pyplot = sys.modules.get("matplotlib.pyplot")
    if pyplot is None:
        return
    for number in pyplot.get_fignums():
        save("figure", "png", png_of(pyplot.figure(number)))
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
        module = ast.parse(text, name)
    except SyntaxError:
        if re.search(r"(?m)^\s*[%!]", text):
            sys.exit(name + " has lines with % or !, which take IPython: add ipython to the packages")
        raise

    # Jupyter displays the value of a last expression.
    last = module.body.pop() if module.body and isinstance(module.body[-1], ast.Expr) else None
    exec(compile(module, name, "exec"), scope)
    if isinstance(last, ast.Expr):
        value = eval(compile(ast.Expression(last.value), name, "eval"), scope)
        if type(value).__module__ == "matplotlib.figure" and hasattr(value, "savefig"):
            save("display", "png", png_of(value))
        elif hasattr(type(value), "_repr_png_"):
            save_displayed(dict([("image/png", value._repr_png_())]))
        elif value is not None and not text.rstrip().endswith(";"):
            print(repr(value))


def saving(show: Callable[..., None]) -> Callable[..., None]:
    def save_and_show(data: dict[str, Any], *args: object, **kwargs: object) -> None:
        save_displayed(data)
        show(data, *args, **kwargs)

    return save_and_show


def runner() -> tuple[Callable[[str, str], None], dict[str, Any]]:
    """A function that runs a cell, and the variables of the cells."""
    try:
        shell = __import__("IPython").InteractiveShell.instance()
    except ImportError:
        return run_plain, scope
    # Python's own traceback is plain text, which the diagnosis reads.
    shell.showtraceback = shell.showsyntaxerror = lambda *_args, **_kwargs: None
    shell.display_formatter.formatters["image/png"].for_type_by_name("matplotlib.figure", "Figure", png_of)
    # The number in "Out[0]:" would look like a result.
    shell.displayhook.write_output_prompt = lambda: None
    shell.display_pub.publish = saving(shell.display_pub.publish)
    shell.displayhook.write_format_data = saving(shell.displayhook.write_format_data)
    return lambda _name, text: shell.run_cell(text, silent=text.rstrip().endswith(";")).raise_error(), shell.user_ns


def given_values(switches: list[str]) -> dict[str, str]:
    """The values of the job's parameters and arguments, by the environment variable of each."""
    values, words = dict(os.environ), sys.argv[1:]
    while words:
        name, equals, value = words.pop(0).partition("=")
        variable = "MUSTER_PARAM_" + re.sub(r"\W", "_", name.lstrip("-")).upper()
        if equals:
            values[variable] = value
        elif name.startswith("-"):
            is_switch = not words or words[0].startswith("--") or variable in switches and "=" in words[0]
            values[variable] = "true" if is_switch else words.pop(0)
    return values


def converted(name: str, text: str, default: object) -> object:
    if isinstance(default, str):
        return text
    try:
        return ast.literal_eval(text)
    except (SyntaxError, ValueError):
        pass
    try:
        return json.loads(text)
    except ValueError:
        if default is None:
            return text
    sys.exit("the notebook's parameter " + name + " is " + repr(default) + ", and " + repr(text) + " is not such a value")


def names_read(text: str) -> set[str]:
    try:
        nodes = ast.walk(ast.parse(text))
    except SyntaxError:
        return set()
    return set(node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load))


def set_parameters(variables: dict[str, Any], cell: str) -> None:
    values = given_values([variable for name, variable in PARAMETERS.items() if isinstance(variables.get(name), bool)])
    for name, variable in PARAMETERS.items():
        if variable not in values:
            continue
        default = variables.get(name)
        variables[name] = converted(name, values[variable], default)
        if name in names_read(cell) and repr(variables[name]) != repr(default):
            print("warning: the cell that sets", name, "also uses its default; move that to a later cell", file=sys.stderr)


def main() -> None:
    with open(path, "rb") as file:
        cells = [cell for cell in json.load(file)["cells"] if cell["cell_type"] == "code"]
    sys.meta_path.insert(0, ShowHook())
    run, variables = runner()
    for number, cell in enumerate(cells, 1):
        tags = cell.get("metadata", dict()).get("tags", [])
        if "skip-execution" in tags:
            continue
        text = re.sub(DISPLAY_MAGICS, r"\1pass", "".join(cell["source"]))
        try:
            run(path + ", cell " + str(number), text)
        finally:
            save_figures()
        if any(tag in TAGS for tag in tags):
            set_parameters(variables, text)


main()
