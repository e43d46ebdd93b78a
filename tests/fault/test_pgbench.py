"""pgbench through every node: no transaction fails and no money is lost, whoever else is killed.

`PHANTOM_PGBENCH_S` makes each run as long as that, in seconds, and has all of pgbench's scripts run
under all protocols through all nodes.
"""

import itertools
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session

from phantomdb.tools.processes import Cluster, NodeProcess

SECONDS = int(os.environ.get("PHANTOM_PGBENCH_S", "0"))
SCRIPTS = ("select-only", "simple-update", "tpcb-like")
PROTOCOLS = ("simple", "extended", "prepared")
#: Each node, script and protocol once, or all that there are.
RUNS = (
    list(itertools.product(range(3), SCRIPTS, PROTOCOLS))
    if SECONDS
    else list(zip(range(3), SCRIPTS, PROTOCOLS, strict=True))
)
#: How far apart nodes are killed, in seconds, and for how long one is gone.
KILLED_EACH_S = 15 if SECONDS else 2
GONE_S = 1
SUMS = """SELECT (SELECT sum(abalance) FROM pgbench_accounts),
                 (SELECT sum(tbalance) FROM pgbench_tellers),
                 (SELECT sum(bbalance) FROM pgbench_branches),
                 (SELECT coalesce(sum(delta), 0) FROM pgbench_history)"""


def command(node: NodeProcess, *arguments: str) -> list[str]:
    at = ("-h", "127.0.0.1", "-p", str(node.pg.port), "-U", "postgres")
    return ["pgbench", *at, *arguments, "postgres"]


def check(said: str) -> None:
    assert re.search(r"transactions actually processed: [1-9]", said), said
    assert "number of failed transactions: 0 " in said, said


def has_ended(run: subprocess.Popen[bytes], seconds: float) -> bool:
    """Wait for so long at most."""
    try:
        run.wait(seconds)
    except subprocess.TimeoutExpired:
        return False
    return True


def check_sums(cluster: Cluster, *, has_history: bool) -> None:
    """Compare the sums of all balances through each node; simple-update leaves some of them out."""
    found = set()
    for node in cluster.nodes:
        with session(node) as db:
            accounts, tellers, branches, history = db.execute(SUMS).fetchone() or ()
        assert accounts == history
        assert tellers == branches
        assert accounts == tellers or not has_history
        found.add((accounts, tellers))
    assert len(found) == 1, "nodes differ"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("pgbench"), nodes=3) as cluster:
        scale = ("-I", "dtpg", "-s", "10") if SECONDS else ("-s", "1")
        for node in cluster.nodes if SECONDS else cluster.nodes[:1]:
            if SECONDS:
                subprocess.run(command(node, "-i", "-q", "-s", "1"), check=True)
            subprocess.run(command(node, "-i", "-q", *scale), check=True)
        yield cluster


@pytest.mark.slow
@pytest.mark.timeout(60 + 10 * SECONDS)
@pytest.mark.parametrize(("place", "script", "protocol"), RUNS)
def test_no_transaction_fails(cluster: Cluster, place: int, script: str, protocol: str) -> None:
    how = ("-n", "-c", "8", "-T", str(SECONDS or 2), "-b", script, "-M", protocol)
    ran = subprocess.run(
        command(cluster.nodes[place], *how), check=False, capture_output=True, text=True
    )
    assert ran.returncode == 0, ran.stderr
    check(ran.stdout)
    check_sums(cluster, has_history=False)


@pytest.mark.slow
@pytest.mark.timeout(120 + 6 * SECONDS)
def test_none_fails_while_other_nodes_are_killed(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=3) as cluster:
        subprocess.run(command(cluster.nodes[0], "-i", "-q", "-s", "1"), check=True)
        for gateway in cluster.nodes:
            others = itertools.cycle(node for node in cluster.nodes if node is not gateway)
            how = ("-n", "-c", "8", "-T", str(SECONDS or 6), "--max-tries", "10")
            log = tmp_path / f"{gateway.name}.txt"
            with log.open("w") as out, subprocess.Popen(command(gateway, *how), stdout=out) as run:
                while not has_ended(run, KILLED_EACH_S - GONE_S):
                    leader = leader_of(cluster, ROWS_GROUP)
                    victim = leader if leader is not gateway else next(others)
                    victim.kill()
                    has_ended(run, GONE_S)
                    victim.start()
                    victim.wait_ready()
            assert run.returncode == 0
            check(log.read_text())
        check_sums(cluster, has_history=True)
