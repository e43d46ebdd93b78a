"""A node with session threads behaves like one without.

Consecutive connections go to different threads, so each test here spans two of them.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import psycopg
import pytest
import redis
from kit.clients.frontend import Frontend
from kit.cluster.gauges import metric
from kit.cluster.nodes import WAIT_S, running_cluster, session, wait_until
from kit.redis.resp import client
from kit.transactions.waiting import blocked, connections, result

from phantomdb.tools.processes import COMMAND

THREADS = {"nodes": 1, "command": (*COMMAND, "--session-threads", "2"), "serves_resp": True}
#: The lowest bits of a pid name its thread.
THREAD_BITS = 3


@pytest.fixture(scope="module")
def threaded(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("threads"), **THREADS) as cluster:
        yield cluster.nodes[0]


def thread_of(db):
    return db.info.backend_pid & THREAD_BITS


@pytest.fixture
def pair(threaded):
    """Give a session on each thread, in a new schema."""
    with connections(*[threaded] * 4) as opened:
        by_thread = {thread_of(db): db for db in opened}
        assert sorted(by_thread) == [1, 2]
        yield by_thread[1], by_thread[2]


@pytest.mark.slow
@pytest.mark.parametrize("undo", ["ROLLBACK", "ROLLBACK TO s", "SELECT 1 / 0"])
def test_locks_are_free_once_their_rollback_is_answered(pair, undo):
    pair[0].execute("CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)")
    lock = "SELECT k FROM t WHERE k = 1 FOR UPDATE NOWAIT"
    for holder, other in [pair, pair[::-1]] * 2_500:
        holder.execute(f"BEGIN; SAVEPOINT s; {lock}")
        result(holder, undo)
        assert result(other, lock) == [(1,)]
        result(holder, "ROLLBACK")


def test_clients_are_spread_evenly(threaded):
    assert metric(threaded, "phantomdb_session_threads") == 2
    with ExitStack() as stack:
        threads = [thread_of(stack.enter_context(session(threaded))) for _ in range(20)]
    assert abs(threads.count(1) - threads.count(2)) <= 4


def test_reads_by_key_stay_on_their_thread_and_see_every_acknowledged_write(threaded, pair):
    writer, reader = pair
    writer.execute("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)")
    before = metric(threaded, "phantomdb_session_thread_reads_total")
    for value in range(300):
        writer.execute("UPDATE t SET v = $1 WHERE k = 1", (value,))
        assert reader.execute("SELECT v FROM t WHERE k = 1").fetchall() == [(value,)]
    reads = "phantomdb_session_thread_reads_total"
    wait_until(threaded, "they are counted", lambda: metric(threaded, reads) - before > 200)
    for change, rows in [
        ("ALTER TABLE t ALTER v TYPE int USING 7", [(7,)]),
        ("TRUNCATE t", []),
        ("DROP TABLE t", "42P01"),
    ]:
        writer.execute(change)
        assert result(reader, "SELECT v FROM t WHERE k = 1") == rows


def test_the_leader_does_not_repeat_an_attempt_that_a_thread_has_given_up(threaded, pair):
    db = pair[0]
    db.execute("""
        CREATE TABLE job (id int PRIMARY KEY, state int, queue int);
        INSERT INTO job SELECT k, k % 2 * k, (1 - k % 2) * k FROM generate_series(1, 1000) k;
        CREATE INDEX ON job (state); CREATE INDEX ON job (queue); ANALYZE job""")
    sql = "SELECT id FROM job WHERE state = $1 AND queue = $2"

    def keys_read_for(common):
        for _ in range(20):
            db.execute(sql, (1, 2))
        before = metric(threaded, "phantomdb_keys_read_total")
        db.execute(sql, common)
        return metric(threaded, "phantomdb_keys_read_total") - before

    # One of the two values exhausts the kept plan. The least count has no background work.
    counts = [min(keys_read_for(common) for _ in range(3)) for common in [(0, 2), (3, 0)]]
    assert 50 < max(counts) <= 100


def test_short_joins_stay_on_their_thread_and_see_every_acknowledged_write(threaded, pair):
    writer, reader = pair
    writer.execute("""
        CREATE TABLE parent (k int PRIMARY KEY); INSERT INTO parent VALUES (1);
        CREATE TABLE child (n int PRIMARY KEY, k int); CREATE INDEX ON child (k, n)""")
    reads = "phantomdb_session_thread_reads_total"
    before = metric(threaded, reads)
    newest = "SELECT n FROM child JOIN parent USING (k) WHERE k = 1 ORDER BY n DESC LIMIT 1"
    for value in range(300):
        writer.execute("INSERT INTO child VALUES ($1, 1)", (value,))
        assert reader.execute(newest).fetchall() == [(value,)]
    wait_until(threaded, "they are counted", lambda: metric(threaded, reads) - before > 200)


def test_a_read_of_several_keys_sees_whole_transactions(pair):
    writer, reader = pair
    writer.execute("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0)")
    transfer = "UPDATE t SET v = v + 3 - 2 * k WHERE k IN (1, 2)"
    with ThreadPoolExecutor(1) as thread:
        writing = thread.submit(lambda: [writer.execute(transfer) for _ in range(300)])
        while not writing.done():
            rows = reader.execute("SELECT v FROM t WHERE k IN (1, 2)").fetchall()
            assert rows[0][0] == -rows[1][0]
        writing.result()


def test_a_get_stays_on_its_thread_and_sees_every_acknowledged_set(threaded):
    writer, reader = client(threaded), client(threaded)
    before = metric(threaded, "phantomdb_session_thread_reads_total")
    for value in range(300):
        writer.set("seen", value)
        assert reader.get("seen") == b"%d" % value
    reads = "phantomdb_session_thread_reads_total"
    wait_until(threaded, "they are counted", lambda: metric(threaded, reads) - before > 200)


def test_a_message_reaches_the_subscribers_of_all_threads(threaded):
    subscribers = [client(threaded).pubsub() for _ in range(4)]
    for it in subscribers:
        it.subscribe("news")
        assert it.get_message(timeout=WAIT_S)["type"] == "subscribe"
    assert client(threaded).publish("news", "hello") == 4
    assert [it.get_message(timeout=WAIT_S)["data"] for it in subscribers] == [b"hello"] * 4


@pytest.mark.parametrize("how", ["request", "pg_cancel_backend", "pg_terminate_backend"])
def test_a_waiting_statement_is_listed_and_cancelled_from_another_thread(pair, how):
    holder, waiter = pair
    holder.execute("SELECT pg_advisory_lock(56)")
    pid = waiter.info.backend_pid
    outcome = blocked(waiter, "SELECT pg_advisory_lock(56)", observer=holder)
    listed = f"SELECT state, wait_event, query FROM pg_stat_activity WHERE pid = {pid}"
    assert result(holder, listed) == [("active", "advisory", "SELECT pg_advisory_lock(56)")]
    if how == "request":
        waiter.cancel()
    else:
        assert result(holder, f"SELECT {how}({pid})") == [(True,)]
    assert outcome() == ("57P01" if how == "pg_terminate_backend" else "57014")
    holder.execute("SELECT pg_advisory_unlock_all()")


def test_notifications_arrive_in_order_before_the_listeners_next_answer(threaded, pair):
    received = []
    with session(threaded) as listener:
        listener.add_notify_handler(lambda it: received.append(int(it.payload)))
        listener.execute("LISTEN turns")
        for number in range(100):
            pair[number % 2].execute(f"NOTIFY turns, '{number}'")
            listener.execute("SELECT 1")
            assert received == list(range(number + 1))


def test_a_snapshot_is_imported_on_another_thread_until_its_transaction_ends(pair):
    exporter, importer = pair
    exporter.execute("CREATE TABLE t (k int PRIMARY KEY)")
    exporter.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    [(name,)] = exporter.execute("SELECT pg_export_snapshot()")
    importer.execute("INSERT INTO t VALUES (1)")
    imported = f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{name}'"
    importer.execute(imported)
    assert result(importer, "SELECT k FROM t WHERE k = 1") == []
    for db in pair:
        db.execute("COMMIT")
    assert result(importer, imported) == "22023"
    importer.execute("ROLLBACK")


def test_statistics_add_up_over_the_threads(pair):
    for db in (*pair, pair[0]):
        db.execute("SELECT 56 AS on_threads")
    counted = "SELECT calls FROM pg_stat_statements WHERE query LIKE '%AS on_threads'"
    assert result(pair[0], counted) == [(3,)]


def connect(node, **options):
    options = {"user": "postgres", "dbname": "postgres"} | options
    return psycopg.connect(host=node.pg.host, port=node.pg.port, autocommit=True, **options)


def test_a_roles_connection_limit_holds_across_threads(threaded, pair):
    pair[0].execute("CREATE ROLE few LOGIN CONNECTION LIMIT 2")
    with (
        connect(threaded, user="few"),
        connect(threaded, user="few"),
        pytest.raises(psycopg.OperationalError, match="too many connections for role"),
    ):
        connect(threaded, user="few")


@pytest.mark.slow
def test_a_database_is_in_use_until_its_last_client_on_any_thread_has_left(threaded, pair):
    for db in pair:
        db.execute("CREATE DATABASE visited")
        with connect(threaded, dbname="visited"), ThreadPoolExecutor(2) as threads:
            assert list(threads.map(result, pair, ["DROP DATABASE visited"] * 2)) == ["55006"] * 2
        assert result(db, "DROP DATABASE visited") == "DROP DATABASE"


def test_only_the_temporary_tables_of_closed_sessions_are_dropped(threaded, pair):
    count = "SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'pg_temp%'"
    for db in pair:
        db.execute("CREATE TEMP TABLE kept (k int)")
    with session(threaded) as passing:
        passing.execute("CREATE TEMP TABLE gone (k int)")
    wait_until(threaded, "the orphan is dropped", lambda: result(pair[0], count) == [(2,)])
    assert [result(db, "SELECT count(*) FROM kept") for db in pair] == [[(0,)]] * 2


@pytest.mark.slow
def test_a_stopping_node_waits_for_the_transactions_of_all_threads(tmp_path):
    with running_cluster(tmp_path, **THREADS) as cluster, ExitStack() as stack:
        [node] = cluster.nodes
        busy = [stack.enter_context(session(node)) for _ in range(2)]
        # libpq would take the final error for a notice, if it arrived along with a result.
        idle = stack.enter_context(Frontend.connect(node.pg.port))
        cache = stack.enter_context(client(node))
        assert {thread_of(db) for db in busy} == {1, 2}
        busy[0].execute("CREATE TABLE t (k int PRIMARY KEY)")
        assert cache.ping()
        for key, db in enumerate(busy):
            db.execute(f"BEGIN; INSERT INTO t VALUES ({key})")
        with ThreadPoolExecutor(1) as thread:
            ending = thread.submit(node.stop)
            deadline = time.monotonic() + WAIT_S
            while not (answer := idle.query("SELECT 1")).errors:
                assert time.monotonic() < deadline
            assert answer.sqlstate == "57P01"
            assert [result(db, "COMMIT") for db in busy] == ["COMMIT"] * 2
            assert ending.result() == 0
        with pytest.raises(redis.ConnectionError):
            cache.ping()
