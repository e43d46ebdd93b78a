"""A client that reads one row and closes its portal, like asyncpg's `fetchval`, loses no effect."""

import pytest
from kit.sql.databases import fresh_database
from kit.transactions.waiting import result


@pytest.fixture
def database(node):
    with fresh_database(node.pg.port) as created:
        with created.connect() as db:
            db.execute("CREATE SEQUENCE s; CREATE TABLE t AS SELECT generate_series(1, 50000) id")
        yield created


@pytest.mark.parametrize("call", ["setval('s', 50000)", "setval('s', max(id)) FROM t"])
def test_a_sequence_is_set(database, call):
    assert database.by_asyncpg(lambda db: db.fetchval(f"SELECT {call}")) == 50_000
    with database.connect() as db:
        assert result(db, "SELECT nextval('s')") == [(50_001,)]


@pytest.mark.parametrize(
    "query", ["pg_notify('c', min(id)::text)", "pg_notify('c', '1'), repeat('x', 100) || id"]
)
def test_a_notification_is_sent(database, query):
    with database.connect() as listener:
        listener.execute("LISTEN c")
        database.by_asyncpg(lambda db: db.fetchval(f"SELECT {query} FROM t"))
        assert [it.payload for it in listener.notifies(timeout=20, stop_after=1)] == ["1"]


def test_rows_that_are_never_fetched_send_no_notification(database):
    with database.connect() as listener:
        listener.execute("LISTEN c")
        for query in "pg_notify('c', id::text) FROM t", "pg_notify('c', 'end')":
            database.by_asyncpg(lambda db, query=query: db.fetchval(f"SELECT {query}"))
        assert [it.payload for it in listener.notifies(timeout=20, stop_after=2)] == ["1", "end"]


NOTIFYING = "SELECT FROM generate_series(1, 5) g WHERE pg_notify('c', g::text)::text = ''"


@pytest.mark.parametrize(
    "statement",
    [
        f"SELECT count(*) FROM ({NOTIFYING} LIMIT 1) x",
        f"SELECT count(*) FROM (WITH w AS ({NOTIFYING}) TABLE w LIMIT 1) x",
        f"DO $$BEGIN PERFORM EXISTS ({NOTIFYING}); END$$",
    ],
)
def test_unread_rows_of_a_nested_query_send_no_notification(database, statement):
    with database.connect() as listener, database.connect() as sender:
        listener.execute("LISTEN c")
        sender.execute(f"{statement}; NOTIFY c, 'end'")
        assert [it.payload for it in listener.notifies(timeout=20, stop_after=2)] == ["1", "end"]
