"""PREPARE TRANSACTION and its second phase, on local and distributed tables, through any node."""

from contextlib import ExitStack

import psycopg
import pytest
from kit.backup.backups import run
from kit.cluster.nodes import running_cluster, session
from kit.sharding.spread import distribute
from kit.sql.postgres import has_postgres, postgres
from kit.transactions.waiting import blocked, connections, result

from phantomdb.control.transactions.prepared.service import PREPARED_MAX

LISTED = "SELECT gid FROM pg_prepared_xacts ORDER BY 1"
#: Each step is a text for one session. `>` sends it to a second one, and `@` to another database.
SCRIPTS = {
    "blocks": f"""
        PREPARE TRANSACTION 'a' | COMMIT PREPARED 'a' | ROLLBACK PREPARED 'a'
        BEGIN | SELECT 1/0 | COMMIT PREPARED 'a' | PREPARE TRANSACTION 'a' | {LISTED}
        INSERT INTO t VALUES (7, 7); PREPARE TRANSACTION 'a'; SELECT 1 | {LISTED}
        BEGIN | COMMIT PREPARED 'a' | ROLLBACK | SELECT 1; ROLLBACK PREPARED 'a'
        SELECT count(*) FROM t | > COMMIT PREPARED 'a' | COMMIT PREPARED 'a'
        BEGIN READ ONLY | SET application_name = kept | SET LOCAL TimeZone = 'Asia/Tokyo'
        DECLARE c CURSOR FOR TABLE t | FETCH c | PREPARE TRANSACTION 'a' | FETCH c
        ROLLBACK PREPARED 'a' | SHOW application_name | SHOW TimeZone""",
    "names": f"""
        BEGIN | PREPARE TRANSACTION '' | BEGIN | PREPARE TRANSACTION 'it''s é' | {LISTED}
        BEGIN | DELETE FROM t | SET TimeZone = 'Asia/Tokyo' | PREPARE TRANSACTION '' | SHOW TimeZone
        > UPDATE t SET v = 5 | COMMIT PREPARED '' | ROLLBACK PREPARED 'it''s é'
        BEGIN | PREPARE TRANSACTION '{"x" * 200}'
        BEGIN | PREPARE TRANSACTION '{"x" * 199}' | COMMIT PREPARED '{"x" * 199}'""",
    "session state": """
        BEGIN | DELETE FROM t | NOTIFY c | PREPARE TRANSACTION 'a'
        BEGIN | LISTEN c | PREPARE TRANSACTION 'a'
        BEGIN | DECLARE c CURSOR WITH HOLD FOR SELECT 1 | PREPARE TRANSACTION 'a' | FETCH c
        BEGIN | CREATE TEMP TABLE own (k int) | PREPARE TRANSACTION 'a'
        CREATE TEMP TABLE own (k int) | BEGIN | TABLE own | PREPARE TRANSACTION 'a'
        BEGIN | DO 'BEGIN INSERT INTO own VALUES (1); END' | PREPARE TRANSACTION 'a'
        BEGIN ISOLATION LEVEL REPEATABLE READ | SELECT pg_export_snapshot() IS NULL
        PREPARE TRANSACTION 'a'
        BEGIN | DELETE FROM t WHERE k = 1 | PREPARE TRANSACTION 'a' | COMMIT PREPARED 'a'""",
    "advisory locks": """
        SELECT pg_advisory_lock(1) | BEGIN | SELECT pg_advisory_xact_lock(1) | DELETE FROM t
        PREPARE TRANSACTION 'a' | BEGIN | SELECT pg_advisory_xact_lock(2) | PREPARE TRANSACTION 'a'
        SELECT pg_try_advisory_lock(2) | SELECT pg_advisory_unlock(1)
        > SELECT pg_try_advisory_xact_lock(1), pg_try_advisory_xact_lock(2)
        SELECT objid, pid, granted FROM pg_locks WHERE locktype = 'advisory'
        COMMIT PREPARED 'a' | > SELECT pg_try_advisory_xact_lock(2)""",
    "locks": """
        BEGIN | SELECT FROM t WHERE k = 1 FOR SHARE | DELETE FROM t WHERE k = 2
        SAVEPOINT s | DELETE FROM t WHERE k = 3 | ROLLBACK TO s | INSERT INTO t VALUES (9, 9)
        PREPARE TRANSACTION 'a' | SET lock_timeout = 50 | ANALYZE t
        SELECT k FROM t ORDER BY k FOR UPDATE SKIP LOCKED | SELECT FROM t FOR UPDATE NOWAIT
        INSERT INTO t VALUES (9, 0) | INSERT INTO t VALUES (2, 0) ON CONFLICT DO NOTHING
        TRUNCATE t | ALTER TABLE t ADD x int | CREATE INDEX ON t (v) | RESET lock_timeout
        COMMIT PREPARED 'a' | BEGIN | LOCK t IN SHARE MODE | PREPARE TRANSACTION 'a'
        SET lock_timeout = 50 | DELETE FROM t | ROLLBACK PREPARED 'a' | > UPDATE t SET v = 4""",
    "deferred work": """
        CREATE TABLE child (k int REFERENCES t INITIALLY DEFERRED) PARTITION BY RANGE (k)
        CREATE TABLE rest PARTITION OF child DEFAULT
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS \
            'BEGIN UPDATE t SET v = v + 1 WHERE k = 3; RETURN NULL; END'
        CREATE CONSTRAINT TRIGGER late AFTER INSERT ON child INITIALLY DEFERRED \
            FOR EACH ROW EXECUTE FUNCTION f()
        BEGIN | INSERT INTO child VALUES (9) | PREPARE TRANSACTION 'a'
        BEGIN | INSERT INTO child VALUES (1), (2) | PREPARE TRANSACTION 'a' | SELECT sum(v) FROM t
        SET lock_timeout = 50 | DELETE FROM t WHERE k = 1 | > UPDATE t SET v = 8 WHERE k = 1
        > COMMIT PREPARED 'a' | TABLE child ORDER BY k""",
    "owners": """
        CREATE ROLE xa_one | CREATE ROLE xa_two | SET ROLE xa_one | BEGIN | PREPARE TRANSACTION 'a'
        BEGIN | PREPARE TRANSACTION 'b' | SET ROLE xa_two | COMMIT PREPARED 'a' | RESET ROLE
        ALTER ROLE xa_one RENAME TO xa_new | SET ROLE xa_new | COMMIT PREPARED 'a' | RESET ROLE
        SELECT owner, database, now() - prepared < '1 min' FROM pg_prepared_xacts
        DROP ROLE xa_new, xa_two | SELECT gid, owner FROM pg_prepared_xacts | COMMIT PREPARED 'b'
        CREATE DATABASE xa_other | @ BEGIN; PREPARE TRANSACTION 'a' | ROLLBACK PREPARED 'a'
        SELECT gid FROM pg_prepared_xacts JOIN pg_database ON datname = database
        @ COMMIT PREPARED 'a' | DROP DATABASE xa_other WITH (FORCE)""",
}


