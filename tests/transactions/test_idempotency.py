"""Transactions under an idempotency key: a repeat learns that the first has committed."""

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

import psycopg
import pytest
from kit.clients.frontend import Frontend
from kit.cluster.nodes import session
from kit.transactions.steady import settled

from phantomdb.tools.processes import Cluster, NodeProcess

Connection = psycopg.Connection[Any]

ALREADY_COMMITTED = "PH010"
DRAW = "UPDATE purses SET coins = coins - 10 WHERE id = $1 RETURNING coins"


@pytest.fixture(scope="module")
def purses(shared_cluster: Cluster) -> Cluster:
    """Give the cluster with a table of purses."""
    with session(shared_cluster.nodes[0]) as db:
        settled(
            lambda: db.execute("CREATE TABLE IF NOT EXISTS purses (id int PRIMARY KEY, coins int)")
        )
    return shared_cluster


def fill(node: NodeProcess, purse: int) -> None:
    """Let a purse have 100 coins."""
    with session(node) as db:
        sql = "INSERT INTO purses VALUES ($1, 100) ON CONFLICT (id) DO UPDATE SET coins = 100"
        settled(lambda: db.execute(sql, (purse,)))


def coins(node: NodeProcess, purse: int) -> int:
    """Return what a purse has."""
    with session(node) as db:
        row = settled(
            lambda: db.execute("SELECT coins FROM purses WHERE id = $1", (purse,)).fetchone()
        )
    assert row is not None
    return int(row[0])


def take_key(db: Connection, key: str, *, lasts: bool = False) -> None:
    """Set the key of a transaction, or of all that follow."""
    db.execute("SELECT set_config('phantom.idempotency_key', $1, $2)", (key, not lasts))


def draw(db: Connection, key: str, purse: int) -> int:
    """Take ten coins under a key, in a block; return what is left."""
    with db.transaction():
        take_key(db, key)
        row = db.execute(DRAW, (purse,)).fetchone()
        assert row is not None
        return int(row[0])


def copy_row(db: Connection, number: int) -> None:
    """Write a row by COPY."""
    with db.cursor().copy("COPY kept_once FROM STDIN") as copy:
        copy.write_row((number,))


def refused(run: Any, *arguments: Any) -> psycopg.Error:
    """Return the error that reports an earlier commit under the key."""
    with pytest.raises(psycopg.Error) as told:
        run(*arguments)
    assert told.value.sqlstate == ALREADY_COMMITTED
    return told.value


def test_a_transaction_commits_once_through_whatever_nodes_it_is_sent(purses: Cluster) -> None:
    fill(purses.nodes[0], 1)
    with session(purses.nodes[0]) as db:
        assert draw(db, "once", 1) == 90
    for node in purses.nodes:
        with session(node) as db:
            error = refused(draw, db, "once", 1)
            detail = error.diag.message_detail or ""
            at = datetime.fromisoformat(detail.rpartition(" at ")[2].rstrip(".") + ":00")
            assert abs(datetime.now(UTC) - at) < timedelta(hours=1)
            assert draw(db, f"other {node.name}", 1) < 90, "the session goes on"
        assert coins(node, 1) == 90 - 10 * (purses.nodes.index(node) + 1)


def test_a_statement_by_itself_commits_with_its_key(purses: Cluster) -> None:
    for number, node in enumerate(purses.nodes):
        fill(node, 2)
        with session(node) as db, Frontend.connect(node.pg.port) as plain:
            take_key(db, f"alone {number}", lasts=True)
            assert db.execute(DRAW, (2,)).fetchone() == (90,)
            error = refused(db.execute, DRAW, (2,))
            assert error.diag.severity == "ERROR"
            # A second transaction under the same key counts as a repeat of the first.
            db.execute("BEGIN")
            refused(db.execute, "SELECT coins FROM purses")
            db.execute("ROLLBACK")
            assert db.execute("SELECT coins FROM purses WHERE id = 2").fetchone() == (90,)
            plain.query(f"SET phantom.idempotency_key = 'alone {number}'")
            assert plain.query("DELETE FROM purses WHERE id = 2").sqlstate == ALREADY_COMMITTED
            plain.query("RESET phantom.idempotency_key")
            assert not plain.query("DELETE FROM purses WHERE id = 2").errors


def test_a_key_stays_unused_after_a_rollback_or_a_transaction_without_writes(
    purses: Cluster,
) -> None:
    node = purses.nodes[1]
    fill(node, 3)
    with session(node) as db:
        with db.transaction(force_rollback=True):
            take_key(db, "left")
            db.execute(DRAW, (3,))
        with db.transaction():
            take_key(db, "left")
            db.execute("SELECT coins FROM purses WHERE id = 3 FOR UPDATE")
        with db.transaction():
            take_key(db, "left")
            db.execute("UPDATE purses SET coins = 0 WHERE id = -1")
        with db.transaction():
            take_key(db, "left")
            with db.transaction(force_rollback=True):
                db.execute(DRAW, (3,))
            db.execute(DRAW, (3,))
        assert coins(node, 3) == 90
        refused(draw, db, "left", 3)
    assert coins(node, 3) == 90


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_of_two_tries_at_once_one_waits_and_learns_what_became_of_the_other(
    purses: Cluster, level: str
) -> None:
    fill(purses.nodes[0], 4)
    with ThreadPoolExecutor(1) as thread:
        for number, end in enumerate(["COMMIT", "ROLLBACK"]):
            key = f"{level} {number}"
            with session(purses.nodes[0]) as one, session(purses.nodes[2]) as other:
                other.execute(f"SET default_transaction_isolation = '{level}'")
                one.execute("BEGIN")
                take_key(one, key)
                one.execute("INSERT INTO purses VALUES ($1, 1)", (hash(key) % 10_000 + 10_000,))
                second = thread.submit(draw, other, key, 4)
                one.execute(end)
                if end == "COMMIT":
                    refused(second.result, 30)
                else:
                    assert second.result(30) == 90


def test_schema_changes_and_copies_have_keys_too(purses: Cluster) -> None:
    node = purses.nodes[2]
    with session(node) as db:
        for number, sql in enumerate(
            ["CREATE TABLE kept_once (id int PRIMARY KEY)", "INSERT INTO kept_once VALUES (1)"]
        ):
            take_key(db, f"change {number}", lasts=True)
            db.execute(sql)
            refused(db.execute, sql)
        take_key(db, "copy", lasts=True)
        copy_row(db, 2)
        refused(copy_row, db, 3)
        found = db.execute("SELECT count(*) FROM kept_once").fetchone()
        assert found == (2,)


def test_a_key_must_be_set_before_the_first_write(purses: Cluster) -> None:
    with session(purses.nodes[0]) as db:
        with pytest.raises(psycopg.errors.InvalidParameterValue, match="idempotency_key"):
            take_key(db, "x" * 65)
        db.execute("BEGIN")
        db.execute("DELETE FROM purses WHERE id = -1")
        with pytest.raises(psycopg.errors.ActiveSqlTransaction):
            take_key(db, "late")
