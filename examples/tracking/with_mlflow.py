"""Fits a line by gradient descent, and reports to MLflow's API."""

from __future__ import annotations

import argparse

import mlflow


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--lr", type=float, default=0.1)
    lr = parser.parse_args().lr

    mlflow.set_experiment("examples")
    with mlflow.start_run(run_name="line-mlflow"):
        mlflow.log_param("lr", lr)
        slope = 0.0
        for step in range(20):
            error = slope - 3.0
            slope -= lr * 2 * error
            mlflow.log_metric("loss", error**2, step=step)
        mlflow.log_dict({"slope": slope}, "model.json")
        print(f"slope {slope:.3f}")


if __name__ == "__main__":
    main()
