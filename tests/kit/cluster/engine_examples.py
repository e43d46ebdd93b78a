"""Builds the programs in `rust_core/storage/lsm/examples`.

`PHANTOMDB_EXAMPLES` names a folder in which they are already built.
"""

import json
import os
import subprocess
from pathlib import Path

CARGO = Path(__file__).parents[3] / "ci" / "cargo"
BUILD_S = 1_200


def example(name: str, profile: str) -> Path:
    """Return the path of a program, built with one of cargo's profiles."""
    if folder := os.environ.get("PHANTOMDB_EXAMPLES"):
        return Path(folder) / name
    options = [f"--example={name}", f"--profile={profile}", "--message-format=json"]
    command = [str(CARGO), "build", "--locked", "--package=phantom_lsm", *options]
    lines = subprocess.check_output(command, text=True, timeout=BUILD_S).splitlines()
    messages = (json.loads(line) for line in lines if line.startswith("{"))
    return next(Path(it["executable"]) for it in messages if it.get("executable"))
