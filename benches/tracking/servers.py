"""Starts a muster node and an MLflow server, and calls their MLflow APIs."""

from __future__ import annotations

import http.client
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Callable

import psutil


class Server:
    def __init__(self, port: int, token: str, pid: int) -> None:
        self.port, self.token, self.pid = port, token, pid

    def connect(self) -> Callable[..., Any]:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=900)

        def call(endpoint: str, body: dict[str, Any] | None = None) -> Any:
            headers = {"Content-Type": "application/json", "Authorization": f"Bearer {self.token}"}
            method, text = ("POST", json.dumps(body)) if body else ("GET", None)
            connection.request(method, f"/api/2.0/mlflow/{endpoint}", text, headers)
            response = connection.getresponse()
            answer = json.load(response)
            if response.status != 200:
                raise RuntimeError(f"{endpoint}: {answer}")
            return answer

        return call

    def mebibytes(self) -> float:
        process = psutil.Process(self.pid)
        return float(sum(one.memory_info().rss for one in [process, *process.children(recursive=True)])) / 2**20


@contextmanager
def started(command: list[str], directory: Path, ready: Callable[[], bool]) -> Iterator[int]:
    environment = {**os.environ, "MLFLOW_DISABLE_TELEMETRY": "true", "MLFLOW_SERVER_ENABLE_JOB_EXECUTION": "false"}
    with (directory / "servers.log").open("a") as log:
        process = subprocess.Popen(command, cwd=directory, env=environment, stdout=log, stderr=log)
    try:
        while not ready():
            if process.poll() is not None:
                sys.exit((directory / "servers.log").read_text())
            time.sleep(0.2)
        yield process.pid
    finally:
        if process.poll() is None:
            for one in [*psutil.Process(process.pid).children(recursive=True), process]:
                one.terminate()
        process.wait()


@contextmanager
def muster(binary: str, directory: Path) -> Iterator[Server]:
    path = str(directory / "socket")
    up = [binary, "up", "--new", "--no-mdns", "--listen", "127.0.0.1:0", "--port", "0", "--data-dir", "data", "--socket", path]
    env = [binary, "--json", "--node", path, "env"]
    with started(up, directory, lambda: subprocess.run(env, capture_output=True).returncode == 0) as pid:
        variables = json.loads(subprocess.check_output(env))["variables"]
        yield Server(int(variables["MLFLOW_TRACKING_URI"].rsplit(":", 1)[1]), variables["MLFLOW_TRACKING_TOKEN"], pid)


@contextmanager
def mlflow(directory: Path) -> Iterator[Server]:
    with closing(socket.create_server(("127.0.0.1", 0))) as free:
        port = free.getsockname()[1]

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    command = [sys.executable, "-m", "mlflow", "server", "--workers", "1", "--port", str(port)]
    with started([*command, "--backend-store-uri", "sqlite:///mlflow.db"], directory, listens) as pid:
        yield Server(port, "unused", pid)
