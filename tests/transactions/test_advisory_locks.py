"""Advisory locks between sessions, as migration tools and jobs use them."""

import asyncio
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import asyncpg
import psycopg
import pytest
from kit.clients.frontend import Frontend
from kit.cluster.nodes import session
from kit.sql.databases import fresh_database

from phantomdb.tools.processes import Cluster, NodeProcess

Connection = psycopg.Connection[Any]


@pytest.fixture
def both(node: NodeProcess) -> Iterator[tuple[Connection, Connection]]:
    """Give two sessions that commit each statement by themselves."""
    with session(node) as one, session(node) as other:
        yield one, other


def value(db: Connection, sql: str) -> object:
    """Return the one value of a query."""
    row = db.execute(sql).fetchone()
    assert row is not None
    return row[0]


def is_free(db: Connection, key: str) -> bool:
    """Tell whether nobody else has a lock."""
    return value(db, f"SELECT pg_try_advisory_xact_lock({key})") is True


@pytest.mark.parametrize(
    ("take", "release"),
    [
        ("SELECT pg_advisory_lock(99)", "SELECT pg_advisory_unlock(99)"),
        ("SELECT pg_advisory_lock_shared(99)", "SELECT pg_advisory_unlock_all()"),
        ("BEGIN; SAVEPOINT s; SELECT pg_advisory_xact_lock(99)", "ROLLBACK TO s"),
    ],
)
def test_each_database_has_its_own_locks(node, both, take, release):
    one, other = both
    place = "SELECT datname FROM pg_locks JOIN pg_database d ON d.oid = database WHERE objid = 99"
    with fresh_database(node.pg.port) as database, database.connect() as elsewhere:
        one.execute(take)
        assert value(one, place) == one.info.dbname
        assert not is_free(other, "99")
        assert value(elsewhere, "SELECT pg_try_advisory_lock(99)") is True
        one.execute(release)
        assert value(one, place) == database.name
        assert is_free(other, "99")


def test_a_lock_keeps_others_out_until_it_is_let_go_as_often_as_taken(
    both: tuple[Connection, Connection],
) -> None:
    one, other = both
    assert value(one, "SELECT pg_advisory_lock(101)") == ""
    assert value(one, "SELECT pg_try_advisory_lock(101)") is True
    assert not is_free(other, "101")
    assert is_free(other, "102")
    assert is_free(other, "0, 101"), "two integers are another lock"
    assert value(other, "SELECT pg_advisory_unlock(101)") is False
    assert value(one, "SELECT pg_advisory_unlock(101)") is True
    assert not is_free(other, "101")
    assert value(one, "SELECT pg_advisory_unlock(101)") is True
    assert is_free(other, "101")


def test_shared_locks_do_not_block_each_other(both: tuple[Connection, Connection]) -> None:
    one, other = both
    assert value(one, "SELECT pg_try_advisory_lock_shared(103)") is True
    assert value(other, "SELECT pg_try_advisory_lock_shared(103)") is True
    assert value(one, "SELECT pg_try_advisory_lock(103)") is False
    assert value(other, "SELECT pg_advisory_unlock_shared(103)") is True
    assert value(one, "SELECT pg_try_advisory_lock(103)") is True
    assert value(other, "SELECT pg_try_advisory_lock_shared(103)") is False
    assert value(one, "SELECT pg_advisory_unlock(103)") is True
    assert value(other, "SELECT pg_try_advisory_lock_shared(103)") is True


def test_locks_of_a_session_outlast_transactions_and_others_do_not(
    both: tuple[Connection, Connection],
) -> None:
    one, other = both
    with one.transaction(force_rollback=True):
        one.execute("SELECT pg_advisory_lock(104), pg_advisory_xact_lock(105)")
        # A session never blocks itself.
        assert value(one, "SELECT pg_try_advisory_xact_lock(104)") is True
        assert value(one, "SELECT pg_try_advisory_lock(105)") is True
        assert value(one, "SELECT pg_advisory_unlock(105)") is True
        assert not is_free(other, "105")
    assert not is_free(other, "104")
    assert is_free(other, "105")
    with one.transaction():
        one.execute("SELECT pg_advisory_xact_lock(105)")
        with one.transaction(force_rollback=True):
            one.execute("SELECT pg_advisory_xact_lock(106), pg_advisory_xact_lock(105)")
            assert not is_free(other, "106")
        assert is_free(other, "106")
        assert not is_free(other, "105")
    assert is_free(other, "105")
    one.execute("DISCARD ALL")
    assert is_free(other, "104")


def test_a_waiter_gets_the_lock_when_its_holder_ends_or_disconnects(node: NodeProcess) -> None:
    for end in ("close", "cut"):
        with session(node) as waiting, ThreadPoolExecutor(1) as threads:
            holder = session(node)
            holder.execute("SELECT pg_advisory_lock(107)")
            assert not is_free(waiting, "107")
            waits = threads.submit(waiting.execute, "SELECT pg_advisory_lock(107)")
            if end == "close":
                holder.close()
            else:
                # Disconnect without a Terminate message, as a killed client does.
                with socket.socket(fileno=holder.fileno()) as cut:
                    cut.shutdown(socket.SHUT_RDWR)
                    cut.detach()
            assert waits.result(timeout=30).fetchone() == ("",)
            holder.close()


