"""Cursors and portals at their edges: memory, locks, transactions that fail."""

from typing import Any

import psycopg
import pytest
from kit.clients.frontend import SYNC, Frontend, bind, execute, parse

from phantomdb.tools.processes import NodeProcess


@pytest.mark.slow
def test_rows_that_wait_for_their_cursor_are_within_the_memory_of_statements(
    shared_node: NodeProcess,
) -> None:
    """Rows that do not fit fail their cursor, not the statement for which they are buffered."""
    at: dict[str, Any] = {"host": "127.0.0.1", "port": shared_node.pg.port, "user": "postgres"}
    with psycopg.connect(**at, dbname="postgres") as connection:
        connection.execute(
            "DECLARE endless CURSOR FOR SELECT repeat('x', 100000) FROM generate_series(1, 1000000)"
        )
        assert connection.execute("SELECT 1").fetchone() == (1,)
        with pytest.raises(psycopg.errors.OutOfMemory):
            connection.execute("FETCH endless")


@pytest.mark.parametrize(
    "text",
    ["", "SHOW TimeZone", "COMMIT", "CREATE TABLE a (b int)", "DECLARE d CURSOR FOR SELECT 1"],
)
def test_a_portal_without_a_query_is_not_a_cursor(shared_node: NodeProcess, text: str) -> None:
    with Frontend.connect(shared_node.pg.port) as db:
        db.query("BEGIN")
        db.send(parse(text, "s"), bind(portal="p", name="s"), SYNC)
        assert not db.answer().errors
        assert db.query("FETCH p").sqlstate == "0A000"
        db.query("ROLLBACK")
        assert db.query("SELECT 1").values() == [("1",)]


def test_a_portal_that_is_fetched_first_makes_others_wait(shared_node: NodeProcess) -> None:
    with Frontend.connect(shared_node.pg.port) as db:
        db.query("BEGIN")
        for name, sign in (("up", ""), ("down", "-")):
            db.send(parse(f"SELECT {sign}n FROM generate_series(1, 5000) n", name))
            db.send(bind(portal=name, name=name), SYNC)
            assert not db.answer().errors
        seen = []
        for _ in range(2):
            db.send(execute("up", 2_000), SYNC)
            seen.append(db.answer().values()[-1])
            seen.append(db.query("FETCH 2000 FROM down").values()[-1])
        assert seen == [("2000",), ("-2000",), ("4000",), ("-4000",)]


def test_a_cursor_of_a_transaction_that_could_not_commit_is_gone(
    shared_node: NodeProcess,
) -> None:
    with (
        Frontend.connect(shared_node.pg.port) as one,
        Frontend.connect(shared_node.pg.port) as other,
    ):
        one.query("CREATE TABLE skewed (k int PRIMARY KEY)")
        for k, db in enumerate((one, other)):
            db.query("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM skewed")
            db.query(f"INSERT INTO skewed VALUES ({k})")
            db.query("DECLARE kept CURSOR WITH HOLD FOR SELECT * FROM skewed")
        assert not one.query("COMMIT").errors
        assert one.query("FETCH ALL kept").values() == [("0",)]
        assert other.query("COMMIT").sqlstate == "40001"
        assert other.query("FETCH ALL kept").sqlstate == "34000"
        one.query("DROP TABLE skewed")