@pytest.fixture(scope="module")
def oracle():
    if not has_postgres():
        pytest.skip("needs PostgreSQL 15 and root")
    with postgres(max_prepared_transactions="10") as port:
        yield port


def connect(port, database="postgres"):
    options = "-c search_path=two_phase -c TimeZone=UTC -c statement_timeout=20s"
    address = f"host=127.0.0.1 port={port} user=postgres dbname={database}"
    return psycopg.connect(address, options=options, autocommit=True)


def roll_back_all(db):
    for (name,) in result(db, LISTED):
        db.execute(psycopg.sql.SQL("ROLLBACK PREPARED {}").format(name))


def transcript(port, script, *, shards=0):
    """Run a script, and return the result, the notices and the transaction status of each step."""
    steps = [it.strip() for line in script.strip().splitlines() for it in line.split("|")]
    found = []
    with connect(port) as second, ExitStack() as stack:
        second.execute("CREATE SCHEMA two_phase")
        stack.callback(second.execute, "DROP SCHEMA two_phase CASCADE")
        stack.callback(roll_back_all, second)
        first = stack.enter_context(connect(port))
        first.execute("CREATE TABLE t (k int PRIMARY KEY, v int)")
        if shards:
            distribute(first, "t", "k", shards=shards)
        first.execute("INSERT INTO t SELECT generate_series(1, 3), 0")
        first.add_notice_handler(lambda it: found.append(it.message_primary))
        for step in [*steps, LISTED, "TABLE t ORDER BY k"]:
            with ExitStack() as own:
                db = second if step[0] == ">" else first
                db = own.enter_context(connect(port, "xa_other")) if step[0] == "@" else db
                found.append((step, answer(db, step.lstrip(">@")), db.info.transaction_status))
    return found


