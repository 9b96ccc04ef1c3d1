"""Runs the steps of the `machine` stage: main.py IMAGE WORK [STEP...]. A step may need the ones before it."""

from __future__ import annotations

import sys
import time
from contextlib import ExitStack
from pathlib import Path

import by_hand
import cloud
import experiments
import installation
import lifecycle
from lab import Lab

STEPS = (
    installation.install,
    by_hand.demo,
    by_hand.cluster,
    installation.service,
    installation.access,
    lifecycle.upgrade,
    lifecycle.isolation,
    experiments.digits,
    installation.doctor,
    experiments.first_experiment,
    experiments.other_experiments,
    experiments.tracking,
    lifecycle.reboot,
    lifecycle.removal,
    cloud.instance,
)


def main(image: str, work: str, *names: str) -> None:
    steps = {step.__name__: step for step in STEPS}
    if not steps.keys() >= set(names):
        sys.exit(f"the steps are: {' '.join(steps)}")
    with ExitStack() as cleanup:
        lab = Lab(Path(image), Path(work), cleanup)
        cleanup.callback(lab.save_journals)
        for name in names or steps:
            print(f"\n-- {name}", flush=True)
            start = time.monotonic()
            steps[name](lab)
            print(f"-- {name} passed in {time.monotonic() - start:.0f} s", flush=True)
        if not names:
            lab.printed.check_all_were_run()


if __name__ == "__main__":
    main(*sys.argv[1:])
