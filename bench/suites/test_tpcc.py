"""TPC-C beside PostgreSQL 15, alone and with two synchronous standbys and a quorum of one.

The latter, like three nodes, answers a commit once two of three copies are on disk. Eight clients
run the five transactions in the standard mix on four warehouses, without think times, so the
figures are not comparable to published ones.

Afterwards all consistency conditions must hold. A second database of the same cluster has the
tables distributed by warehouse over 32 shards.

`PHANTOMDB_BENCH_S` is how long a cell takes, 10 s by default. `PHANTOMDB_BENCH_TINY=1` shrinks the
data to check the suite itself; its figures mean nothing.
"""

import os
from collections.abc import Iterator
from dataclasses import replace

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.cpu import used_s
from kit.endpoints import (
    PEER,
    REPLICATED,
    Endpoint,
    connect,
    measure,
    peer_endpoint,
    replicated_endpoint,
)
from kit.sharding.spread import start_shard_groups
from kit.targets import verdict
from kit.tpcc import data, driver

SECONDS = float(os.environ.get("PHANTOMDB_BENCH_S", "10"))
IS_TINY = os.environ.get("PHANTOMDB_BENCH_TINY") == "1"
SCALE = data.Scale(4, items=2_000, customers=60) if IS_TINY else data.Scale(4)
CLIENTS, SHARDS = 8, 32
DISTRIBUTED = "distributed"
#: Each side's cache holds the rows that the transactions touch.
CACHE_MIB = 1_024


@pytest.fixture(scope="module")
def endpoints(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Endpoint]]:
    directory = tmp_path_factory.mktemp("tpcc")
    with (
        peer_endpoint(shared_buffers=f"{CACHE_MIB}MB", autovacuum="on") as alone,
        replicated_endpoint(shared_buffers=f"{CACHE_MIB}MB", autovacuum="on") as peer,
        running_cluster(directory, memory_bytes=CACHE_MIB << 20) as three,
    ):
        start_shard_groups(three, SHARDS)
        leader = Endpoint(leader_of(three, ROWS_GROUP).pg.port, [it.pid for it in three.nodes])
        with connect(leader) as db:
            db.execute(f"CREATE DATABASE {DISTRIBUTED}")
        distributed = replace(leader, database=DISTRIBUTED)
        for endpoint in (leader, distributed, peer, alone):
            with connect(endpoint) as db:
                data.create(db)
                if endpoint is distributed:
                    data.distribute(db)
                data.load(db, SCALE)
        yield {PEER: alone, REPLICATED: peer, "leader": leader, DISTRIBUTED: distributed}


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("style", driver.STYLES)
def test_new_orders_a_minute(benchmark, endpoints: dict[str, Endpoint], style: str) -> None:
    last: dict[str, driver.Done] = {}

    def take(endpoint: Endpoint) -> tuple[float, float]:
        before = used_s(endpoint.pids)
        done = driver.run(endpoint.url, style, SCALE, clients=CLIENTS, seconds=SECONDS)
        last[endpoint.url], orders = done, done.counts["new_order"]
        return orders / SECONDS * 60, (used_s(endpoint.pids) - before) / orders * 1e6

    for endpoint in endpoints.values():
        take(endpoint)  # It fills the caches.
    cells = measure(benchmark, endpoints, f"new orders a minute, {style}", take, peer=REPLICATED)
    for name, target in ("leader", style), (DISTRIBUTED, f"{style}, distributed"):
        print(verdict("tpcc", target, cells[name].rate / cells[REPLICATED].rate))
    for name, endpoint in endpoints.items():
        done = last[endpoint.url]
        means = (f"{it} {done.seconds[it] / n * 1e3:.1f}" for it, n in sorted(done.counts.items()))
        print(f"  {name}, mean ms: {', '.join(means)}; {done.aborted} aborted")
        with connect(endpoint) as db:
            assert data.violated_conditions(db) == [], name
