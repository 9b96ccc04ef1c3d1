"""Sends the same generated calls to muster and to a ClearML server, and prints where their answers differ.

    clearml_compare.py URL KEY:SECRET [SEED] [ROUNDS]

muster is the one that `muster env` names. Both servers get a new project.
"""

import base64
import hashlib
import json
import os
import random
import sys
import time
import urllib.error
import urllib.request
import uuid

opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
ROOT = "compare-" + uuid.uuid4().hex[:8]
NAMES = ["Liver", "liver debug", "kidney 2", "kidney 10", "a.b (c)", "Größe <1>", "x-ray"]
TAGS = ["ok", "old", "bad", "-minus"]
SIZES = ["8", "16", "128", "small", "Large"]
DICE = "last_metrics.{0}.{0}.value".format(hashlib.md5(b"dice").hexdigest())
SIZE = "hyperparams.Args.a%2Eb.value"


class Server:
    """Calls name their entities as `@key`, and answers are translated back."""

    def __init__(self, url, credentials):
        self.url, self.ids, self.times = url, {}, []
        self.authorization = "Basic " + base64.b64encode(credentials.encode()).decode()
        self.authorization = "Bearer " + self.call("auth.login", {})["token"]

    def call(self, endpoint, body):
        """The data of the answer, or its subcode."""
        text = json.dumps(body)
        for key, value in self.ids.items():
            text = text.replace(f'@{key}"', f'{value}"')
        headers = {"Authorization": self.authorization, "Content-Type": "application/json"}
        try:
            text = opener.open(urllib.request.Request(f"{self.url}/v2.23/{endpoint}", text.encode(), headers)).read().decode()
        except urllib.error.HTTPError as error:
            return json.load(error)["meta"]["result_subcode"]
        for key, value in self.ids.items():
            text = text.replace(f'"{value}"', f'"@{key}"')
        return json.loads(text)["data"]

    def create(self, service, key, **fields):
        self.ids[key] = self.call(f"{service}.create", fields)["id"]

    def mark_time(self, key):
        time.sleep(0.02)
        self.ids[key] = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now := time.time())) + f".{int(now % 1 * 1000):03}"
        time.sleep(0.02)


def scalar(task, value):
    return {"task": task, "type": "training_stats_scalar", "metric": "dice", "variant": "dice", "iter": 3, "value": value}


def populate(server, rng):
    for key, name in [("p", ""), ("sub", "/site"), ("deep", "/site/lab"), ("other", "-other")]:
        server.create("projects", key, name=ROOT + name, description="")
    for number in range(24):
        key, tags = f"t{number}", rng.sample(TAGS, rng.randrange(3))
        fields = {"name": rng.choice(NAMES), "type": rng.choice(["training", "testing"]), "tags": tags}
        fields["system_tags"] = rng.sample(["archived", "hidden", "dataset"], rng.randrange(2))
        if rng.random() < 0.8:
            fields["hyperparams"] = {"Args": {"a.b": {"section": "Args", "name": "a.b", "value": rng.choice(SIZES)}}}
        server.create("tasks", key, project=rng.choice(["@p", "@p", "@sub", "@deep"]), **fields)
        if rng.random() < 0.7:
            server.call("tasks.started", {"task": "@" + key})
            # muster moves the `last_update` of a running task only when it replicates its events.
            if rng.random() < 0.8:
                server.call("events.add", scalar("@" + key, rng.choice([0.1, 0.5, 0.9, -1])))
                server.call("tasks." + rng.choice(["completed", "failed"]), {"task": "@" + key})
        server.mark_time(f"time{number}")


