"""Transactions on the wire, large ones, and what becomes of one whose client or leader is lost."""

import socket
import struct
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import psycopg
import pytest
from kit.clients.frontend import FLUSH, SYNC, Frontend, bind, execute, parse, query
from kit.cluster.nodes import ROWS_GROUP, leader_of, session

from phantomdb.tools.processes import Cluster, NodeProcess

Connection = psycopg.Connection[Any]
ALL = "SELECT k, v FROM ledger ORDER BY k"


@pytest.fixture
def ledger(node: NodeProcess) -> Iterator[Connection]:
    """Make a table; gives a session that commits each statement by itself."""
    with session(node) as db:
        db.execute("CREATE TABLE ledger (k int PRIMARY KEY, v int)")
        yield db
        db.execute("DROP TABLE ledger")


def begun(node: NodeProcess) -> Connection:
    """Return a session of psycopg as it is: a transaction begins with the first statement."""
    return psycopg.connect(f"host=127.0.0.1 port={node.pg.port} user=postgres dbname=postgres")


def test_a_flush_has_its_answer_before_the_sync(node: NodeProcess, ledger: Connection) -> None:
    with Frontend.connect(node.pg.port) as frontend:
        frontend.send(parse("INSERT INTO ledger VALUES (1, 1)"), bind(), execute(), FLUSH)
        assert frontend.until("C").tags == ["INSERT 0 1"]
        assert ledger.execute(ALL).fetchall() == [], "it is not committed"
        frontend.send(parse("INSERT INTO ledger VALUES (2, 2)"), bind(), execute(), SYNC)
        assert frontend.answer().tags == ["INSERT 0 1"]
    assert ledger.execute(ALL).fetchall() == [(1, 1), (2, 2)]


@pytest.mark.parametrize("leaving", ["closes", "resets", "idles"])
def test_a_client_that_is_gone_has_locked_nothing(
    node: NodeProcess, ledger: Connection, leaving: str
) -> None:
    ledger.execute("INSERT INTO ledger VALUES (1, 10)")
    with Frontend.connect(node.pg.port) as frontend:
        if leaving == "idles":
            frontend.query("SET idle_in_transaction_session_timeout = 50")
        frontend.send(query("BEGIN; UPDATE ledger SET v = 0 WHERE k = 1"))
        assert frontend.answer().tags == ["BEGIN", "UPDATE 1"]
        if leaving == "resets":
            linger = struct.pack("ii", 1, 0)
            frontend.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
        if leaving == "idles":
            ledger.execute("UPDATE ledger SET v = v + 1 WHERE k = 1")
            assert frontend.rest().sqlstate == "25P03"
    ledger.execute("UPDATE ledger SET v = v + 1 WHERE k = 1")
    assert ledger.execute(ALL).fetchall() == [(1, 12 if leaving == "idles" else 11)]


def test_a_statement_that_waits_for_a_row_ends_by_its_timeout(
    node: NodeProcess, ledger: Connection
) -> None:
    ledger.execute("INSERT INTO ledger VALUES (1, 10)")
    with begun(node) as holder, begun(node) as waiter:
        holder.execute("UPDATE ledger SET v = 0 WHERE k = 1")
        waiter.execute("SET LOCAL statement_timeout = 50")
        with pytest.raises(psycopg.errors.QueryCanceled):
            waiter.execute("UPDATE ledger SET v = 1 WHERE k = 1")
        waiter.rollback()
        holder.commit()
        waiter.execute("UPDATE ledger SET v = v + 1 WHERE k = 1")
    assert ledger.execute(ALL).fetchall() == [(1, 1)]


@pytest.mark.slow
def test_a_transaction_writes_more_than_one_entry_holds(
    node: NodeProcess, ledger: Connection
) -> None:
    rows = 150_000  # Twice 4 MiB, with their keys.

    def insert(db: Connection) -> None:
        for first in range(0, rows, 10_000):
            values = ", ".join(f"({k}, 0)" for k in range(first, first + 10_000))
            db.execute(f"INSERT INTO ledger VALUES {values}")

    for end, left in (("ROLLBACK", 0), ("COMMIT", rows)):
        with begun(node) as db:
            insert(db)
            assert ledger.execute("SELECT count(*) FROM ledger").fetchone() == (0,)
            db.execute(end)
        assert ledger.execute("SELECT count(*) FROM ledger").fetchone() == (left,)


@pytest.mark.slow
def test_a_transaction_survives_its_leader_or_says_that_it_did_not(
    shared_cluster: Cluster,
) -> None:
    with ExitStack() as stack:
        sessions = {node.name: stack.enter_context(session(node)) for node in shared_cluster.nodes}
        one = sessions[shared_cluster.nodes[0].name]
        one.execute("CREATE TABLE survivor (k int PRIMARY KEY, v int)")
        one.execute("INSERT INTO survivor VALUES (1, 0), (2, 0)")
        committed = 0
        for _ in range(3):
            leader = leader_of(shared_cluster, ROWS_GROUP)
            db = next(db for name, db in sessions.items() if name != leader.name)
            try:
                with db.transaction():
                    db.execute("UPDATE survivor SET v = v + 1 WHERE k = 1")
                    leader.kill()
                    db.execute("UPDATE survivor SET v = v + 1 WHERE k = 2")
                committed += 1
            except psycopg.errors.SerializationFailure:
                pass  # Nothing was done.
            rows = db.execute("SELECT v FROM survivor ORDER BY k").fetchall()
            assert rows == [(committed,)] * 2
            leader.start()
            leader.wait_ready()
            sessions[leader.name] = stack.enter_context(session(leader))
        db.execute("DROP TABLE survivor")
    assert committed, "nobody has come in between"
