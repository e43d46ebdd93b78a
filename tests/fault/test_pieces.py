"""Large rows pass through the log in pieces, on every path and under faults."""

import hashlib
import random
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from kit.cluster.gauges import MIB, metric
from kit.cluster.nodes import (
    ROWS_GROUP,
    leader_of,
    running_cluster,
    session,
    wait_ready,
    wait_until,
)

pytestmark = pytest.mark.timeout(900)

SEGMENT_BYTES = 4 * MIB
TABLE = "CREATE TABLE t (k int PRIMARY KEY, v bytea)"
INSERT = "INSERT INTO t VALUES (1, $1)"
UPDATE = "UPDATE t SET v = $1 WHERE k = 1"
CONTENTS = "SELECT k, md5(v) FROM t WHERE v IS NOT NULL"
DISTRIBUTE = "SELECT create_distributed_table('other', 'k', shard_count => 2)"
SMALL_ROWS = "INSERT INTO t SELECT generate_series(1, 20)"
PATHS = {
    "by key": [INSERT],
    "by a scan": [SMALL_ROWS, "UPDATE t SET v = $1 WHERE k < 2"],
    "as an intent": ["BEGIN", INSERT, "COMMIT"],
    "over a buffered row": ["BEGIN", SMALL_ROWS, UPDATE, "COMMIT"],
    "at a snapshot": [SMALL_ROWS, "BEGIN ISOLATION LEVEL REPEATABLE READ", UPDATE, "COMMIT"],
    "prepared": ["BEGIN", SMALL_ROWS, UPDATE, "PREPARE TRANSACTION 'x'", "COMMIT PREPARED 'x'"],
    "by COPY": ["COPY t FROM STDIN (FORMAT binary)"],
}


def connect(node):
    return session(node, statement_timeout_s=300)


def run(db, statement, value):
    if statement.startswith("COPY"):
        with db.cursor().copy(statement) as copy:
            copy.set_types(["int4", "bytea"])
            copy.write_row([1, value])
    else:
        db.execute(statement, [value] if "$1" in statement else None)


def contents_with(value):
    return [(1, hashlib.md5(value, usedforsecurity=False).hexdigest())]


def largest_segment_bytes(node):
    """A record that is larger than a segment gets one of its own size."""
    return max(it.stat().st_size for it in (node.directory / "log").glob("*.log"))


def test_no_path_logs_a_large_row_in_one_entry(tmp_path):
    value = random.Random(1).randbytes(5 * MIB)

    def check(db, path, statements):
        for statement in statements:
            run(db, statement, value)
        assert db.execute(CONTENTS).fetchall() == contents_with(value), path
        assert largest_segment_bytes(leader) <= SEGMENT_BYTES, path

    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        follower, absent = (it for it in cluster.nodes if it is not leader)
        with connect(follower) as db:
            db.execute(f"CREATE TABLE other (k int); {DISTRIBUTE}")
            # The others keep their logs for an absent member.
            absent.stop()
            db.execute(TABLE)
            for path, statements in PATHS.items():
                check(db, path, ["TRUNCATE t", *statements])
            check(
                db,
                "a move",
                ["SELECT create_distributed_table('t', 'k', colocate_with => 'other')"],
            )
            for path, statements in PATHS.items():
                check(db, f"{path}, in shards", ["TRUNCATE t", *statements])
        absent.start()
        wait_ready(absent, seconds=300)
        with connect(absent) as db:
            assert db.execute(CONTENTS).fetchall() == contents_with(value)


def applied_bytes(node):
    return metric(node, "phantomdb_flushed_bytes_total") + metric(node, "phantomdb_memtable_bytes")


@pytest.mark.parametrize("ending", ["cancel", "crash"])
def test_a_write_that_ends_between_its_pieces_leaves_nothing(tmp_path, ending):
    value = random.Random(1).randbytes(64 * MIB)
    with (
        running_cluster(tmp_path, nodes=1, sql_memory_bytes=512 * MIB) as cluster,
        ThreadPoolExecutor(1) as thread,
    ):
        [node] = cluster.nodes
        with connect(node) as db, connect(node) as other:
            db.execute(TABLE)
            write = thread.submit(db.execute, INSERT, [value])
            while applied_bytes(node) < 2 * MIB:
                assert not write.done()
            other.execute("INSERT INTO t VALUES (2)")
            if ending == "cancel":
                db.cancel()
            else:
                node.kill()
                node.start()
                wait_ready(node)
            assert isinstance(write.exception(), psycopg.OperationalError)

        with connect(node) as db:
            assert db.execute("SELECT k FROM t").fetchall() == [(2,)]
            db.execute(INSERT, [value])
            assert db.execute(CONTENTS).fetchall() == contents_with(value)

        def has_one_copy():
            stored = metric(node, "phantomdb_table_bytes")
            return 64 * MIB < stored < 65 * MIB and metric(node, "phantomdb_memtable_bytes") < MIB

        wait_until(node, "the removal of the pieces", has_one_copy, seconds=120)


def test_a_large_row_commits_beside_a_key_that_another_transaction_has_freed(tmp_path):
    value = bytes(5 * MIB)
    with running_cluster(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        with connect(node) as db, connect(node) as other:
            db.execute(f"CREATE TABLE other (k int); {DISTRIBUTE}; {TABLE}; {SMALL_ROWS}")
            db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO other VALUES (1)")
            other.execute("DELETE FROM t WHERE k = 2")
            db.execute("INSERT INTO t VALUES (2)")
            db.execute(UPDATE, [value])
            db.execute("COMMIT")
            assert other.execute(CONTENTS).fetchall() == contents_with(value)
