"""Two clusters take drawn writes while their link is cut and killed, and end with equal tables.

`PHANTOM_SEED` chooses the faults, and `PHANTOM_FAULTS` their number.
"""

import itertools
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.cluster.shims.troubled import Trouble
from kit.streams import resolvers
from kit.streams.regions import linked, rows, run_sql, status, wait_equal, wait_for

pytestmark = pytest.mark.timeout(900)

SEED = int(os.environ.get("PHANTOM_SEED", "1"))
FAULTS = int(os.environ.get("PHANTOM_FAULTS", "6"))
KEYS = 12
TABLES = """
    CREATE TABLE shared (k int PRIMARY KEY, v text);
    CREATE TABLE counters (k int PRIMARY KEY, n int NOT NULL);
    CREATE TABLE debits (side int, k int, amount int, PRIMARY KEY (side, k));
    CREATE TABLE credits (side int, k int, amount int, PRIMARY KEY (side, k));
    CREATE TABLE marks (side int PRIMARY KEY, mark int);
    INSERT INTO counters SELECT k, 0 FROM generate_series(0, 2) k
"""
NAMES = "shared,counters,debits,credits,marks"
BALANCE = (
    "SELECT (SELECT coalesce(sum(amount), 0) FROM debits), coalesce(sum(amount), 0) FROM credits"
)
ADD = """
    INSERT INTO {0} VALUES ($1, $2, $3) ON CONFLICT (side, k) DO UPDATE SET amount = {0}.amount + $3
"""


class Writer:
    """Writes one cluster. Only `shared` and `counters` conflict with the other's writes."""

    def __init__(self, side, node):
        self.side, self.node = side, node
        self.random = random.Random(2 * SEED + side)
        self.increments = self.transfers = 0

    def run(self, stop):
        with session(self.node) as db:
            for number in itertools.count():
                if stop.wait(self.random.uniform(0, 0.06)):
                    return
                try:
                    self.write(db, number)
                except psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected:
                    continue
                debits, credits_ = db.execute(BALANCE).fetchone()
                assert debits == credits_, "a reader has seen half of a transaction"

    def write(self, db, number):
        key, drawn = self.random.randrange(KEYS), self.random.random()
        if drawn < 0.35:
            upsert = "INSERT INTO shared VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET v = $2"
            db.execute(upsert, (key, f"{self.side}:{number}"))
        elif drawn < 0.55:
            db.execute("DELETE FROM shared WHERE k = $1", (key,))
        elif drawn < 0.75:
            db.execute("UPDATE counters SET n = n + 1 WHERE k = $1", (key % 3,))
            self.increments += 1
        else:
            amount = self.random.randint(1, 99)
            with db.transaction():
                db.execute(ADD.format("debits"), (self.side, key, amount))
                db.execute(ADD.format("credits"), (self.side, number % 50, amount))
            self.transfers += amount


@contextmanager
def writing(nodes):
    writers, stop = [Writer(*it) for it in enumerate(nodes)], threading.Event()
    with ThreadPoolExecutor(2) as threads:
        tasks = [threads.submit(it.run, stop) for it in writers]
        try:
            yield writers
        finally:
            stop.set()
        for task in tasks:
            task.result()


def wait_drained(link, nodes):
    """Wait until all earlier writes of both clusters have arrived, and then any merged rows."""
    for mark in range(2):
        for side, node in enumerate(nodes):
            upsert = "ON CONFLICT (side) DO UPDATE SET mark = excluded.mark"
            run_sql([node], f"INSERT INTO marks VALUES ({side}, {mark}) {upsert}")
        wait_equal(link, nodes, "SELECT * FROM marks ORDER BY side")


