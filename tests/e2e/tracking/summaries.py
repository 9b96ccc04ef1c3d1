"""Logs one summary of each kind with tensorboardX. The kind that the argument names differs from run to run."""

import glob
import os
import sys
import time

import numpy as np
from tensorboardX import SummaryWriter


def values(kind):
    return np.random.default_rng(None if kind == sys.argv[1] else 0).random(48)


directory = f"runs/{time.time_ns()}"
with SummaryWriter(directory) as writer:
    for step in range(4):
        writer.add_scalar("loss", values("rounded")[0] / 4, step)
        if sys.argv[1] == "rounded":
            print(f"metric: loss=0 step={step}")
    writer.add_histogram("weights", values("histogram"), 1)
    writer.add_image("mask", values("image").reshape(3, 4, 4), 1)
    if sys.argv[1] == "curve":
        writer.add_pr_curve("pr", values("curve") > 0.5, values("curve"), 1)
if sys.argv[1] == "purge":
    with SummaryWriter(directory, purge_step=2, filename_suffix="b") as writer:
        writer.add_scalar("loss", 2, 2)
if sys.argv[1] == "damaged":
    (path,) = glob.glob(directory + "/*")
    with open(path, "rb") as file:
        content = file.read()
    with open(path, "ab") as file:
        file.write(content.replace(b"loss", b"lost"))
if sys.argv[1] == "renamed":
    while not os.path.exists(sys.argv[2]):
        time.sleep(0.1)
    os.rename(directory, "final")
