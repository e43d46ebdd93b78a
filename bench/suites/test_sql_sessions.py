"""Thousands of sessions at once: how long do busy ones wait, and what do idle ones cost?

Busy: 2,000 connections send one prepared statement by key after another, to one node, and to three
through the leader of the rows and through a follower. The figures are the median and the 99th
percentile of a statement's time, and their ratio, which says how fair a node is: with so many
clients, the median is mostly time in the queue. Meanwhile heartbeats go on: no term changes, no
support is withdrawn.

Idle: 10,000 sessions on one node, that have asked nothing and then one thing each. The figures are
resident memory a session, and the share of a core that the node uses while nobody asks.
"""

import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
from kit.clients.frontend import Frontend
from kit.cluster.gauges import metric, resident_mib
from kit.cluster.nodes import LOOK_S, ROWS_GROUP, leader_of, running_cluster, wait_until
from kit.cpu import used_s
from kit.pgbench import pgbench
from pytest_benchmark.fixture import BenchmarkFixture

from phantomdb.client import view
from phantomdb.tools.processes import Cluster, NodeProcess

ROUNDS = 3
BUSY = 2_000
#: Statements of each busy session in a round.
STATEMENTS = 50
IDLE = 10_000
#: How long idle sessions are looked at, in seconds.
LOOK_AT_S = 10.0
#: The rows that `point_select` and `point_update` draw from.
ACCOUNTS = 10_000
#: Targets: the 99th percentile over the median; KiB per idle session; percent of a core for all.
FAIR, KIB_EACH, PERCENT = 20.0, 24.0, 1.0


@dataclass(frozen=True)
class Endpoint:
    """Where statements go, and the cluster behind it."""

    node: NodeProcess
    cluster: Cluster


def fill(node: NodeProcess) -> None:
    with psycopg.connect(
        host="127.0.0.1", port=node.pg.port, user="postgres", dbname="postgres", autocommit=True
    ) as db:
        db.execute("CREATE TABLE accounts (aid int4 PRIMARY KEY, abalance int4, filler text)")
        for first in range(1, ACCOUNTS + 1, 1_000):
            rows = ", ".join(f"({aid}, 0, '{'x' * 84}')" for aid in range(first, first + 1_000))
            db.execute(f"INSERT INTO accounts VALUES {rows}")


@pytest.fixture(scope="module")
def endpoints(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Endpoint]]:
    directory = tmp_path_factory.mktemp("busy")
    with (
        running_cluster(directory / "one", nodes=1) as one,
        running_cluster(directory / "three") as three,
    ):
        leader = leader_of(three, ROWS_GROUP)
        follower = next(node for node in three.nodes if node is not leader)
        fill(one.nodes[0])
        fill(leader)
        yield {
            "one node": Endpoint(one.nodes[0], one),
            "leader": Endpoint(leader, three),
            "follower": Endpoint(follower, three),
        }


def reigns(cluster: Cluster) -> list[tuple[int, int]]:
    """Return what a lost heartbeat would change: terms of all groups, withdrawals of support."""
    found = []
    for node in cluster.nodes:
        withdrawn = metric(node, "phantomdb_support_withdrawn_total")
        found += [(group.term, withdrawn) for group in view.ask(node.admin, LOOK_S).groups]
    return found


@pytest.mark.timeout(900)
@pytest.mark.parametrize("endpoint", ["one node", "leader", "follower"])
@pytest.mark.parametrize("script", ["point_select", "point_update"])
def test_busy_sessions(
    benchmark: BenchmarkFixture, endpoints: dict[str, Endpoint], script: str, endpoint: str
) -> None:
    node, cluster = endpoints[endpoint].node, endpoints[endpoint].cluster
    before = reigns(cluster)
    found: list[tuple[float, float, float]] = []

    def one_round() -> None:
        ran = pgbench(node.pg.port, script, clients=BUSY, each=STATEMENTS, with_times=True)
        assert ran.p50_us is not None
        assert ran.p99_us is not None
        found.append((ran.p99_us / ran.p50_us, ran.p50_us / 1e3, ran.rate))

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    assert reigns(cluster) == before, "heartbeats go on"
    ratio, p50_ms, rate = sorted(found)[ROUNDS // 2]
    said = f"p50 {p50_ms:.1f} ms, p99 {ratio * p50_ms:.1f} ms, {ratio:.1f}x (bar {FAIR:g}x)"
    print(f"\n{script} c{BUSY}, {endpoint}: {rate:,.0f}/s, {said}; worst {max(found)[0]:.1f}x")
    benchmark.extra_info |= {"rate": rate, "p50 ms": p50_ms, "p99 / p50": ratio}


def idle_figures(node: NodeProcess, empty_mib: int) -> dict[str, float]:
    """Measure a node while nobody asks."""
    before, start = used_s([node.pid]), time.perf_counter()
    time.sleep(LOOK_AT_S)
    used = (used_s([node.pid]) - before) / (time.perf_counter() - start)
    resident, _ = resident_mib(node)
    return {"KiB a session": (resident - empty_mib) * 1024 / IDLE, "% of a core": used * 100}


@pytest.mark.timeout(900)
def test_idle_sessions(benchmark: BenchmarkFixture, tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1) as cluster, ExitStack() as open_sessions:
        [node] = cluster.nodes
        empty_mib, _ = resident_mib(node)
        sessions: list[Frontend] = []

        def connect() -> None:
            for _ in range(IDLE):
                frontend = Frontend.connect(node.pg.port)
                open_sessions.callback(frontend.socket.close)
                sessions.append(frontend)

        benchmark.pedantic(connect, rounds=1, iterations=1)
        wait_until(node, "it counts them all", lambda: metric(node, "phantomdb_sessions") == IDLE)
        found = {"have asked nothing": idle_figures(node, empty_mib)}
        for number, frontend in enumerate(sessions):
            answer = frontend.query(f"SELECT {number % 10}")
            assert answer.values() == [(str(number % 10),)]
        found["have asked once"] = idle_figures(node, empty_mib)
        for what, figures in found.items():
            cells = ", ".join(f"{figure:.2f} {name}" for name, figure in figures.items())
            print(f"\n{IDLE:,} sessions that {what}: {cells} (bars {KIB_EACH:g} and {PERCENT:g})")
        benchmark.extra_info |= found
