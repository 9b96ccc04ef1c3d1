"""Measures the memory that one muster node, and an MLflow server, need to answer a page of a run with millions of points."""

from __future__ import annotations

import argparse
import http.client
import json
import sqlite3
import tempfile
import time
from pathlib import Path

import psutil
import servers

BATCH = 10_000


def status_mebibytes(pid: int, field: str) -> float:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


def measure(server: servers.Server, path: str, body: dict[str, str] | None = None) -> str:
    """The peak of resident memory during one request, above what the server had before."""
    pids = [server.pid, *(child.pid for child in psutil.Process(server.pid).children(recursive=True))]
    for pid in pids:
        Path(f"/proc/{pid}/clear_refs").write_text("5")  # Resets the peak.
    before, began = sum(status_mebibytes(pid, "VmRSS") for pid in pids), time.monotonic()
    connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=900)
    headers = {"Authorization": f"Bearer {server.token}"}
    connection.request("POST" if body else "GET", path, json.dumps(body) if body else None, headers)
    response = connection.getresponse()
    answer = response.read()
    if response.status != 200:
        raise RuntimeError(f"{path}: {answer!r}")
    return f"{sum(status_mebibytes(pid, 'VmHWM') for pid in pids) - before:.0f} MiB in {time.monotonic() - began:.1f} s"


def create_run(server: servers.Server) -> tuple[str, str]:
    """The run's id, and the path of the first page of its history."""
    run = server.connect()("runs/create", {"experiment_id": "0"})["run"]["info"]["run_id"]
    return run, f"/api/2.0/mlflow/metrics/get-history?run_id={run}&metric_key=loss&max_results=25000"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=lambda text: str(Path(text).resolve()))
    parser.add_argument("--points", type=int, default=5_000_000)
    options = parser.parse_args()

    with tempfile.TemporaryDirectory() as directory, servers.muster(options.binary, Path(directory)) as node:
        (run, history), call = create_run(node), node.connect()
        for first in range(0, options.points, BATCH):
            steps = range(first, first + BATCH)
            points = [{"key": "loss", "value": 1 / (step + 1), "step": step, "timestamp": step} for step in steps]
            call("runs/log-batch", {"run_id": run, "metrics": points})
        call("runs/update", {"run_id": run, "status": "FINISHED"})
        print("muster, MLflow history:", measure(node, history))
        print("muster, own API:", measure(node, f"/api/v1/experiments/{run}/metrics/points?name=loss"))
        print("muster, ClearML chart:", measure(node, "/v2.23/events.scalar_metrics_iter_histogram", {"task": run}))
        print("muster, ClearML events:", measure(node, "/v2.23/events.get_task_events", {"task": run}))

    with tempfile.TemporaryDirectory() as directory, servers.mlflow(Path(directory)) as peer:
        run, history = create_run(peer)
        with sqlite3.connect(Path(directory) / "mlflow.db") as database:
            rows = ((1 / (step + 1), step, step, run) for step in range(options.points))
            insert = "INSERT INTO metrics (key, value, timestamp, step, run_uuid, is_nan) VALUES ('loss', ?, ?, ?, ?, 0)"
            database.executemany(insert, rows)
        print("MLflow, history:", measure(peer, history))


if __name__ == "__main__":
    main()
