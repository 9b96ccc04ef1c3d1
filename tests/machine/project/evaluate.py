"""The README's evaluate.py. It imports the project's locked dependency."""

import sys
from pathlib import Path

import tqdm

print(f"weight {Path(sys.argv[1]).read_text().strip()}, tqdm from {tqdm.__file__}")
