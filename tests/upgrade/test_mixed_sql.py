"""SQL that an older node would misread is refused, or runs as before, while one is a member."""

import sys
from contextlib import closing

import psycopg
import pytest
from kit.cluster import running_cluster, session, wait_until
from kit.gauges import metric
from kit.loading import MANY, copy_in, create, lines, totals, totals_of
from kit.steady import settled
from kit.waiting import result
from upgrade import newer_sql

#: Runs a node that lacks some feature bits, while the file in its first argument exists.
START = """
import pathlib, sys
from phantomdb import core
from phantomdb.cli import main
if pathlib.Path(sys.argv.pop(1)).exists() and "n3" in sys.argv:
    core.FEATURES &= ~(67108864 | 3 << 38 | 1 << 44 | 1 << 48 | 15 << 54)
main()
"""
#: Likewise, a node of release level 0.
START_AT_LEVEL_0 = START.replace("67108864 | 3 << 38 | 1 << 44 | 1 << 48 | 15 << 54", "15 << 60")


@pytest.mark.slow
def test_newer_functions_hints_and_foreign_keys_wait_for_the_last_node(tmp_path):
    statements = newer_sql.STATEMENTS + newer_sql.LATER_STATEMENTS
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START, str(is_old), "start")
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[0]) as db:
        first, _, old = cluster.nodes
        settled(lambda: db.execute(newer_sql.OLDER_HINTS))
        newer_sql.set_up(db)
        assert newer_sql.refusals(db, statements) == dict.fromkeys(statements, "55000")
        old.stop()
        is_old.unlink()
        old.start()
        old.wait_ready()
        wait_until(first, "all of it is allowed", lambda: not newer_sql.refusals(db, statements))


@pytest.mark.slow
def test_copy_inserts_batches_while_a_node_lacks_bulk_loads(tmp_path):
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START, str(is_old), "start")
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[0]) as db:
        settled(lambda: create(db, "local"))
        before = metric(cluster.nodes[0], "phantomdb_leader_requests_total")
        assert settled(lambda: copy_in(db, lines(range(MANY)))) == MANY
        assert metric(cluster.nodes[0], "phantomdb_leader_requests_total") >= before + MANY // 500
        assert totals(db) == totals_of(range(MANY))


@pytest.mark.slow
def test_builds_and_moves_write_no_runs_while_a_node_lacks_them(tmp_path):
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START, str(is_old), "start")
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[0]) as db:
        settled(lambda: create(db, "local"))
        settled(lambda: copy_in(db, lines(range(MANY))))
        # A run would be refused with 0A000.
        settled(lambda: db.execute("CREATE UNIQUE INDEX CONCURRENTLY ON t (code)"))
        call = "create_distributed_table_concurrently('t', 'id', shard_count => 2)"
        settled(lambda: db.execute(f"SELECT {call}"))
        assert totals(db) == totals_of(range(MANY))
        assert db.execute("SELECT id FROM t WHERE code = 7").fetchall() == [(7,)]


@pytest.mark.slow
def test_stored_zones_and_enum_positions_wait_for_the_last_node(tmp_path):
    statements = [
        "CREATE INDEX ON t (day_of(at))",
        "ALTER TABLE t ADD m mark DEFAULT '(1,a)'",
        "CREATE FUNCTION f(m mark DEFAULT '(1,a)') RETURNS int LANGUAGE sql AS 'SELECT 1'",
    ]
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START_AT_LEVEL_0, str(is_old), "start")
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[0]) as db:
        first, _, old = cluster.nodes
        set_up = """
            CREATE TYPE grade AS ENUM ('a');
            CREATE TYPE mark AS (n int, grade grade);
            CREATE TYPE pair AS (x int, y int);
            CREATE TABLE t (at timestamptz, p pair DEFAULT '(1,2)');
            CREATE FUNCTION day_of(timestamptz) RETURNS date IMMUTABLE RETURN $1::date;
            SET TimeZone = 'Asia/Tokyo'"""
        settled(lambda: db.execute(set_up))
        assert newer_sql.refusals(db, statements) == dict.fromkeys(statements, "55000")
        old.stop()
        is_old.unlink()
        old.start()
        old.wait_ready()
        wait_until(first, "all of it is allowed", lambda: not newer_sql.refusals(db, statements))


