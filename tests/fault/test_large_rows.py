"""Values of 64 MiB on every path: statements, COPY, shards, snapshots, feeds and backups."""

import hashlib
import json
import random
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg
import pytest
from kit.backup.backups import back_up, restored
from kit.clients.frontend import Frontend, query
from kit.cluster.gauges import MIB, metric, resident_mib, series
from kit.cluster.nodes import (
    ROWS_GROUP,
    leader_of,
    running_cluster,
    session,
    wait_ready,
    wait_until,
)
from kit.transactions.waiting import blocked
from psycopg import errors

from phantomdb.client.admin import Admin
from phantomdb.feed import Source

pytestmark = pytest.mark.timeout(900)

SCHEMA = "CREATE TABLE t (k int PRIMARY KEY, n int, v bytea); CREATE INDEX ON t (n)"
INSERT = "INSERT INTO t VALUES ($1, 0, $2)"
DISTRIBUTE = "SELECT create_distributed_table('t', 'k', shard_count => 3)"
WAIT_S = 300


@pytest.fixture(scope="module")
def value():
    return random.Random(1).randbytes(64 * MIB)


def connect(node):
    return session(node, statement_timeout_s=WAIT_S)


def digest(value):
    return hashlib.sha256(value).hexdigest()


def check(db, value, expected, where="v IS NOT NULL"):
    """Compare the table with pairs of `k` and `n`, whose rows all have the value."""
    rows = db.execute(f"SELECT k, n, v FROM t WHERE {where}", binary=True)
    assert sorted((k, n, digest(v)) for k, n, v in rows) == [
        (*it, digest(value)) for it in expected
    ]


@pytest.fixture
def alone(tmp_path):
    with running_cluster(tmp_path, nodes=1, sql_memory_bytes=8 * 64 * MIB) as cluster:
        with connect(cluster.nodes[0]) as db:
            db.execute(SCHEMA)
        yield cluster


def test_large_rows_survive_transactions_a_crash_and_a_snapshot(alone, value):
    [node] = alone.nodes
    with connect(node) as db:
        db.execute(INSERT, [1, value])
        with pytest.raises(errors.ProgramLimitExceeded, match=r"row of \d+ bytes is longer"):
            db.execute("UPDATE t SET v = v || $1 WHERE k = 1", [bytes(MIB)])
        db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        db.execute("INSERT INTO t VALUES (2, 2, '')")
        db.execute("UPDATE t SET v = $1 WHERE k = 2", [value])
        db.execute("UPDATE t SET n = 1 WHERE k = 1")
        db.execute("COMMIT")
        db.execute("ANALYZE t")
    node.kill()
    node.start()
    wait_ready(node, seconds=WAIT_S)

    joiner = alone.add(wait=False)
    line = f"snapshot_installed of group {ROWS_GROUP}"
    wait_until(joiner, line, lambda: line in joiner.log.read_text(), seconds=WAIT_S)
    joiner.wait_ready()
    with connect(joiner) as db:
        db.execute("SET phantom.read_staleness = '10s'")
        check(db, value, [(1, 1), (2, 2)])


def test_a_large_write_that_waits_for_a_lock_delays_no_other(alone):
    [node] = alone.nodes
    large = "repeat('x', 9 << 20)::bytea"
    with connect(node) as holder, connect(node) as waiter:
        holder.execute("INSERT INTO t VALUES (1)")
        holder.execute("BEGIN; SELECT FROM t FOR UPDATE")
        finish = blocked(waiter, f"UPDATE t SET v = {large} WHERE k < 2", observer=holder)
        with connect(node) as other:
            other.execute(f"INSERT INTO t SELECT k + 1, 0, {large} FROM t")
        delayed = metric(node, "phantomdb_writes_delayed_total")
        holder.execute("COMMIT")
        assert finish() == "UPDATE 1"
    assert delayed == 0


@pytest.mark.parametrize("form", ["binary", "text"])
def test_copy_reads_the_large_row_that_it_has_written(alone, value, form):
    with connect(alone.nodes[0]) as db:
        db.execute(INSERT, [1, value])
        with db.cursor().copy(f"COPY t TO STDOUT (FORMAT {form})") as copy:
            data = b"".join(copy)
        db.execute("TRUNCATE t")
        with db.cursor().copy(f"COPY t FROM STDIN (FORMAT {form})") as copy:
            copy.write(data)
        check(db, value, [(1, 0)])


