"""Makes the same calls against any tracking server, and prints each answer without its ids and times."""

import json
import math
import tempfile
from pathlib import Path

import mlflow
from mlflow.entities import Dataset, DatasetInput, InputTag, Metric, Param, RunTag, ViewType
from mlflow.exceptions import MlflowException

client = mlflow.MlflowClient()


def say(label, call):
    try:
        answer = call()
    except MlflowException as error:
        answer = f"error {error.error_code}"
    print(f"{label}: {json.dumps(answer, sort_keys=True)}")


def run_view(run):
    info, data = run.info, run.data
    return [
        info.run_name,
        info.status,
        info.start_time,
        info.end_time,
        info.lifecycle_stage,
        data.params,
        data.metrics,
        data.tags,
    ]


def version_view(version):
    return [version.name, version.version, version.current_stage, version.description, version.tags, list(version.aliases)]


def experiments():
    project = client.create_experiment("vision/é", tags={"team": "a"})
    say("duplicate", lambda: client.create_experiment("vision/é"))
    say("unknown name", lambda: client.get_experiment_by_name("none"))
    say("unknown id", lambda: client.get_experiment("987654"))
    say("default", lambda: client.get_experiment("0").name)
    client.set_experiment_tag(project, "owner", "b")
    say("tags", lambda: client.get_experiment(project).tags)
    other = client.create_experiment("old")
    client.rename_experiment(other, "older")
    client.delete_experiment(other)
    say("run in deleted", lambda: client.create_run(other))
    for view in (ViewType.ACTIVE_ONLY, ViewType.DELETED_ONLY, ViewType.ALL):
        say(f"view {view}", lambda view=view: [one.name for one in client.search_experiments(view, order_by=["name"])])
    client.restore_experiment(other)
    for text in ("name LIKE 'vis%'", "name ILIKE 'OLD%'", "tags.team = 'a'"):
        say(text, lambda text=text: [one.name for one in client.search_experiments(filter_string=text)])
    return project


def runs(project):
    ids = []
    for number in range(7):
        run = client.create_run(project, start_time=1_000 + number, run_name=f"r{number}", tags={"parity": str(number % 2)})
        ids.append(run.info.run_id)
        params = [Param("lr", ["0.1", "0.01", "1e-3"][number % 3]), Param("model name", f"Net'{number}")]
        metrics = [Metric("val/loss", (number * 3) % 7 + step, 2_000 + step, step) for step in range(3) if number != 4]
        client.log_batch(ids[-1], metrics, params, [RunTag("note", "=1+1")])
        if number < 6:
            client.set_terminated(ids[-1], "FAILED" if number == 2 else "FINISHED", end_time=5_000 + number)
    live = ids[-1]
    say("same param", lambda: client.log_param(live, "lr", "0.1"))
    say("changed param", lambda: client.log_param(live, "lr", "0.2"))
    say("unknown run", lambda: client.get_run("0" * 32))
    say("metric of unknown run", lambda: client.log_metric("0" * 32, "a", 1))
    say("unknown tag", lambda: client.delete_tag(live, "none"))
    client.delete_tag(live, "note")
    for value, at, step in [(1.5, 30, 2), (9.0, 10, 0), (9.0, 10, 0), (math.nan, 20, 1), (0.5, 40, 1)]:
        client.log_metric(live, "odd", value, at, step)
    say("history", lambda: [[one.value, one.timestamp, one.step] for one in client.get_metric_history(live, "odd")])
    say("no history", lambda: client.get_metric_history(live, "none"))
    client.update_run(ids[0], name="first")
    client.log_inputs(ids[1], [DatasetInput(Dataset("digits", "abc", "code", "{}"), [InputTag("mlflow.data.context", "train")])])
    say("inputs", lambda: [one.dataset.name for one in client.get_run(ids[1]).inputs.dataset_inputs])
    client.delete_run(ids[3])
    say("log to deleted", lambda: client.log_metric(ids[3], "a", 1))
    for number, run_id in enumerate(ids):
        say(f"run {number}", lambda run_id=run_id: run_view(client.get_run(run_id)))
    return ids


