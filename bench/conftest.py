"""Lets suites import the tests' kit and their own, and refuses to measure the test build."""

import sys
from pathlib import Path

import pytest

HERE = Path(__file__).parent

# Two folders have the name `kit`, and are one package.
sys.path += [str(HERE.parent / "tests"), str(HERE)]


@pytest.fixture(scope="session", autouse=True)
def release_build() -> None:
    """Stop if `ci/wheel` has last installed the test build, which is several times slower."""
    stamp = Path(sys.prefix) / "wheel.stamp"
    if stamp.exists() and stamp.read_text().startswith("dev\n"):
        pytest.exit("the test build is installed: run `ci/wheel --release` first", returncode=2)
