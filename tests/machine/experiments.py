"""Steps that run experiments on the service, as an ordinary user with a token."""

from __future__ import annotations

import json

from guest import expect
from lab import Lab


def digits(lab: Lab) -> None:
    gpu1 = lab.gpu1
    gpu1.run("cd digits; muster run --name digits --gpus 1 -- python train.py --epochs 3")
    shown = lab.wait_for_state("digits", "finished")
    assert [node["name"] for node in shown["attempts"][0]["nodes"]] == ["gpu1"]
    accuracy = expect(r"test accuracy \S+", gpu1.run("muster logs digits"))
    assert float(accuracy.split()[-1]) > 0.85
    gpu1.run("muster get digits --to trained")
    model = json.loads(gpu1.attempt("cat trained/model.json").stdout)
    assert (len(model["first"]), len(model["second"])) == (32, 10)


def in_project(lab: Lab, pattern: str) -> str:
    return lab.gpu1.run(f"cd project; {lab.printed(pattern)}")


def first_experiment(lab: Lab) -> None:
    gpu1 = lab.gpu1
    gpu1.run("sudo touch /srv/hold")
    in_project(lab, "muster run --name train")
    link = expect(r"http://127.0.0.1:7717\S*", in_project(lab, "muster ui"))
    expect("<html", gpu1.run(f"curl -fsSL --compressed '{link}'"))
    follower = gpu1.terminal("logs", lab.printed("muster logs"))
    follower.read("step=3")
    expect("running", in_project(lab, "muster why"))
    shell = gpu1.terminal("exec", lab.printed("muster exec"))
    shell.read(r"\$ ")
    assert shell.finish("echo gpus=$CUDA_VISIBLE_DEVICES; exit\n") == 0
    shell.read("gpus=(0|GPU-)")
    gpu1.run("sudo rm /srv/hold")
    assert follower.finish() == 0
    lab.wait_for_state("train", "finished")
    expect("loss", in_project(lab, "muster metrics"))
    expect("^1.000$", gpu1.run(f"cd $(mktemp -d); {lab.printed('muster get')}; cat */model.pt"))
    expect("^identical", gpu1.run(f"cd $(mktemp -d); {lab.printed('muster verify')}"))


def other_experiments(lab: Lab) -> None:
    gpu1 = lab.gpu1

    def submit(pattern: str) -> list[str]:
        def ids() -> set[str]:
            return {one["id"] for one in gpu1.json("muster ls --all")["experiments"]}

        before = ids()
        in_project(lab, pattern)
        return sorted(ids() - before)

    # Under this load an emulated node misses the 5 s lease of a new job. The only voter's own jobs have a longer one.
    gpu1.run("sudo muster node drain gpu2")
    sweep, [evaluation], [resumable] = (submit(f"muster run --{flag}") for flag in ("sweep", "after", "checkpoint"))
    assert len(sweep) == 8
    for experiment in (*sweep, evaluation, resumable):
        lab.wait_for_state(experiment, "finished")
    expect("weight 1.000, tqdm from /var/lib/muster/", gpu1.run(f"muster logs {evaluation}"))
    gpu1.run("sudo muster node undrain gpu2")
    # No guest has two GPUs.
    [distributed] = submit("muster run --nodes")
    expect("GPU", gpu1.run(f"muster why {distributed}; muster stop {distributed}"))


def tracking(lab: Lab) -> None:
    gpu1 = lab.gpu1
    gpu1.run("python3 -m venv --without-pip venv")
    shell = [". venv/bin/activate; cd project", lab.printed("eval "), lab.printed("python train.py")]
    search = "$MLFLOW_TRACKING_URI/api/2.0/mlflow/experiments/search?max_results=9"
    shell.append(f'curl -fsS -H "Authorization: Bearer $MLFLOW_TRACKING_TOKEN" "{search}"')
    expect('"experiments"', gpu1.run("\n".join(shell)))
    # Below a rate of 0.01, only the sweep's run with 0.001 and batches of 64 learns fast enough.
    [found] = gpu1.json(lab.printed("muster ls --where"))["experiments"]
    expect("--lr 0.001 --batch 64", " ".join(gpu1.json(f"muster show {found['id']}")["filled_command"]))
