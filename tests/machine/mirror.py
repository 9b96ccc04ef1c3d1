"""The site's HTTP server: Debian packages, a Python package index, and the files that a user downloads."""

from __future__ import annotations

import hashlib
import threading
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from http.server import BaseHTTPRequestHandler, SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import network

URL = f"http://{network.HOST}"


def serve(address: tuple[str, int], handler: Callable[..., BaseHTTPRequestHandler], cleanup: ExitStack) -> None:
    server = cleanup.enter_context(ThreadingHTTPServer(address, handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cleanup.callback(server.shutdown)


class Files(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


def start(image: Path, served: Path, cleanup: ExitStack) -> None:
    for name in ("debian", "wheels"):
        (served / name).symlink_to(image / "served" / name)
    for wheel in (served / "wheels").iterdir():
        page = served / "simple" / wheel.name.split("-")[0].replace("_", "-") / "index.html"
        page.parent.mkdir(parents=True)
        digest = hashlib.sha256(wheel.read_bytes()).hexdigest()
        page.write_text(f'<!DOCTYPE html><a href="/wheels/{wheel.name}#sha256={digest}">{wheel.name}</a>')
    serve((network.HOST, 80), partial(Files, directory=str(served)), cleanup)
