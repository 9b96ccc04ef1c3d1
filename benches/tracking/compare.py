"""Measures muster's MLflow API beside `mlflow server` on SQLite, with the same HTTP requests.

    python benches/tracking/compare.py target/release/muster [--runs 10000 100000] [--browser chromium]

Run it with a Python that has mlflow installed, and playwright for --browser, which also compares the web UIs. muster is filled
through its API. MLflow's tables are filled directly with the same runs, because its API would take hours.
"""

from __future__ import annotations

import argparse
import math
import os
import random
import sqlite3
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any, Callable

from servers import Server, mlflow, muster

CLIENTS = 16
SEARCH = {"filter": "params.p0 = '3' and metrics.m1 > 0.5", "order_by": ["metrics.m0 DESC"], "max_results": 100}


def content(number: int) -> tuple[dict[str, str], dict[str, float]]:
    values = random.Random(number)
    return {f"p{key}": str(values.randrange(10)) for key in range(20)}, {f"m{key}": values.random() for key in range(10)}


def points(values: dict[str, float], step: int = 0) -> list[dict[str, Any]]:
    return [{"key": key, "value": value, "timestamp": step + 1, "step": step} for key, value in values.items()]


def start_run(call: Callable[..., Any], experiment: str, number: int = 0) -> str:
    body = {"experiment_id": experiment, "run_name": f"run-{number}", "start_time": number + 1}
    return str(call("runs/create", body)["run"]["info"]["run_id"])


def fill_muster(server: Server, experiment: str, numbers: range) -> None:
    def fill(client: int) -> None:
        call = server.connect()
        for number in numbers[client::CLIENTS]:
            parameters, metrics = content(number)
            run = start_run(call, experiment, number)
            params = [{"key": key, "value": value} for key, value in parameters.items()]
            call("runs/log-batch", {"run_id": run, "params": params, "metrics": points(metrics)})
            call("runs/update", {"run_id": run, "status": "FINISHED", "end_time": number + 2})

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(fill, range(CLIENTS)))


def fill_mlflow(database: Path, experiment: str, numbers: range) -> None:
    with closing(sqlite3.connect(database)) as connection, connection:
        for number in numbers:
            parameters, metrics = content(number)
            run = f"{number:032x}"
            connection.execute(
                "INSERT INTO runs (run_uuid, name, source_type, user_id, status, start_time, end_time, lifecycle_stage,"
                " artifact_uri, experiment_id) VALUES (?, ?, 'LOCAL', 'user', 'FINISHED', ?, ?, 'active', ?, ?)",
                (run, f"run-{number}", number + 1, number + 2, f"mlflow-artifacts:/{experiment}/{run}/artifacts", experiment),
            )
            connection.execute("INSERT INTO tags (key, value, run_uuid) VALUES ('mlflow.runName', ?, ?)", (f"run-{number}", run))
            connection.executemany(f"INSERT INTO params (key, value, run_uuid) VALUES (?, ?, '{run}')", parameters.items())
            for table in ("metrics", "latest_metrics"):
                insert = f"INSERT INTO {table} (key, value, timestamp, step, is_nan, run_uuid) VALUES (?, ?, 1, 0, 0, '{run}')"
                connection.executemany(insert, metrics.items())


def seconds(work: Callable[[], object], repeats: int) -> float:
    times = []
    for _ in range(repeats):
        begin = time.perf_counter()
        work()
        times.append(time.perf_counter() - begin)
    return statistics.median(times)


def log_batches(server: Server) -> float:
    """Milliseconds for 1,000 points, over 100 batches and the end of the run."""
    call = server.connect()
    run = start_run(call, "0")
    values = content(0)[1]
    batches = [[point for step in range(first, first + 100) for point in points(values, step)] for first in range(0, 10_000, 100)]

    def log() -> None:
        for batch in batches:
            call("runs/log-batch", {"run_id": run, "metrics": batch})
        call("runs/update", {"run_id": run, "status": "FINISHED"})

    elapsed = seconds(log, 1)
    assert len(call(f"metrics/get-history?run_id={run}&metric_key=m0&max_results=25000")["metrics"]) == 10_000
    return elapsed * 10


