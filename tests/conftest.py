"""Shares one oracle, one node and one cluster among the tests of a worker.

Any other node belongs to one test or one module, and ends with it: idle nodes take processor time
from the running test, and a starved leader loses its lease.

The source tree itself stays out of the path: the installed package is tested.
"""

import os
from collections.abc import Iterator

import hypothesis
import pytest
from kit.cluster.nodes import running_cluster
from kit.harness.lending import lent_cluster
from kit.sharding.spread import start_shard_groups
from kit.sql.postgres import POSTGRES_BIN, has_postgres, postgres

from phantomdb.client.admin import Admin
from phantomdb.tools import processes
from phantomdb.tools.processes import Cluster, NodeProcess

ALL_LISTENERS = {"serves_resp": True, "serves_search": True, "serves_readers": True}

# Otherwise each node of an editable install would compile the whole package when it starts.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)

# psql, pg_dump and pgbench come from the same release as the oracle.
os.environ["PATH"] = f"{POSTGRES_BIN}{os.pathsep}{os.environ['PATH']}"

# Statistics that arrive in the middle of a test would change its plans and counts. Tests of
# automatic ANALYZE, and all of `tests/fault`, turn it on again.
os.environ.setdefault("PHANTOMDB_AUTO_ANALYZE_S", "0")
# Nor may the load of earlier tests move the leaders of a shared cluster.
os.environ.setdefault("PHANTOMDB_BALANCE_AFTER_S", "0")
# Some tests look for the one serving process, whatever the cores of their machine.
os.environ.setdefault("PHANTOMDB_SERVING_PROCESSES", "1")

# The same examples in each run, however long the machine takes over one of them.
hypothesis.settings.register_profile(
    "steady",
    deadline=None,
    derandomize=True,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
)
# New examples in each run, for a wider search: `--hypothesis-profile roaming`.
hypothesis.settings.register_profile(
    "roaming", hypothesis.settings.get_profile("steady"), derandomize=False
)
hypothesis.settings.load_profile("steady")


@pytest.fixture(scope="session", autouse=True)
def port_range() -> Iterator[None]:
    """Give each xdist worker ports of its own, so that none takes those of another's dead node."""
    workers = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    # A worker that replaces a crashed one gets a number beyond the count.
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")) % workers
    size = (processes._PORT_LAST - processes._PORT_FIRST) // workers
    first = processes._PORT_FIRST + worker * size
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(processes, "_PORT_FIRST", first)
        patch.setattr(processes, "_PORT_LAST", first + size)
        yield


@pytest.fixture(scope="session")
def oracle() -> Iterator[int]:
    """Run PostgreSQL 15; gives its port."""
    if not has_postgres():
        pytest.skip("needs root, and the PostgreSQL of ci/postgres")
    with postgres() as port:
        yield port


@pytest.fixture(scope="session")
def shared_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Run a cluster of one with all listeners, for all tests that do it no harm."""
    with running_cluster(tmp_path_factory.mktemp("one"), nodes=1, **ALL_LISTENERS) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def node(shared_node: NodeProcess) -> Iterator[NodeProcess]:
    """Give the shared node; it must be alive before and after."""
    assert shared_node.is_running, f"an earlier test ended it:\n{shared_node.log_tail()}"
    yield shared_node
    assert shared_node.is_running, f"this test ended it:\n{shared_node.log_tail()}"


@pytest.fixture(scope="module")
def quiet_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Run a node with only SQL, for a module that bounds the counters of a whole node.

    On a shared node they also count the sweeps and refreshes of other tests' keys and indexes.
    """
    with running_cluster(tmp_path_factory.mktemp("quiet"), nodes=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def counted_node(quiet_node: NodeProcess) -> NodeProcess:
    """Give the quiet node without garbage collection, for a module that bounds the keys read.

    After a schema change, the collector would read the whole catalog every few seconds.
    """
    Admin(quiet_node.admin).ask("PUT", "/v1/holds", {"name": "counted", "ts": "0"})
    return quiet_node


@pytest.fixture(scope="session")
def shared_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Run three nodes with all listeners and session threads, for all tests that do no harm."""
    options = {"command": (*processes.COMMAND, "--session-threads", "2"), **ALL_LISTENERS}
    with lent_cluster(tmp_path_factory.mktemp("three"), nodes=3, **options) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def sharding_cluster(shared_cluster: Cluster) -> Cluster:
    """Give the shared cluster, once it has 32 shard groups whose leaders have spread."""
    start_shard_groups(shared_cluster, 32)
    return shared_cluster


@pytest.fixture(scope="session")
def sharding_node(shared_node: NodeProcess) -> NodeProcess:
    """Give the shared node to a test that distributes tables."""
    return shared_node


@pytest.fixture(scope="session")
def cache_node(shared_node: NodeProcess) -> NodeProcess:
    """Give the shared node to a test of the Redis listener."""
    return shared_node


@pytest.fixture(scope="session")
def cache_cluster(shared_cluster: Cluster) -> Cluster:
    """Give the shared cluster to a test of the Redis listeners."""
    return shared_cluster


@pytest.fixture(scope="session")
def search_cluster(shared_cluster: Cluster) -> Cluster:
    """Give the shared cluster to a test of the search listeners."""
    return shared_cluster


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Escape lone surrogates in captured output: an xdist worker crashes when it sends one."""
    report = yield
    report.sections = [
        (title, text.encode(errors="backslashreplace").decode()) for title, text in report.sections
    ]
    return report
