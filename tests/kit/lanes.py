"""A pytest plugin that assigns every test to exactly one lane, and adds `--lane NAME`.

| lane    | tests                                                    | run by     |
| ------- | -------------------------------------------------------- | ---------- |
| tidy    | tests/tidy, except the files that import the package     | ci/check   |
| unit    | tests/unit, and those files                              | ci/check   |
| fault   | tests/fault                                              | ci/nightly |
| slow    | tests marked `slow` elsewhere                            | ci/nightly |
| default | all others, and tests marked `smoke` wherever they are   | ci/test    |
"""

import re
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
LANES = ("tidy", "unit", "default", "slow", "fault")
#: A file that matches may load the extension, so it has to wait for the build.
_USES_PACKAGE = re.compile(r"^(from|import) (phantomdb|kit)\b|phantomdb\._core", re.MULTILINE)


@cache
def _lane_of_file(path: Path) -> str:
    """Return the lane of a file's unmarked tests."""
    if path.is_relative_to(ROOT / "tests" / "tidy"):
        return "unit" if _USES_PACKAGE.search(path.read_text(errors="replace")) else "tidy"
    if path.is_relative_to(ROOT / "tests" / "unit"):
        return "unit"
    return "fault" if path.is_relative_to(ROOT / "tests" / "fault") else "default"


def _lane_of(item: pytest.Item) -> str:
    lane = _lane_of_file(item.path)
    if item.get_closest_marker("smoke"):
        return "default"
    if item.get_closest_marker("slow") and lane != "fault":
        return "slow"
    return lane


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--lane", choices=LANES, help="run only the tests of this lane")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Skip the files of other lanes where no marker can move a test into this one."""
    lane = config.getoption("lane")
    if lane in (None, "default", "slow") or collection_path.is_dir():
        return None
    return _lane_of_file(collection_path) != lane or None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if lane := config.getoption("lane"):
        config.hook.pytest_deselected(items=[item for item in items if _lane_of(item) != lane])
        items[:] = [item for item in items if _lane_of(item) == lane]
