"""The capacity that shards and nodes add, in operations per CPU second of the busiest node.

All nodes share one machine, so a rate would show only that machine's limit. The busiest node's
processor time shows the rate that a machine for each node would allow, if the network were free.
Each node has the same number of clients, so that batches do not shrink as nodes are added. The
control for six nodes is two separate clusters of three, each with half of the load.

`PHANTOMDB_BENCH_S` is how long a cell takes, 5 s by default. `PHANTOMDB_BENCH_TINY=1` runs fewer
clients and databases to check the suite itself; its figures mean nothing.
"""

import math
import os
import random
import statistics
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace

import pytest
from kit.builds import BEFORE
from kit.cells import SECONDS, rounds
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.sharding.rebalancing import run, wait_moved
from kit.sharding.spread import start_shard_groups
from kit.shops import ONE_TENANT, Shop, capacity
from kit.targets import verdict

from phantomdb.tools.processes import COMMAND, Cluster

pytestmark = pytest.mark.timeout(3600)

IS_TINY = os.environ.get("PHANTOMDB_BENCH_TINY") == "1"
CLIENTS_PER_NODE = 2 if IS_TINY else 16
DATABASES = 6 if IS_TINY else 24
#: Three nodes and six lead equal shares of them.
SHARDS = 30
ROUNDS = rounds(5)
#: Homes reach their clients after seconds instead of minutes.
EAGER = (*COMMAND, "--network", "shared", "--balance-after-s", "6")
#: The most runs of a load that homes get for that.
WARM_UPS_MAX = 20
#: The time that shards get to be balanced by load.
BALANCING_S = 24
#: Each ratio, as its two setups.
GROWTH = [("six nodes", "three nodes"), ("control", "three nodes"), ("six nodes", "control")]

Setups = dict[str, list[Shop]]


def compare(
    benchmark, setups: Setups, loads: Sequence[str], pairs: list[tuple[str, str]]
) -> dict[str, float]:
    """Print a row for each load, and return the geometric mean of each ratio."""
    taken: dict[tuple[str, str], list[float]] = {(load, it): [] for load in loads for it in setups}

    def one_round() -> None:
        for load, name in random.sample(list(taken), len(taken)):
            taken[load, name].append(capacity(setups[name], load))

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    ratios: dict[str, list[float]] = {f"{one} / {other}": [] for one, other in pairs}
    print(f"\n| | {' | '.join([*setups, *ratios])} |")
    for load in loads:
        medians = {name: statistics.median(taken[load, name]) for name in setups}
        for one, other in pairs:
            ratios[f"{one} / {other}"].append(medians[one] / medians[other])
        benchmark.extra_info.update({f"{load}, {name}": round(it) for name, it in medians.items()})
        cells = [f"{it:,.0f}" for it in medians.values()]
        cells += [f"{it[-1]:.2f}x" for it in ratios.values()]
        print(f"| {load} | {' | '.join(cells)} |")

    means = {name: statistics.geometric_mean(it) for name, it in ratios.items()}
    benchmark.extra_info.update({name: round(it, 3) for name, it in means.items()})
    print("; ".join(f"{name}: {it:.2f}x" for name, it in means.items()))
    return means


@pytest.fixture(scope="class")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Cluster]]:
    with ExitStack() as stack:
        yield [
            stack.enter_context(
                running_cluster(tmp_path_factory.mktemp("nodes"), nodes=it, command=EAGER)
            )
            for it in (3, 3, 6)
        ]


def let_load_balance(shops: list[Shop]) -> None:
    """Run a load long enough for leaders to leave a busy node, and then keep them in place."""
    for _ in range(math.ceil(BALANCING_S / SECONDS)):
        capacity(shops, "insert")
    for shop in shops:
        keep_in_place(shop)


def keep_in_place(shop: Shop) -> None:
    wait_moved(shop.gateways[0])
    run(shop.gateways[0], "rebalance", "stop")


class TestShards:
    @pytest.fixture(scope="class")
    @classmethod
    def setups(cls, clusters: list[Cluster]) -> Setups:
        for cluster in clusters:
            start_shard_groups(cluster, SHARDS)
        three, twin, six = (
            Shop(it, "sharded", it.nodes, CLIENTS_PER_NODE).create(shards=SHARDS) for it in clusters
        )
        local = replace(three, database="unsharded").create()
        for shops in [three, twin], [six]:
            let_load_balance(shops)
        return {
            "local": [local],
            "three nodes": [three],
            "control": [three, twin],
            "six nodes": [six],
        }

    def test_loads_of_one_tenant(self, benchmark, setups: Setups) -> None:
        means = compare(benchmark, setups, ONE_TENANT, [("three nodes", "local"), *GROWTH])
        print(verdict("capacity", "one tenant: shards / local", means["three nodes / local"]))
        print(
            verdict("capacity", "one tenant: six nodes / three", means["six nodes / three nodes"])
        )
        print(verdict("capacity", "one tenant: six nodes / control", means["six nodes / control"]))

    @pytest.mark.parametrize("load", ["transfer", "lookup"])
    def test_a_load_across_shards(self, benchmark, setups: Setups, load: str) -> None:
        means = compare(benchmark, setups, [load], [("three nodes", "local"), *GROWTH])
        print(verdict("capacity", f"{load}: shards / local", means["three nodes / local"]))


def tenants(cluster: Cluster, count: int) -> list[Shop]:
    """Return databases whose clients each use one node."""
    nodes = cluster.nodes
    clients = CLIENTS_PER_NODE * len(nodes) // count
    return [Shop(cluster, f"d{n}", [nodes[n * len(nodes) // count]], clients) for n in range(count)]


def let_homes_follow(shops: list[Shop]) -> None:
    """Run a load until the homes have reached their clients, and then keep them where they are."""
    leader = "SELECT min(leader) FROM phantom_shards"
    for _ in range(WARM_UPS_MAX):
        capacity(shops, "read")
        arrived = sum(it.value(leader) == it.gateways[0].name for it in shops)
        if arrived == len(shops):
            break
    print(f"\n{arrived} of {len(shops)} homes are led by the node of their clients")
    keep_in_place(shops[0])


class TestDatabases:
    def test_unmodified_programs(self, benchmark, clusters: list[Cluster]) -> None:
        three, twin, six = clusters
        half = [it.create() for it in tenants(twin, DATABASES // 2)]
        setups = {
            "three nodes": [it.create() for it in tenants(three, DATABASES)],
            "control": tenants(three, DATABASES // 2) + half,
            "six nodes": [it.create() for it in tenants(six, DATABASES)],
        }
        let_homes_follow(setups["six nodes"])
        means = compare(benchmark, setups, ONE_TENANT, GROWTH)
        print(verdict("capacity", "databases: six nodes / control", means["six nodes / control"]))


@pytest.mark.skipif(not BEFORE, reason="PHANTOMDB_BENCH_BEFORE names no other build")
def test_clients_of_the_primary_against_another_build(benchmark, tmp_path) -> None:
    with ExitStack() as stack:
        setups = {}
        for name, command in ("before", (BEFORE, *COMMAND[1:])), ("now", COMMAND):
            cluster = stack.enter_context(running_cluster(tmp_path / name, command=command))
            primary = leader_of(cluster, ROWS_GROUP)
            setups[name] = [Shop(cluster, "shop", [primary], CLIENTS_PER_NODE).create()]
        means = compare(benchmark, setups, ONE_TENANT, [("now", "before")])
    print(verdict("capacity", "primary: now / before", means["now / before"]))