def answer(db, text):
    try:
        cursor = db.execute(text, prepare=False)
    except psycopg.Error as error:
        return error.sqlstate, error.diag.message_primary
    return cursor.statusmessage, cursor.description and cursor.fetchall()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "shards"), [*((it, 0) for it in SCRIPTS), ("locks", 4), ("deferred work", 4)]
)
def test_a_script_has_postgresqls_answers(sharding_node, oracle, name, shards):
    found = transcript(sharding_node.pg.port, SCRIPTS[name], shards=shards)
    assert found == transcript(oracle, SCRIPTS[name])


@pytest.fixture(params=["local", "distributed"])
def sessions(request, sharding_cluster):
    """Give a session on each node, with a table `t` whose 20 rows have `v = 0`."""
    with connections(*sharding_cluster.nodes) as opened:
        opened[0].execute("CREATE TABLE t (k int PRIMARY KEY, v int)")
        if request.param == "distributed":
            distribute(opened[0], "t", "k", shards=4)
        opened[0].execute("INSERT INTO t SELECT generate_series(1, 20), 0")
        yield opened
        with session(sharding_cluster.nodes[0]) as db:
            roll_back_all(db)


def test_readers_pass_writers_wait_and_the_commit_has_a_new_timestamp(sessions):
    first, second, third = sessions
    [(token,)] = result(first, "SELECT phantom_session_token()")
    first.execute("BEGIN; UPDATE t SET v = 1; PREPARE TRANSACTION 'a'")
    for db in sessions:
        assert result(db, LISTED) == [("a",)]
        assert result(db, "SELECT v FROM t WHERE k = 1") == [(0,)]
    second.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert result(second, "SELECT sum(v) FROM t") == [(0,)]
    write = blocked(first, "UPDATE t SET v = v + 10 WHERE k = 1 RETURNING v", observer=third)

    third.execute(f"SET phantom.session_token = {token}")
    third.execute("SET phantom.follower_reads = bounded; SET phantom.read_staleness = '1h'")
    assert result(third, "SELECT v FROM t WHERE k = 2") == [(0,)]
    assert result(third, "COMMIT PREPARED 'a'") == "COMMIT PREPARED"
    assert result(third, "SELECT v FROM t WHERE k = 2") == [(1,)]
    assert write() == [(11,)]
    assert result(second, "SELECT sum(v) FROM t") == [(0,)]
    assert result(first, "SELECT sum(v) FROM t") == [(30,)]


def test_serializable_reads_are_guarded_until_the_commit(sessions):
    first, second, third = sessions
    begin = "BEGIN ISOLATION LEVEL SERIALIZABLE"
    skew = "SELECT v FROM t WHERE k = {}; UPDATE t SET v = 1 WHERE k = {}"
    first.execute(f"{begin}; {skew.format(1, 2)}; PREPARE TRANSACTION 'a'")
    for keys in (2, 1), (3, 1), (2, 3):
        for end in "COMMIT", "PREPARE TRANSACTION 'b'":
            assert result(second, f"{begin}; {skew.format(*keys)}; {end}") == "40001"
    second.execute(f"{begin}; {skew.format(3, 4)}; COMMIT")

    overwrite = "UPDATE t SET v = 5 WHERE k = 1"
    assert result(second, f"SET LOCAL lock_timeout = 50; {overwrite}") == "55P03"
    write = blocked(second, overwrite, observer=third)
    third.execute("COMMIT PREPARED 'a'")
    assert write() == "UPDATE 1"
    assert result(first, "SELECT * FROM t WHERE v > 0 ORDER BY k") == [(1, 5), (2, 1), (4, 1)]


@pytest.mark.parametrize("write", ["UPDATE t SET v = 5", "ALTER TABLE t ADD w int"])
def test_a_writer_waits_for_a_guard_unless_it_wrote_first_and_is_prepared(sessions, write):
    first, second, third = sessions
    first.execute("CREATE TABLE other (n int)")
    second.execute("BEGIN; UPDATE t SET v = 1 WHERE k = 1")
    first.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO other SELECT sum(v) FROM t")
    first.execute("PREPARE TRANSACTION 'a'")
    assert result(second, "PREPARE TRANSACTION 'b'") == "40001"

    finish = blocked(second, write, observer=third)
    third.execute("COMMIT PREPARED 'a'")
    assert finish() in {"UPDATE 20", "ALTER TABLE"}


