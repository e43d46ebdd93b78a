"""EXPLAIN ANALYZE on leaders and followers: the statement runs, and its counts are reported."""

import re
from collections.abc import Iterator

import psycopg
import pytest
from kit.cluster.nodes import session

from phantomdb.tools.processes import Cluster, NodeProcess

OPTIONS = "ANALYZE, TIMING OFF, SUMMARY OFF"


@pytest.fixture
def nodes(shared_cluster: Cluster) -> Iterator[list[NodeProcess]]:
    """Give three nodes with a table of 1,000 rows; one of them leads it."""
    with session(shared_cluster.nodes[0]) as db:
        db.execute("CREATE TABLE analysed (id int PRIMARY KEY, a int)")
        db.execute("INSERT INTO analysed SELECT n, n % 10 FROM generate_series(1, 1000) n")
        yield list(shared_cluster.nodes)
        db.execute("DROP TABLE analysed")


def lines(db: psycopg.Connection, text: str, options: str = OPTIONS) -> list[str]:
    """Return the lines of a statement's plan."""
    return [line for (line,) in db.execute(f"EXPLAIN ({options}) {text}".encode()).fetchall()]


def test_the_leaders_counts_reach_the_gateway(nodes: list[NodeProcess]) -> None:
    for node in nodes:
        with session(node) as db:
            assert lines(db, "SELECT id FROM analysed WHERE a = 3") == [
                "Seq Scan on analysed (actual rows=100 loops=1)",
                "  Filter: (a = 3)",
                "  Rows Removed by Filter: 900",
            ]
            told = "\n".join(lines(db, "SELECT sum(a) FROM analysed", "ANALYZE, VERBOSE"))
            wanted = r"""Aggregate \(actual time=[\d.]+\.\.[\d.]+ rows=1 loops=1\)
  ->  Seq Scan on analysed \(actual time=[\d.]+\.\.[\d.]+ rows=1000 loops=1\)
        Keys Read: 1000
Planning Time: [\d.]+ ms
Execution Time: [\d.]+ ms"""
            assert re.fullmatch(wanted, told), told
            text = "EXPLAIN (ANALYZE, FORMAT JSON) SELECT 1 FROM analysed LIMIT 7"
            [([found],)] = db.execute(text).fetchall()
            assert found["Plan"]["Actual Rows"] == 7
            assert found["Execution Time"] > 0


def test_its_writes_are_those_of_its_transaction(nodes: list[NodeProcess]) -> None:
    delete = "DELETE FROM analysed WHERE id <= 10 RETURNING id"
    for node in nodes:
        with session(node) as db:
            with db.transaction(force_rollback=True):
                assert "Delete on analysed (actual rows=10 loops=1)" in lines(db, delete)
                assert db.execute("SELECT count(*) FROM analysed").fetchone() == (990,)
            assert db.execute("SELECT count(*) FROM analysed").fetchone() == (1000,)
            lines(db, "UPDATE analysed SET a = a + 10 WHERE id = 5")
    with session(nodes[0]) as db:
        assert db.execute("SELECT a FROM analysed WHERE id = 5").fetchone() == (35,)
        db.execute("UPDATE analysed SET a = 5 WHERE id = 5")


def test_it_ends_as_the_statement_does(nodes: list[NodeProcess]) -> None:
    for node in nodes:
        with session(node) as db:
            with pytest.raises(psycopg.errors.DivisionByZero):
                lines(db, "SELECT 1 / (id - 500) FROM analysed")
            with pytest.raises(psycopg.errors.UniqueViolation):
                lines(db, "INSERT INTO analysed VALUES (5000, 1), (7, 1)")
            db.execute("SET statement_timeout = 100")
            with pytest.raises(psycopg.errors.QueryCanceled):
                lines(db, "SELECT count(*) FROM analysed a, analysed b, analysed c")
            db.execute("SET statement_timeout = 0")
            assert db.execute("SELECT count(*) FROM analysed").fetchone() == (1000,)
