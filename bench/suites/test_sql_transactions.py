"""pgbench's own workloads at scale 10: TPC-B's transactions, updates alone, and selects.

Four endpoints in one run, in a random order each round: PostgreSQL 15 with one copy and with three,
and three nodes through the leader of the rows and through a follower. All fsync every commit. The
figures are the medians of transactions a second with their ratio to the first, and processor time a
transaction. Afterwards the sums of all balances must agree, as they do only if no transaction was
lost or ran twice.

`PHANTOMDB_BENCH_S` is how long a cell takes, 5 s by default.
"""

from collections.abc import Iterator

import pytest
from kit.cells import SECONDS
from kit.cpu import used_s
from kit.endpoints import (
    PEER,
    REPLICATED,
    Endpoint,
    connect,
    measure,
    peer_endpoint,
    replicated_endpoint,
    three_endpoints,
)
from kit.pgbench import SUMS, builtin, initialize
from pytest_benchmark.fixture import BenchmarkFixture

SCALE = 10


@pytest.fixture(scope="module")
def endpoints(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Endpoint]]:
    with (
        peer_endpoint(shared_buffers="256MB", autovacuum="on") as peer,
        replicated_endpoint(shared_buffers="256MB", autovacuum="on") as replicated,
        three_endpoints(tmp_path_factory.mktemp("transactions")) as (leader, follower),
    ):
        for endpoint in (peer, replicated, leader):
            initialize(endpoint.port, "dtgvp", scale=SCALE)
        yield {PEER: peer, REPLICATED: replicated, "leader": leader, "follower": follower}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("protocol", ["simple", "extended", "prepared"])
@pytest.mark.parametrize("clients", [1, 8])
@pytest.mark.parametrize("workload", ["select-only", "simple-update", "tpcb-like"])
def test_transactions_a_second(
    benchmark: BenchmarkFixture,
    endpoints: dict[str, Endpoint],
    workload: str,
    clients: int,
    protocol: str,
) -> None:
    def take(endpoint: Endpoint) -> tuple[float, float]:
        before = used_s(endpoint.pids)
        ran = builtin(endpoint.port, workload, clients=clients, seconds=SECONDS, protocol=protocol)
        return ran.rate, (used_s(endpoint.pids) - before) / ran.count * 1e6

    measure(benchmark, endpoints, f"{workload} c{clients}, {protocol}", take)
    for name, endpoint in endpoints.items():
        with connect(endpoint) as db:
            found = db.execute(SUMS).fetchone()
            # The update-only workload does not change tellers and branches.
            assert found is not None
            accounts, history, tellers, branches = (int(value or 0) for value in found)
            assert accounts == history, f"{name}: {found}"
            assert tellers == branches, f"{name}: {found}"
