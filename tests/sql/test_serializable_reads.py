"""A serializable transaction conflicts with writes to the keys that it has read, and no others."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Barrier
from typing import NamedTuple

import psycopg
import pytest
from kit.cluster.nodes import session
from kit.sql.databases import fresh_database
from kit.transactions.waiting import result

SCHEMA = """
CREATE EXTENSION vector;
CREATE EXTENSION pg_trgm;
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
    "SELECT n FROM items WHERE name > 'item 1' ORDER BY name LIMIT 1": [
        "UPDATE items SET n = n + 1 WHERE name = 'item 10'"
    ],
    "SELECT min(name) FROM items": ["INSERT INTO items VALUES (9002, 1, 'a')"],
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
def database(request):
    if request.param == "three_nodes":
        node = request.getfixturevalue("shared_cluster").nodes[-1]
    else:
        node = request.getfixturevalue("shared_node")
    with fresh_database(node.pg.port) as database, database.connect() as writer:
        writer.execute(SCHEMA)
        if request.param != "local":
            writer.execute("SET citus.shard_count = 3; SET citus.shard_replication_factor = 1")
            for table in "items", "notes", "documents", "log":
                writer.execute("SELECT create_distributed_table(%s, 'id')", [table])
        writer.execute(ROWS)
        yield database


@pytest.fixture(scope="module")
def sessions(database):
    with database.connect() as reader, database.connect() as writer:
        yield reader, writer


def succeeds(db, sql):
    try:
        db.execute(sql)
    except psycopg.errors.SerializationFailure:
        db.execute("ROLLBACK")
        return False
    return True


def commits(sessions, read, write):
    reader, writer = sessions
    reader.execute(f"BEGIN ISOLATION LEVEL SERIALIZABLE; {read}")
    writer.execute(write)
    return succeeds(reader, "UPDATE notes SET n = n + 1 WHERE id = 15000; COMMIT")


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
        "DO 'BEGIN ALTER TABLE documents ADD CHECK (n < 0); EXCEPTION WHEN others THEN END'",
    ],
)
def test_a_read_that_was_rolled_back_still_conflicts(sessions, read):
    assert not commits(sessions, read, "UPDATE documents SET n = n + 1 WHERE id = 1")


@contextmanager
def parents_and_children(db, options=""):
    db.execute("CREATE TABLE parents (id int PRIMARY KEY, n int)")
    if db.execute("SELECT FROM pg_dist_partition").rowcount:
        db.execute("SELECT create_reference_table('parents')")
    with tables_like_items(db, children="parent int"):
        db.execute(f"ALTER TABLE children ADD FOREIGN KEY (parent) REFERENCES parents {options}")
        yield
    db.execute("DROP TABLE parents")


@pytest.mark.parametrize("mode", ["IMMEDIATE", "DEFERRED"])
def test_a_parent_that_a_caught_violation_has_missed_was_read(sessions, mode):
    read = """DO 'BEGIN
        INSERT INTO children VALUES (1, 1);
        SET CONSTRAINTS ALL IMMEDIATE;
    EXCEPTION WHEN foreign_key_violation THEN END'"""
    with parents_and_children(sessions[1], f"INITIALLY {mode}"):
        found = [commits(sessions, read, it) for it in (ELSEWHERE, "INSERT INTO parents SELECT 1")]
    assert found == [True, False]


def test_the_parent_of_an_insert_that_was_rolled_back_was_read(sessions):
    read = "SAVEPOINT s; INSERT INTO children VALUES (1, 1); ROLLBACK TO s"
    with parents_and_children(sessions[1]):
        sessions[1].execute("INSERT INTO parents VALUES (1)")
        found = [commits(sessions, read, it) for it in (ELSEWHERE, "DELETE FROM parents")]
    assert found == [True, False]


