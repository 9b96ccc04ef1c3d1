"""Fills a real MLflow server, imports it, and compares what the real client reads from both."""

import contextlib
import faulthandler
import http.server
import json
import math
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

import mlflow
from mlflow.entities import Dataset, DatasetInput, InputTag, LoggedModelInput, LoggedModelOutput, Metric, ViewType

MUSTER = sys.argv[1:]


@contextlib.contextmanager
def real_server():
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = [sys.executable, "-m", "mlflow", "server", "--workers", "1", "--port", str(port)]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MLFLOW_TRACKING")}
    environment["MLFLOW_SERVER_ENABLE_JOB_EXECUTION"] = "false"
    with open("server.log", "w") as log:
        server = subprocess.Popen(
            [*command, "--backend-store-uri", "sqlite:///source.db"], env=environment, stdout=log, stderr=log
        )
    try:
        while True:
            assert server.poll() is None, Path("server.log").read_text()
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    break
            time.sleep(0.2)
        yield f"http://127.0.0.1:{port}"
    finally:
        server.terminate()
        server.wait()


def without_models(url):
    """The address of a proxy that hides the logged models and the registry of `url`."""

    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if re.search("logged-models|registered-models|model-versions", self.path):
                return self.send_error(404)
            body = self.rfile.read(int(self.headers["Content-Length"] or 0)) or None
            request = urllib.request.Request(url + self.path, body, {"Content-Type": "application/json"})
            with urllib.request.urlopen(request) as got:
                self.send_response(got.status)
                self.end_headers()
                self.wfile.write(got.read())

        do_POST = do_GET

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def fill(source):
    """Returns the ids of the runs by name."""
    project = source.create_experiment("Größe/α", tags={"team": "a", "mlflow.note.content": "notes"})
    local = source.create_experiment("local", artifact_location=Path("own-store").resolve().as_uri())
    ids = {}
    for name, experiment, start in [
        ("parent", project, 2_000),
        ("child", project, 1_000),
        ("local", local, 3_000),
        ("deleted", "0", 4_000),
        ("running", project, 5_000),
    ]:
        tags = {"mlflow.user": "ada", "note": "<b>'a'\n"} | ({"mlflow.parentRunId": ids["parent"]} if name == "child" else {})
        run = ids[name] = source.create_run(experiment, start_time=start, tags=tags, run_name=name).info.run_id
        source.log_param(run, "opt/lr", "1e-3")
        values = [0.1 + 0.2, math.nan, 5e-324, -1.0]
        source.log_batch(run, [Metric("val loss", value, start + at, at // 2 - 1) for at, value in enumerate(values)])
        source.log_text(run, name, "a dir/ü 1&+.txt")
        source.log_text(run, "", "empty")
    for first in range(0, 26_000, 1_000):
        source.log_batch(ids["parent"], [Metric("loss", 1 / (step + 3), step, step) for step in range(first, first + 1_000)])
    source.log_inputs(
        ids["parent"], [DatasetInput(Dataset("videos", "d1", "s3", "{}"), [InputTag("mlflow.data.context", "train")])]
    )

    source.create_registered_model("segmenter", tags={"task": "masks"}, description="the model")
    Path("weights.bin").write_bytes(os.urandom(3 << 20))
    for name, experiment in [("parent", project), ("local", local)]:
        model = source.create_logged_model(experiment, "net", ids[name], {"kind": "unet"}, {"depth": "3"}, "torch")
        source.log_model_artifact(model.model_id, "weights.bin")
        source.finalize_logged_model(model.model_id, "READY")
        source.log_outputs(ids[name], [LoggedModelOutput(model.model_id, 7)])
        source.log_metric(ids[name], "dice", 0.91, step=7, model_id=model.model_id, dataset_name="videos", dataset_digest="d1")
        source.create_model_version("segmenter", f"models:/{model.model_id}", ids[name], model_id=model.model_id)
    source.log_inputs(ids["child"], models=[LoggedModelInput(model.model_id)])
    source.register_prompt("greeting", "Hello {{name}}")
    for _ in range(2):
        source.create_model_version(
            "segmenter", f"runs:/{ids['child']}/a dir", ids["child"], tags={"ok": "yes"}, description="third"
        )
    source.delete_model_version("segmenter", "3")
    source.create_registered_model("by-run")
    source.create_model_version("by-run", f"runs:/{ids['parent']}/net", ids["parent"])
    source.set_registered_model_alias("segmenter", "production", "2")
    source.transition_model_version_stage("segmenter", "4", "Staging")
    for name, status in [("parent", "FINISHED"), ("child", "FAILED"), ("local", "KILLED"), ("deleted", "FINISHED")]:
        source.set_terminated(ids[name], status, end_time=9_000)
    source.delete_run(ids["deleted"])
    return ids


def files(uri, tracking_uri):
    mlflow.set_tracking_uri(tracking_uri)
    mlflow.set_registry_uri(tracking_uri)
    root = Path(mlflow.artifacts.download_artifacts(uri, dst_path=tempfile.mkdtemp(dir=".")))
    return {str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*") if path.is_file()}


def run_of(client, run_id):
    run = client.get_run(run_id)
    info, tags = run.info, dict(run.data.tags)
    if "mlflow.parentRunId" in tags:
        tags["mlflow.parentRunId"] = client.get_run(tags["mlflow.parentRunId"]).info.run_name
    points = {
        key: sorted((one.step, one.timestamp, one.value.hex()) for one in client.get_metric_history(run_id, key))
        for key in run.data.metrics
    }
    models = [client.get_logged_model(output.model_id) for output in run.outputs.model_outputs]
    return {
        "info": [info.run_name, info.user_id, info.start_time, info.end_time, info.status, info.lifecycle_stage],
        "experiment": client.get_experiment(info.experiment_id).name,
        "data": [tags, run.data.params, {key: value.hex() for key, value in run.data.metrics.items()}],
        "points": points,
        "datasets": [
            (one.dataset.name, one.dataset.digest, [tag.value for tag in one.tags]) for one in run.inputs.dataset_inputs
        ],
        "files": files(info.artifact_uri, client.tracking_uri),
        "inputs": [client.get_logged_model(one.model_id).name for one in run.inputs.model_inputs],
        "models": [
            (
                one.name,
                one.params,
                one.tags,
                one.status,
                one.creation_timestamp,
                one.source_run_id == info.run_id,
                [(point.key, point.value, point.dataset_name, point.run_id == info.run_id) for point in one.metrics],
            )
            for one in models
        ],
    }


def registry_of(client):
    model = client.get_registered_model("segmenter")
    versions = [client.get_model_version("segmenter", one.version) for one in client.search_model_versions("name = 'segmenter'")]
    return [
        model.description,
        model.tags,
        model.aliases,
        model.creation_timestamp,
        files(client.get_model_version("by-run", "1").source, client.tracking_uri),
        sorted(
            (
                str(one.version),
                one.current_stage,
                one.description or "",
                one.tags,
                one.aliases,
                one.creation_timestamp,
                client.get_run(one.run_id).info.run_name,
                files(f"models:/segmenter/{one.version}", client.tracking_uri),
            )
            for one in versions
        ),
    ]


def compare(source, cluster, ids):
    for name, run_id in ids.items():
        expected, found = run_of(source, run_id), run_of(cluster, run_id)
        if name == "running":
            expected["info"][4] = "KILLED"
        for part in expected:
            assert found[part] == expected[part], f"{name}, {part}:\n{str(found[part])[:999]}\n{str(expected[part])[:999]}"
    assert registry_of(cluster) == registry_of(source)
    assert cluster.get_prompt_version("greeting", 1).template == "Hello {{name}}"
    for client in (source, cluster):
        version = client.get_model_version("by-run", "1")
        assert version.source == f"runs:/{version.run_id}/net"
        assert list(files(f"runs:/{ids['parent']}/net", client.tracking_uri)) == ["weights.bin"]
        assert len(client.search_model_versions(f"run_id = '{ids['child']}'")) == 1
        assert len(client.search_runs(["1"], f"tags.mlflow.parentRunId = '{ids['parent']}'")) == 1
    assert len(cluster.search_runs(["0", "1", "2"], run_view_type=ViewType.ALL)) == len(ids)
    assert cluster.get_experiment("1").tags == source.get_experiment("1").tags


def muster(*words, code=0):
    done = subprocess.run([*MUSTER, *words], capture_output=True, text=True)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def copied(url):
    counts = json.loads(subprocess.run([*MUSTER, "--json", "import", "mlflow", url], stdout=subprocess.PIPE, check=True).stdout)
    return {name: count["copied"] for name, count in counts.items() if name != "skipped" and count["copied"]}


def main(url):
    source, cluster = mlflow.MlflowClient(url, url), mlflow.MlflowClient()
    report = muster("import", "mlflow", without_models(url), code=3)
    assert ": models: skipped" in report and "registered models: skipped" in report, report
    ids = fill(source)

    with subprocess.Popen([*MUSTER, "import", "mlflow", url]) as interrupted:
        while "parent" not in muster("ls", "--all") and interrupted.poll() is None:
            pass
        interrupted.kill()
    print(muster("import", "mlflow", url))
    compare(source, cluster, ids)
    assert "edited" not in muster("ls", "--all")
    assert f"imported from {url}" in muster("show", ids["child"])
    assert f"imported from {url}" in muster("audit", "-e", ids["child"])
    assert copied(url) == {}

    source.log_metric(ids["running"], "val loss", 0.5, step=9)
    source.delete_tag(ids["local"], "note")
    source.log_text(ids["parent"], "late", "late.txt")
    source.set_registered_model_alias("segmenter", "production", "4")
    assert copied(url)["run"] == 3
    compare(source, cluster, ids)
    assert copied(url) == {}

    # Below the last step, so the run itself reads the same.
    source.log_metric(ids["running"], "val loss", 0.25, step=8)
    assert copied(url)["run"] == 1
    compare(source, cluster, ids)

    cluster.set_tag(ids["child"], "note", "ours")
    source.set_tag(ids["child"], "note", "theirs")
    source.create_model_version("segmenter", "s3://bucket/model")
    gone = source.create_experiment("gone")
    run = source.create_run(gone).info.run_id
    hidden = source.create_logged_model(gone, "net", run).model_id
    source.log_outputs(run, [LoggedModelOutput(hidden, 0)])
    source.delete_experiment(gone)
    source.delete_registered_model("by-run")
    source.create_registered_model("by-run")
    report = muster("import", "mlflow", url, code=3)
    assert (f"logged model {hidden}" in report) == (not source.search_logged_models([gone])), report
    assert "deleted and created again" in report, report
    assert re.search(f"{ids['child']}: skipped: it has changed both", report) and "s3://bucket/model" in report, report
    assert cluster.get_run(ids["child"]).data.tags["note"] == "ours"
    assert str(cluster.create_model_version("segmenter", "s3://bucket/next").version) == "6"


# Shows where it is shortly before the test's timeout.
faulthandler.dump_traceback_later(450)
with real_server() as address:
    main(address)