def test_a_large_document_in_a_statement_is_stored_and_rewritten(alone):
    size = 64 * MIB
    with connect(alone.nodes[0]) as db:
        db.execute("CREATE TABLE documents (body jsonb, n int)")
        db.execute(f"""INSERT INTO documents VALUES ('{{"text": "{"x" * size}"}}', 1)""")
        db.execute("ALTER TABLE documents ALTER n TYPE bigint")
        lengths = "SELECT octet_length(body ->> 'text'), n FROM documents"
        assert db.execute(lengths).fetchall() == [(size, 1)]


def test_a_backup_and_its_changes_restore_large_rows(alone, value, tmp_path):
    [node] = alone.nodes
    with connect(node) as db:
        db.execute(INSERT, [1, value])
        back_up(node, tmp_path / "backup")
        db.execute(INSERT, [2, value])
        back_up(node, tmp_path / "backup", "follow")
    with restored(tmp_path / "backup", tmp_path / "new") as copy, connect(copy.nodes[0]) as db:
        check(db, value, [(1, 0), (2, 0)])


def test_a_feed_shows_a_large_row_before_and_after_its_change(alone, value):
    [node] = alone.nodes
    with connect(node) as db, Source(Admin(node.admin, timeout_s=WAIT_S)) as source:
        db.execute(INSERT, [1, value])
        start = source.now()
        db.execute("UPDATE t SET n = 1 WHERE k = 1")
        [change] = source.window(["t"], start, None).changes()
    rows = [(it["n"], digest(bytes.fromhex(it["v"][2:]))) for it in (change.before, change.after)]
    assert rows == [("0", digest(value)), ("1", digest(value))]


@pytest.mark.timed
def test_large_rows_move_into_shards_and_commit_across_them(tmp_path, value):
    with running_cluster(tmp_path) as cluster:
        with connect(cluster.nodes[0]) as db:
            db.execute(SCHEMA)
            db.execute(INSERT, [1, value])
            db.execute(DISTRIBUTE)
            with db.transaction():
                db.execute("INSERT INTO t SELECT generate_series(2, 20), 0")
                db.execute("UPDATE t SET v = $1 WHERE k = 2", [value])
        for node in cluster.nodes:
            with connect(node) as db:
                check(db, value, [(1, 0), (2, 0)])
                check(db, value, [(2, 0)], "k = 2")


@pytest.mark.timed
def test_large_writes_cause_no_election_and_fail_no_other_write(tmp_path, value):
    def write(key, node):
        with connect(node) as db:
            db.execute(INSERT, [key, value])

    with running_cluster(tmp_path) as cluster, ThreadPoolExecutor(3) as threads:
        leader = leader_of(cluster, ROWS_GROUP)
        with connect(leader) as db:
            db.execute(f"{SCHEMA}; CREATE TABLE small (n int)")
            elections = [series(it, "phantomdb_elections_total") for it in cluster.nodes]
            writes = [threads.submit(write, *it) for it in enumerate(cluster.nodes)]
            while wait(writes, timeout=0.01).not_done:
                db.execute("INSERT INTO small VALUES (1)")
            assert [it.exception() for it in writes] == [None] * 3
            check(db, value, [(0, 0), (1, 0), (2, 0)])
        assert [series(it, "phantomdb_elections_total") for it in cluster.nodes] == elections


def test_concurrent_small_updates_of_large_rows_take_turns(tmp_path):
    def update(key):
        with connect(node) as db:
            return db.execute("UPDATE t SET n = 1 WHERE k = $1", [key]).rowcount

    with running_cluster(tmp_path, nodes=1, sql_memory_bytes=48 * MIB) as cluster:
        [node] = cluster.nodes
        with connect(node) as db, ThreadPoolExecutor(10) as threads:
            db.execute(SCHEMA)
            for key in range(10):
                db.execute(INSERT, [key, bytes(9 * MIB)])
            assert list(threads.map(update, range(10))) == [1] * 10
            assert db.execute("SELECT sum(n) FROM t").fetchone() == (10,)


