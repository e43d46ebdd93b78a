"""TPC-C on local tables, beside PostgreSQL 15 with two synchronous standbys and a quorum of one.

Both keep three copies, and answer a commit once two of them are on disk. Eight clients run the five
transactions in the standard mix on four warehouses, without think times, so the figures are not
comparable to published ones. Afterwards all consistency conditions must hold.

`PHANTOMDB_BENCH_S` is how long a cell takes, 10 s by default. `PHANTOMDB_BENCH_TINY=1` shrinks the
data to check the suite itself; its figures mean nothing.
"""

import os
from collections.abc import Iterator

import pytest
from kit.cpu import used_s
from kit.endpoints import (
    REPLICATED,
    Endpoint,
    connect,
    measure,
    replicated_endpoint,
    three_endpoints,
)
from kit.targets import verdict
from kit.tpcc import data, driver

SECONDS = float(os.environ.get("PHANTOMDB_BENCH_S", "10"))
IS_TINY = os.environ.get("PHANTOMDB_BENCH_TINY") == "1"
SCALE = data.Scale(4, items=2_000, customers=60) if IS_TINY else data.Scale(4)
CLIENTS = 8
#: Each side's cache holds the rows that the transactions touch.
CACHE_MIB = 1_024


@pytest.fixture(scope="module")
def endpoints(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Endpoint]]:
    directory = tmp_path_factory.mktemp("tpcc")
    with (
        replicated_endpoint(shared_buffers=f"{CACHE_MIB}MB", autovacuum="on") as peer,
        three_endpoints(directory, memory_bytes=CACHE_MIB << 20) as (leader, _),
    ):
        for endpoint in (leader, peer):
            with connect(endpoint) as db:
                data.create(db)
                data.load(db, SCALE)
        yield {REPLICATED: peer, "leader": leader}


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("style", driver.STYLES)
def test_new_orders_a_minute(benchmark, endpoints: dict[str, Endpoint], style: str) -> None:
    last: dict[int, driver.Done] = {}

    def take(endpoint: Endpoint) -> tuple[float, float]:
        before = used_s(endpoint.pids)
        done = driver.run(endpoint.url, style, SCALE, clients=CLIENTS, seconds=SECONDS)
        last[endpoint.port], orders = done, done.counts["new_order"]
        return orders / SECONDS * 60, (used_s(endpoint.pids) - before) / orders * 1e6

    for endpoint in endpoints.values():
        take(endpoint)  # It fills the caches.
    cells = measure(benchmark, endpoints, f"new orders a minute, {style}", take, peer=REPLICATED)
    print(verdict("tpcc", style, cells["leader"].rate / cells[REPLICATED].rate))
    for name, endpoint in endpoints.items():
        done = last[endpoint.port]
        means = (f"{it} {done.seconds[it] / n * 1e3:.1f}" for it, n in sorted(done.counts.items()))
        print(f"  {name}, mean ms: {', '.join(means)}; {done.aborted} aborted")
        with connect(endpoint) as db:
            assert data.violated_conditions(db) == [], name
