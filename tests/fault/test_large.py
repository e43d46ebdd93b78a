"""Transactions that are too large for one entry happen or do not, whoever is killed meanwhile.

`PHANTOM_KILLS` raises the number of rounds, `PHANTOM_SEED` draws another order; `-s` shows each.
"""

import os
import random
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.transactions.steady import settled

from phantomdb.tools.processes import Cluster, NodeProcess

ROUNDS = int(os.environ.get("PHANTOM_KILLS", "4"))
SEED = int(os.environ.get("PHANTOM_SEED", "1"))
#: Rows that a transaction loads: several times what one entry holds.
ROWS = 100_000
#: Kills fall within this multiple of the first load's duration, so some loads commit first.
KILLED_WITHIN = 1.3

ASK = "SELECT (SELECT max(mark) FROM marks), count(*), min(mark), max(mark) FROM loaded"


class Load(threading.Thread):
    """Replaces all rows, through one node."""

    def __init__(self, node: NodeProcess, mark: int) -> None:
        super().__init__()
        self._node = node
        self._mark = mark
        self.committed = False

    def run(self) -> None:
        """Load once. An error says nothing of whether it has happened."""
        try:
            with session(self._node) as db:
                with db.transaction():
                    db.execute("TRUNCATE loaded")
                    db.execute("INSERT INTO marks VALUES ($1)", (self._mark,))
                    with db.cursor() as cursor, cursor.copy("COPY loaded FROM STDIN") as copy:
                        for row in range(ROWS):
                            copy.write_row((row, 0, "x" * 60))
                    db.execute("UPDATE loaded SET mark = $1", (self._mark,))
                    db.execute("DROP INDEX IF EXISTS loaded_mark")
                    db.execute("CREATE INDEX loaded_mark ON loaded (mark)")
                self.committed = True
        except psycopg.Error:
            pass


def check(nodes: Sequence[NodeProcess], load: Load, before: int, mark: int) -> int:
    """Compare what all nodes say; returns which load is there."""
    found = set()
    for node in nodes:
        with session(node) as db:
            found.add(settled(lambda db=db: db.execute(ASK).fetchone()))
    [there] = found
    assert there in {(mark, ROWS, mark, mark), (before, ROWS, before, before)}
    assert not load.committed or there[0] == mark, "a commit was acknowledged, and is not there"
    with session(nodes[0]) as db:
        by_index = "SELECT count(*) FROM loaded WHERE mark = $1"
        assert settled(lambda: db.execute(by_index, (there[0],)).fetchone()) == (ROWS,)
        # A lost load must not block later writes.
        write = "UPDATE loaded SET mark = mark WHERE id % 100 = 0"
        assert settled(lambda: db.execute(write).rowcount) == ROWS // 100
    return int(there[0])


def open_intents(cluster: Cluster) -> int:
    return max(metric(node, "phantomdb_open_intents") for node in cluster.nodes)


def victims(cluster: Cluster, draw: random.Random, gateway: NodeProcess) -> list[NodeProcess]:
    """Return the leader of the rows, the node of the client, or all."""
    return draw.choice([[leader_of(cluster, ROWS_GROUP)], [gateway], list(cluster.nodes)])


@pytest.mark.slow
@pytest.mark.timeout(600 + 90 * ROUNDS)
def test_a_large_transaction_is_atomic_whichever_node_is_killed(tmp_path: Path) -> None:
    draw = random.Random(SEED)
    with running_cluster(tmp_path) as cluster:
        with session(cluster.nodes[0]) as db:
            settled(lambda: db.execute("CREATE TABLE marks AS SELECT 0 AS mark"))
            settled(
                lambda: db.execute("CREATE TABLE loaded (id int PRIMARY KEY, mark int, t text)")
            )
        first = Load(cluster.nodes[0], 1)
        began = time.monotonic()
        first.run()
        load_s = time.monotonic() - began
        there = check(cluster.nodes, first, 1, 1)
        for mark in range(2, 2 + ROUNDS):
            gateway = draw.choice(cluster.nodes)
            killed = victims(cluster, draw, gateway)
            load = Load(gateway, mark)
            load.start()
            cluster.watch(draw.uniform(0, KILLED_WITHIN * load_s))
            had = open_intents(cluster)
            for node in killed:
                node.kill()
            killed_at = time.monotonic()
            load.join()
            for node in killed:
                node.start()
            for node in killed:
                node.wait_ready()
            wait_until(gateway, "no intent is left", lambda: not open_intents(cluster))
            cleared_s = time.monotonic() - killed_at
            there = check(cluster.nodes, load, there, mark)
            sys.stdout.write(
                f"{len(killed)} killed at {had} open intents, none after {cleared_s:.1f} s; "
                f"acknowledged: {load.committed}, there: {there == mark}\n"
            )
