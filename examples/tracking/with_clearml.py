"""Fits a line by gradient descent, and reports to ClearML's API. With --queue, it runs on the cluster."""

from __future__ import annotations

import argparse

from clearml import Task


def main() -> None:
    task = Task.init(project_name="examples", task_name="line-clearml")
    parser = argparse.ArgumentParser()
    parser.add_argument("--lr", type=float, default=0.1)
    parser.add_argument("--queue")
    arguments = parser.parse_args()
    if arguments.queue:
        task.execute_remotely(queue_name=arguments.queue)

    slope = 0.0
    for step in range(20):
        error = slope - 3.0
        slope -= arguments.lr * 2 * error
        task.get_logger().report_scalar("loss", "loss", error**2, iteration=step)
    task.upload_artifact("model", {"slope": slope})
    print(f"slope {slope:.3f}")


if __name__ == "__main__":
    main()
