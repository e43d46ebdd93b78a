"""A serializable transaction conflicts with writes to the keys that it has read, and no others."""

from contextlib import ExitStack

import psycopg
import pytest
from kit.cluster import session
from kit.databases import fresh_database

SCHEMA = """
CREATE EXTENSION vector;
CREATE TABLE items (id int PRIMARY KEY, tenant int, name text UNIQUE, n int DEFAULT 0);
CREATE INDEX ON items (tenant);
CREATE TABLE notes (id int PRIMARY KEY, n int DEFAULT 0);
CREATE TABLE documents (id int PRIMARY KEY, tags int[], place vector(2), n int DEFAULT 0);
CREATE INDEX ON documents USING gin (tags);
CREATE INDEX ON documents USING hnsw (place vector_l2_ops);
CREATE TABLE log (id int, line text);
CREATE FUNCTION noted(k int) RETURNS int LANGUAGE plpgsql
    AS 'BEGIN RETURN (SELECT n FROM notes WHERE id = k); END'
"""
ROWS = """
INSERT INTO items SELECT k * 10, k % 100, 'item ' || k FROM generate_series(1, 3000) k;
INSERT INTO notes SELECT id FROM items;
INSERT INTO documents SELECT k, ARRAY[k], ARRAY[k, 0] FROM generate_series(1, 300) k;
DELETE FROM items WHERE id = 520;
ANALYZE
"""
ELSEWHERE = """
UPDATE items SET n = n + 1 WHERE id = 20990; UPDATE notes SET n = n + 1 WHERE id = 20990;
DELETE FROM items WHERE tenant = 98 AND id = 20980; INSERT INTO items VALUES (20980, 98, 'other')
"""
LARGE = "SELECT -k, repeat('x', 1000) FROM generate_series(1, 6000) k"
#: Each query with writes that change its result.
READS = {
    "SELECT sum(n) FROM items WHERE tenant = 7": [
        "UPDATE items SET n = n + 1 WHERE id = 1070",
        "INSERT INTO items VALUES (99999, 7)",
        "UPDATE items SET tenant = 7 WHERE id = 10080",
    ],
    "SELECT count(*) FROM items WHERE tenant = 6": ["UPDATE items SET tenant = 5 WHERE id = 1060"],
    "SELECT n FROM items WHERE name = 'item 9'": ["UPDATE items SET n = n + 1 WHERE id = 90"],
    "SELECT n FROM items WHERE name = 'absent'": ["INSERT INTO items VALUES (9001, 1, 'absent')"],
    "SELECT count(*) FROM items WHERE id BETWEEN 495 AND 555": [
        f"INSERT INTO items VALUES ({key})" for key in (495, 520, 555)
    ],
    "SELECT n FROM items WHERE id > 700 ORDER BY id LIMIT 3": [
        "UPDATE items SET n = n + 1 WHERE id = 730",
        "INSERT INTO items VALUES (701)",
    ],
    "SELECT n FROM items WHERE id < 29000 ORDER BY id DESC LIMIT 3": [
        "UPDATE items SET n = n + 1 WHERE id = 28970",
        "INSERT INTO items VALUES (28999)",
    ],
    "SELECT sum(notes.n) FROM items JOIN notes USING (id) WHERE tenant = 11": [
        "UPDATE notes SET n = n + 1 WHERE id = 1110"
    ],
    "SELECT sum(notes.n) FROM items JOIN notes ON notes.id = items.id + 0 WHERE items.id < 9000": [
        "UPDATE notes SET n = n + 1 WHERE id = 8990"
    ],
    "SELECT noted(id) FROM items WHERE tenant = 12": ["DELETE FROM items WHERE id = 1120"],
    "DECLARE c CURSOR FOR SELECT noted(id) FROM items WHERE id > 1300 ORDER BY id LIMIT 9;"
    " FETCH c": ["DELETE FROM items WHERE id = 1310"],
    "SAVEPOINT s; SELECT sum(n) FROM items WHERE tenant = 14; ROLLBACK TO s": [
        "DELETE FROM items WHERE id = 1140"
    ],
    "SELECT sum(n) FROM documents WHERE tags @> '{5}'": [
        "UPDATE documents SET n = n + 1 WHERE id = 5",
        "UPDATE documents SET tags = '{1, 2, 3, 5, 8}' WHERE id = 200",
    ],
    "SELECT id FROM documents ORDER BY place <-> '[0,0]' LIMIT 1": [
        "INSERT INTO documents VALUES (1000, NULL, '[0,0]')"
    ],
    "SELECT count(*) FROM log WHERE id = -3000": [f"INSERT INTO log {LARGE}"],
}


