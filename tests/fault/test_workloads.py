"""The workloads of the simulation, and their judges, on processes that are killed and paused.

Clients and judges are those of `rust_core/server/reactor/tests/it/statements`, in a program that
cargo builds; `workload/processes.rs` there says what it is told. `PHANTOM_KILLS` raises the number
of rounds, `PHANTOM_SEED` draws other statements and another order.
"""

import os
import random
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, wait_ready, wait_until
from kit.harness.crates import DRIVEN_BY_PYTHON, programs

from phantomdb.tools.processes import Cluster

ROUNDS = int(os.environ.get("PHANTOM_KILLS", "2"))
SEED = os.environ.get("PHANTOM_SEED", "1")
#: Kinds of work that are done beside each other.
WORK = ["Lists Bank", "Lists Batches", "Relations Queue", "Altered Tables", "Rows Registers"]


@pytest.fixture(scope="module")
def program() -> str:
    """Return the program that has the reactor's tests."""
    return programs()["reactor", "it"].executable


@contextmanager
def clients(program: str, cluster: Cluster, work: str) -> Iterator[Callable[[str, str], None]]:
    """Run the clients; gives a function that sends them a command and waits for the reply."""
    ports = " ".join(str(node.pg.port) for node in cluster.nodes)
    with subprocess.Popen(
        [program, "--ignored", "--nocapture", DRIVEN_BY_PYTHON],
        env={"PHANTOM_PORTS": ports, "PHANTOM_WORK": work, "PHANTOM_SEED": SEED},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        bufsize=0,
    ) as run:

        def tell(order: str, answer: str) -> None:
            assert run.stdin
            assert run.stdout
            run.stdin.write(f"{order}\n".encode())
            assert any(answer in line.decode() for line in run.stdout), "a judge has a finding"

        try:
            yield tell
        finally:
            run.kill()


def trouble(cluster: Cluster, draw: random.Random, work: Callable[[], None]) -> None:
    """Pause the leader, or kill it, any node or all; clients work meanwhile if they can."""
    leader = leader_of(cluster, ROWS_GROUP)
    killed = draw.choice([[], [leader], [leader], [draw.choice(cluster.nodes)], cluster.nodes])
    if not killed:
        leader.pause()
        work()
        leader.resume()
    for node in killed:
        node.kill()
    if len(killed) == 1:
        work()
    for node in killed:
        node.start()
    for node in killed:
        node.wait_ready()
    wait_ready(leader)


def is_quiet(cluster: Cluster) -> bool:
    under_way = ("phantomdb_requests", "phantomdb_flows", "phantomdb_open_intents")
    return not any(metric(node, name) for node in cluster.nodes for name in under_way)


@pytest.mark.slow
@pytest.mark.timeout(900 + 30 * ROUNDS, func_only=True)  # The fixture may have to build.
@pytest.mark.parametrize("work", WORK)
def test_clients_get_correct_answers(tmp_path: Path, program: str, work: str) -> None:
    draw = random.Random(f"{SEED} {work}")
    with running_cluster(tmp_path) as cluster, clients(program, cluster, work) as tell:
        tell("work", "worked")
        for _ in range(ROUNDS):
            trouble(cluster, draw, lambda: tell("work", "worked"))
            tell("work", "worked")
        tell("rest", "resting")
        wait_until(cluster.nodes[0], "nothing is under way", lambda: is_quiet(cluster))
        tell("judge", "test result: ok. 1 passed")
