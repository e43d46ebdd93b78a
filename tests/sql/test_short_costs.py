"""Bounds the allocations and wake-ups of whole nodes, for warm statements of one client."""

import os
import re
import signal
import sys
from collections import Counter
from itertools import pairwise
from pathlib import Path

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.sql.short_queries import SCHEMA, STATEMENTS, WRITES
from psycopg import RawCursor

STAMP = Path(sys.prefix) / "wheel.stamp"
#: A release build counts no allocations, so only the other bounds apply to it.
IS_TEST_BUILD = STAMP.exists() and STAMP.read_text().startswith("dev\n")
RUNS = 100
#: Background work only adds to a count, so the least of so many rounds is the statement's own.
ROUNDS = 4
ALLOCATIONS_MAX = {
    "by key": 70,
    "by key, with LIMIT": 70,
    "by a unique column": 75,
    "a parent's newest children": 135,
    "their count": 90,
    "a row joined with its parent": 85,
    "five rows from three tables": 160,
    "update": 300,
    "delete": 140,
    "upsert": 250,
    "all columns": 300,
}


def counts_of(node):
    """Return the counters of a status report. Only the test build counts its allocations."""

    def reports():
        return re.findall(r"status report.*\n", node.log.read_text())

    before = len(reports())
    os.kill(node.pid, signal.SIGUSR1)
    wait_until(node, "it has logged its status", lambda: len(reports()) > before)
    return Counter({name: int(it) for name, it in re.findall(r'"(\w+)\\": ?(\d+)', reports()[-1])})


def costs(nodes, db, *statements):
    """Return how much each counter grows when the statements run once."""

    def total():
        return sum(map(counts_of, nodes), Counter())

    totals = [total()]
    assert "allocations" in totals[0] or not IS_TEST_BUILD
    for _ in range(ROUNDS):
        for value in range(1, RUNS + 1):
            for sql in statements:
                RawCursor(db).execute(sql, [value] if "$1" in sql else [], prepare=True)
        totals.append(total())
    rounds = [after - before for before, after in pairwise(totals)]
    names = "allocations", "turns", "worker_queries"
    return {name: min(it[name] for it in rounds) / RUNS for name in names}


@pytest.fixture(scope="module")
def db(quiet_node):
    with session(quiet_node) as opened:
        opened.execute(SCHEMA)
        yield opened


@pytest.mark.slow
@pytest.mark.parametrize("name", STATEMENTS | WRITES)
def test_a_warm_statement_makes_few_allocations(quiet_node, db, name):
    found = costs([quiet_node], db, (STATEMENTS | WRITES)[name])
    assert found["allocations"] <= ALLOCATIONS_MAX[name]
    assert found["worker_queries"] <= 0.1


def test_a_repeated_read_makes_few_more_allocations(quiet_node, db):
    with db.transaction():
        found = costs([quiet_node], db, STATEMENTS["by key"])
    assert found["allocations"] <= ALLOCATIONS_MAX["by key"] + 10
    assert found["worker_queries"] <= 0.1


def test_a_list_of_values_makes_few_allocations_for_each(quiet_node, db):
    values = ", ".join(f"$1 + {it}" for it in range(10))
    found = costs([quiet_node], db, f"SELECT id FROM author WHERE number IN ({values})")
    assert found["allocations"] <= 95
    assert found["worker_queries"] <= 0.1


def test_a_read_by_key_decodes_neither_its_key_nor_other_unused_columns(quiet_node, db):
    columns = ", ".join(f"c{it} text DEFAULT repeat('x', 40)" for it in range(20))
    db.execute(f"CREATE TABLE wide (name text, k int, {columns}, PRIMARY KEY (name, k))")
    db.execute(f"INSERT INTO wide SELECT repeat('n', 40), generate_series(1, {2 * RUNS})")
    keys = ", ".join(f"('{'n' * 40}', $1 + {it})" for it in range(20))
    found = costs([quiet_node], db, f"SELECT c7 FROM wide WHERE (name, k) IN ({keys})")
    assert found["allocations"] <= 220


@pytest.mark.slow
def test_requests_between_nodes_take_few_allocations_and_turns(tmp_path):
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        with session(next(it for it in cluster.nodes if it is not leader)) as db:
            db.execute("CREATE TABLE t (k int PRIMARY KEY, v int)")
            db.execute("INSERT INTO t SELECT k, 0 FROM generate_series(-100, 100) k")
            select = costs(cluster.nodes, db, "SELECT v FROM t WHERE k = $1")
            db.execute("SELECT create_distributed_table('t', 'k', shard_count => 6)")
            updates = [f"UPDATE t SET v = v + 1 WHERE k = {it}" for it in ("$1", "-$1")]
            transfer = costs(cluster.nodes, db, "BEGIN", *updates, "COMMIT")
    assert Counter(select) <= Counter(allocations=150, turns=6, worker_queries=0.1)
    assert Counter(transfer) <= Counter(allocations=1_400, turns=36, worker_queries=0.1)