def conditions(rng):
    def some(values, most=3):
        return [rng.choice(values) for _ in range(rng.randint(1, most))]

    def group():
        return {kind: some([*TAGS, None], 2) for kind in rng.sample(["include", "exclude"], rng.randint(1, 2))}

    def moment():
        return f"@time{rng.randrange(24)}"

    patterns = ["^Liver", "liver", "^(?!.*debug)", r"kidney \d$", r"^a\.b\ \(c\)$", "^Größe\\ <1>$", "(?i)^LIVER", "", "x|y"]
    filters = {kind: group() for kind in rng.sample(["any", "all"], rng.randint(1, 2))}
    several = {"fields": some(["name", "type", "comment"]), "pattern": rng.choice(["IVER", "ing$", "e"])}
    return {
        "name": rng.choice(patterns),
        "tags": some([*TAGS, "-ok", "-old", None, "__$or", "__$and", "__$all", "__$any", "__$not", "__$nop"], 5),
        "system_tags": some(["archived", "-archived", "dataset", None]),
        "status": some(["created", "completed", "failed", "in_progress", "-created"]),
        "type": ["testing"],
        SIZE: some([*SIZES, None]),
        DICE: [rng.choice([None, 0.1, "0.5", 0.6]), rng.choice([None, 0.5, "0.9"])],
        "last_iteration": [rng.choice([None, 1]), rng.choice([0, 3])],
        "started": rng.choice([[moment(), None], [None, moment()], [moment(), moment()]]),
        "created": [moment(), None],
        "last_update": rng.choice([[rng.choice([">", "<="]) + moment()], [moment(), moment()]]),
        "filters": {"tags": {**filters, "op": rng.choice(["and", "or"])}},
        rng.choice(["_any_", "_all_"]): several,
        "_or_": {"fields": ["last_update", "last_change"], "datetime": [">" + moment()]},
        "search_hidden": True,
        "include_subprojects": True,
    }


def query(rng):
    body = dict(rng.sample(list(conditions(rng).items()), rng.randint(1, 3)))
    # With a condition on a metric or parameter, ClearML's server sorts names in another order.
    fields = ["started", "type", DICE, SIZE] + ["name"] * (DICE not in body and SIZE not in body)
    orders = [rng.choice(["", "-"]) + name for name in rng.sample(fields, rng.randrange(2))]
    if rng.random() < 0.3:
        body.update(page=rng.randrange(3), page_size=rng.randint(1, 4))
    return {**body, "project": ["@p"], "order_by": [*orders, "created"], "only_fields": ["id"]}


def step(rng):
    """A call on the task `@t`, its models `@m0` and `@m1`, or the task `@user` that may use them."""
    force, model = rng.random() < 0.3, rng.choice(["@m0", "@m1"])
    parameter = {"section": rng.choice(["Args", "properties"]), "name": rng.choice("ab"), "value": str(rng.randrange(9))}
    key = rng.choice("ab")
    calls = [(f"tasks.{action}", {}) for action in "started started stopped stop completed failed publish reset".split()]
    calls += [
        ("tasks.edit", {"script": {rng.choice(["entry_point", "branch"]): key}}),
        ("tasks.update", {"comment": key}),
        ("tasks.edit_hyper_params", {"hyperparams": [parameter]}),
        ("tasks.delete_hyper_params", {"hyperparams": [{"section": parameter["section"], "name": key}]}),
        ("tasks.edit_configuration", {"configuration": [{"name": key, "value": "1"}]}),
        ("tasks.add_or_update_artifacts", {"artifacts": [{"key": key, "type": "text", "mode": "output"}]}),
        ("tasks.delete_artifacts", {"artifacts": [{"key": key, "mode": "output"}]}),
        ("tasks.add_or_update_model", {"name": model[1:], "model": model, "type": "output"}),
        ("tasks.add_or_update_model", {"task": "@user", "name": model[1:], "model": model, "type": "input"}),
        ("tasks.delete_models", {"models": [{"name": model[1:], "type": "output"}]}),
    ]
    endpoint, body = rng.choice(calls)
    others = [
        ("events.add", scalar("@t", 0.5)),
        ("models.set_ready", {"model": model, "publish_task": rng.random() < 0.5, "force_publish_task": force}),
        ("models.delete", {"model": model, "force": force}),
        ("tasks.delete", {"task": "@t", "force": force}),
    ]
    if "model" in endpoint or endpoint == "tasks.update":
        return endpoint, {"task": "@t", **body}
    return rng.choices([(endpoint, {"task": "@t", "force": force, **body}), *others], [20, 2, 1, 1, 0.5])[0]


