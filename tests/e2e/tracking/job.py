"""A job that reports as its first argument says: a JSON list of steps for each attempt. All attempts but the last fail."""

import json
import os
import sys
import time
import urllib.error
import urllib.request

opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def post(path, body):
    headers = {"Authorization": "Bearer " + os.environ["MUSTER_TOKEN"], "Content-Type": "application/json"}
    request = urllib.request.Request(os.environ["MLFLOW_TRACKING_URI"] + path, json.dumps(body).encode(), headers)
    while True:
        try:
            return json.load(opener.open(request))
        except urllib.error.HTTPError as error:
            if error.code != 503:  # The real clients repeat this one.
                sys.exit(error.read().decode())
            time.sleep(0.1)


def mlflow(endpoint, **body):
    return post("/api/2.0/mlflow/runs/" + endpoint, body)


attempts, number = json.loads(sys.argv[1]), int(os.environ["MUSTER_ATTEMPT"])
run = os.environ["MUSTER_EXPERIMENT_ID"]
for kind, *given in attempts[number - 1]:
    if kind == "start":
        run = mlflow("create", experiment_id="0", run_name=given[0])["run"]["info"]["run_id"]
    elif kind == "finish":
        mlflow("update", run_id=run, status="FINISHED")
    elif kind == "param":
        mlflow("log-parameter", run_id=run, key=given[0], value=given[1])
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