@pytest.mark.parametrize("place", ["local", "in a transaction", "in a shard"])
def test_a_list_of_keys_takes_as_many_large_rows_as_a_scan(tmp_path, place):
    value = bytes(5 * MIB)
    keys = range(16)
    listed = f"k IN ({', '.join(map(str, keys))})"
    with (
        running_cluster(tmp_path, nodes=1, sql_memory_bytes=64 * MIB) as cluster,
        connect(cluster.nodes[0]) as db,
    ):
        db.execute("CREATE TABLE t (k int PRIMARY KEY, n int, v bytea)")
        if place == "in a shard":
            db.execute("SELECT create_distributed_table('t', 'k', shard_count => 1)")
        for key in keys:
            db.execute(INSERT, [key, value])
        if place == "in a transaction":
            db.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        assert db.execute(f"UPDATE t SET n = n + 1 WHERE {listed}").rowcount == len(keys)
        check(db, value, [(key, 1) for key in keys], listed)
        assert db.execute(f"DELETE FROM t WHERE {listed}").rowcount == len(keys)
        db.execute("COMMIT")
        check(db, value, [])


def test_a_small_statement_by_key_writes_more_than_an_entry_holds(alone):
    keys = ", ".join(map(str, range(40)))
    with connect(alone.nodes[0]) as db:
        db.execute("INSERT INTO t SELECT generate_series(0, 39)")
        db.execute(f"UPDATE t SET v = $1 WHERE k IN ({keys})", [bytes(2 * MIB)])
        rows = ", ".join(f"({key}, 0, $1)" for key in range(40, 80))
        db.execute(f"INSERT INTO t VALUES {rows}", [bytes(2 * MIB)])
        assert db.execute("SELECT sum(length(v)) FROM t").fetchone() == (160 * MIB,)