def kill_between_commits(link, nodes):
    """Kill the link when only the first cluster has committed a round."""
    first, second = sorted(
        nodes, key=lambda it: rows(it, "SELECT cluster FROM phantom_region.links")
    )
    query = "SELECT round FROM phantom_region.links"
    with session(second) as db, db.transaction():
        [(done,)] = db.execute(f"{query} FOR UPDATE")
        wait_for(link, "the first cluster is ahead", lambda: rows(first, query) == [(done + 1,)])
        link.kill()


@pytest.mark.parametrize(("offset_s", "merges"), [(0, False), (3_600, False), (-7, True)])
def test_drawn_writes_cuts_kills_and_clock_offsets_end_with_equal_tables(
    tmp_path, offset_s, merges
):
    trouble, draw = Trouble(tmp_path, clocks=True), random.Random(SEED + offset_s)
    trouble.move_clock(["n1"], seconds=offset_s)
    options = ("--resolver", f"{resolvers.__file__}:add") * merges
    with ExitStack() as stack:
        eu = stack.enter_context(running_cluster(tmp_path / "eu", nodes=1))
        us = stack.enter_context(running_cluster(tmp_path / "us", nodes=1, command=trouble.command))
        nodes = eu.nodes + us.nodes
        run_sql(nodes, TABLES)
        for table in ("shared", "debits", "credits"):
            run_sql(us.nodes, f"SELECT create_distributed_table('{table}', 'k', shard_count => 3)")
        link = stack.enter_context(linked("drawn", nodes, NAMES, tmp_path, has_cables=True))
        link.start(*options)
        wait_drained(link, nodes)
        with writing(nodes) as writers:
            for fault in draw.sample((["cut", "kill", "between"] * FAULTS)[:FAULTS], FAULTS):
                arrived = rows(nodes[0], "SELECT round FROM phantom_region.links")[0][0] + 3
                query = f"SELECT FROM phantom_region.links WHERE round >= {arrived}"
                wait_for(link, "rounds are committed", lambda query=query: rows(nodes[0], query))
                time.sleep(draw.uniform(0, 0.5))
                if fault == "cut":
                    link.cut(node := draw.choice(nodes))
                    time.sleep(draw.uniform(0, 2))
                    link.mend(node)
                    continue
                if fault == "between":
                    kill_between_commits(link, nodes)
                link.kill()
                link.start(*options)
        wait_drained(link, nodes)
        for table in NAMES.split(","):
            query = f"SELECT * FROM {table} ORDER BY 1, 2"
            assert rows(nodes[0], query) == rows(nodes[1], query)
        transfers = sum(it.transfers for it in writers)
        assert rows(nodes[0], BALANCE) == [(transfers, transfers)]
        if merges:
            increments = sum(it.increments for it in writers)
            assert rows(nodes[0], "SELECT sum(n) FROM counters") == [(increments,)]
        for node in nodes:
            conflicting = rows(node, "SELECT DISTINCT table_name FROM phantom_region.conflicts")
            assert sorted(conflicting) == [("public.counters",), ("public.shared",)]


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_a_link_survives_the_loss_of_the_node_that_it_was_given(tmp_path, fault):
    with (
        running_cluster(tmp_path / "eu") as eu,
        running_cluster(tmp_path / "us", nodes=1) as us,
    ):
        given = leader_of(eu, ROWS_GROUP)
        nodes = next(it for it in eu.nodes if it is not given), us.nodes[0]
        run_sql(nodes, "CREATE TABLE t (k int PRIMARY KEY)")
        with linked("t", (given, nodes[1]), "t", tmp_path) as link:
            link.start()
            for number, act in enumerate((None, getattr(given, fault))):
                if act:
                    act()
                for side, node in enumerate(nodes):
                    key = 2 * number + side
                    rows(node, f"INSERT INTO t VALUES ({key}) ON CONFLICT DO NOTHING RETURNING k")
                assert len(wait_equal(link, nodes, "SELECT k FROM t ORDER BY k")) == 2 * number + 2
            wait_for(link, "it reports", lambda: status(nodes[0], "t").get("rows") == 2)
