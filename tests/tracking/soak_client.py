"""Logs runs with the MLflow client until a file appears, and prints the id of each run that was acknowledged whole."""

import os
import sys
import time

from mlflow import MlflowClient
from mlflow.entities import Metric, Param
from mlflow.exceptions import MlflowException

client = MlflowClient()
while not os.path.exists(sys.argv[1]):
    try:
        run = client.create_run("0").info.run_id
        client.log_batch(run, [Metric("loss", 1 / (step + 1), 1000, step) for step in range(200)], [Param("lr", "0.1")])
        client.log_text(run, run, "id.txt")
        client.set_terminated(run)
        print(run, flush=True)
    except MlflowException as error:
        print(error, file=sys.stderr)
    time.sleep(0.5)