def test_the_parent_of_a_large_copy_that_was_rolled_back_was_read(sessions):
    reader, writer = sessions
    with parents_and_children(writer):
        writer.execute("ALTER TABLE children ADD pad text; INSERT INTO parents VALUES (1)")
        reader.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM notes WHERE id = 10")
        reader.execute("SAVEPOINT s")
        with reader.cursor().copy("COPY children FROM STDIN") as copy:
            for key in range(5_000):
                copy.write_row([key, 1, "x" * 1_000])
        reader.execute("ROLLBACK TO s")
        writer.execute("DELETE FROM parents")
        has_committed = succeeds(reader, "UPDATE notes SET n = n + 1 WHERE id = 15000; COMMIT")
    assert not has_committed


@pytest.mark.parametrize("count", [1, 9])
def test_a_parent_must_exist_in_the_snapshot(sessions, count):
    def insert(parent):
        rows = ", ".join(f"({parent}{it}, {parent})" for it in range(count))
        return result(reader, f"INSERT INTO children VALUES {rows}")

    reader, writer = sessions
    with parents_and_children(writer):
        writer.execute("INSERT INTO parents VALUES (1)")
        reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE parents")
        writer.execute("UPDATE parents SET n = 1; INSERT INTO parents VALUES (2)")
        found = [insert(1), insert(2)]
        reader.execute("ROLLBACK")
    assert found == [f"INSERT 0 {count}", "23503"]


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


#: Queries of one tenant's tasks. The keys of neighbouring tenants are adjacent.
TENANT_READS = {
    "index": "SELECT sum(n) FROM tasks WHERE tenant = {tenant}",
    "unique": "SELECT n FROM tasks WHERE name = 'task {key}'",
    "range": "SELECT sum(n) FROM tasks WHERE id BETWEEN {tenant}00 AND {tenant}99",
    "join": "SELECT sum(h.n) FROM tasks JOIN hours h USING (id) WHERE tenant = {tenant}",
}
TENANT_WRITES = """
UPDATE tasks SET n = n + 1 WHERE id = {key}; UPDATE hours SET n = n + 1 WHERE id = {key};
DELETE FROM tasks WHERE id = {tenant}99;
INSERT INTO tasks VALUES ({tenant}99, {tenant}, 'last after {key}', 0)
"""


@contextmanager
def tables_like_items(db, **definitions):
    """Create tables, which are distributed if `items` is."""
    is_distributed = db.execute("SELECT FROM pg_dist_partition").rowcount > 0
    for name, columns in definitions.items():
        db.execute(f"CREATE TABLE {name} (id int PRIMARY KEY, {columns})")
        if is_distributed:
            db.execute(f"SELECT create_distributed_table('{name}', 'id', colocate_with => 'items')")
    try:
        yield
    finally:
        db.execute(f"DROP TABLE {', '.join(definitions)}")


@pytest.mark.slow
@pytest.mark.parametrize("path", TENANT_READS)
def test_at_most_one_in_a_hundred_transactions_of_separate_tenants_fails(database, sessions, path):
    tenants, rounds = range(1, 9), 25
    all_have_read = Barrier(len(tenants), timeout=60)

    def count_commits(tenant):
        count = 0
        with database.connect() as db:
            for turn in range(rounds):
                values = {"tenant": tenant, "key": tenant * 100 + turn % 10}
                db.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
                db.execute(TENANT_READS[path].format(**values))
                all_have_read.wait()
                count += succeeds(db, f"{TENANT_WRITES.format(**values)}; COMMIT")
        return count

    db = sessions[0]
    with tables_like_items(db, tasks="tenant int, name text UNIQUE, n int", hours="n int"):
        db.execute("""
            CREATE INDEX ON tasks (tenant);
            INSERT INTO tasks SELECT k, k / 100, 'task ' || k, 0
                FROM generate_series(0, 29999) k WHERE k % 100 < 10;
            INSERT INTO hours SELECT id, 0 FROM tasks;
            ANALYZE tasks, hours""")
        with ThreadPoolExecutor(len(tenants)) as pool:
            committed = sum(pool.map(count_commits, tenants))
        stored = db.execute("SELECT sum(n) FROM tasks").fetchone()[0]
    assert stored == committed >= 0.99 * len(tenants) * rounds


