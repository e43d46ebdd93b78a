"""The processor time of a node's busiest thread, with two session threads and with none.

Two cores cannot show the rate of many. But a node is no faster than its busiest thread, so that
thread's time for an operation shows the rate that a core for each thread would allow. The figures
are those of the leader of three nodes, to which 64 clients connect.

`PHANTOMDB_BENCH_S` is how long a cell takes, 5 s by default.
"""

import random
import statistics
from collections.abc import Iterator
from contextlib import ExitStack
from typing import NamedTuple

import pytest
from kit.cells import SECONDS, rounds
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.cpu import threads_s, used_s
from kit.endpoints import Endpoint, connect
from kit.pgbench import WORKLOADS, builtin, initialize, pgbench
from kit.targets import verdict

from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(1800)

ROUNDS = rounds(5)
CLIENTS = 64
LOADS = {
    "select by key": lambda port: pgbench(port, "tenants/read", clients=CLIENTS, seconds=SECONDS),
    "order": lambda port: pgbench(port, "tenants/order", clients=CLIENTS, seconds=SECONDS),
    "TPC-B": lambda port: builtin(
        port, "tpcb-like", clients=CLIENTS, seconds=SECONDS, protocol="prepared"
    ),
}


class Cost(NamedTuple):
    """Microseconds of processor time for an operation, and operations a second."""

    busiest: float
    total: float
    reactor: float
    #: Of the session thread that has done least.
    least: float
    rate: float


@pytest.fixture(scope="module")
def leaders(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[int, Endpoint]]:
    """Give the leader of a cluster for each number of session threads."""
    with ExitStack() as stack:
        found = {}
        for threads in (0, 2):
            command = (*COMMAND, "--session-threads", str(threads))
            cluster = running_cluster(tmp_path_factory.mktemp("threads"), command=command)
            leader = leader_of(stack.enter_context(cluster), ROWS_GROUP)
            found[threads] = Endpoint(leader.pg.port, [leader.pid])
            with connect(found[threads]) as db:
                for script in ("schema", "rows"):
                    db.execute((WORKLOADS / "tenants" / f"{script}.sql").read_text())
            initialize(leader.pg.port, "dtgvp", scale=10)
        yield found


def take(leader: Endpoint, load: str) -> Cost:
    [pid] = leader.pids
    before, total_before = threads_s(pid), used_s([pid])
    ran = LOADS[load](leader.port)
    total_us = (used_s([pid]) - total_before) / ran.count * 1e6
    by_name: dict[str, list[float]] = {}
    for thread, seconds in threads_s(pid).items():
        used_us = (seconds - before.get(thread, 0)) / ran.count * 1e6
        by_name.setdefault(thread[1], []).append(used_us)
    busiest_us, least_us = max(map(max, by_name.values())), min(by_name.get("sessions", [0]))
    return Cost(busiest_us, total_us, by_name["reactor"][0], least_us, ran.rate)


@pytest.mark.parametrize("load", LOADS)
def test_the_busiest_thread(benchmark, leaders: dict[int, Endpoint], load: str) -> None:
    taken: dict[int, list[Cost]] = {threads: [] for threads in leaders}

    def one_round() -> None:
        for threads in random.sample(list(leaders), len(leaders)):
            taken[threads].append(take(leaders[threads], load))

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    print(f"\n| {load}, session threads | {' | '.join(Cost._fields)} |")
    for threads, costs in taken.items():
        medians = map(statistics.median, zip(*costs, strict=True))
        print(f"| {threads} | {' | '.join(f'{it:,.1f}' for it in medians)} |")
    for name in ("busiest", "total"):
        # The machine's speed drifts, so each round is compared within itself.
        pairs = zip(taken[2], taken[0], strict=True)
        ratios = [getattr(two, name) / getattr(none, name) for two, none in pairs]
        benchmark.extra_info[name] = round(statistics.median(ratios), 3)
        print(verdict("session_threads", f"{load}: {name}", statistics.median(ratios)))
        print(f"    rounds: {min(ratios):.2f} to {max(ratios):.2f}")