def many_names(server: Server) -> float:
    """Milliseconds to log 10,000 metric names, end the run and read it."""
    call = server.connect()
    run = start_run(call, "0")

    def log_and_read() -> None:
        for first in range(0, 10_000, 1_000):
            metrics = points({f"layer/{key}": key for key in range(first, first + 1_000)})
            call("runs/log-batch", {"run_id": run, "metrics": metrics})
        call("runs/update", {"run_id": run, "status": "FINISHED"})
        assert len(call(f"runs/get?run_id={run}")["run"]["data"]["metrics"]) == 10_000

    return seconds(log_and_read, 1) * 1_000


def search(server: Server, experiment: str) -> tuple[float, list[str]]:
    call, body = server.connect(), {**SEARCH, "experiment_ids": [experiment]}
    names = [run["info"]["run_name"] for run in call("runs/search", body)["runs"]]
    return seconds(lambda: call("runs/search", body), 3) * 1_000, names


def fill_curves(server: Server, database: Path | None) -> tuple[str, list[str]]:
    """An experiment with 100 runs of 10,000 steps, and then one run with 5,000 metrics."""
    call = server.connect()
    experiment = call("experiments/create", {"name": "curves"})["experiment_id"]
    runs = [start_run(call, experiment, number) for number in range(101)]
    wide = {f"layer{number}": float(number) for number in range(5_000)}
    for number, run in enumerate(runs):
        curve = [point for step in range(10_000) for point in points({"loss": math.exp(-step / (500 + 50 * number))}, step)]
        logged = curve if number < 100 else points(wide, 0) + points(wide, 1)
        if database and number < 100:
            with closing(sqlite3.connect(database)) as connection, connection:
                names = "metrics (key, value, timestamp, step, is_nan, run_uuid)"
                connection.executemany(f"INSERT INTO {names} VALUES (:key, :value, :timestamp, :step, 0, '{run}')", logged[:-1])
            logged = logged[-1:]
        for first in range(0, len(logged), 1_000):
            call("runs/log-batch", {"run_id": run, "metrics": logged[first : first + 1_000]})
        call("runs/update", {"run_id": run, "status": "FINISHED"})
    return experiment, runs


def row(label: str, ours: float, theirs: float) -> None:
    print(f"{label:52} {ours:10.1f} {theirs:10.1f} {theirs / ours:8.1f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("muster", type=os.path.abspath)
    parser.add_argument("--runs", type=int, nargs="+", default=[10_000, 100_000])
    parser.add_argument("--browser", help="the Chromium program")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, muster(arguments.muster, Path(name)) as ours, mlflow(Path(name)) as theirs:
        print(f"{'':52} {'muster':>10} {'MLflow':>10} {'ratio':>8}")
        row("log-batch of 1,000 points, ms", log_batches(ours), log_batches(theirs))
        row("10,000 metric names, logged and read, ms", many_names(ours), many_names(theirs))
        experiments = [server.connect()("experiments/create", {"name": "many"})["experiment_id"] for server in (ours, theirs)]
        for first, count in zip([0, *arguments.runs], arguments.runs):
            begin = time.perf_counter()
            fill_muster(ours, experiments[0], range(first, count))
            print(f"muster took {(count - first) / (time.perf_counter() - begin):.0f} runs per second", flush=True)
            fill_mlflow(Path(name, "mlflow.db"), experiments[1], range(first, count))
            (our_time, our_page), (their_time, their_page) = search(ours, experiments[0]), search(theirs, experiments[1])
            assert our_page == their_page, "the servers found different runs"
            row(f"filtered, sorted page of {count:,} runs, ms", our_time, their_time)
            row("resident memory, MiB", ours.mebibytes(), theirs.mebibytes())
        if arguments.browser:
            from browser import compare

            curves = fill_curves(ours, None), fill_curves(theirs, Path(name, "mlflow.db"))
            for result in compare(arguments.browser, (ours, theirs), experiments, curves):
                row(*result)


if __name__ == "__main__":
    main()
