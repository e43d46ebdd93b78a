"""Acceptance: connections, rows, transactions and errors through psycopg, on three nodes.

The names of classes and functions are fixed, because users select tests by name. The tables are
distributed. A login that is closed for being slow is absent, because it takes a minute. Times are
recorded as properties of their tests, and never asserted.
"""

import gc
import os
import socket
import statistics
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import psycopg
import pytest
from kit.clients.applications import eventually
from kit.clients.frontend import startup
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, WAIT_S, leader_of, running_cluster, session, wait_until
from kit.harness.lending import three_of
from kit.sharding.spread import distribute, rows_by_shard, shard_of, wait_spread
from kit.sql.databases import Connection, Database, fresh_database
from kit.sql.vectors import BUCKETS, INDEX, TABLE, Embeddings, Items, searches, text, top_10
from kit.transactions.steady import settled
from psycopg import errors
from psycopg.types.json import Jsonb
from psycopg_pool import ConnectionPool

from phantomdb.tools.processes import Cluster, NodeProcess

pytestmark = pytest.mark.portable

Record = Callable[[str, object], None]

DISTRIBUTE = "SELECT create_distributed_table('items', 'k')"
INSERT = "INSERT INTO items VALUES (%s, %s)"
FILL = "INSERT INTO items SELECT k, k * k FROM generate_series(0, 999) k"
INCREMENT = "UPDATE items SET v = v + 1 WHERE k = %s"
ONE = "SELECT v FROM items WHERE k = %s"
ALL = "SELECT k, v FROM items ORDER BY k"
TOTALS = "SELECT count(*), sum(v) FROM items"
ALREADY_COMMITTED = "PH010"


@pytest.fixture
def gateways(sharding_cluster: Cluster) -> Iterator[list[Database]]:
    """Give a fresh database with an empty distributed table through each node."""
    nodes = three_of(sharding_cluster)
    with fresh_database(nodes[0].pg.port, host=nodes[0].pg.host) as made:
        with made.connect() as db:
            db.execute("CREATE TABLE items (k int PRIMARY KEY, v int)")
            db.execute(DISTRIBUTE)
            # Tests of transactions rely on this.
            assert shard_of(db, "items", 1) != shard_of(db, "items", 2)
        yield [Database(node.pg.port, made.name, node.pg.host) for node in nodes]


@pytest.fixture
def sessions(gateways: list[Database]) -> Iterator[list[Connection]]:
    """Give a session on each node."""
    with ExitStack() as stack:
        yield [stack.enter_context(closing(gateway.connect())) for gateway in gateways]


def silence(node: NodeProcess) -> None:
    """Pause a node, and wait for its last thread: they stop one by one."""
    node.pause()
    os.waitid(os.P_PID, node.pid, os.WSTOPPED | os.WNOWAIT)


