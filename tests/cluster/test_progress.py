"""Long operations report their progress, can be cancelled, and then give their space back."""

import itertools
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import psycopg
import pytest
from kit.cluster.availability import get
from kit.cluster.console import fetch
from kit.cluster.gauges import folder_bytes, metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.sql.databases import fresh_database
from psycopg.errors import QueryCanceled
from psycopg.rows import dict_row

NUMBERS = itertools.count()
ROWS = 80_000
#: A build reports after each this many scanned rows.
REPORTED_EACH = 65_536


def filled(db, rows=ROWS, value="'v'"):
    """Create a table, and a function of the same name that never returns for its last key."""
    name = f"progress_{os.getpid()}_{next(NUMBERS)}"
    db.execute(f"""
        CREATE TABLE {name} (k int PRIMARY KEY, v text);
        INSERT INTO {name} SELECT k, {value} FROM generate_series(1, {rows}) k;
        ANALYZE {name};
        CREATE FUNCTION {name}(k int) RETURNS int IMMUTABLE LANGUAGE plpgsql
        AS 'BEGIN WHILE k = {rows} LOOP END LOOP; RETURN k; END'""")
    return name


def shown(db, view, pid):
    """Return a session's row in a view, or None."""
    with db.cursor(row_factory=dict_row) as cursor:
        return cursor.execute(f"SELECT * FROM {view} WHERE pid = {pid}").fetchone()


def wait_shown(node, view, pid, condition):
    """Return a session's row in a view, once it meets a condition."""
    found = []
    with session(node) as db:

        def is_shown():
            found[:] = [shown(db, f"(SELECT * FROM {view} WHERE {condition}) it", pid)]
            return found[0] is not None

        wait_until(node, f"{view} has a row where {condition}", is_shown)
    return found[0]


@contextmanager
def cancelled_afterwards(node, statement):
    """Run a statement, give its pid, and cancel it. Its progress must then be gone."""
    with session(node, statement_timeout_s=120) as db, ThreadPoolExecutor(1) as thread:
        pid, end = db.info.backend_pid, thread.submit(db.execute, statement)
        try:
            yield pid
        finally:
            with session(node) as other:
                other.execute(f"SELECT pg_cancel_backend({pid})")
        assert isinstance(end.exception(), QueryCanceled)
        assert shown(db, "phantom_stat_progress", pid) is None


def oid_of(db, table):
    return db.execute(f"SELECT '{table}'::regclass::oid").fetchone()[0]


def follower(cluster):
    leader = leader_of(cluster, ROWS_GROUP)
    return next(node for node in cluster.nodes if node is not leader)


@pytest.mark.parametrize("view", ["pg_stat_progress_copy", "pg_stat_progress_create_index"])
def test_the_views_have_the_columns_of_postgresql(node, oracle, view):
    query = f"SELECT '{view}'::regclass::oid, * FROM {view}"
    with session(node) as db, psycopg.connect(host="127.0.0.1", port=oracle, user="postgres") as pg:
        ours, theirs = ([it[:2] for it in side.execute(query).description] for side in (db, pg))
    assert ours == theirs


def test_a_copy_counts_its_bytes_and_rows_for_those_who_may_see_them(node):
    data = "".join(f"{k}\t{'v' * 200}\n" for k in range(2, 20_002))
    with session(node) as db, session(node) as other:
        table, pid = filled(db, rows=1), db.info.backend_pid
        load = f"COPY {table} FROM STDIN WHERE k % 2 = 0"
        with suppress(QueryCanceled), db.cursor().copy(load) as copy:
            copy.write(data)
            copy.connection.pgconn.flush()
            has_all = f"bytes_processed = {len(data)} AND tuples_processed > 0"
            row = wait_shown(node, "pg_stat_progress_copy", pid, has_all)
            assert (row["command"], row["type"], row["bytes_total"]) == ("COPY FROM", "PIPE", 0)
            assert row["relid"] == oid_of(other, table)
            assert abs(row["tuples_processed"] - row["tuples_excluded"]) <= 1
            assert shown(other, "pg_stat_progress_create_index", pid) is None

            other.execute(f"CREATE ROLE {table}; SET ROLE {table}")
            hidden = shown(other, "pg_stat_progress_copy", pid)
            assert {it for it in hidden if hidden[it] is not None} == {"pid", "datid", "datname"}
            other.execute(f"RESET ROLE; GRANT pg_read_all_stats TO {table}; SET ROLE {table}")
            assert shown(other, "pg_stat_progress_copy", pid)["command"] == "COPY FROM"
            other.execute(f"RESET ROLE; SELECT pg_cancel_backend({pid})")
        assert shown(other, "pg_stat_progress_copy", pid) is None
        assert db.execute(f"SELECT count(*) FROM {table}").fetchone() == (1,)


