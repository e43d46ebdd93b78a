"""A statement outside BEGIN runs at `default_transaction_isolation`."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import psycopg
import pytest
from kit.cluster.nodes import wait_until
from kit.sql.databases import fresh_database
from kit.transactions.waiting import Connection, blocked, connections, result

ROOMS = 12
CLIENTS = 4
BOOK = (
    "INSERT INTO booking SELECT {room}, {guest}"
    " WHERE NOT EXISTS (SELECT FROM booking WHERE room = {room})"
)
INCREMENT = "UPDATE t SET v = v + 1 WHERE k = 1"
CONFLICTS = [
    INCREMENT,
    "UPDATE t SET v = v + 1 WHERE v >= 0",
    "DELETE FROM t WHERE k = 1",
    "SELECT * FROM t WHERE k = 1 FOR UPDATE",
    "INSERT INTO t VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET v = 0",
    "INSERT INTO t VALUES (3, 0) ON CONFLICT DO NOTHING",
    "MERGE INTO t USING (VALUES (1)) s (k) ON t.k = s.k WHEN MATCHED THEN DELETE",
    f"WITH changed AS ({INCREMENT} RETURNING v) TABLE changed",
    f"SELECT 1; {INCREMENT}",
    f"BEGIN; COMMIT; {INCREMENT}",
    "EXECUTE increment",
    "CALL increment()",
    f"DO $$BEGIN ROLLBACK; {INCREMENT}; END$$",
]


@pytest.fixture(params=["local", "distributed", "three nodes"])
def clients(request) -> Iterator[list[Connection]]:
    if request.param == "three nodes":
        nodes = request.getfixturevalue("shared_cluster").nodes
    else:
        nodes = [request.getfixturevalue("sharding_node")]
    with connections(*(nodes * CLIENTS)[:CLIENTS]) as opened:
        db = opened[0]
        db.execute("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0)")
        db.execute("CREATE TABLE booking (room int, guest int, PRIMARY KEY (room, guest))")
        if request.param == "distributed":
            db.execute("SELECT create_distributed_table('t', 'k', shard_count => 2)")
            db.execute("SELECT create_distributed_table('booking', 'guest', shard_count => 2)")
        yield opened


@pytest.mark.parametrize("level", ["repeatable read", "serializable"])
def test_a_lone_statement_fails_on_a_concurrent_write(clients, level):
    a, b, observer, _ = clients
    b.execute(f"SET default_transaction_isolation = '{level}'")
    b.execute(f"CREATE PROCEDURE increment() LANGUAGE plpgsql AS 'BEGIN COMMIT; {INCREMENT}; END'")
    b.execute(f"PREPARE increment AS {INCREMENT}")
    for statement in CONFLICTS:
        a.execute("DELETE FROM t WHERE k = 3")
        a.execute(f"BEGIN; {INCREMENT}; INSERT INTO t VALUES (3, 0)")
        outcome = blocked(b, statement, observer=observer)
        a.execute("COMMIT")
        assert outcome() == "40001", statement
    assert result(b, f"{INCREMENT} RETURNING v") == [(len(CONFLICTS) + 1,)]


def test_copy_fails_on_a_concurrent_write(node, clients):
    a, b, observer, _ = clients
    b.execute("SET default_transaction_isolation = 'repeatable read'")
    waits = f"SELECT cardinality(pg_blocking_pids({b.info.backend_pid})) > 0"

    def copy():
        with b.cursor().copy("COPY (SELECT * FROM t FOR UPDATE) TO STDOUT") as rows:
            list(rows)

    a.execute(f"BEGIN; {INCREMENT}")
    with ThreadPoolExecutor(1) as thread:
        copied = thread.submit(copy)
        wait_until(node, "COPY waits", lambda: result(observer, waits) == [(True,)])
        a.execute("COMMIT")
        assert isinstance(copied.exception(), psycopg.errors.SerializationFailure)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["simple", "extended", "block"])
def test_no_room_is_booked_twice(clients, protocol):
    start = Barrier(CLIENTS, timeout=30)

    def book(db, statement):
        if protocol == "block":
            statement = f"DO $$BEGIN COMMIT; {statement}; END$$"
        db.execute(statement, binary=protocol == "extended")

    def run(guest, db):
        db.execute("SET default_transaction_isolation = serializable")
        failed = []
        for room in range(ROOMS):
            statement = BOOK.format(room=room, guest=guest)
            start.wait()
            try:
                book(db, statement)
            except psycopg.errors.SerializationFailure:
                failed.append(statement)
        return failed

    with ThreadPoolExecutor(CLIENTS) as threads:
        failures = list(threads.map(run, range(CLIENTS), clients))
    for db, failed in zip(clients, failures, strict=True):
        for statement in failed:
            book(db, statement)
    booked = result(clients[0], "SELECT room FROM booking ORDER BY room")
    assert booked == [(room,) for room in range(ROOMS)]


@pytest.mark.parametrize("owner", ["DATABASE", "ROLE postgres IN DATABASE"])
def test_a_stored_default_prevents_write_skew(node, owner):
    with fresh_database(node.pg.port) as made, made.connect() as observer:
        observer.execute(
            f"ALTER {owner} {made.name} SET default_transaction_isolation = serializable"
        )
        with made.connect() as a, made.connect() as b:
            a.execute("CREATE TABLE duty (id int PRIMARY KEY, is_on bool)")
            a.execute("INSERT INTO duty VALUES (1, true), (2, true)")
            a.execute("CREATE INDEX CONCURRENTLY ON duty (is_on)")
            a.execute("VACUUM ANALYZE duty")
            a.execute("BEGIN; SELECT FROM duty WHERE id = 2 FOR SHARE")
            leave = "UPDATE duty SET is_on = false WHERE (SELECT bool_and(is_on) FROM duty) AND id"
            a.execute(f"{leave} = 1")
            outcome = blocked(b, f"{leave} = 2", observer=observer)
            a.execute("COMMIT")
            assert outcome() == "40001"
            assert result(b, "SELECT id FROM duty WHERE is_on") == [(2,)]
