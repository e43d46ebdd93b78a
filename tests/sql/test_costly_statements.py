"""Statements that compute for very long block no others, and obey their timeout.

The patterns here take hours by themselves, so a statement that ends was interrupted inside a
function.
"""

import os
from functools import partial

import pytest
from kit.clients.frontend import SYNC, Answer, Frontend, bind, describe, execute, parse
from kit.cluster.nodes import ROWS_GROUP, leader_of
from kit.transactions.steady import settled, undisturbed

from phantomdb.tools.processes import Cluster, NodeProcess

#: Some 10^13 steps.
ENDLESS = "repeat($1::text, 10000000) LIKE '%' || repeat($1::text, 2000000) || 'b'"
CASE = f"CASE WHEN {ENDLESS} THEN 1 ELSE 2 END"

STATEMENTS = {
    "without a table": f"SELECT {ENDLESS}",
    "key": f"SELECT n FROM costly WHERE k = {CASE}",
    "row": f"SELECT n + {CASE} FROM costly WHERE k = 1",
    "update": f"UPDATE costly SET n = n + {CASE} WHERE k = 1",
    "insert": f"INSERT INTO costly VALUES (2, {CASE})",
    "limit": f"SELECT n FROM costly LIMIT {CASE}",
    "scan": f"SELECT count(*) FROM costly WHERE n + {CASE} > 0",
    "scan and write": f"DELETE FROM costly WHERE n = {CASE}",
}


def done(db: Frontend, sql: str) -> list[tuple[str | None, ...]]:
    """Run a statement that may be run twice; return its rows."""
    answer = settled(lambda: undisturbed(db.query(sql)))
    assert not answer.errors, answer
    return answer.values()


def run_beside(db: Frontend, beside: Frontend, statement: str) -> Answer:
    """Run a costly statement, and check that another session is served meanwhile."""
    db.send(parse(statement), bind([b"a"]), describe("P"), execute(), SYNC)
    assert beside.query("SELECT 1").values() == [("1",)]
    return undisturbed(db.answer())


@pytest.mark.slow
@pytest.mark.parametrize("statement", STATEMENTS.values(), ids=STATEMENTS.keys())
def test_a_statement_that_computes_for_hours_times_out_and_blocks_nobody(
    shared_cluster: Cluster, statement: str
) -> None:
    leader = leader_of(shared_cluster, ROWS_GROUP)
    with Frontend.connect(leader.pg.port) as beside:
        done(beside, "DROP TABLE IF EXISTS costly")
        done(beside, "CREATE TABLE IF NOT EXISTS costly (k int4 PRIMARY KEY, n int8)")
        done(beside, "INSERT INTO costly VALUES (1, 10), (3, 30) ON CONFLICT DO NOTHING")
        for node in shared_cluster.nodes:
            with Frontend.connect(node.pg.port) as db:
                db.query("SET statement_timeout = 500")
                assert settled(partial(run_beside, db, beside, statement)).sqlstate == "57014"
        # Latches and workers are free.
        assert done(beside, "SELECT k, n FROM costly ORDER BY k") == [("1", "10"), ("3", "30")]
        done(beside, "UPDATE costly SET n = 10 WHERE k = 1")
        done(beside, "DROP TABLE IF EXISTS costly")


def test_pairs_of_rows_of_no_table_end_with_their_statement(node: NodeProcess) -> None:
    # A cross join of about 10^10 pairs, with no function call that would check for cancellation.
    values = ", ".join(f"({number})" for number in range(8))
    endless = "SELECT count(*) FROM " + ", ".join(f"(VALUES {values}) v{at}" for at in range(11))
    with Frontend.connect(node.pg.port) as db:
        done(db, "CREATE TABLE IF NOT EXISTS pairs (k int4 PRIMARY KEY)")
        db.query("SET statement_timeout = 100")
        # One more statement than there are workers, so that runaway ones would occupy them all.
        for _ in range((os.cpu_count() or 1) + 1):
            assert db.query(endless).sqlstate == "57014"
        db.query("RESET statement_timeout")
        assert done(db, "SELECT count(*) FROM pairs") == [("0",)]
        done(db, "DROP TABLE pairs")


@pytest.mark.slow
def test_values_that_take_gigabytes_are_refused_and_the_node_lives(
    shared_cluster: Cluster,
) -> None:
    with Frontend.connect(leader_of(shared_cluster, ROWS_GROUP).pg.port) as db:
        done(db, "DROP TABLE IF EXISTS letters")
        done(db, "CREATE TABLE IF NOT EXISTS letters (k int4 PRIMARY KEY, b text)")
        rows = ", ".join(f"({k}, '{'x' * 100}')" for k in range(1_000))
        done(db, f"INSERT INTO letters VALUES {rows} ON CONFLICT DO NOTHING")
        for made in ("repeat(b, 50000)", "lpad(b, 5000000)", "replace(b, 'x', repeat('y', 50000))"):
            sql = f"SELECT count(*) FROM letters WHERE length({made}) > 5"
            assert settled(lambda sql=sql: undisturbed(db.query(sql))).sqlstate == "53200", made
        # A parameter of 5 MB for each row, which no function makes.
        wide = partial(db.extended, "SELECT $1::text FROM letters", [b"w" * 5_000_000])
        assert settled(lambda: undisturbed(wide())).sqlstate == "53200"
        assert done(db, "SELECT count(*) FROM letters") == [("1000",)]
        done(db, "DROP TABLE IF EXISTS letters")
