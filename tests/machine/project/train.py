"""The README's train.py: it fits one weight. It does not end while /srv/hold exists."""

import argparse
import time
from pathlib import Path

parser = argparse.ArgumentParser()
parser.add_argument("--lr", type=float, default=0.1)
parser.add_argument("--batch", type=int, default=32)
arguments = parser.parse_args()

weight = 0.0
for step in range(1, 4):
    for _ in range(arguments.batch * 20):
        weight += arguments.lr * (1 - weight)
    print(f"metric: loss={1 - weight:.6f} accuracy={weight:.6f} step={step}", flush=True)
while Path("/srv/hold").exists():
    time.sleep(1)
Path("model.pt").write_text(f"{weight:.3f}\n")