def state(server):
    models = server.call("models.get_all", {"id": ["@m0", "@m1"], "order_by": ["name"]})["models"]
    found = {"models": [(model["id"], model["ready"]) for model in models]}
    for task in server.call("tasks.get_all", {"id": ["@t"]})["tasks"]:
        parameters = task.get("hyperparams", {}).items()
        found.update(
            status=task["status"],
            comment=task.get("comment", ""),
            script=[task["script"].get(name) or "" for name in ("entry_point", "branch")],
            parameters=sorted((section, name, item["value"]) for section, items in parameters for name, item in items.items()),
            configuration=sorted(task.get("configuration", {})),
            artifacts=sorted(artifact["key"] for artifact in task["execution"].get("artifacts", [])),
            outputs=[model["name"] for model in task["models"]["output"]],
            has_metrics=bool(task.get("last_metrics")),
        )
    return found


def compare_queries(servers, rng, seed, rounds):
    for server in servers:
        populate(server, random.Random(seed))
    calls = [("tasks", query(rng)) for _ in range(rounds * 10)]
    below, shallow = {"parent": ["@p"]}, {"shallow_search": True}
    for scope in [below, shallow, {**below, **shallow}, {"basename": "^lab$"}]:
        calls.append(("projects", {"name": ROOT, "order_by": ["name"], **scope}))
    for service, body in calls:
        answers = [server.call(f"{service}.get_all", body) for server in servers]
        answers = ["error" if isinstance(answer, int) else [one["id"] for one in answer[service]] for answer in answers]
        yield body, answers


def compare_changes(servers, rng, rounds):
    for _ in range(rounds):
        is_draft = rng.random() < 0.8
        for server in servers:
            for key in ("t", "user"):
                server.create("tasks", key, name="task", type="training", project="@other")
            for key in ("m0", "m1"):
                fields = {"ready": False} if is_draft or key == "m0" else {}
                server.create("models", key, name="model " + key, uri=f"file:///{key}", task="@t", labels={}, **fields)
        history = []
        for _ in range(12):
            endpoint, body = step(rng)
            history.append([endpoint, body])
            answers = [server.call(endpoint, body) for server in servers]
            # A refused event is an error of the call on one server, and is counted in its answer on the other.
            codes = [answer if isinstance(answer, int) and endpoint != "events.add" else "ok" for answer in answers]
            outcomes = [(code, state(server)) for code, server in zip(codes, servers)]
            yield history, outcomes
            # A reset detaches the remaining models from their task only on ClearML's server.
            if outcomes[0] != outcomes[1] or endpoint in ("tasks.reset", "tasks.delete") and codes[0] == "ok":
                break


def main(url, credentials, seed="1", rounds="40"):
    own = "{CLEARML_API_ACCESS_KEY}:{CLEARML_API_SECRET_KEY}".format(**os.environ)
    servers, rng = [Server(os.environ["CLEARML_API_HOST"], own), Server(url, credentials)], random.Random(seed)
    compared = different = 0
    for comparison in (compare_queries(servers, rng, seed, int(rounds)), compare_changes(servers, rng, int(rounds))):
        for calls, (ours, theirs) in comparison:
            compared += 1
            if ours != theirs:
                different += 1
                print(f"{json.dumps(calls)}\n  muster:  {ours}\n  ClearML: {theirs}")
    print(f"{different} of {compared} answers differ")
    sys.exit(different > 0)


main(*sys.argv[1:])
