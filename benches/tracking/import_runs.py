"""Measures the time and memory of `muster import mlflow`, against reading the same history with plain requests."""

from __future__ import annotations

import argparse
import os
import sqlite3
import subprocess
import tempfile
import time
from contextlib import closing
from pathlib import Path

import servers
from compare import fill_mlflow


def read_all(source: servers.Server, experiment: str) -> None:
    """The requests that any copy needs: each run, its histories and its list of artifacts."""
    call, page = source.connect(), {"next_page_token": ""}
    while "next_page_token" in page:
        search = {"experiment_ids": [experiment], "max_results": 100, "page_token": page["next_page_token"]}
        page = answer = call("runs/search", search)
        for run in answer.get("runs", []):
            for metric in run["data"]["metrics"]:
                call(f"metrics/get-history?run_id={run['info']['run_id']}&metric_key={metric['key']}&max_results=25000")
            call(f"runs/get?run_id={run['info']['run_id']}")
            call(f"artifacts/list?run_id={run['info']['run_id']}")


def measure(command: list[str]) -> str:
    began = time.monotonic()
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise RuntimeError(f"{command} failed")
    return f"{time.monotonic() - began:.0f} s, peak {usage.ru_maxrss / 1024:.0f} MiB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=lambda text: str(Path(text).resolve()))
    parser.add_argument("--runs", type=int, default=10_000)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as name, servers.mlflow(directory := Path(name)) as source:
        experiment = source.connect()("experiments/create", {"name": "history"})["experiment_id"]
        fill_mlflow(directory / "mlflow.db", experiment, range(options.runs))
        with closing(sqlite3.connect(directory / "mlflow.db")) as connection, connection:
            # Each metric is one request to the source, which would otherwise take most of the time.
            connection.execute("DELETE FROM latest_metrics WHERE key != 'm0'")
        began = time.monotonic()
        read_all(source, experiment)
        print(f"reading alone: {time.monotonic() - began:.0f} s", flush=True)
        with servers.muster(options.binary, directory) as node:
            command = [options.binary, "--node", str(directory / "socket"), "import", "mlflow", f"http://127.0.0.1:{source.port}"]
            print("import:", measure(command), f"node {node.mebibytes():.0f} MiB", flush=True)
            print("repeated:", measure(command))


if __name__ == "__main__":
    main()
