"""Shares one oracle, one node and one cluster among the tests of a worker.

The source tree itself stays out of the path: the installed package is tested.
"""

import os
import sys
from collections.abc import Iterator

import hypothesis
import pytest
from _pytest.runner import runtestprotocol
from kit.cluster import running_cluster, terms
from kit.lending import lent_cluster
from kit.servers import has_postgres, postgres
from kit.spread import start_shard_groups

from phantomdb.client import processes
from phantomdb.client.processes import Cluster, NodeProcess

# The same examples in each run, however long the machine takes over one of them.
hypothesis.settings.register_profile(
    "steady",
    deadline=None,
    derandomize=True,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
)
# Others in each run, to look longer: `--hypothesis-profile roaming`.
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
        pytest.skip("needs PostgreSQL 15 and root")
    with postgres() as port:
        yield port


@pytest.fixture(scope="session")
def shared_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Run a cluster of one for all tests that do it no harm."""
    with running_cluster(tmp_path_factory.mktemp("one"), nodes=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def node(shared_node: NodeProcess) -> Iterator[NodeProcess]:
    """Give the shared node; it must be alive before and after."""
    assert shared_node.is_running, f"an earlier test ended it:\n{shared_node.log_tail()}"
    yield shared_node
    assert shared_node.is_running, f"this test ended it:\n{shared_node.log_tail()}"


@pytest.fixture(scope="session")
def sharding_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Run a cluster of one for tests that distribute tables: shard groups are never dropped."""
    with running_cluster(tmp_path_factory.mktemp("one-sharded"), nodes=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="session")
def search_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Run three nodes with search listeners, for all tests that do them no harm."""
    with lent_cluster(tmp_path_factory.mktemp("search-three"), serves_search=True) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def sharding_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Run three nodes for tests that distribute tables."""
    with lent_cluster(tmp_path_factory.mktemp("three-sharded"), nodes=3) as cluster:
        start_shard_groups(cluster, 32)
        yield cluster


@pytest.fixture(scope="session")
def shared_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Run three nodes for all tests that do them no harm."""
    with running_cluster(tmp_path_factory.mktemp("three"), nodes=3) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def cache_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Run a cluster of one with a Redis listener."""
    with running_cluster(tmp_path_factory.mktemp("one-cache"), nodes=1, serves_resp=True) as one:
        yield one.nodes[0]


@pytest.fixture(scope="session")
def cache_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Run three nodes with Redis listeners."""
    with lent_cluster(tmp_path_factory.mktemp("three-cache"), serves_resp=True) as cluster:
        yield cluster


#: For each run of a test so far, whether leaders were elected during it.
ELECTIONS = pytest.StashKey[list[bool]]()
#: What fails so often is the cause of its elections.
RUNS_MAX = 3


@pytest.fixture
def steady_cluster(request: pytest.FixtureRequest, shared_cluster: Cluster) -> Iterator[Cluster]:
    """Give the shared cluster to a test that is not about leaders, and leaves nothing behind.

    On a starved machine leaders change (`kit.steady`), and a whole program such as psql cannot
    repeat the one statement. So the test runs again if it has failed *and* a term has changed.
    """
    before = terms(shared_cluster)
    yield shared_cluster
    request.node.stash[ELECTIONS][-1] = terms(shared_cluster) != before


def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
    """Run a test that has `steady_cluster`, and report its last run; others are left to pytest."""
    if "steady_cluster" not in getattr(item, "fixturenames", ()):
        return None
    elections = item.stash.setdefault(ELECTIONS, [])
    elections.append(False)
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    reports = runtestprotocol(item, log=False, nextitem=nextitem)
    if any(report.failed for report in reports) and elections[-1] and len(elections) < RUNS_MAX:
        sys.stderr.write(f"\n{item.nodeid} failed during an election; running it again\n")
        # Through the hook, so that this run has a timeout of its own.
        return item.ihook.pytest_runtest_protocol(item=item, nextitem=nextitem)
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Escape lone surrogates in captured output: an xdist worker crashes when it sends one."""
    report = yield
    report.sections = [
        (title, text.encode(errors="backslashreplace").decode()) for title, text in report.sections
    ]
    return report
