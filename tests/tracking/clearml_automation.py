"""Optimizes the task in argv[1], and then runs a pipeline, all on the queue `default`."""

import sys

from clearml import PipelineController, Task
from clearml.automation import DiscreteParameterRange, GridSearch, HyperParameterOptimizer

base, mode = sys.argv[1:]


def double(number):
    return [number, number]


if mode == "optimize":
    Task.init("examples", "optimizer", task_type=Task.TaskTypes.optimizer)
    optimizer = HyperParameterOptimizer(
        base,
        [DiscreteParameterRange("Args/lr", [0.01, 0.4])],
        objective_metric_title="loss",
        objective_metric_series="loss",
        objective_metric_sign="min",
        optimizer_class=GridSearch,
        max_number_of_concurrent_tasks=2,
        pool_period_min=0.02,
    )
    optimizer.set_report_period(0.05)
    optimizer.start()
    optimizer.wait()
    best = optimizer.get_top_experiments(2)
    optimizer.stop()
    assert [task.get_parameter("Args/lr") for task in best] == ["0.4", "0.01"]
else:
    pipeline = PipelineController("steps", "examples", "1.0.0", pool_frequency=0.02)
    pipeline.set_default_execution_queue("default")
    pipeline.add_step("train", base_task_id=base, parameter_override={"Args/lr": 0.2})
    pipeline.add_function_step("double", double, {"number": 21}, ["result"], parents=["train"], packages=["clearml"])
    pipeline.start_locally()
    assert pipeline.is_successful()
    assert Task.get_task(pipeline.get_pipeline_dag()["double"].executed).artifacts["result"].get() == [21, 21]
