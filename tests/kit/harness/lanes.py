"""A pytest plugin that assigns every test to exactly one lane, and adds `--lane NAME`.

| lane    | tests                                                  | run by     |
| ------- | ------------------------------------------------------ | ---------- |
| nightly | those marked `slow` or `timed`, unless marked `smoke`  | ci/nightly |
| check   | the others of tests/tidy and tests/unit                | ci/check   |
| test    | all the rest                                           | ci/test    |

All of tests/fault and tests/isolation counts as `slow`.

It also refines xdist's `--dist=loadfile`. No worker ends up alone with a very long file, and the
shared cluster starts as late as possible, because idle nodes take processor time too.

`--shuffle SEED` replaces that order by a drawn one, to find tests that depend on earlier ones.
"""

import hashlib
import shlex
from collections import Counter
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
LANES = ("check", "test", "nightly")
_LANES_OF_FOLDERS = {"tidy": "check", "unit": "check", "fault": "nightly", "isolation": "nightly"}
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
    for folder, lane in _LANES_OF_FOLDERS.items():
        if path.is_relative_to(ROOT / "tests" / folder):
            return lane
    return "test"


def _lane_of(item: pytest.Item) -> str:
    if item.get_closest_marker("smoke"):
        return "test"
    if item.get_closest_marker("slow") or item.get_closest_marker("timed"):
        return "nightly"
    return _lane_of_file(item.path)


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
    if lane == "nightly":
        return None  # Crates have slow tests too, and a shared fixture can bring that marker.
    if lane == "test" and collection_path.suffix == ".py":
        return "smoke" not in collection_path.read_text() or None
    return True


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
