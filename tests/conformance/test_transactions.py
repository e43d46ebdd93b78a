"""Transactions as psycopg and asyncpg make them: blocks, savepoints, pipelines, levels."""

from collections.abc import Iterator

import asyncpg
import psycopg
import pytest
from kit.sql.databases import Connection, Database

INSERT = "INSERT INTO ledger VALUES (%s, %s)"
ALL = "SELECT k, v FROM ledger ORDER BY k"


@pytest.fixture
def ledger(database: Database) -> Iterator[Connection]:
    """Make a table; gives a session that commits each statement by itself."""
    with database.connect() as db:
        db.execute("CREATE TABLE ledger (k int PRIMARY KEY, v int)")
        yield db


def test_psycopg_commits_only_successful_transactions(
    database: Database, ledger: Connection
) -> None:
    with database.begun() as db:
        db.execute(INSERT, (1, 10))
        assert db.info.transaction_status == psycopg.pq.TransactionStatus.INTRANS
        assert ledger.execute(ALL).fetchall() == []
    assert ledger.execute(ALL).fetchall() == [(1, 10)]
    with pytest.raises(psycopg.errors.UniqueViolation), database.begun() as db:
        db.cursor().executemany(INSERT, [(2, 20), (1, 11)])
    assert ledger.execute(ALL).fetchall() == [(1, 10)]


def test_psycopg_nests_transactions(database: Database, ledger: Connection) -> None:
    with database.begun() as db, db.transaction():
        db.execute(INSERT, (1, 10))
        with pytest.raises(psycopg.errors.UniqueViolation), db.transaction():
            db.cursor().executemany(INSERT, [(2, 20), (1, 11)])
        with db.transaction():
            db.execute(INSERT, (3, 30))
        with db.transaction(force_rollback=True):
            db.execute("DELETE FROM ledger")
    assert ledger.execute(ALL).fetchall() == [(1, 10), (3, 30)]


def test_psycopg_sends_a_pipeline(database: Database, ledger: Connection) -> None:
    with database.begun() as db:
        with db.pipeline():
            for k in range(5):
                db.execute(INSERT, (k, k))
            rows = db.execute("SELECT count(*) FROM ledger")
            assert rows.fetchone() == (5,)
        db.execute("UPDATE ledger SET v = v + 1")
    assert ledger.execute("SELECT sum(v) FROM ledger").fetchone() == (15,)
    with database.begun() as db:
        db.autocommit = True
        with pytest.raises(psycopg.errors.UniqueViolation), db.pipeline():
            db.cursor().executemany(INSERT, [(10, 0), (10, 0)])
    assert ledger.execute("SELECT count(*) FROM ledger").fetchone() == (5,)


def test_asyncpg_has_transactions_of_each_level(database: Database, ledger: Connection) -> None:
    async def run(db: asyncpg.Connection) -> None:
        for k, level in enumerate(("read_committed", "repeatable_read", "serializable")):
            async with db.transaction(isolation=level):
                await db.execute("INSERT INTO ledger VALUES ($1, $1)", k)
                with pytest.raises(asyncpg.UniqueViolationError):
                    async with db.transaction():
                        await db.execute("INSERT INTO ledger VALUES ($1, 0)", k)
                assert await db.fetchval("SELECT max(k) FROM ledger") == k
        async with db.transaction(readonly=True):
            with pytest.raises(asyncpg.ReadOnlySQLTransactionError):
                await db.execute("DELETE FROM ledger")
        await db.executemany("INSERT INTO ledger VALUES ($1, 0)", [(k,) for k in range(10, 20)])

    database.by_asyncpg(run)
    assert ledger.execute("SELECT count(*) FROM ledger").fetchone() == (13,)