class TestConnectionManagement:
    def test_basic_connection(self, sessions: list[Connection]) -> None:
        for db in sessions:
            assert db.execute("SELECT 1").fetchone() == (1,)
            [(version,)] = db.execute("SELECT version()")
            assert "PhantomDB" in version
            [(number,)] = db.execute("SHOW server_version_num")
            assert int(number) >= 150_000

    def test_ruvector_extension(self, sessions: list[Connection]) -> None:
        for db in sessions:
            db.execute(
                "CREATE EXTENSION IF NOT EXISTS vector; CREATE EXTENSION IF NOT EXISTS ruvector"
            )
            assert {("vector",), ("ruvector",)} <= {*db.execute("SELECT extname FROM pg_extension")}
            assert db.execute("SELECT '[1,2]'::ruvector <-> '[4,6]'").fetchone() == (5,)

    def test_connection_pool_capacity(
        self, sharding_cluster: Cluster, gateways: list[Database]
    ) -> None:
        with (
            ThreadPoolExecutor(1) as thread,
            ConnectionPool(gateways[0].url, min_size=40, open=False, timeout=WAIT_S) as pool,
        ):

            def one_more() -> int:
                with pool.connection() as db:
                    return pid_of(db)

            with ExitStack() as stack:
                held = [stack.enter_context(pool.connection()) for _ in range(40)]
                pids = {pid_of(db) for db in held}
                assert len(pids) == 40
                waiting = thread.submit(one_more)
                wait_until(
                    sharding_cluster.nodes[0],
                    "the 41st waits",
                    lambda: pool.get_stats()["requests_waiting"] == 1,
                )
            assert waiting.result() in pids

    def test_connection_recovery_after_timeout(
        self, gateways: list[Database], sessions: list[Connection]
    ) -> None:
        other = sessions[1]
        other.execute(INSERT, (1, 0))
        with ConnectionPool(gateways[0].url, min_size=1, open=False, timeout=WAIT_S) as pool:
            with pool.connection() as db:
                pid = pid_of(db)
                with other.transaction():
                    other.execute(INCREMENT, (1,))
                    with pytest.raises(errors.QueryCanceled):
                        db.execute("SET LOCAL statement_timeout = 50; DELETE FROM items")
                    db.rollback()
                db.execute(INCREMENT, (1,))
                db.execute("SET idle_in_transaction_session_timeout = 50")
                other.execute(INCREMENT, (1,))  # Waits until the idle one is ended.
                with pytest.raises(errors.IdleInTransactionSessionTimeout):
                    db.execute("SELECT 1")
            with pool.connection() as db:
                assert pid_of(db) != pid
                assert db.execute(ALL).fetchall() == [(1, 2)]

    def test_concurrent_connections(
        self, gateways: list[Database], sessions: list[Connection]
    ) -> None:
        def read(db: Connection, worker: int) -> object:
            return [db.execute(ONE, (10 * worker + at,)).fetchone() for at in range(10)]

        sessions[0].execute(FILL)
        wanted = [[((10 * worker + at) ** 2,) for at in range(10)] for worker in range(20)]
        assert at_once(gateways, 20, read) == wanted

    def test_any_node_answers(self, sessions: list[Connection]) -> None:
        for k, writer in enumerate(sessions):
            writer.execute(INSERT, (k, 7))
            assert [db.execute(ONE, (k,)).fetchone() for db in sessions] == [(7,)] * 3

    @pytest.mark.own_nodes
    def test_500_sessions_of_one_node_write_at_once(
        self, gateways: list[Database], sessions: list[Connection]
    ) -> None:
        with ExitStack() as stack:
            writers = [stack.enter_context(closing(gateways[0].begun())) for _ in range(500)]
            for k, db in enumerate(writers):
                db.execute(INSERT, (k, k))
            assert sessions[1].execute(TOTALS).fetchone() == (0, None)
            with ThreadPoolExecutor(50) as threads:
                tags = [*threads.map(lambda db: db.execute("COMMIT").statusmessage, writers)]
        assert tags == ["COMMIT"] * 500
        assert sessions[1].execute(ALL).fetchall() == [(k, k) for k in range(500)]


