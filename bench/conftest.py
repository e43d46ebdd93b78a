"""Refuses to measure the test build."""

import sys
from pathlib import Path

import pytest


@pytest.fixture(scope="session", autouse=True)
def release_build() -> None:
    """Stop if `ci/wheel` has last installed the test build, which is several times slower."""
    stamp = Path(sys.prefix) / "wheel.stamp"
    if stamp.exists() and stamp.read_text().startswith("dev\n"):
        pytest.exit("the test build is installed: run `ci/wheel --release` first", returncode=2)