def test_a_copy_to_a_slow_client_shows_what_was_sent(node):
    with closing(session(node)) as db:
        table, pid = filled(db, rows=1), db.info.backend_pid
        oid = oid_of(db, table)
        endless = f"SELECT repeat(v, 999) FROM {table}, generate_series(1, 10000000)"
        db.pgconn.send_query(f"COPY ({endless}) TO STDOUT".encode())
        row = wait_shown(node, "pg_stat_progress_copy", pid, "tuples_processed > 0")
    assert (row["command"], row["relid"]) == ("COPY TO", oid)
    assert row["bytes_processed"] == 1_000 * row["tuples_processed"]


def test_a_build_shows_its_wait_for_writers(node):
    with session(node) as db:
        table = filled(db, rows=2)
        db.execute(f"BEGIN; DELETE FROM {table} WHERE k = 1")
        with cancelled_afterwards(node, f"CREATE INDEX ON {table} (v)") as pid:
            row = wait_shown(node, "pg_stat_progress_create_index", pid, "true")
        assert (row["command"], row["relid"]) == ("CREATE INDEX", oid_of(db, table))
        assert row["phase"] == "waiting for writers before build"
        db.execute("ROLLBACK")


@pytest.mark.slow
@pytest.mark.parametrize("shards", [0, 2])
def test_every_node_sees_a_build_that_runs_on_another(shared_cluster, shards):
    gateway, leader = follower(shared_cluster), leader_of(shared_cluster, ROWS_GROUP)
    with session(gateway) as db:
        table = filled(db, rows=ROWS * max(shards, 1))
        if shards:
            db.execute(f"SELECT create_distributed_table('{table}', 'k', shard_count => {shards})")
            db.execute(f"ANALYZE {table}")
        with cancelled_afterwards(gateway, f"CREATE INDEX ON {table} ({table}(k))") as pid:
            all_have_reported = f"tuples_done >= {REPORTED_EACH * max(shards, 1)}"
            row = wait_shown(gateway, "pg_stat_progress_create_index", pid, all_have_reported)
            listed = {it["pid"]: it["progress"] for it in get(leader, "/v1/sessions")["sessions"]}
            page = fetch(leader, "/ui/sessions")[1]
        assert row["phase"] == listed[pid]["phase"] == "building index: scanning table"
        assert REPORTED_EACH <= row["tuples_done"] <= row["tuples_total"]
        assert row["tuples_total"] == pytest.approx(ROWS * max(shards, 1), rel=0.2)
        assert (listed[pid]["table"], listed[pid]["command"]) == (table, "CREATE INDEX")
        assert f"CREATE INDEX {table} · building index: scanning table · " in page
        indexes = f"SELECT count(*) FROM pg_index WHERE indrelid = '{table}'::regclass"
        assert db.execute(indexes).fetchone() == (1,)
        db.execute(f"DROP TABLE {table}")


def rewrite(table):
    return f"ALTER TABLE {table} ALTER v TYPE varchar USING v || {table}(k)"


def test_a_rewrite_counts_the_rows_that_it_has_copied(node):
    with session(node) as db:
        table = filled(db, rows=30_000, value="repeat('v', 200)")
        with cancelled_afterwards(node, rewrite(table)) as pid:
            row = wait_shown(node, "phantom_stat_progress", pid, "rows_done > 0")
        assert (row["command"], row["relname"], row["phase"]) == ("REWRITE", table, "copying rows")
        assert row["rows_done"] < row["rows_total"] == pytest.approx(30_000, rel=0.2)
        assert db.execute(f"SELECT max(length(v)) FROM {table}").fetchone() == (200,)
        db.execute(f"DROP TABLE {table}")


