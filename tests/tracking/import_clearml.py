"""Fills the real ClearML server that a clearml.conf names, imports it, and compares what the real SDK reads from both."""

import hashlib
import json
import os
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path


def fill(project):
    import numpy as np
    from clearml import Dataset, OutputModel, Task

    task = Task.init(project + "/größe", "train #1", output_uri=True, reuse_last_task_id=False, auto_resource_monitoring=False)
    task.connect({"lr": 0.1, "a.b": "x"})
    task.connect_configuration({"depth": 3}, name="net")
    task.add_tags(["best"])
    logger = task.get_logger()
    for step in range(10_050):
        logger.report_scalar("loss", "train", 1 / (step + 3), step)
    logger.report_single_value("dice", 0.91)
    for number in range(25):
        logger.report_scatter2d(f"plot {number}", "s", np.array([[0, number]]), iteration=0)
    logger.report_scatter2d("large", "s", np.random.rand(9_000, 2), iteration=2)
    for step in range(2):
        logger.report_image("mask", "val/1", step, image=np.random.randint(0, 255, (8, 8, 3), dtype=np.uint8))
    for number in range(30):
        print("line", number)
    Path("weights ü.bin").write_bytes(os.urandom(1 << 20))
    task.upload_artifact("table #1", {"rows": [1, 2]}, wait_on_upload=True)
    model = OutputModel(task, name="net", tags=["small"])
    model.update_weights("weights ü.bin", auto_delete_file=False, async_enable=False)
    model.report_scalar("dice", "test", 0.9, 1)
    model._reporter.wait_for_events()
    task.close()
    draft = Task.clone(task, name="draft")
    task.publish()

    first = Dataset.create("videos", project)
    first.add_files("weights ü.bin")
    first.finalize(auto_upload=True)
    second = Dataset.create("videos", project, parent_datasets=[first])
    Path("more.txt").write_text("more")
    second.add_files("more.txt")
    second.finalize(auto_upload=True)
    return [task.id, draft.id]


def digest(path):
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


def weights(model):
    """The SDK cannot download a model of this project from its own server."""
    return digest("weights ü.bin" if "CLEARML_CONFIG_FILE" in os.environ else model.get_local_copy())


def task_of(task_id):
    from clearml import StorageManager, Task

    task = Task.get_task(task_id)
    data = task.data
    images = task.get_debug_samples("mask", "val/1") if data.status != "created" else []
    return {
        "fields": [task.name, task.get_project_name(), str(data.status), sorted(task.get_tags()), task.comment],
        "times": [str(one) for one in (data.created, data.started, data.completed)],
        "parent": data.parent and Task.get_task(data.parent).name or None,
        "inputs": [task.get_parameters(), task.get_configuration_objects(), data.script.entry_point, data.script.diff],
        "iteration": task.get_last_iteration(),
        "scalars": task.get_all_reported_scalars(),
        "plots": sorted((one["metric"], one["iter"], one["plot_str"]) for one in task.get_reported_plots(max_iterations=9)),
        "console": "".join(task.get_reported_console_output(1_000)),
        "images": sorted((one["iter"], digest(StorageManager.get_local_copy(one["url"]))) for one in images),
        "artifacts": {name: digest(one.get_local_copy()) for name, one in task.artifacts.items()},
        "models": [(one.name, one.tags, one.published, one.task == data.id, weights(one)) for one in task.models["output"]],
    }


def read(project, *ids):
    from clearml import Dataset

    dataset = Dataset.get(dataset_project=project, dataset_name="videos")
    history = [dataset.list_added_files(), dataset.get_dependency_graph()]
    child = Dataset.create("child", project, parent_datasets=[dataset])
    child.finalize(auto_upload=True)
    copies = [{path.name: digest(path) for path in Path(one.get_local_copy()).iterdir()} for one in (dataset, child)]
    return [{"dataset": copies, "history": history}, *map(task_of, ids)]


def go_on(task_id):
    """Logs to an imported task by its old id."""
    from clearml import Task

    task = Task.get_task(task_id)
    task.mark_started(force=True)
    task.get_logger().report_scalar("late", "late", 0.5, 1)
    task.upload_artifact("late", "text", wait_on_upload=True)
    task.flush(wait_for_uploads=True)
    task.mark_stopped()
    task = Task.get_task(task_id)
    return [task.get_all_reported_scalars()["late"]["late"]["y"], task.artifacts["late"].get()]


def with_sdk(variables, *words):
    """The SDK keeps one server for the life of its process."""
    variables = {**variables, "CLEARML_CACHE_DIR": tempfile.mkdtemp(dir=os.getcwd())}
    subprocess.run([sys.executable, __file__, *words], env=variables, check=True)
    return json.loads(Path("result.json").read_text())


def main(conf, *muster):
    own = {name: value for name, value in os.environ.items() if not name.startswith("CLEARML_") or "SUPPRESS" in name}
    source, project = {**own, "CLEARML_CONFIG_FILE": conf}, uuid.uuid4().hex[:8]
    ids = with_sdk(source, "fill", project)
    command = [*muster, "import", "clearml", "--conf", conf]
    subprocess.run(command, check=True)

    counts = json.loads(subprocess.run([*command, "--json"], stdout=subprocess.PIPE, check=True).stdout)
    assert not any(count["copied"] for name, count in counts.items() if name != "skipped"), counts

    for expected, found in zip(with_sdk(source, "read", project, *ids), with_sdk(os.environ, "read", project, *ids)):
        for part in expected:
            assert found[part] == expected[part], f"{part}:\n{str(found[part])[:999]}\n{str(expected[part])[:999]}"
    assert with_sdk(os.environ, "go_on", ids[1]) == [[0.5], "text"]


if sys.argv[1] in ("fill", "read", "go_on"):
    Path("result.json").write_text(json.dumps(globals()[sys.argv[1]](*sys.argv[2:])))
else:
    main(*sys.argv[1:])