class TestDataDistribution:
    def test_insert_and_retrieve(self, sessions: list[Connection]) -> None:
        values = {
            "int8": 2**62,
            "bool": True,
            "float8": 0.1,
            "numeric": Decimal("-12.340"),
            "text": "ä€𐍈",
            "bytea": b"\x00\xff",
            "uuid": UUID(int=7),
            "date": date(2020, 2, 29),
            "timestamptz": datetime(2020, 2, 29, 1, 2, 3, 4, tzinfo=UTC),
            "interval": timedelta(days=1, seconds=2),
            "int4[]": [1, None],
            "jsonb": {"a": [1, None]},
        }
        first, second, third = sessions
        columns = ", ".join(f"c{at} {name}" for at, name in enumerate(values))
        first.execute(f"CREATE TABLE typed ({columns}, PRIMARY KEY (c0))")
        first.execute("SELECT create_distributed_table('typed', 'c0')")
        row = tuple(values.values())
        insert = f"INSERT INTO typed VALUES ({', '.join(['%s'] * len(row))}) RETURNING *"
        assert first.execute(insert, (*row[:-1], Jsonb(row[-1]))).fetchall() == [row]
        assert second.execute("SELECT * FROM typed").fetchall() == [row]
        assert third.execute("UPDATE typed SET c0 = 1").rowcount == 1
        assert first.execute("DELETE FROM typed RETURNING *").fetchall() == [(1, *row[1:])]
        assert second.execute("SELECT * FROM typed").fetchall() == []

    @pytest.mark.slow
    def test_bulk_insert_performance(
        self, sessions: list[Connection], record_property: Record
    ) -> None:
        cursor = sessions[0].cursor()
        began = time.monotonic()
        cursor.executemany(INSERT, [(k, k) for k in range(1_000)])
        record_property("executemany_s", time.monotonic() - began)
        began = time.monotonic()
        with cursor.copy("COPY items FROM STDIN") as copy:
            for k in range(1_000, 2_000):
                copy.write_row((k, k))
        record_property("copy_s", time.monotonic() - began)
        for db in sessions:
            assert db.execute(TOTALS).fetchone() == (2_000, sum(range(2_000)))
        assert len(rows_by_shard(sessions[0], "items", "k")) == 32

    def test_vector_search(self, sessions: list[Connection]) -> None:
        items, queries = indexed_vectors(sessions[0])
        for db in sessions:
            for buckets in (BUCKETS, 100, 10):
                found = [id_ for (id_,) in db.execute(top_10(buckets), (text(queries[0]),))]
                assert found == items.nearest(queries[0], buckets)
                assert len(found) == 10

    def test_cross_namespace_isolation(
        self, gateways: list[Database], sessions: list[Connection]
    ) -> None:
        here = sessions[0]
        elsewhere = fresh_database(gateways[1].port, "elsewhere", gateways[1].host)
        with elsewhere as other, other.connect() as there:
            places = [(db, schema) for db in (here, there) for schema in ("north", "south")]
            for k, (db, schema) in enumerate(places):
                db.execute(f"CREATE SCHEMA {schema}")
                db.execute(f"SET search_path = {schema}")
                db.execute("CREATE TABLE items (k int PRIMARY KEY, v int)")
                db.execute(DISTRIBUTE)
                db.execute(INSERT, (k, 0))
            for k, (db, schema) in enumerate(places):
                db.execute(f"SET search_path = {schema}")
                assert db.execute(ALL).fetchall() == [(k, 0)]
        # A role is the cluster's, and would outlast the database.
        with here.transaction(force_rollback=True):
            here.execute("CREATE ROLE northerner")
            here.execute("GRANT USAGE ON SCHEMA north TO northerner")
            here.execute("GRANT SELECT ON north.items TO northerner")
            here.execute("SET LOCAL ROLE northerner")
            assert here.execute("SELECT k FROM north.items").fetchall() == [(0,)]
            with pytest.raises(errors.InsufficientPrivilege):
                here.execute("SELECT k FROM south.items")

    @pytest.mark.own_nodes
    def test_rows_reach_all_nodes(
        self, sharding_cluster: Cluster, sessions: list[Connection]
    ) -> None:
        db = sessions[0]
        db.execute("INSERT INTO items SELECT k, 0 FROM generate_series(1, 10000) k")
        wait_spread(sharding_cluster)
        leaders = dict(db.execute("SELECT shardid, leader FROM phantom_shards").fetchall())
        led: Counter[str] = Counter()
        for shard, rows in rows_by_shard(db, "items", "k").items():
            led[leaders[shard]] += rows
        assert led.total() == 10_000
        assert all(2_000 <= led[node.name] <= 4_700 for node in sharding_cluster.nodes), led


class TestTransactionManagement:
    def test_transaction_rollback(
        self, gateways: list[Database], sessions: list[Connection]
    ) -> None:
        db, other, _ = sessions
        write = "BEGIN; INSERT INTO items VALUES (1, 0); INSERT INTO items VALUES (2, 0)"
        db.execute(write)
        db.execute("ROLLBACK")
        assert other.execute(ALL).fetchall() == []

        db.execute(write)
        with pytest.raises(errors.DivisionByZero):
            db.execute("SELECT 1 / 0")
        with pytest.raises(errors.InFailedSqlTransaction):
            db.execute(ALL)
        assert db.execute("COMMIT").statusmessage == "ROLLBACK"
        assert other.execute(ALL).fetchall() == []

        with closing(gateways[0].connect()) as dying:
            dying.execute(write)
            with socket.socket(fileno=os.dup(dying.fileno())) as link:
                link.shutdown(socket.SHUT_RDWR)
        other.execute(INSERT, (1, 7))  # Waits until the key is free.
        assert other.execute(ALL).fetchall() == [(1, 7)]

    def test_transaction_commit(self, sessions: list[Connection]) -> None:
        writer, reader, watcher = sessions

        def write() -> None:
            for k in range(1, 21):
                with writer.transaction():
                    writer.execute(INSERT, (k, k))
                    writer.execute(INSERT, (-k, -k))
                assert reader.execute(TOTALS).fetchone() == (2 * k, 0)

        with ThreadPoolExecutor(1) as thread:
            writing = thread.submit(write)
            while not writing.done():
                [(_, total)] = watcher.execute(TOTALS)
                assert not total, "one row without the other"
            writing.result()

    def test_concurrent_writes_no_conflict(
        self, gateways: list[Database], sessions: list[Connection]
    ) -> None:
        """One thread has all transactions open: a writer that waited would wait for ever."""
        with ExitStack() as stack:
            writers = [stack.enter_context(gateways[at % 3].begun()) for at in range(10)]
            for k in range(100):
                writers[k % 10].execute(INSERT, (k, k))
                writers[k % 10].execute(INCREMENT, (k,))
        assert sessions[0].execute(ALL).fetchall() == [(k, k + 1) for k in range(100)]

    @pytest.mark.timeout(300)  # A thousand commits, one after the other.
    def test_concurrent_writes_same_row(
        self, gateways: list[Database], sessions: list[Connection]
    ) -> None:
        def increment(db: Connection, _: int) -> None:
            for _ in range(100):
                with db.transaction():
                    db.execute(INCREMENT, (1,))

        sessions[0].execute(INSERT, (1, 0))
        at_once(gateways, 10, increment)
        assert sessions[0].execute(ALL).fetchall() == [(1, 1_000)]

    def test_isolation_levels(self, sessions: list[Connection]) -> None:
        allowed = {
            "READ COMMITTED": {"unrepeatable read", "phantom", "lost update", "write skew"},
            "REPEATABLE READ": {"write skew"},
            "SERIALIZABLE": set(),
        }
        assert {level: anomalies(sessions[0], sessions[1], level) for level in allowed} == allowed