@pytest.mark.slow
@pytest.mark.parametrize("length", [1, 200_000], ids=["buffered", "intents"])
def test_a_feed_passes_a_prepared_transaction_and_has_it_after_its_commit(
    sharding_cluster, sessions, length
):
    db = sessions[0]
    [(schema,)] = result(db, "SELECT current_schema")
    feed = "feed", f"{schema}.t", "--once", "--address", sharding_cluster.nodes[1].admin
    db.execute("ALTER TABLE t ADD pad text")
    mark = run(*feed)[-1]["resolved"]
    update = f"UPDATE t SET pad = repeat('x', {length}) WHERE k > 1"
    db.execute(f"BEGIN; {update}; PREPARE TRANSACTION 'a'")
    for statement, count in ("UPDATE t SET v = 1 WHERE k = 1", 1), ("COMMIT PREPARED 'a'", 19):
        db.execute(statement)
        lines = run(*feed, "--from", mark)
        changes = [it for it in lines if "key" in it]
        [commit] = {int(it["ts"]) for it in changes}
        assert (len(changes), commit > int(mark)) == (count, True)
        mark = lines[-1]["resolved"]


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("shards", [0, 4])
def test_a_transaction_of_100_000_rows_and_as_many_locks_can_be_prepared(quiet_node, shards):
    with connections(quiet_node, quiet_node) as (db, other):
        db.execute("SET statement_timeout = '5min'")
        other.execute("SET lock_timeout = 50")
        db.execute("CREATE TABLE t (k int PRIMARY KEY)")
        if shards:
            distribute(db, "t", "k", shards=shards)
        db.execute(
            "BEGIN; INSERT INTO t SELECT generate_series(1, 100000); PREPARE TRANSACTION 'a'"
        )
        assert result(other, "TABLE t") == []
        assert result(other, "INSERT INTO t VALUES (50000)") == "55P03"
        other.execute("COMMIT PREPARED 'a'")

        db.execute("BEGIN; SELECT FROM t FOR KEY SHARE; PREPARE TRANSACTION 'a'")
        assert result(other, "DELETE FROM t WHERE k = 50000") == "55P03"
        other.execute("INSERT INTO t VALUES (0)")
        other.execute("COMMIT PREPARED 'a'")
        assert result(db, "SELECT count(*) FROM t") == [(100_001,)]


def test_a_schema_change_is_refused_and_rolled_back(node):
    with connections(node) as (db,):
        db.execute("BEGIN; CREATE TABLE t (k int)")
        refusal = "0A000", "PREPARE TRANSACTION after a schema change is not supported"
        assert answer(db, "PREPARE TRANSACTION 'a'") == refusal
        assert (result(db, LISTED), result(db, "CREATE TABLE t ()")) == ([], "CREATE TABLE")


def test_a_database_with_a_prepared_transaction_is_neither_dropped_nor_renamed(shared_cluster):
    with session(shared_cluster.nodes[0]) as db:
        db.execute("CREATE DATABASE xa_used")
        with connect(shared_cluster.nodes[1].pg.port, "xa_used") as inside:
            inside.execute("BEGIN; PREPARE TRANSACTION 'a'")
            for text in "DROP DATABASE xa_used (FORCE)", "ALTER DATABASE xa_used RENAME TO b":
                with pytest.raises(psycopg.errors.ObjectInUse, match="is 1 prepared transaction"):
                    db.execute(text)
            inside.execute("ROLLBACK PREPARED 'a'")
        db.execute("DROP DATABASE xa_used")


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_their_number_is_limited(quiet_node):
    with session(quiet_node) as db:
        assert result(db, "SHOW max_prepared_transactions") == [(str(PREPARED_MAX),)]
        for number in range(PREPARED_MAX):
            db.execute(f"BEGIN; PREPARE TRANSACTION '{number}'")
        assert result(db, "BEGIN; PREPARE TRANSACTION 'a'") == "53200"
        db.execute("COMMIT PREPARED '7'")
        db.execute("BEGIN; PREPARE TRANSACTION 'a'")
        assert len(result(db, LISTED)) == PREPARED_MAX
        roll_back_all(db)


@pytest.mark.slow
def test_their_memory_is_limited_and_they_can_still_end(tmp_path):
    prepare = "BEGIN; INSERT INTO t VALUES (repeat('x', 1000000)); PREPARE TRANSACTION '{}'"
    with (
        running_cluster(tmp_path, nodes=1, sql_memory_bytes=32 << 20) as cluster,
        session(cluster.nodes[0]) as db,
    ):
        db.execute("CREATE TABLE t (v text)")
        for number in range(33):
            db.execute(prepare.format(number))
        with pytest.raises(psycopg.errors.OutOfMemory, match="prepared transactions"):
            db.execute(prepare.format("last"))
        db.execute("COMMIT PREPARED '0'")
        db.execute(prepare.format("last"))