class AccessPath(NamedTuple):
    """A column `v` with an index, and a search that finds the rows whose number is over 9000."""

    type: str
    #: The column's value for the number `k`.
    value: str
    index: str
    search: str


PATHS = {
    "equality": AccessPath("int", "least(k, 9000)", "(v)", "WHERE v = 9000"),
    "list": AccessPath("int", "k", "(v)", "WHERE v IN (9001, 9002)"),
    "range": AccessPath("int", "k", "(v)", "WHERE v > 9000"),
    "backward": AccessPath("int", "k", "(v)", "ORDER BY v DESC LIMIT 2"),
    "unique": AccessPath("int CONSTRAINT path UNIQUE", "k", "", "WHERE v IN (9001, 9002)"),
    "null": AccessPath("int", "nullif(least(k, 9000), 9000)", "(v)", "WHERE v IS NULL"),
    "partial": AccessPath("int", "k", "(v) WHERE v > 9000", "WHERE v > 9000"),
    "expression": AccessPath("int", "k", "((v / 10))", "WHERE v / 10 = 900"),
    "join": AccessPath("int", "k", "(v)", "JOIN (VALUES (9001), (9002)) wanted (v) USING (v)"),
    "gin_array": AccessPath("int[]", "ARRAY[k / 10]", "USING gin (v)", "WHERE v @> '{900}'"),
    "gin_json": AccessPath(
        "jsonb", "jsonb_build_array(k / 10)", "USING gin (v)", "WHERE v @> '[900]'"
    ),
    "gin_words": AccessPath(
        "tsvector", "('w' || k)::tsvector", "USING gin (v)", "WHERE v @@ 'w900:*'::tsquery"
    ),
    "gin_trigrams": AccessPath(
        "text", "'w' || k", "USING gin (v gin_trgm_ops)", "WHERE v LIKE '%w900%'"
    ),
    "hnsw": AccessPath(
        "vector(2)",
        "ARRAY[k, 0]",
        "USING hnsw (v vector_l2_ops)",
        "ORDER BY v <-> '[9000,0]' LIMIT 2",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("path", PATHS.values(), ids=PATHS)
def test_write_skew_is_refused_through_every_access_path(sessions, path):
    db = sessions[0]
    search = f"SELECT id FROM shifts {path.search}"
    insert = f"INSERT INTO shifts SELECT k, {path.value} FROM generate_series({{0}}, {{1}}) k"
    update = (
        f"UPDATE shifts SET v = (SELECT {path.value} FROM (SELECT {{1}} k) it) WHERE id = {{0}}"
    )
    # Each session's row enters the result, leaves it, enters it again, and is deleted.
    steps = [
        (
            insert.format(key, key),
            update.format(key, 9000 - key),
            update.format(key, key),
            f"DELETE FROM shifts WHERE id = {key}",
        )
        for key in (9001, 9002)
    ]

    def race(level, writes):
        found = []
        for racer, write in zip(sessions, writes, strict=True):
            racer.execute(f"BEGIN ISOLATION LEVEL {level}")
            found.append(sum(key > 9000 for (key,) in racer.execute(search)))
            racer.execute(write)
        return found, [succeeds(racer, "COMMIT") for racer in sessions]

    with tables_like_items(db, shifts=f"v {path.type}"):
        db.execute(insert.format(1, 800))
        if path.index:
            db.execute(f"CREATE INDEX path ON shifts {path.index}")
        db.execute("ANALYZE shifts")
        plan = str(db.execute(f"EXPLAIN {search}").fetchall())
        assert " path" in plan, plan

        # The lower level shows that nothing but the reads is in conflict.
        for level, allows_skew in ("REPEATABLE READ", True), ("SERIALIZABLE", False):
            for count, *writes in zip([0, 2, 0, 2], *steps, strict=True):
                assert race(level, writes) == ([count, count], [True, allows_skew]), writes
                if not allows_skew:
                    db.execute(writes[1])