class TestErrorHandling:
    def test_invalid_vector_dimension(self, sessions: list[Connection]) -> None:
        db = sessions[0]
        db.execute("ALTER TABLE items ADD embedding vector(3)")
        db.execute("BEGIN; INSERT INTO items VALUES (1, 1, '[1,2,3]')")
        with pytest.raises(errors.DataException, match="expected 3 dimensions, not 2") as caught:
            db.execute("INSERT INTO items VALUES (2, 2, %s)", ("[1,2]",))
        assert caught.value.sqlstate == "22000"
        db.execute("ROLLBACK")
        assert db.execute(ALL).fetchall() == []

    def test_duplicate_key_constraint(self, sessions: list[Connection]) -> None:
        sessions[0].execute("ALTER TABLE items ADD UNIQUE (v)")
        sessions[0].execute(INSERT, (1, 10))
        cases = [((1, 20), "items_pkey", "(k)=(1)"), ((2, 10), "items_v_key", "(v)=(10)")]
        for db in sessions:
            for row, constraint, key in cases:
                with pytest.raises(errors.UniqueViolation) as caught:
                    db.execute(INSERT, row)
                assert caught.value.diag.constraint_name == constraint
                assert caught.value.diag.message_detail == f"Key {key} already exists."
            assert db.execute(ALL).fetchall() == [(1, 10)]

    def test_connection_timeout_handling(self, tmp_path: Path) -> None:
        with running_cluster(tmp_path, nodes=1) as cluster:
            [node] = cluster.nodes
            silence(node)
            try:
                with pytest.raises(errors.ConnectionTimeout):
                    psycopg.connect(Database(node.pg.port, "postgres").url, connect_timeout=2)
            finally:
                node.resume()
            gc.collect()  # The frames of psycopg's error keep its socket open.
            with socket.create_connection((node.pg.host, node.pg.port)) as slow:
                slow.sendall(startup(user="postgres")[:-3])
                with settled(lambda: session(node)) as db:
                    assert db.execute("SELECT 1").fetchone() == (1,)
            wait_until(node, "no session is left", lambda: metric(node, "phantomdb_sessions") == 0)

    @pytest.mark.timeout(300)
    def test_unknown_outcome_is_told(self, tmp_path: Path) -> None:
        def write(db: Connection, attempt: str) -> None:
            db.rollback()
            db.execute("BEGIN; SET LOCAL phantom.idempotency_key = 'order 81'")
            db.execute("INSERT INTO sent VALUES ($1)", (attempt,))

        def repeat(db: Connection) -> bool:
            """Return whether this attempt is the one that counts."""
            attempts.append(f"repeat {len(attempts)}")
            try:
                write(db, attempts[-1])
                db.commit()
            except psycopg.Error as error:
                if error.sqlstate != ALREADY_COMMITTED:
                    raise
                db.rollback()
                return False
            return True

        attempts = ["first"]
        with running_cluster(tmp_path) as cluster:
            gateway, *others = cluster.nodes
            with closing(session(gateway)) as db:
                settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS sent (attempt text)"))
                distribute(db, "sent", "attempt", shards=3)
                settled(lambda: write(db, "first"))
                # Without a majority no answer can come before the kill.
                for node in others:
                    silence(node)
                db.pgconn.send_query(b"COMMIT")
                db.pgconn.flush()
                gateway.kill()
                for node in others:
                    node.resume()
                result = db.pgconn.get_result()
                assert result is not None
                assert result.status == psycopg.pq.ExecStatus.FATAL_ERROR
                told = result.error_field(psycopg.pq.DiagnosticField.SQLSTATE)
            leader = leader_of(cluster, ROWS_GROUP, without=[gateway])
            with settled(lambda: session(leader)) as db:
                counts = settled(lambda: repeat(db))
                [(sent,)] = settled(lambda: db.execute("SELECT attempt FROM sent"))
                assert counts == (sent == attempts[-1])
                assert told in {None, b"40003"} or sent != "first", "it was called failed"
                assert not settled(lambda: repeat(db))


