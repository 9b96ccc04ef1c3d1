"""Reports everything that the SDK can, and reads it back."""

import math
import tempfile
from pathlib import Path

import matplotlib.pyplot as plt
import numpy
from clearml import Dataset, InputModel, Model, OutputModel, Task

directory = Path(tempfile.mkdtemp())
task = Task.init("vision/é 1", "all features", tags=["a"], output_uri=True)
task.connect({"lr": 0.1, "net": {"depth": 3}})
task.connect({"lr": 5}, name="Other")
task.connect_configuration({"classes": ["x", "y"]}, name="data")
task.set_user_properties(site="b")
logger = task.get_logger()
for step in range(5):
    logger.report_scalar("loss", "train/a", 1 / (step + 1), step)
logger.report_scalar("odd", "odd", math.nan, 0)
logger.report_single_value("accuracy", 0.9)
logger.report_table("table", "t", 0, [["a", "b"], [1, 2]])
logger.report_image("image", "i", 3, image=numpy.zeros((4, 4, 3), dtype=numpy.uint8))
plt.plot([1, 2])
plt.show()
print("a line of console")
task.upload_artifact("settings", {"k": 1}, wait_on_upload=True)
(directory / "weights.bin").write_bytes(b"w" * 3_000_000)
model = OutputModel(task, name="net", framework="custom")
model.update_weights(str(directory / "weights.bin"), async_enable=False, auto_delete_file=False)
model.set_metadata("size", "3")
model.report_scalar("m", "m", 2.0, 0)
task.close()

read = Task.get_task(project_name="vision/é 1", task_name="all features")
assert (read.id, read.status, read.get_tags()) == (task.id, "completed", ["a"])
parameters = read.get_parameters(cast=True)
assert (parameters["General/lr"], parameters["General/net/depth"], parameters["Other/lr"]) == (0.1, 3, 5), parameters
assert read.get_user_properties(value_only=True) == {"site": "b"}
assert read.get_configuration_object_as_dict("data") == {"classes": ["x", "y"]}
assert read.get_last_scalar_metrics()["loss"]["train/a"] == {"last": 0.2, "min": 0.2, "max": 1.0}
assert read.get_reported_scalars()["loss"]["train/a"]["x"] == [0, 1, 2, 3, 4]
assert read.get_all_reported_scalars()["loss"]["train/a"]["y"][1] == 0.5
assert read.get_reported_single_values() == {"accuracy": 0.9}
assert len(read.get_reported_plots()) == 2
assert [sample["iter"] for sample in read.get_debug_samples("image", "i", 1)] == [3]
assert "a line of console" in "\n".join(read.get_reported_console_output(100))
assert read.artifacts["settings"].get() == {"k": 1}
assert Path(InputModel(read.models["output"][0].id).get_local_copy()).stat().st_size == 3_000_000
model.publish()
assert [one.get_metadata("size") for one in Model.query_models(model_name="net", only_published=True)] == ["3"]

copy = Task.clone(read, name="copy")
copy.set_parameter("General/lr", 0.5)
assert (copy.status, copy.get_parameter("General/lr"), copy.artifacts) == ("created", "0.5", {})
doomed = Task.clone(read, name="doomed")
doomed.delete()
read.set_archived(True)
assert [one.name for one in Task.get_tasks(project_name="vision/é 1", allow_archived=False)] == ["copy"]

data = directory / "data"
data.mkdir()
parents = None
for name in ("one.txt", "two.txt"):
    (data / name).write_text(name)
    dataset = Dataset.create("frames", "vision", parent_datasets=parents)
    dataset.add_files(data)
    dataset.upload()
    dataset.finalize()
    parents = [dataset.id]
latest = Dataset.get(dataset_project="vision", dataset_name="frames")
assert sorted(one.name for one in Path(latest.get_local_copy()).iterdir()) == ["one.txt", "two.txt"]
assert len(Dataset.list_datasets(dataset_project="vision")) == 2
