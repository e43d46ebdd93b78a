"""LISTEN and NOTIFY between sessions. PostgreSQL 15 runs the tests of semantics too."""

import asyncio
from collections.abc import Iterator
from typing import Any

import asyncpg
import psycopg
import pytest
from kit.clients.frontend import Frontend
from kit.cluster.nodes import session
from kit.sql.databases import Database, fresh_database

from phantomdb.tools.processes import Cluster, NodeProcess

Connection = psycopg.Connection[Any]
WAIT_S = 60


@pytest.fixture(params=["postgresql", "phantomdb"])
def database(request: pytest.FixtureRequest, oracle: int, node: NodeProcess) -> Database:
    return Database(oracle if request.param == "postgresql" else node.pg.port, "postgres")


@pytest.fixture
def both(database: Database) -> Iterator[tuple[Connection, Connection]]:
    """Give a session that listens to `jobs` and `end`, and a sender."""
    with database.connect() as listener, database.connect() as sender:
        listener.execute('LISTEN jobs; LISTEN "end"')
        yield listener, sender


def received(listener: Connection, sender: Connection) -> list[str]:
    """Return the payloads that arrive before a marker which `sender` sends now."""
    sender.execute('NOTIFY "end"')
    payloads = []
    for notification in listener.notifies(timeout=WAIT_S):
        if notification.channel == "end":
            return payloads
        payloads.append(notification.payload)
    raise AssertionError(f"no marker after {payloads}")


def test_a_notification_names_its_channel_and_sender(both: tuple[Connection, Connection]) -> None:
    listener, sender = both
    sender.execute("NOTIFY other; NOTIFY Jobs, 'größe'")
    [got] = listener.notifies(timeout=WAIT_S, stop_after=1)
    assert tuple(got) == ("jobs", "größe", sender.info.backend_pid)


def test_only_what_commits_is_sent(both: tuple[Connection, Connection], database: Database) -> None:
    listener, sender = both
    sender.execute("BEGIN; NOTIFY jobs, 'rolled back'; ROLLBACK")
    with pytest.raises(psycopg.errors.DivisionByZero):
        sender.execute("NOTIFY jobs, 'failed'; SELECT 1 / 0")
    sender.execute("BEGIN; NOTIFY jobs, 'a'; SAVEPOINT s; NOTIFY jobs, 'undone'; ROLLBACK TO s")
    sender.execute("SELECT pg_notify('jobs', p) FROM unnest('{b,a,c,b}'::text[]) p")
    with database.connect() as third:
        assert received(listener, third) == []
    sender.execute("COMMIT")
    assert received(listener, sender) == ["a", "b", "c"]


@pytest.mark.parametrize(("end", "payloads"), [("COMMIT", []), ("ROLLBACK", ["held"])])
def test_unlisten_discards_what_has_arrived_during_its_transaction(both, end, payloads):
    listener, sender = both
    listener.execute("BEGIN")
    sender.execute("NOTIFY jobs, 'held'")
    listener.execute(f"UNLISTEN jobs; {end}")
    assert received(listener, sender) == payloads


def test_a_commit_that_fails_sends_nothing(both: tuple[Connection, Connection]) -> None:
    listener, sender = both
    sender.execute(
        "CREATE TABLE told (k int PRIMARY KEY, up int REFERENCES told INITIALLY DEFERRED)"
    )
    try:
        sender.execute("BEGIN; INSERT INTO told VALUES (1, 2); NOTIFY jobs, 'orphan'")
        with pytest.raises(psycopg.errors.ForeignKeyViolation):
            sender.execute("COMMIT")
        sender.execute("INSERT INTO told VALUES (%s) RETURNING pg_notify('jobs', k::text)", (3,))
        with pytest.raises(psycopg.errors.UniqueViolation):
            sender.execute("INSERT INTO told VALUES (4), (3) RETURNING pg_notify('jobs', k::text)")
        assert received(listener, sender) == ["3"]
    finally:
        sender.execute("DROP TABLE told")


def test_listen_and_unlisten_take_effect_at_commit(both: tuple[Connection, Connection]) -> None:
    listener, sender = both
    listener.execute("BEGIN; UNLISTEN jobs; LISTEN other; ROLLBACK")
    sender.execute("NOTIFY jobs, 'still'; NOTIFY other, 'never'")
    assert received(listener, sender) == ["still"]
    listener.execute("DISCARD ALL")
    listener.execute("BEGIN; LISTEN \"end\"; NOTIFY own, 'to itself'; LISTEN own; COMMIT")
    sender.execute("NOTIFY jobs, 'no more'")
    assert received(listener, sender) == ["to itself"]


def test_a_session_in_a_transaction_is_notified_at_its_end(database: Database) -> None:
    with Frontend.connect(database.port) as listener, database.connect() as sender:
        listener.query("LISTEN jobs")
        listener.query("BEGIN")
        sender.execute("NOTIFY jobs")
        assert "A" not in listener.query("SELECT pg_sleep(0.1)").kinds
        assert listener.query("ROLLBACK").kinds == "CAZ"


def test_channels_belong_to_a_database(
    both: tuple[Connection, Connection], database: Database
) -> None:
    with fresh_database(database.port) as other, other.connect() as stranger:
        stranger.execute("NOTIFY jobs, 'elsewhere'")
    assert received(*both) == []


def test_asyncpg_is_called_back(database: Database) -> None:
    async def listen(db: asyncpg.Connection) -> str:
        payload: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        await db.add_listener("jobs", lambda *told: payload.set_result(told[-1]))
        await db.execute("SELECT pg_notify($1, $2)", "jobs", "ready")
        return await asyncio.wait_for(payload, WAIT_S)

    assert database.by_asyncpg(listen) == "ready"


def test_every_node_receives_from_every_node_in_order(shared_cluster: Cluster) -> None:
    listeners = [session(node) for node in shared_cluster.nodes]
    for listener in listeners:
        listener.execute('LISTEN jobs; LISTEN "end"')
    for node in shared_cluster.nodes:
        sent = [f"{node.name} {n}" for n in range(20)]
        with session(node) as sender:
            for payload in sent:
                sender.execute("SELECT pg_notify('jobs', $1)", (payload,))
            sender.execute('NOTIFY "end"')
            for listener in listeners:
                got = listener.notifies(timeout=WAIT_S, stop_after=len(sent) + 1)
                assert [it.payload for it in got] == [*sent, ""]
    for listener in listeners:
        listener.close()


@pytest.mark.slow
def test_a_transaction_sends_a_limited_amount(node: NodeProcess) -> None:
    flood = "SELECT count(pg_notify('jobs', repeat('x', 7000) || k)) FROM generate_series(1, {}) k"
    with session(node) as sender, pytest.raises(psycopg.errors.ProgramLimitExceeded):
        sender.execute(flood.format(1000))
    with Frontend.connect(node.pg.port) as stuck, session(node) as sender:
        stuck.query("LISTEN jobs")
        stuck.query("BEGIN")
        for _ in range(6):
            sender.execute(flood.format(500))
        assert stuck.rest().error["C"] == "54000", "a listener that falls too far behind is ended"