def test_a_wait_that_times_out_or_loses_its_client_leaves_nothing(
    both: tuple[Connection, Connection],
) -> None:
    one, other = both
    one.execute("SELECT pg_advisory_lock(108)")
    other.execute("SET lock_timeout = '20ms'")
    for call in ("pg_advisory_lock", "pg_advisory_xact_lock", "pg_advisory_lock_shared"):
        with pytest.raises(psycopg.errors.LockNotAvailable):
            other.execute(f"SELECT {call}(108)")
    other.execute("SET lock_timeout = 0")
    other.execute("SET statement_timeout = '20ms'")
    with pytest.raises(psycopg.errors.QueryCanceled, match="statement timeout"):
        other.execute("SELECT pg_advisory_lock(108)")
    other.execute("SET statement_timeout = '30s'")
    with ThreadPoolExecutor(1) as threads:
        waits = threads.submit(other.execute, "SELECT pg_advisory_lock(108)")
        while not waits.done():  # A cancellation that comes before its statement ends nothing.
            other.cancel_safe(timeout=10)
        with pytest.raises(psycopg.errors.QueryCanceled, match="user request"):
            waits.result()
    assert value(one, "SELECT pg_advisory_unlock(108)") is True
    assert is_free(one, "108")
    assert value(other, "SELECT pg_advisory_unlock(108)") is False


def test_a_deadlock_between_sessions_is_reported(both: tuple[Connection, Connection]) -> None:
    """One has a lock that outlasts its transactions, and wants a row that the other has."""
    one, other = both
    one.execute("CREATE TABLE contended (id int PRIMARY KEY, v int)")
    one.execute("INSERT INTO contended VALUES (1, 0)")

    def write() -> None:
        try:
            one.execute("UPDATE contended SET v = 2")
        finally:
            one.execute("SELECT pg_advisory_unlock(109)")

    def lock() -> None:
        try:
            other.execute("SELECT pg_advisory_xact_lock(109)")
        finally:
            other.execute("ROLLBACK")

    try:
        one.execute("SELECT pg_advisory_lock(109)")
        other.execute("BEGIN")
        other.execute("UPDATE contended SET v = 1")
        with ThreadPoolExecutor(2) as threads:
            waits = [threads.submit(write), threads.submit(lock)]
            ends = [wait.exception(timeout=30) for wait in waits]
        assert sorted(type(end).__name__ for end in ends) == ["DeadlockDetected", "NoneType"]
    finally:
        one.execute("DROP TABLE contended")


def test_a_lock_is_exclusive_across_nodes(shared_cluster: Cluster) -> None:
    with session(shared_cluster.nodes[0]) as one, session(shared_cluster.nodes[1]) as other:
        for db, away in ((one, other), (other, one)):
            assert value(db, "SELECT pg_try_advisory_lock(110)") is True
            assert not is_free(away, "110")
            assert value(db, "SELECT 1") == 1
            assert value(db, "SELECT count(*) > 0 FROM pg_class") is True
            assert value(db, "SELECT pg_advisory_unlock(110)") is True
            assert is_free(away, "110")
            with db.transaction():
                db.execute("SELECT pg_advisory_xact_lock(111)")
                assert not is_free(away, "111")
            assert is_free(away, "111")


def test_tools_lock_as_they_do_before_a_migration(node: NodeProcess) -> None:
    async def run() -> None:
        at: dict[str, Any] = {"host": "127.0.0.1", "port": node.pg.port, "user": "postgres"}
        db = await asyncpg.connect(**at, database="postgres", ssl=False)
        rival = await asyncpg.connect(**at, database="postgres", ssl=False)
        try:
            node_pg_migrate = 'select pg_try_advisory_lock(7241865325823964) as "lockObtained"'
            assert await db.fetchval(node_pg_migrate) is True
            assert await rival.fetchval(node_pg_migrate) is False
            golang_migrate = "SELECT pg_advisory_lock($1)"
            assert await db.execute(golang_migrate, 3_921_043_911) == "SELECT 1"
            prepared = await rival.prepare("SELECT pg_try_advisory_lock($1)")
            assert await prepared.fetchval(3_921_043_911) is False
            assert await db.fetchval("SELECT pg_advisory_unlock($1)", 3_921_043_911) is True
            assert await prepared.fetchval(3_921_043_911) is True
            # The reset that asyncpg's pool runs between two users.
            await rival.reset()
            assert await db.fetchval("SELECT pg_try_advisory_lock(3921043911)") is True
        finally:
            await db.close()
            await rival.close()

    asyncio.run(run())


def test_a_driver_is_told_that_a_lock_returns_void(node: NodeProcess) -> None:
    with Frontend.connect(node.pg.port) as db:
        answer = db.query("SELECT pg_advisory_lock(112), pg_advisory_unlock_all()")
        assert [(column.type_oid, column.size) for column in answer.columns] == [
            (2278, 4),
            (2278, 4),
        ]
        assert answer.rows == [(b"", b"")]