@pytest.mark.parametrize("size", [MIB * 15 // 8, 3 * MIB])
def test_a_statement_that_starts_again_for_its_large_rows_keeps_its_sequences(alone, size):
    with connect(alone.nodes[0]) as db:
        db.execute("CREATE TABLE s (k serial PRIMARY KEY, n int, v bytea, w bytea)")
        statements = [
            "INSERT INTO s (v, w) VALUES ($1, $1) RETURNING k",
            "INSERT INTO s (v) VALUES ($1), ($1), ('') RETURNING k",
            "UPDATE s SET n = nextval('s_k_seq'), v = $1, w = $1 WHERE k = 4 RETURNING n",
        ]
        drawn = [it for sql in statements for (it,) in db.execute(sql, [bytes(size)])]
        assert drawn == [1, 2, 3, 4, 5]


@pytest.mark.slow
def test_a_feed_shows_a_large_row_of_escaped_characters(alone):
    [node] = alone.nodes
    text = "\x01" * (27 * MIB)
    with connect(node) as db, Source(Admin(node.admin, timeout_s=WAIT_S)) as source:
        db.execute("CREATE TABLE texts (n int, v text)")
        db.execute("INSERT INTO texts VALUES (0, $1)", [text])
        start = source.now()
        db.execute("UPDATE texts SET n = 1")
        [change] = source.window(["texts"], start, None).changes()
    assert [it["v"] == text for it in (change.before, change.after)] == [True, True]


def test_large_rows_have_versions_and_can_be_missed_as_parents(alone):
    with connect(alone.nodes[0]) as db, connect(alone.nodes[0]) as other:
        db.execute("CREATE TABLE child (k int PRIMARY KEY, parent int REFERENCES t)")
        for key in 1, 2:
            db.execute(INSERT, [key, bytes(4 * MIB)])
        db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        assert db.execute("SELECT phantom.row_version() FROM t WHERE k IN (1, 2)").rowcount == 2
        other.execute("DELETE FROM t WHERE k = 1")
        with pytest.raises(psycopg.errors.SerializationFailure):
            db.execute("INSERT INTO child VALUES (1, 1), (2, 1)")


def test_a_cancel_does_not_fail_a_committed_write_whose_rows_are_being_sent(alone):
    [node] = alone.nodes
    with Frontend.connect(node.pg.port) as slow, connect(node) as db:
        [(pid,)] = slow.query("SELECT pg_backend_pid()").values()
        slow.send(query("INSERT INTO t VALUES (1, 16 << 20) RETURNING repeat('x', n)"))
        wait_until(node, "the commit", lambda: db.execute("TABLE t").rowcount == 1)
        for _ in range(20):
            db.execute(f"SELECT pg_cancel_backend({pid}), pg_sleep(0.05)")
        assert slow.answer().tags == ["INSERT 0 1"]


def test_large_documents_pass_a_follower_in_order_with_small_ones(tmp_path):
    documents = [{"text": "x" * size} for size in (1, 5 * MIB, 2, 6 * MIB, 3)]
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        with connect(next(it for it in cluster.nodes if it is not leader)) as db:
            db.execute("CREATE TABLE d (k serial PRIMARY KEY, body jsonb)")
            insert = "INSERT INTO d (body) VALUES ($1) RETURNING *"
            with db.pipeline():
                results = [db.execute(insert, [json.dumps(it)]) for it in documents]
            wanted = list(enumerate(documents, 1))
            assert [it.fetchone() for it in results] == wanted
            with pytest.raises(errors.InvalidTextRepresentation):
                db.execute(insert, [json.dumps(documents[1])[:-1]])
            db.execute("BEGIN; DECLARE c CURSOR FOR TABLE d ORDER BY k")
            assert [db.execute("FETCH c").fetchone() for _ in documents] == wanted


@pytest.mark.parametrize("when", ["BEFORE", "AFTER"])
def test_a_copied_row_may_reference_a_later_one_but_that_of_its_trigger_may_not(alone, when):
    def copy(last):
        with db.cursor().copy("COPY r FROM STDIN (FORMAT csv)") as stream:
            stream.write(f"1,2,{'x' * 5 * MIB}\n{last}\n")

    with connect(alone.nodes[0]) as db:
        db.execute(f"""
            CREATE TABLE r (k int PRIMARY KEY, parent int REFERENCES r, v text);
            CREATE FUNCTION adds_orphan() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
                INSERT INTO r VALUES (0, 9);
                RETURN NEW;
            EXCEPTION WHEN foreign_key_violation THEN RETURN NEW; END $$;
            CREATE TRIGGER adds {when} INSERT ON r FOR EACH ROW WHEN (NEW.k > 0)
                EXECUTE FUNCTION adds_orphan()
        """)
        with pytest.raises(errors.ForeignKeyViolation):
            copy("3,1,")
        copy("2,1,")
        assert db.execute("SELECT k, parent FROM r ORDER BY k").fetchall() == [(1, 2), (2, 1)]


def test_routines_and_execute_convert_large_values(alone):
    document = json.dumps(["x" * 5 * MIB])
    with connect(alone.nodes[0]) as db:
        db.execute("""
            CREATE FUNCTION lengths(t text) RETURNS text LANGUAGE plpgsql AS $$
            DECLARE a jsonb := t; b jsonb; c jsonb; BEGIN
                SELECT '[1,' || t || ']', '[1,2,' || t || ']' INTO b, c;
                RETURN concat(jsonb_array_length(a), jsonb_array_length(b), jsonb_array_length(c));
            END $$;
            PREPARE p (jsonb) AS SELECT length($1 ->> 0)
        """)
        assert db.execute("SELECT lengths($1)", [document]).fetchone() == ("123",)
        with pytest.raises(errors.InvalidTextRepresentation):
            db.execute("SELECT lengths($1)", [document[:-1]])
        for is_extended in False, True:
            found = db.execute(f"EXECUTE p ('{document}')", binary=is_extended)
            assert found.fetchone() == (5 * MIB,)
            with pytest.raises(errors.InvalidTextRepresentation):
                db.execute(f"EXECUTE p ('{document[:-1]}')", binary=is_extended)


def test_a_loop_keeps_none_of_its_large_casts(alone):
    [node] = alone.nodes
    loop = """DO $$ DECLARE v varchar; r record; BEGIN
        SELECT repeat('x', 5 << 20) AS x, 0 AS n INTO r;
        FOR i IN 1..{} LOOP r.n := i; v := r; END LOOP;
    END $$"""

    with connect(node) as db:
        db.execute(loop.format(10))
        _, before_mib = resident_mib(node)
        db.execute(loop.format(60))
        _, after_mib = resident_mib(node)
    assert after_mib - before_mib < 150