@pytest.mark.slow
def test_newer_views_and_constraints_wait_but_merge_does_not(tmp_path):
    statements = (
        "CREATE VIEW checked AS TABLE t WITH CHECK OPTION",
        "CREATE VIEW guarded WITH (security_barrier) AS TABLE t",
        "ALTER VIEW v SET (security_barrier)",
        "CREATE TRIGGER skip INSTEAD OF INSERT ON v FOR EACH ROW EXECUTE FUNCTION skip()",
        "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION skip()",
        "ALTER TABLE t ADD UNIQUE (id) DEFERRABLE",
        "ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES t, DISABLE TRIGGER ALL",
        "CREATE TABLE tree (id int PRIMARY KEY REFERENCES tree) PARTITION BY HASH (id)",
    )
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START_AT_LEVEL_0, str(is_old), "start")
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[0]) as db:
        schema = """CREATE TABLE t (id int PRIMARY KEY); CREATE VIEW v AS TABLE t;
            CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'"""
        settled(lambda: db.execute(schema))
        assert newer_sql.refusals(db, statements) == dict.fromkeys(statements, "55000")
        db.execute("INSERT INTO v VALUES (1)")
        db.execute("""MERGE INTO t USING generate_series(1, 2) n ON id = n
            WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (n)""")
        assert db.execute("TABLE t").fetchall() == [(2,)]
        updatable = "SELECT is_updatable FROM information_schema.views WHERE table_name = 'v'"
        assert db.execute(updatable).fetchall() == [("YES",)]


@pytest.mark.slow
def test_prepare_transaction_waits_for_the_last_node(tmp_path):
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START_AT_LEVEL_0, str(is_old), "start")
    prepare = "BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'a'"
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[0]) as db:
        first, _, old = cluster.nodes
        settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS t (k int PRIMARY KEY)"))
        assert (result(db, prepare), result(db, "TABLE pg_prepared_xacts")) == ("55000", [])
        old.stop()
        is_old.unlink()
        old.start()
        old.wait_ready()
        wait_until(first, "it is allowed", lambda: result(db, prepare) == "BEGIN")
        db.execute("COMMIT PREPARED 'a'")
        assert result(db, "TABLE t") == [(1,)]


@pytest.mark.slow
def test_a_cursor_locks_its_rows_at_its_start_until_the_last_node_can_check_them(tmp_path):
    def free_rows():
        with db.transaction():
            db.execute("DECLARE c CURSOR FOR TABLE t FOR UPDATE")
            free = other.execute("TABLE t FOR UPDATE SKIP LOCKED").fetchall()
            assert db.execute("FETCH ALL FROM c").fetchall() == [(1,)]
        return free

    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START_AT_LEVEL_0, str(is_old), "start")
    with running_cluster(tmp_path, command=command) as cluster:
        first, second, old = cluster.nodes
        with session(first) as db, session(second) as other:
            settled(lambda: db.execute("CREATE TABLE t (k int PRIMARY KEY)"))
            settled(lambda: db.execute("INSERT INTO t VALUES (1)"))
            settled(lambda: db.execute("DELETE FROM t; INSERT INTO t VALUES (1)"))
            assert settled(free_rows) == []
            old.stop()
            is_old.unlink()
            old.start()
            old.wait_ready()
            wait_until(first, "rows are locked as they are fetched", lambda: settled(free_rows))


@pytest.mark.slow
def test_a_session_of_an_older_node_is_terminated_without_a_wait(tmp_path):
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START_AT_LEVEL_0, str(is_old), "start")
    warnings = []
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[0]) as db:
        db.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        with closing(session(cluster.nodes[2])) as target:
            pid = target.info.backend_pid
            assert result(db, f"SELECT pg_terminate_backend({pid}, 30000)") == [(True,)]
            with pytest.raises(psycopg.OperationalError):
                target.execute("SELECT pg_sleep(30)")
    reason = "because its node runs an older release"
    assert warnings == [f"did not wait for the backend with PID {pid}, {reason}"]