@pytest.fixture(
    scope="module",
    params=["local", "distributed", pytest.param("three_nodes", marks=pytest.mark.slow)],
)
def sessions(request):
    if request.param == "three_nodes":
        node = request.getfixturevalue("shared_cluster").nodes[-1]
    else:
        node = request.getfixturevalue("shared_node")
    with fresh_database(node.pg.port) as database, ExitStack() as stack:
        reader, writer = (stack.enter_context(database.connect()) for _ in range(2))
        writer.execute(SCHEMA)
        if request.param != "local":
            writer.execute("SET citus.shard_count = 3; SET citus.shard_replication_factor = 1")
            for table in "items", "notes", "documents", "log":
                writer.execute("SELECT create_distributed_table(%s, 'id')", [table])
        writer.execute(ROWS)
        yield reader, writer


def commits(sessions, read, write):
    reader, writer = sessions
    reader.execute(f"BEGIN ISOLATION LEVEL SERIALIZABLE; {read}")
    writer.execute(write)
    try:
        reader.execute("UPDATE notes SET n = n + 1 WHERE id = 15000; COMMIT")
    except psycopg.errors.SerializationFailure:
        reader.execute("ROLLBACK")
        return False
    return True


@pytest.mark.parametrize("read", READS)
def test_only_a_write_that_changes_the_result_conflicts(sessions, read):
    for write in READS[read]:
        assert not commits(sessions, read, write), write
    assert commits(sessions, read, ELSEWHERE)


@pytest.mark.parametrize(
    "read",
    [
        "DO 'BEGIN PERFORM 1 / (n - n) FROM documents; EXCEPTION WHEN division_by_zero THEN END'",
        "SAVEPOINT s; ALTER TABLE documents ALTER n TYPE bigint; TABLE documents; ROLLBACK TO s",
    ],
)
def test_a_read_that_was_rolled_back_still_conflicts(sessions, read):
    assert not commits(sessions, read, "UPDATE documents SET n = n + 1 WHERE id = 1")


def test_an_insert_into_an_emptied_table_does_not_read_it(sessions):
    reader, writer = sessions
    reader.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM notes WHERE id = 10")
    writer.execute("INSERT INTO log VALUES (1)")
    reader.execute("SAVEPOINT s; TRUNCATE log; INSERT INTO log VALUES (2); COMMIT")
    assert writer.execute("SELECT id FROM log").fetchall() == [(2,)]


def test_a_failed_first_statement_takes_the_snapshot(quiet_node):
    with session(quiet_node) as db, session(quiet_node) as other:
        db.execute("CREATE TABLE t (k int)")
        db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        with pytest.raises(psycopg.errors.DivisionByZero), db.transaction():
            db.execute("SELECT 1 / count(*) FROM t")
        other.execute("INSERT INTO t VALUES (1)")
        assert db.execute("TABLE t").fetchall() == []


def test_a_large_commit_in_another_table_does_not_conflict(sessions):
    assert commits(sessions, "SELECT sum(n) FROM items", f"INSERT INTO log {LARGE}")


@pytest.mark.slow
def test_a_conflict_outlasts_the_exact_history_of_writes(sessions):
    read = "SELECT sum(n) FROM items WHERE tenant = 20"
    flood = "BEGIN; INSERT INTO log SELECT 1 FROM generate_series(1, 7000); COMMIT;" * 10
    assert commits(sessions, read, flood)
    assert not commits(sessions, read, f"DELETE FROM items WHERE id = 1200; {flood}")


def test_a_duplicate_of_a_key_that_was_found_free_is_a_serialization_failure(sessions):
    reader, writer = sessions
    reader.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
    reader.execute("SELECT noted(id) FROM notes WHERE id BETWEEN 41 AND 49")
    writer.execute("INSERT INTO notes VALUES (45)")
    with pytest.raises(psycopg.errors.SerializationFailure):
        reader.execute("INSERT INTO notes VALUES (45)")
    reader.execute("ROLLBACK")