@pytest.mark.slow
def test_a_redistribution_counts_the_rows_that_it_has_copied(shared_cluster):
    node = follower(shared_cluster)
    with session(node, statement_timeout_s=120) as db:
        table = filled(db, rows=300_000, value="repeat('v', 100)")
        call = f"SELECT create_distributed_table('{table}', 'k', shard_count => 2)"
        with cancelled_afterwards(node, call) as pid:
            row = wait_shown(node, "phantom_stat_progress", pid, "rows_done > 0")
        assert (row["command"], row["relname"]) == ("REDISTRIBUTE", table)
        assert row["rows_done"] < row["rows_total"]
        assert not db.execute(
            f"SELECT FROM citus_tables WHERE table_name::text = '{table}'"
        ).rowcount
        assert db.execute(f"SELECT count(*) FROM {table}").fetchone() == (300_000,)
        db.execute(f"DROP TABLE {table}")


@pytest.mark.slow
def test_a_new_foreign_key_counts_the_rows_that_it_has_checked(node):
    with session(node, statement_timeout_s=120) as db:
        table = filled(db, rows=400_000)
        add = f"ALTER TABLE {table} ADD FOREIGN KEY (k) REFERENCES {table}"
        with cancelled_afterwards(node, add) as pid:
            row = wait_shown(node, "phantom_stat_progress", pid, "rows_done > 0")
        assert (row["command"], row["phase"]) == ("VALIDATE CONSTRAINT", "scanning table")
        db.execute(f"DROP TABLE {table}")


@pytest.mark.slow
def test_the_build_of_a_vector_index_has_a_phase(node):
    with fresh_database(node.pg.port, "progress") as database, database.connect() as db:
        db.execute("""
            CREATE EXTENSION vector;
            CREATE TABLE items (k int PRIMARY KEY, v vector(3));
            INSERT INTO items SELECT k, ARRAY[random(), random(), random()]::vector
            FROM generate_series(1, 20000) k""")
        oid, pid = oid_of(db, "items"), db.info.backend_pid
        with ThreadPoolExecutor(1) as thread:
            end = thread.submit(db.execute, "CREATE INDEX ON items USING hnsw (v vector_l2_ops)")
            row = wait_shown(node, "pg_stat_progress_create_index", pid, "phase = 'building index'")
            end.result()
        assert (row["datname"], row["relid"]) == (db.info.dbname, oid)


#: 1,024 characters that compress badly.
NOISE = "(SELECT string_agg(md5(k || '.' || n), '') FROM generate_series(1, 32) n)"


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("operation", ["index", "rewrite", "copy"])
def test_a_cancelled_operation_gives_its_space_back(tmp_path, operation):
    rows = 60_000
    with running_cluster(tmp_path, nodes=1, memory_bytes=64 << 20) as cluster:
        [node] = cluster.nodes
        with session(node, statement_timeout_s=300) as db:
            table = filled(db, rows=rows, value=NOISE)
            before = metric(node, "phantomdb_table_bytes")
            half = f"rows_done > {rows // 2} AND phase NOT LIKE '%scanning%'"
            if operation == "copy":
                pid = db.info.backend_pid
                with suppress(QueryCanceled), db.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                    # A load holds its last rounds back until more data come.
                    for k in range(2 * rows):
                        copy.write_row((-k, os.urandom(512).hex()))
                    wait_shown(node, "phantom_stat_progress", pid, half)
                    peak = metric(node, "phantomdb_table_bytes")
                    db.cancel()
            else:
                # The second build never ends, and shares its transaction with the first.
                index = f"CREATE INDEX ON {table} (v); CREATE INDEX ON {table} ({table}(k))"
                statement = index if operation == "index" else rewrite(table)
                with cancelled_afterwards(node, statement) as pid:
                    wait_shown(node, "phantom_stat_progress", pid, half)
                    peak = metric(node, "phantomdb_table_bytes")
            assert db.execute(f"SELECT count(*) FROM {table}").fetchone() == (rows,)
        assert peak > 1.3 * before

        def is_reclaimed():
            return folder_bytes(node.directory / "tables") < 1.2 * before

        wait_until(node, "the space is reclaimed", is_reclaimed, seconds=180)
        assert not list(node.directory.glob("spill-*"))