class TestPerformance:
    @pytest.mark.slow
    def test_query_performance_simple(
        self, sessions: list[Connection], record_property: Record
    ) -> None:
        sessions[0].execute(FILL)
        times_ms = []
        for k in range(1_000):
            began = time.monotonic()
            rows = sessions[k % 3].execute(ONE, (k,)).fetchall()
            times_ms.append(1_000 * (time.monotonic() - began))
            assert rows == [(k * k,)]
        record_property("p95_ms", statistics.quantiles(times_ms, n=20)[-1])

    @pytest.mark.slow
    def test_vector_search_performance(
        self, sessions: list[Connection], record_property: Record
    ) -> None:
        items, queries = indexed_vectors(sessions[0])
        times_ms = []
        for at, query in enumerate(queries):
            began = time.monotonic()
            rows = sessions[at % len(sessions)].execute(top_10(), (text(query),)).fetchall()
            times_ms.append(1_000 * (time.monotonic() - began))
            assert {id_ for (id_,) in rows} == set(items.nearest(query))
        record_property("p95_ms", statistics.quantiles(times_ms, n=20)[-1])


def indexed_vectors(db: Connection):
    """Replace `items` by 1,000 indexed vectors over shards; returns them, and query vectors."""
    source = Embeddings()
    items = Items(source.draw(1_000))
    db.execute(f"DROP TABLE items; {TABLE.format(128)}")
    distribute(db, "items", "id", shards=4)
    items.copy(db)
    db.execute(INDEX)
    queries = source.draw(40)
    # CREATE INDEX waits only for its own node's copies, and other nodes lead some of the shards.
    eventually(lambda: set(searches(db, top_10(), (text(queries[0]),))) == {"hnsw"})
    return items, queries


def pid_of(db: Connection) -> int:
    """Return a session's pid."""
    [(pid,)] = db.execute("SELECT pg_backend_pid()")
    return pid


def at_once(
    gateways: list[Database], workers: int, work: Callable[[Connection, int], object]
) -> list[object]:
    """Run workers on all nodes, each with its own thread and session; return their results."""
    with ExitStack() as stack, ThreadPoolExecutor(workers) as threads:
        sessions = [stack.enter_context(gateways[at % 3].connect()) for at in range(workers)]
        return [*threads.map(work, sessions, range(workers))]


def anomalies(one: Connection, other: Connection, level: str) -> set[str]:
    """Provoke each anomaly between two sessions; returns those that have happened."""

    def begin() -> None:
        one.execute("DELETE FROM items; INSERT INTO items VALUES (1, 0), (2, 0)")
        for db in (one, other):
            db.execute(f"BEGIN ISOLATION LEVEL {level}")
            assert db.execute(TOTALS).fetchone() == (2, 0)

    def commits(db: Connection, k: int) -> bool:
        try:
            db.execute("UPDATE items SET v = 1 WHERE k = %s", (k,))
            db.commit()
        except errors.SerializationFailure:
            db.rollback()
            return False
        return True

    begin()
    other.execute(INSERT, (3, 0))
    seen = {"dirty read": len(one.execute(ALL).fetchall()) != 2}
    assert commits(other, 1)
    seen["unrepeatable read"] = one.execute(ONE, (1,)).fetchone() != (0,)
    seen["phantom"] = len(one.execute(ALL).fetchall()) != 2
    seen["lost update"] = commits(one, 1)
    begin()
    assert commits(other, 1)
    seen["write skew"] = commits(one, 2)
    return {name for name, has_happened in seen.items() if has_happened}