def searches(project, ids):
    def names(**arguments):
        found, token = [], None
        while True:
            page = client.search_runs([project], max_results=2, page_token=token, **arguments)
            found += [run.info.run_name for run in page]
            token = page.token
            if not token:
                return found

    for text in [
        "",
        "metrics.`val/loss` > 4",
        "metrics.\"val/loss\" <= 4 AND params.lr != '0.1'",
        "params.lr = '1e-3'",
        "params.`model name` LIKE 'Net%1'",
        "params.`model name` LIKE 'net%'",
        "params.`model name` ILIKE 'net%'",
        "tags.parity = '1' and attributes.status = 'FINISHED'",
        "attributes.status != 'FINISHED'",
        "tags.mlflow.runName = 'first'",
        "run_name LIKE 'r_'",
        "attributes.start_time >= 1004",
        "tags.note IS NULL",
        "datasets.name = 'digits'",
        "datasets.context = 'train'",
        "metrics.none > 0",
        "nonsense.a = 1",
        "metrics.a >",
    ]:
        say(f"filter {text}", lambda text=text: names(filter_string=text))
    say("by id", lambda: names(filter_string=f"run_id IN ('{ids[0]}', '{ids[5]}')"))
    for order in (["metrics.`val/loss`"], ["metrics.`val/loss` DESC"], ["params.lr DESC", "start_time ASC"], ["end_time DESC"]):
        say(f"order {order}", lambda order=order: names(order_by=order))
    say("deleted", lambda: names(run_view_type=ViewType.DELETED_ONLY))
    client.restore_run(ids[3])
    say("restored", names)


def artifacts(run_id):
    with tempfile.TemporaryDirectory() as directory:
        source = Path(directory, "in")
        for path in ("a b.txt", "plots/é+1%.bin", "plots/deep/empty"):
            (source / path).parent.mkdir(parents=True, exist_ok=True)
            (source / path).write_bytes(b"" if path.endswith("empty") else path.encode() * 1_000)
        client.log_artifacts(run_id, str(source), "out")
        client.log_text(run_id, "replaced", "out/a b.txt")
        for path in (None, "out", "out/plots", "out/a b.txt", "none"):
            say(
                f"list {path}",
                lambda path=path: [[one.path, one.is_dir, one.file_size] for one in client.list_artifacts(run_id, path)],
            )
        copy = Path(client.download_artifacts(run_id, "out", directory))
        say(
            "download",
            lambda: sorted([str(one.relative_to(copy)), one.stat().st_size] for one in copy.rglob("*") if one.is_file()),
        )


def logged_models(project, run_id):
    model = client.create_logged_model(project, "net", run_id, tags={"a": "1"}, params={"depth": "2"}, model_type="cnn")
    client.log_metric(run_id, "accuracy", 0.9, model_id=model.model_id)
    client.set_logged_model_tags(model.model_id, {"b": "2"})
    client.delete_logged_model_tag(model.model_id, "a")
    client.finalize_logged_model(model.model_id, "READY")
    model = client.get_logged_model(model.model_id)
    metrics = [[one.key, one.value] for one in model.metrics]
    say("logged", lambda: [model.name, str(model.status), model.tags, model.params, model.model_type, metrics])
    for text in ("name = 'net'", "metrics.accuracy > 0.95", "params.depth = '2'"):
        say(f"models {text}", lambda text=text: [one.name for one in client.search_logged_models([project], text)])
    client.delete_logged_model(model.model_id)
    say("deleted model", lambda: client.get_logged_model(model.model_id))


def registry(run_id):
    client.create_registered_model("net", {"task": "a"}, "a network")
    say("duplicate model", lambda: client.create_registered_model("net"))
    for _ in range(3):
        client.create_model_version("net", f"runs:/{run_id}/out", run_id, tags={"k": "v"})
    client.set_registered_model_alias("net", "best", "2")
    say("reserved alias", lambda: client.set_registered_model_alias("net", "latest", "2"))
    say("unknown alias", lambda: client.get_model_version_by_alias("net", "none"))
    say("unknown version", lambda: client.get_model_version("net", "9"))
    client.transition_model_version_stage("net", "1", "production")
    client.transition_model_version_stage("net", "2", "Production", archive_existing_versions=True)
    client.update_model_version("net", "2", "good")
    client.delete_model_version("net", "3")
    say("next version", lambda: client.create_model_version("net", f"runs:/{run_id}/out", run_id).version)
    say("by alias", lambda: version_view(client.get_model_version_by_alias("net", "best")))
    client.rename_registered_model("net", "renamed")
    say("latest", lambda: sorted([one.version, one.current_stage] for one in client.get_latest_versions("renamed")))
    say(
        "versions",
        lambda: [one.version for one in client.search_model_versions(f"run_id = '{run_id}'", order_by=["version_number"])],
    )
    say("models", lambda: [[one.name, one.description, one.tags] for one in client.search_registered_models("name LIKE 're%'")])
    client.delete_registered_model("renamed")
    say("deleted registered", lambda: client.get_registered_model("renamed"))
    say("no versions", lambda: len(client.search_model_versions()))


project = experiments()
ids = runs(project)
searches(project, ids)
artifacts(ids[0])
logged_models(project, ids[-1])
registry(ids[0])
