"""A job that reports as its first argument says: a JSON list of steps for each attempt. All attempts but the last fail."""

import json
import os
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
import zipfile

opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def post(path, body, method="POST"):
    headers = {"Authorization": "Bearer " + os.environ["MUSTER_TOKEN"], "Content-Type": "application/json"}
    data = None if method == "GET" else json.dumps(body).encode()
    request = urllib.request.Request(os.environ["MLFLOW_TRACKING_URI"] + path, data, headers, method=method)
    while True:
        try:
            return json.load(opener.open(request))
        except urllib.error.HTTPError as error:
            if error.code != 503:  # The real clients repeat this one.
                sys.exit(error.read().decode())
            time.sleep(0.1)


def mlflow(endpoint, **body):
    return post("/api/2.0/mlflow/runs/" + endpoint, body)


def new_model():
    return post("/api/2.0/mlflow/logged-models", {"experiment_id": "0", "name": "m"})["model"]["info"]["model_id"]


def log_model(run, key, model=None):
    """As the SDK does, once the run has the metric: its points of step 0 are logged again, for the new model."""
    history = []
    while not history:
        time.sleep(0.1)
        history = post(f"/api/2.0/mlflow/metrics/get-history?run_id={run}&metric_key={key}", None, "GET").get("metrics")
    model = model or new_model()
    mlflow("log-batch", run_id=run, metrics=[{**point, "model_id": model} for point in history if point["step"] == 0])


def log_image(step, content, directory=None):
    directory = directory or f"runs/{number}"
    os.makedirs(directory, exist_ok=True)
    time.sleep(0.02)  # Files are read in the order of their times.
    with open(f"{directory}/events.out.tfevents.{number}", "ab") as file:
        file.write(record(step, b"mask", field(4, field(4, content.encode()))))  # noqa: F821 (event_file.py)


