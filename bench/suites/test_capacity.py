"""The capacity that shards and nodes add, in operations per CPU second of the busiest node.

All nodes share one machine, so a rate would show only that machine's limit. The busiest node's
processor time shows the rate that a machine for each node would allow, if the network were free.
Three nodes hold the same tables twice, local and over 30 shards, and six nodes hold them over 30
shards. The clients are spread evenly over all nodes.

`PHANTOMDB_BENCH_S` is how long a cell takes, 5 s by default. `PHANTOMDB_BENCH_TINY=1` runs fewer
clients to check the suite itself; its figures mean nothing.
"""

import os
import random
import statistics
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest
from kit.cells import SECONDS
from kit.cluster import running_cluster
from kit.cpu import used_s
from kit.endpoints import ROUNDS, Endpoint, connect
from kit.pgbench import WORKLOADS, pgbench
from kit.spread import start_shard_groups, wait_spread
from kit.targets import verdict

from phantomdb.tools.processes import Cluster

pytestmark = pytest.mark.timeout(1800)

CLIENTS = 6 if os.environ.get("PHANTOMDB_BENCH_TINY") == "1" else 48
#: Three nodes and six lead equal shares of them.
SHARDS = 30
LOCAL, THREE, SIX = "local", "three nodes", "six nodes"
SHARDED, DOUBLED = "shards / local", "six nodes / three"
ONE_TENANT = ("read", "update", "insert", "last_ten", "order")
#: A query whose value each operation of a load raises by a number.
TALLIES = {
    "update": ("SELECT sum(balance) FROM accounts", 1),
    "insert": ("SELECT count(*) FROM events", 1),
    "order": ("SELECT count(*) FROM lines", 2),
    "transfer": ("SELECT sum(balance) FROM accounts WHERE tenant > 500", 1),
}


@dataclass(frozen=True)
class Shop:
    """A database with the tables of `workloads/tenants`."""

    cluster: Cluster
    database: str

    def value(self, query: str) -> int:
        with connect(Endpoint(self.cluster.nodes[0].pg.port, [], self.database)) as db:
            [(value,)] = db.execute(query)
        return value

    def capacity(self, load: str) -> float:
        """Run a load through all nodes, and check that each of its writes happened once."""
        wait_spread(self.cluster)
        nodes, (tally, step) = self.cluster.nodes, TALLIES.get(load, ("SELECT 0", 0))
        options = {"clients": CLIENTS // len(nodes), "seconds": SECONDS, "database": self.database}
        tally_before, before = self.value(tally), [used_s([node.pid]) for node in nodes]
        with ThreadPoolExecutor(len(nodes)) as threads:
            runs = threads.map(lambda it: pgbench(it.pg.port, f"tenants/{load}", **options), nodes)
            count = sum(ran.count for ran in runs)
        busiest_s = max(used_s([node.pid]) - it for node, it in zip(nodes, before, strict=True))
        assert self.value(tally) - tally_before == step * count
        return count / busiest_s


def open_shop(cluster: Cluster, database: str, *, is_distributed: bool) -> Shop:
    port = cluster.nodes[0].pg.port
    with connect(Endpoint(port, [])) as db:
        db.execute(f"CREATE DATABASE {database}")
    with connect(Endpoint(port, [], database)) as db:
        db.execute((WORKLOADS / "tenants" / "schema.sql").read_text())
        if is_distributed:
            db.execute(f"SET citus.shard_count = {SHARDS}")
            db.execute("SELECT create_reference_table('products')")
            for table in ("accounts", "events", "counters", "orders", "lines"):
                db.execute("SELECT create_distributed_table(%s, 'tenant')", (table,))
        db.execute((WORKLOADS / "tenants" / "rows.sql").read_text())
        db.execute("ANALYZE")
    return Shop(cluster, database)


@pytest.fixture(scope="module")
def shops(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Shop]]:
    with (
        running_cluster(tmp_path_factory.mktemp("three")) as three,
        running_cluster(tmp_path_factory.mktemp("six"), nodes=6) as six,
    ):
        for cluster in (three, six):
            start_shard_groups(cluster, SHARDS)
        yield {
            LOCAL: open_shop(three, "unsharded", is_distributed=False),
            THREE: open_shop(three, "sharded", is_distributed=True),
            SIX: open_shop(six, "sharded", is_distributed=True),
        }


def compare(benchmark, shops: dict[str, Shop], loads: tuple[str, ...]) -> dict[str, float]:
    """Print a row for each load, and return the geometric means of both ratios."""
    taken: dict[tuple[str, str], list[float]] = {(load, it): [] for load in loads for it in shops}

    def one_round() -> None:
        for load, name in random.sample(list(taken), len(taken)):
            taken[load, name].append(shops[name].capacity(load))

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    ratios: dict[str, list[float]] = {SHARDED: [], DOUBLED: []}
    print(f"\n| | {' | '.join([*shops, *ratios])} |")
    for load in loads:
        medians = {name: statistics.median(taken[load, name]) for name in shops}
        ratios[SHARDED].append(medians[THREE] / medians[LOCAL])
        ratios[DOUBLED].append(medians[SIX] / medians[THREE])
        benchmark.extra_info.update({f"{load}, {name}": round(it) for name, it in medians.items()})
        cells = [f"{it:,.0f}" for it in medians.values()]
        cells += [f"{it[-1]:.2f}x" for it in ratios.values()]
        print(f"| {load} | {' | '.join(cells)} |")
    means = {name: statistics.geometric_mean(it) for name, it in ratios.items()}
    benchmark.extra_info.update({name: round(it, 3) for name, it in means.items()})
    return means


def test_loads_of_one_tenant(benchmark, shops: dict[str, Shop]) -> None:
    for name, mean in compare(benchmark, shops, ONE_TENANT).items():
        print(verdict("capacity", f"one tenant: {name}", mean))


@pytest.mark.parametrize("load", ["transfer", "lookup"])
def test_a_load_across_shards(benchmark, shops: dict[str, Shop], load: str) -> None:
    print(verdict("capacity", f"{load}: {SHARDED}", compare(benchmark, shops, (load,))[SHARDED]))
