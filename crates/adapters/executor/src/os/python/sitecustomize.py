"""Lets muster ask a Python program where it is: on signal 16 it writes the stacks of its threads to standard error.

Python imports this at its start because it comes first on PYTHONPATH. It steps aside at once: the module of this name
that was there before, of a virtual environment or a distribution, is run as ever.
"""

import sys


def _step_aside():
    import os

    here = os.path.dirname(os.path.abspath(__file__))
    sys.path[:] = [path for path in sys.path if os.path.abspath(path or ".") != here]
    try:
        import faulthandler

        faulthandler.register(16, all_threads=True)
    except Exception:
        pass  # without standard error, or in an interpreter that has none of it
    from importlib.machinery import PathFinder

    spec = PathFinder.find_spec("sitecustomize")
    if spec is None or spec.loader is None:
        return
    from importlib.util import module_from_spec

    module = module_from_spec(spec)
    sys.modules["sitecustomize"] = module
    spec.loader.exec_module(module)


def _print_clearml_text(module: object) -> None:
    """Has ClearML print the text that it would only send. A job's log is its console, where secrets are masked."""
    send = getattr(getattr(module, "Logger", None), "report_text", None)

    def report_text(self, msg, level=20, print_console=True, *args, **kwargs):
        from os import environ

        is_own = getattr(getattr(self, "_task", None), "id", None) == environ.get("MUSTER_EXPERIMENT_ID")
        return send(self, msg, level, print_console or is_own, *args, **kwargs)

    if send is not None:
        module.Logger.report_text = report_text


def _widen_rich(module: object) -> None:
    """Without a terminal, Rich wraps lines at 80 columns, which can separate `val` from `loss: 0.5`.

    Only Rich sees this `COLUMNS`, because a program may use that variable for something else.
    """
    import os
    from collections import ChainMap

    console = getattr(module, "Console", None)
    if hasattr(console, "_environ") and not any(map(os.isatty, (0, 1, 2))):
        console._environ = ChainMap(os.environ, {"COLUMNS": "200"})


class _Patches:
    """Changes some modules after they are imported."""

    by_module = {"clearml.logger": _print_clearml_text, "rich.console": _widen_rich}

    def find_spec(self, name, path, target=None):
        patch = self.by_module.get(name)
        if patch is None:
            return None
        from importlib.machinery import PathFinder

        spec = PathFinder.find_spec(name, path)
        if not hasattr(getattr(spec, "loader", None), "path"):
            return None  # The loader of an archive is shared by all its modules.
        execute = spec.loader.exec_module

        def exec_module(module):
            execute(module)
            patch(module)

        spec.loader.exec_module = exec_module
        return spec


class _MissingModules:
    """Python finds modules in directory listings. The node notices a missing file only if a program looks for its path."""

    @staticmethod
    def find_spec(name: str, path: "list[str] | None" = None, target: object = None) -> None:
        import os

        for directory in sys.path if path is None else path:
            if isinstance(directory, str):
                for ending in (".py", ""):
                    os.path.lexists(os.path.join(directory, name.rpartition(".")[2] + ending))


def _write_whole_lines():
    """Unbuffered, `print` writes a line and its end separately, so the lines of several processes run into each other."""
    for stream in (sys.stdout, sys.stderr):
        if getattr(stream, "write_through", False) and hasattr(stream, "reconfigure"):
            stream.reconfigure(line_buffering=True, write_through=False)


_write_whole_lines()
sys.meta_path.insert(0, _Patches())
sys.meta_path.append(_MissingModules())
_step_aside()