attempts, number = json.loads(sys.argv[1]), int(os.environ["MUSTER_ATTEMPT"])
run = os.environ["MUSTER_EXPERIMENT_ID"]
for kind, *given in attempts[number - 1]:
    if kind == "start":
        run = mlflow("create", experiment_id="0", run_name=given[0])["run"]["info"]["run_id"]
    elif kind == "nested":
        parent = [{"key": "mlflow.parentRunId", "value": os.environ["MUSTER_EXPERIMENT_ID"]}]
        run = mlflow("create", experiment_id="0", run_name=given[0], tags=parent)["run"]["info"]["run_id"]
    elif kind == "input":
        dataset = {"name": given[0], "digest": given[1], "source_type": "local", "source": "{}"}
        mlflow("log-inputs", run_id=run, datasets=[{"dataset": dataset}])
    elif kind == "output":
        model = post("/api/2.0/mlflow/logged-models", {"experiment_id": "0", "name": "m", "source_run_id": run})
        mlflow("outputs", run_id=run, models=[{"model_id": model["model"]["info"]["model_id"], "step": 0}])
    elif kind == "resume":
        found = mlflow("search", experiment_ids=["0"], filter=f"attributes.run_name = '{given[0]}'")
        run = found["runs"][0]["info"]["run_id"]
    elif kind == "use":
        run = given[0]
    elif kind == "model":
        name, content = given or ("m", time.time())
        model = post("/api/2.0/mlflow/logged-models", {"experiment_id": "0", "name": name})["model"]["info"]["model_id"]
        post(f"/api/2.0/mlflow-artifacts/artifacts/0/models/{model}/artifacts/model.pt", content, "PUT")
    elif kind == "register":
        post("/api/2.0/mlflow/model-versions/create", {"name": given[0], "source": f"runs:/{run}/model", "run_id": run})
    elif kind == "register_source":
        post("/api/2.0/mlflow/model-versions/create", {"name": given[0], "source": given[1]})
    elif kind == "log_model":
        log_model(run, *given)
    elif kind == "autolog":
        model = new_model()
        for step in range(3):
            mlflow("log-metric", run_id=run, model_id=model, key="auc", value=1, step=step, timestamp=int(time.time() * 1000))
        print("metric: loss=2 step=0\nmetric: loss=1 step=1", flush=True)
        log_model(run, "loss", model)
    elif kind == "evaluate":
        model, name, step, value = given
        mlflow("log-metric", run_id=run, model_id=model, key=name, value=value, step=step, timestamp=int(time.time() * 1000))
    elif kind == "threshold":
        post("/api/2.0/mlflow/logged-models", {"experiment_id": "0", "name": "m", "params": [{"key": "cut", "value": given[0]}]})
    elif kind == "weights":
        post("/v2.23/models.create", {"name": "net", "task": run, "uri": given[0]})
    elif kind == "large_design":
        post("/v2.23/models.create", {"name": "net", "task": run, "design": {"design": given[0] * 700_000}})
    elif kind == "model_plot":
        model = post("/v2.23/models.create", {"name": "net", "task": run, "ready": False})["data"]["id"]
        post("/v2.23/events.add", {"task": model, "type": "plot", "metric": "roc", "variant": "", "plot_str": given[0]})
    elif kind == "table":
        listed = json.dumps([{"path": "t.json", "type": "table"}])
        mlflow("set-tag", run_id=run, key="mlflow.loggedArtifacts", value=listed)
        post(f"/api/2.0/mlflow-artifacts/artifacts/0/{run}/artifacts/t.json", given[0], "PUT")
    elif kind == "skops":
        with zipfile.ZipFile("model.skops", "w") as archive:
            archive.writestr(f"{time.time_ns()}.npy", given[0])
            archive.writestr("schema.json", str(time.time_ns()))
    elif kind == "finish":
        mlflow("update", run_id=run, status="FINISHED")
    elif kind == "fail":
        mlflow("update", run_id=run, status="FAILED")
    elif kind == "fail_in_repeat":
        runs = mlflow("search", experiment_ids=["0"])["runs"]
        mlflow("update", run_id=run, status="FAILED" if len(runs) > 1 else "FINISHED")
    elif kind == "tag":
        mlflow("set-tag", run_id=run, key=given[0], value=given[1])
    elif kind == "draft":
        print(post("/v2.23/tasks.create", {"name": "draft"})["data"]["id"])
    elif kind == "use_draft":
        run = post("/v2.23/tasks.create", {"name": given[0], "parent": run})["data"]["id"]
    elif kind == "scalar":
        os.makedirs(given[0], exist_ok=True)
        with open(f"{given[0]}/events.out.tfevents.{time.time_ns()}", "wb") as file:
            file.write(scalar(0, b"loss", given[1]))  # noqa: F821 (event_file.py)
        time.sleep(0.02)  # Files are read in the order of their times.
    elif kind == "sample":
        post("/api/2.0/mlflow-artifacts/artifacts/0/" + run + "/artifacts/0.png", given[1], "PUT")
        url = f"muster-files://muster/p/t.{run}/artifacts/0.png"
        event = {"task": run, "type": "training_debug_image", "metric": "mask", "variant": "", "iter": given[0], "url": url}
        post("/v2.23/events.add", event)
    elif kind == "param":
        mlflow("log-parameter", run_id=run, key=given[0], value=given[1])
    elif kind == "print_params":
        print(post(f"/api/2.0/mlflow/runs/get?run_id={run}", None, "GET")["run"]["data"].get("params") or "no parameters")
    elif kind == "batch":
        points = [{"key": "loss", "value": value, "step": 0, "timestamp": time_ms} for value, time_ms in given]
        mlflow("log-batch", run_id=run, metrics=points)
    elif kind == "upload":
        path = f"/api/2.0/mlflow-artifacts/artifacts/0/{run}/artifacts/{urllib.parse.quote(given[0])}"
        post(path, given[1], "PUT")
    elif kind == "plot":
        event = {"task": run, "type": "plot", "metric": "roc", "variant": "".join(given[2:]), "iter": given[0]}
        event["plot_str"] = given[1]
        post("/v2.23/events.add", event)
    elif kind == "tensorboard":
        log_image(*given)
    elif kind == "shell":
        os.system(given[0])
    else:
        name, step, value = given
        value = time.time() % 1 if value == "random" else value
        if kind == "print":
            print(f"metric: {name}={value!r} step={step}", flush=True)
        elif kind == "mlflow":
            mlflow("log-metric", run_id=run, key=name, value=value, step=step, timestamp=int(time.time() * 1000))
        else:
            event = {"task": run, "type": "training_stats_scalar", "metric": name, "variant": name, "iter": step, "value": value}
            post("/v2.23/events.add", event)
sys.exit(number < len(attempts))
