"""A pytest plugin that assigns every test to exactly one lane, and adds `--lane NAME`.

| lane    | tests                                                    | run by     |
| ------- | -------------------------------------------------------- | ---------- |
| tidy    | tests/tidy, except the files that import the package     | ci/check   |
| unit    | tests/unit, and those files                              | ci/check   |
| timed   | tests marked `timed`, which need the machine alone       | ci/nightly |
| fault   | tests/fault                                              | ci/nightly |
| specs   | tests/isolation                                          | ci/nightly |
| slow    | tests marked `slow` elsewhere                            | ci/nightly |
| default | all others, and tests marked `smoke` wherever they are   | ci/test    |

It also refines xdist's `--dist=loadfile`. No worker ends up alone with a very long file, and the
shared cluster starts as late as possible, because idle nodes take processor time too.

`--shuffle SEED` replaces that order by a drawn one, to find tests that depend on earlier ones.
"""

import hashlib
import re
import shlex
from collections import Counter
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
LANES = ("tidy", "unit", "default", "slow", "fault", "specs", "timed")
#: A file that matches may load the extension, so it has to wait for the build.
_USES_PACKAGE = re.compile(r"^(from|import) (phantomdb|kit)\b|phantomdb\._core", re.MULTILINE)
#: A file of another lane has tests of one of these lanes only if it has the marker's name.
_MARKERS = {"default": "smoke", "timed": "mark.timed"}
#: Hundreds of independent tests begin with each of these, and are handed to workers one by one.
_SPREAD = (
    "rust_core/",
    "tests/sql/test_files.py::test_a_disguise_changes_no_answer",
    "tests/sql/test_files.py::test_a_statement_has_postgresqls_answer",
    "tests/sql/test_files.py::test_distributed_tables_have_postgresqls_answer",
)


@cache
def _lane_of_file(path: Path) -> str:
    """Return the lane of a file's unmarked tests."""
    if path.is_relative_to(ROOT / "tests" / "tidy"):
        return "unit" if _USES_PACKAGE.search(path.read_text(errors="replace")) else "tidy"
    if path.is_relative_to(ROOT / "tests" / "unit"):
        return "unit"
    if path.is_relative_to(ROOT / "tests" / "isolation"):
        return "specs"
    return "fault" if path.is_relative_to(ROOT / "tests" / "fault") else "default"


def _lane_of(item: pytest.Item) -> str:
    lane = _lane_of_file(item.path)
    if item.get_closest_marker("smoke"):
        return "default"
    if item.get_closest_marker("timed"):
        return "timed"
    if item.get_closest_marker("slow") and lane != "fault":
        return "slow"
    return lane


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--lane", choices=LANES, help="run only the tests of this lane")
    parser.addoption("--shuffle", metavar="SEED", type=int, help="run the tests in a drawn order")


def pytest_configure(config: pytest.Config) -> None:
    if (seed := config.getoption("shuffle")) is not None:
        config.pluginmanager.register(Shuffle(seed))


class Shuffle:
    """Shuffles the files, and the classes and tests within each, so fixtures keep their scopes.

    A position is a hash of the seed and a name. Fewer tests therefore keep their relative order,
    which lets a replay narrow a failure down.
    """

    def __init__(self, seed: int) -> None:
        self._seed = seed

    # pytest then groups the tests that share a parameter of a fixture.
    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items.sort(key=self._position)

    def _position(self, item: pytest.Item) -> list[bytes]:
        names = (it.nodeid for it in item.listchain() if not isinstance(it, pytest.Directory))
        return [hashlib.sha256(f"{self._seed} {name}".encode()).digest() for name in names]

    def pytest_terminal_summary(self, terminalreporter, config: pytest.Config) -> None:
        replay = f"ci/test -n0 --shuffle={self._seed} {shlex.join(config.args)}"
        terminalreporter.write_line(f"The tests were shuffled. To replay their order: {replay}")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Skip the files of other lanes where no marker can move a test into this one."""
    lane = config.getoption("lane")
    if lane is None or collection_path.is_dir() or _lane_of_file(collection_path) == lane:
        return None
    if lane == "slow":
        return None  # Crates have slow tests too, and a shared fixture can bring that marker.
    if collection_path.suffix != ".py":
        return True
    return lane not in _MARKERS or _MARKERS[lane] not in collection_path.read_text() or None


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if lane := config.getoption("lane"):
        config.hook.pytest_deselected(items=[item for item in items if _lane_of(item) != lane])
        items[:] = [item for item in items if _lane_of(item) == lane]
        if config.getoption("shuffle") is None:
            items[:] = _in_order_of_nodes(items)


def _in_order_of_nodes(items: list[pytest.Item]) -> list[pytest.Item]:
    """Sort units of work: the crates first, and the users of the shared cluster last.

    Within each stage long files come first, so that the workers finish together.
    """
    units = {item: unit_of_work(item.nodeid) for item in items}
    sizes = Counter(units.values())
    clustered = {units[it] for it in items if "shared_cluster" in getattr(it, "fixturenames", ())}

    def rank(item: pytest.Item) -> tuple[bool, bool, int]:
        unit = units[item]
        return not unit.startswith("rust_core/"), unit in clustered, -sizes[unit]

    return sorted(items, key=rank)


def unit_of_work(nodeid: str) -> str:
    """Return a name that is equal for all tests that must run on the same worker."""
    return nodeid if nodeid.startswith(_SPREAD) else nodeid.partition("::")[0]


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log):
    if config.getoption("dist") != "loadfile":
        return None
    from xdist.scheduler import LoadFileScheduling  # noqa: PLC0415 - xdist is optional

    class Scheduling(LoadFileScheduling):
        _split_scope = staticmethod(unit_of_work)

    config.option.loadscopereorder = False  # It would undo `_in_order_of_nodes`.
    return Scheduling(config, log)
