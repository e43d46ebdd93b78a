"""Plain reads take no table lock, so a transaction fails where it would see an exclusive change."""

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of
from kit.transactions.waiting import connections, result

LOCKED_UPDATE = "LOCK t; UPDATE t SET v = v + 10"
READ_AND_LOG = "BEGIN; SELECT max(v) FROM t; INSERT INTO log VALUES (100)"
LOG = "INSERT INTO log VALUES (0)"
WRITE_BACK = "UPDATE t SET v = 101 WHERE k = 1; COMMIT"


@pytest.fixture(params=["local", "distributed"])
def sessions(request, shared_cluster):
    """Give a session at a follower, and one at the leader."""
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(node for node in shared_cluster.nodes if node is not leader)
    with connections(follower, leader) as (own, other):
        own.execute("CREATE TABLE t (k int PRIMARY KEY, v int); CREATE TABLE log (v int)")
        if request.param == "distributed":
            own.execute("SELECT create_distributed_table('t', 'k', shard_count => 2)")
        own.execute("INSERT INTO t SELECT generate_series(1, 8), 100")
        yield own, other


def outcome(db, statements):
    """Run statements, and return the result of the last or the first error."""
    for statement in statements.split("; "):
        if (last := result(db, statement)) == "40001":
            db.execute("ROLLBACK")
            break
    return last


@pytest.mark.parametrize("reads_first", [True, False])
def test_writing_back_over_an_exclusive_change_fails(sessions, reads_first):
    own, other = sessions
    for change in (
        LOCKED_UPDATE,
        "ALTER TABLE t ALTER v TYPE int USING v * 2",
        "ALTER TABLE t ADD unit text; UPDATE t SET v = v * 2",
        "ALTER TABLE t DROP v; ALTER TABLE t ADD v int DEFAULT 500",
        "ALTER TABLE t ADD UNIQUE (k, v); UPDATE t SET v = v * 2",
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY; UPDATE t SET v = v * 2",
        "TRUNCATE t",
        "ALTER TABLE t RENAME TO former; CREATE TABLE t AS SELECT 1 k, 7 v",
    ):
        steps = [(own, "BEGIN; SELECT v FROM t WHERE k = 1"), (other, f"BEGIN; {change}")]
        for db, statements in steps if reads_first else reversed(steps):
            db.execute(statements)
        changed = result(other, "SELECT v FROM t WHERE k = 1")
        other.execute("COMMIT")
        assert outcome(own, WRITE_BACK) == "40001", change
        assert result(own, "SELECT v FROM t WHERE k = 1") == changed
        assert outcome(own, f"BEGIN; SELECT v FROM t; {WRITE_BACK}") == "COMMIT", change


def test_the_lock_also_guards_the_other_writes_of_its_holder(sessions):
    own, other = sessions
    own.execute("BEGIN; SELECT FROM log")
    other.execute("BEGIN; LOCK log; UPDATE t SET v = 0; COMMIT")
    assert outcome(own, WRITE_BACK) == "40001"


def test_transactions_that_could_have_taken_turns_commit(sessions):
    own, other = sessions
    for change, rest in (
        (LOCKED_UPDATE, "SELECT v FROM log; COMMIT"),
        ("TRUNCATE t", "INSERT INTO log VALUES (1); COMMIT"),
        ("INSERT INTO t VALUES (1, 100)", WRITE_BACK),
        ("LOCK t", WRITE_BACK),
        ("SAVEPOINT s; LOCK t; ROLLBACK TO s; UPDATE t SET v = 0", WRITE_BACK),
        ("CREATE INDEX ON t (v); COMMENT ON TABLE t IS 'new'; UPDATE t SET v = 0", WRITE_BACK),
        ("LOCK t IN EXCLUSIVE MODE; UPDATE t SET v = 0", WRITE_BACK),
        ("LOCK log; UPDATE t SET v = 0", WRITE_BACK),
        ("ALTER TABLE t ALTER v TYPE bigint", WRITE_BACK),
        ("ALTER TABLE t ADD r float DEFAULT random()", WRITE_BACK),
        ("SELECT", f"TRUNCATE t; {LOCKED_UPDATE}; {WRITE_BACK}"),
    ):
        own.execute("BEGIN; SELECT v FROM t")
        other.execute(f"BEGIN; {change}; COMMIT")
        assert outcome(own, rest) == "COMMIT", change


@pytest.mark.parametrize("end", ["COMMIT", "PREPARE TRANSACTION 'outdated'"])
def test_an_outdated_value_is_written_nowhere(sessions, end):
    own, other = sessions
    updates = [f"UPDATE t SET v = 101 WHERE k = {k}" for k in range(2, 6)]
    for write in *updates, "INSERT INTO log VALUES (100)", "UPDATE t SET v = 101":
        own.execute("BEGIN; SELECT max(v) FROM t")
        other.execute(f"BEGIN; {LOCKED_UPDATE} WHERE k = 1; COMMIT")
        assert outcome(own, f"{write}; {end}") == "40001", write


@pytest.mark.parametrize("change", ["LOCK t", "TRUNCATE t"])
def test_rows_that_were_never_seen_are_not_truncated(sessions, change):
    own, other = sessions
    own.execute("BEGIN; SELECT count(*) FROM t")
    other.execute(f"BEGIN; {change}; INSERT INTO t VALUES (9, 9); COMMIT")
    assert outcome(own, "TRUNCATE t; COMMIT") == "40001"


@pytest.mark.parametrize("lock", ["LOCK t", "ALTER TABLE t ADD unit text"])
def test_a_commit_gives_way_to_an_open_holder(sessions, lock):
    own, other = sessions
    other.execute(f"BEGIN; {lock}; UPDATE t SET v = 110; SELECT FROM log")
    assert outcome(own, f"{READ_AND_LOG}; COMMIT") == "40001"
    other.execute("SET LOCAL lock_timeout = '10s'; LOCK log; ROLLBACK")
    assert outcome(own, f"{READ_AND_LOG}; COMMIT") == "COMMIT"


@pytest.mark.parametrize("commits_first", [True, False])
def test_a_migration_that_writes_only_its_history_fails_no_reader(sessions, commits_first):
    own, other = sessions
    own.execute(READ_AND_LOG)
    other.execute("BEGIN; ALTER TABLE t ADD unit text; INSERT INTO log VALUES (0)")
    for db in (own, other) if commits_first else (other, own):
        assert outcome(db, "COMMIT") == "COMMIT"


def test_a_reader_may_add_to_a_table_that_a_migration_has_written(sessions):
    own, other = sessions
    own.execute("BEGIN; SELECT k FROM t")
    other.execute(f"BEGIN; ALTER TABLE t ADD unit text; {LOG}; COMMIT")
    assert outcome(own, f"{LOG}; COMMIT") == "COMMIT"


@pytest.mark.parametrize("sessions", ["distributed"], indirect=True)
def test_the_reads_of_a_write_in_another_group_are_checked(sessions):
    own, other = sessions
    own.execute("BEGIN; UPDATE t SET v = (SELECT max(v) FROM log) WHERE k = 1")
    other.execute("BEGIN; LOCK log; INSERT INTO log VALUES (1); COMMIT")
    assert outcome(own, "COMMIT") == "40001"


@pytest.mark.parametrize("sessions", ["distributed"], indirect=True)
def test_a_mark_outlasts_its_shards(sessions):
    own, other = sessions
    own.execute("BEGIN; SELECT v FROM t")
    other.execute(f"BEGIN; {LOCKED_UPDATE}; COMMIT")
    other.execute("SELECT alter_distributed_table('t', shard_count => 3)")
    assert outcome(own, WRITE_BACK) == "40001"


def test_a_commit_passes_weaker_changes(sessions):
    own, other = sessions
    own.execute("SET lock_timeout = '10s'")
    other.execute("""
        BEGIN; CREATE INDEX ON t (v); GRANT SELECT (v) ON t TO public; COMMENT ON COLUMN t.v IS 'v';
        SAVEPOINT s; ALTER TABLE t ADD unit text; DELETE FROM t; ROLLBACK TO s; DELETE FROM t""")
    assert outcome(own, "BEGIN; SELECT FROM t; INSERT INTO log VALUES (1); COMMIT") == "COMMIT"
    other.execute("COMMIT")


def test_a_prepared_transaction_keeps_the_tables_that_it_has_read(sessions):
    own, other = sessions
    own.execute("BEGIN; SELECT FROM t; INSERT INTO log VALUES (1); PREPARE TRANSACTION 'reader'")
    other.execute("BEGIN")
    refusal = result(other, "LOCK t NOWAIT")
    other.execute("ROLLBACK")
    own.execute("COMMIT PREPARED 'reader'")
    assert refusal == "55P03"


def test_a_group_that_was_only_read_frees_its_table(sessions):
    own, other = sessions
    assert outcome(own, f"BEGIN; SELECT FROM log; {WRITE_BACK}") == "COMMIT"
    other.execute("BEGIN; SET LOCAL lock_timeout = '10s'; LOCK log; COMMIT")


def test_an_exchanged_partition_is_not_overwritten(sessions):
    own, other = sessions
    own.execute("""
        CREATE TABLE p (v int) PARTITION BY LIST (v); CREATE TABLE p1 PARTITION OF p DEFAULT;
        INSERT INTO p VALUES (100); CREATE TABLE p2 AS SELECT 110 v""")
    own.execute("BEGIN; SELECT v FROM p")
    other.execute("ALTER TABLE p DETACH PARTITION p1; ALTER TABLE p ATTACH PARTITION p2 DEFAULT")
    assert outcome(own, "UPDATE p SET v = 101; COMMIT") == "40001"


def test_a_write_of_a_partition_counts_for_its_altered_parent(sessions):
    own, other = sessions
    own.execute("""
        CREATE TABLE p (v int) PARTITION BY LIST (v); CREATE TABLE p1 PARTITION OF p DEFAULT;
        INSERT INTO p VALUES (100)""")
    own.execute("BEGIN; SELECT v FROM p")
    other.execute("CREATE TABLE p2 PARTITION OF p FOR VALUES IN (0); UPDATE p1 SET v = 110")
    assert outcome(own, "UPDATE p SET v = 101; COMMIT") == "40001"


def test_values_from_before_and_after_a_restart_are_not_stored_together(sessions):
    own, other = sessions
    insert = "INSERT INTO t VALUES (nextval('s'))"
    own.execute("CREATE SEQUENCE s START 100")
    own.execute(f"BEGIN; {insert}")
    other.execute("ALTER SEQUENCE s RESTART 200")
    assert outcome(own, f"{insert}; COMMIT") == "40001"
    assert outcome(own, f"BEGIN; {insert}; {insert}; COMMIT") == "COMMIT"


OBJECTS = """
CREATE VIEW listed AS SELECT k FROM t; CREATE SEQUENCE s;
CREATE MATERIALIZED VIEW m AS SELECT k FROM t; CREATE UNIQUE INDEX ON m (k);
CREATE TABLE p (v int) PARTITION BY LIST (v); CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1);
CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2); CREATE TABLE p3 PARTITION OF p FOR VALUES IN (3);
CREATE TABLE parent (v int); CREATE TABLE child () INHERITS (parent)
"""


def read_again(sessions, read, change):
    """Return the outcome of a transaction with a change between two equal reads."""
    own, other = sessions
    own.execute(f"BEGIN; {read}")
    other.execute(change)
    return outcome(own, f"{read}; COMMIT")


def test_a_read_is_not_repeated_after_a_schema_change(sessions):
    sessions[0].execute(OBJECTS)
    for read, change in (
        ("TABLE listed", "CREATE OR REPLACE VIEW listed AS SELECT k FROM t WHERE k > 1"),
        ("TABLE listed", "DROP VIEW listed; CREATE VIEW listed AS SELECT k FROM t"),
        ("TABLE m", "REFRESH MATERIALIZED VIEW m"),
        ("TABLE t", "ALTER TABLE t ADD late int"),
        ("TABLE t", "ALTER TABLE t RENAME late TO later"),
        ("TABLE t", "ALTER TABLE t DROP later"),
        ("SELECT v FROM t", "ALTER TABLE t ALTER v TYPE int USING v * 2"),
        ("SELECT v FROM t", "ALTER TABLE t ALTER v TYPE bigint"),
        ("SELECT v FROM t", "ALTER TABLE t ENABLE ROW LEVEL SECURITY"),
        ("SELECT count(*) FROM t", "TRUNCATE t"),
        ("TABLE p", "TRUNCATE p1"),
        ("TABLE p", "ALTER TABLE p DETACH PARTITION p3"),
        ("SELECT v FROM p WHERE v = 2", "DROP TABLE p2"),
        ("TABLE parent", "ALTER TABLE child NO INHERIT parent"),
        ("TABLE log", "ALTER TABLE log RENAME TO former; ALTER TABLE child RENAME TO log"),
        ("SELECT nextval('s')", "ALTER SEQUENCE s RESTART"),
        ("SELECT nextval('s')", "DROP SEQUENCE s; CREATE SEQUENCE s"),
    ):
        assert read_again(sessions, read, change) == "40001", change
        assert outcome(sessions[0], f"BEGIN; {read}; {read}; COMMIT") == "COMMIT", change


def test_a_read_is_repeated_after_a_change_that_alters_no_result(sessions):
    sessions[0].execute(OBJECTS)
    for read, change in (
        ("SELECT k, v FROM t", "ALTER TABLE t ADD late float DEFAULT random()"),
        ("SELECT k, v FROM t", "ALTER TABLE t RENAME late TO later"),
        ("SELECT k, v FROM t", "ALTER TABLE t DROP later"),
        ("TABLE t", "CREATE INDEX ON t (v); GRANT SELECT ON t TO public; ANALYZE t"),
        ("TABLE t", "BEGIN; LOCK t; COMMIT; UPDATE t SET v = 0"),
        ("TABLE t", "BEGIN; LOCK log; INSERT INTO log VALUES (1); COMMIT; TRUNCATE log"),
        ("TABLE m", "DELETE FROM t WHERE k = 8; REFRESH MATERIALIZED VIEW CONCURRENTLY m"),
        ("SELECT v FROM p WHERE v = 1", "TRUNCATE p2; DROP TABLE p3"),
        ("TABLE p", "CREATE TABLE p4 (v int); ALTER TABLE p ATTACH PARTITION p4 FOR VALUES IN (4)"),
        ("SELECT nextval('s')", "ALTER SEQUENCE s OWNED BY log.v"),
    ):
        assert read_again(sessions, read, change) == "COMMIT", change
    own_changes = "TRUNCATE t; TABLE t; ALTER TABLE t DROP v; TABLE t; LOCK t; TABLE t"
    assert outcome(sessions[0], f"BEGIN; TABLE t; {own_changes}; COMMIT") == "COMMIT"


def test_a_new_column_fails_only_a_transaction_that_has_missed_it(sessions):
    own, other = sessions
    natural = "SELECT k FROM t NATURAL JOIN (TABLE log) l"
    merge = "MERGE INTO t USING log ON k = log.late WHEN MATCHED THEN UPDATE SET v = 0"
    own.execute("ALTER TABLE log RENAME v TO late")
    for first, second, expected in (
        ("SELECT count(*) FROM t", "TABLE t", "COMMIT"),
        ("SELECT k FROM t; TABLE log", "UPDATE t SET v = 0 RETURNING *", "COMMIT"),
        ("TABLE t", merge, "COMMIT"),
        ("SELECT k FROM t; SELECT to_jsonb(t) FROM t", "TABLE t", "40001"),
        (natural, natural, "40001"),
    ):
        own.execute(f"BEGIN; {first}")
        other.execute("ALTER TABLE t ADD late int")
        assert outcome(own, f"{second}; COMMIT") == expected, first
        own.execute("ALTER TABLE t DROP late")


@pytest.mark.parametrize("sessions", ["local"], indirect=True)
def test_a_query_that_is_bound_again_has_missed_no_column(sessions):
    own, other = sessions
    # In some rounds the follower has not heard of the column when it first binds the query.
    for number in range(60):
        own.execute("BEGIN; SELECT count(*) FROM t")
        other.execute(f"ALTER TABLE t ADD late{number} int")
        assert outcome(own, f"TABLE t LIMIT {number}; COMMIT") == "COMMIT"


def test_a_reader_goes_on_without_a_partition_that_is_detached_concurrently(sessions):
    own, other = sessions
    own.execute(f"{OBJECTS}; INSERT INTO p VALUES (1), (2), (3)")
    own.execute("BEGIN; TABLE p")
    other.execute("ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY")
    other.execute("DROP TABLE p1")
    assert outcome(own, "SELECT sum(v) FROM p") == [(5,)]
    assert outcome(own, "DELETE FROM p WHERE v = 3; COMMIT") == "COMMIT"

    other.execute("ALTER TABLE p DETACH PARTITION p2 CONCURRENTLY")
    other.execute("ALTER TABLE p ATTACH PARTITION p2 FOR VALUES IN (2)")
    assert read_again(sessions, "TABLE p", "ALTER TABLE p DETACH PARTITION p2") == "40001"


@pytest.mark.parametrize("change", [f"BEGIN; {LOCKED_UPDATE}; COMMIT", "TRUNCATE t"])
def test_a_handler_of_all_errors_does_not_hide_the_conflict(sessions, change):
    sessions[0].execute("""
        CREATE FUNCTION total() RETURNS bigint LANGUAGE plpgsql AS
            'BEGIN RETURN (SELECT sum(v) FROM t); EXCEPTION WHEN others THEN RETURN 0; END'""")
    assert read_again(sessions, "SELECT total()", change) == "40001"


def test_a_handler_of_all_errors_does_not_hide_an_outdated_snapshot(sessions):
    sessions[0].execute("""
        CREATE FUNCTION total() RETURNS bigint LANGUAGE plpgsql AS
            'BEGIN RETURN (SELECT sum(v) FROM t); EXCEPTION WHEN others THEN RETURN 0; END';
        SET default_transaction_isolation = 'repeatable read'""")
    assert read_again(sessions, "SELECT total()", "TRUNCATE t") == "40001"


def test_a_column_counts_as_read_after_any_earlier_query(sessions):
    own, other = sessions
    own.execute("BEGIN; SELECT k FROM t; TABLE t")
    other.execute("ALTER TABLE t DROP v")
    assert outcome(own, "TABLE t") == "40001"


@pytest.mark.parametrize("at_leader", [False, True])
def test_a_read_is_not_repeated_after_the_writes_of_a_holder(sessions, at_leader):
    own, other = reversed(sessions) if at_leader else sessions
    own.execute("""
        INSERT INTO t SELECT generate_series(9, 300), 100; ANALYZE t;
        CREATE FUNCTION total() RETURNS bigint STABLE LANGUAGE plpgsql
            AS 'BEGIN RETURN (SELECT sum(v) FROM t); END'""")
    for read in (
        "SELECT v FROM t WHERE k = 1",
        "SELECT v FROM t WHERE k IN (1, 2, 3)",
        "SELECT v FROM t WHERE k BETWEEN 1 AND 3",
        "SELECT sum(v) FROM t",
        "SELECT total() FROM generate_series(1, 2)",
        "SELECT v FROM t WHERE k = 1 FOR UPDATE",
        "DELETE FROM t WHERE v < 0",
    ):
        assert outcome(own, f"BEGIN; TABLE t; {read}; {read}; COMMIT") == "COMMIT", read
        own.execute("BEGIN; SELECT v FROM t WHERE k = 2")
        other.execute(f"BEGIN; {LOCKED_UPDATE} WHERE k = 1; COMMIT")
        assert outcome(own, f"{read}; ROLLBACK") == "40001", read


@pytest.mark.parametrize("at_leader", [False, True])
@pytest.mark.parametrize(("locked", "written"), [("t", "log"), ("log", "t")])
def test_the_writes_of_a_holder_are_not_read_in_another_table(sessions, at_leader, locked, written):
    own, other = reversed(sessions) if at_leader else sessions
    own.execute("ALTER TABLE log ADD k int PRIMARY KEY; CREATE TABLE apart (v int)")
    write = f"INSERT INTO {written} (k, v) VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET v = 0"
    for lock, rest, expected in (
        ("LOCK {}", "SELECT v FROM {} WHERE k = 1", "40001"),
        ("LOCK {}", "SELECT sum(v) FROM {}", "40001"),
        ("LOCK {}, apart", "SELECT sum(v) FROM {}", "40001"),
        ("TRUNCATE {}", "SELECT sum(v) FROM {}", "40001"),
        ("TRUNCATE {}", "INSERT INTO apart VALUES (1); DELETE FROM {} WHERE v < 0", "40001"),
        ("LOCK {}", "TABLE apart", "COMMIT"),
        ("LOCK apart", "TABLE {}", "COMMIT"),
        ("LOCK {} IN EXCLUSIVE MODE", "TABLE {}", "COMMIT"),
    ):
        own.execute(f"BEGIN; TABLE {locked}")
        other.execute(f"BEGIN; {write}; {lock.format(locked)}; COMMIT")
        assert outcome(own, f"{rest.format(written)}; COMMIT") == expected, (lock, rest)
        assert outcome(own, f"BEGIN; TABLE {locked}; TABLE {written}; COMMIT") == "COMMIT"


def test_the_writes_of_a_holder_include_partitions_and_replaced_tables(sessions):
    own, other = sessions
    own.execute(OBJECTS)
    for first, change, second, expected in (
        ("t", f"{LOCKED_UPDATE}; INSERT INTO p VALUES (1)", "p1", "40001"),
        ("t", f"{LOCKED_UPDATE}; INSERT INTO p1 VALUES (1)", "p", "40001"),
        ("t", f"{LOCKED_UPDATE}; TRUNCATE log", "log", "40001"),
        ("t", f"{LOCKED_UPDATE}; CREATE TABLE copied AS TABLE t", "copied", "40001"),
        ("p1", "INSERT INTO p2 SELECT 2 FROM p1; TRUNCATE p1", "p2", "40001"),
        ("p3", "INSERT INTO p2 SELECT 2 FROM p1; TRUNCATE p1", "p2", "COMMIT"),
        ("m", "INSERT INTO log VALUES (1); REFRESH MATERIALIZED VIEW m", "log", "40001"),
        ("listed", "DELETE FROM log; CREATE OR REPLACE VIEW listed AS SELECT 1 k", "log", "40001"),
        (
            "t",
            "LOCK t; DELETE FROM t WHERE k = 8; REFRESH MATERIALIZED VIEW CONCURRENTLY m",
            "m",
            "40001",
        ),
        ("t", f"{LOCKED_UPDATE}; DROP TABLE p3", "p", "40001"),
        ("t", f"{LOCKED_UPDATE}; ALTER TABLE child NO INHERIT parent", "parent", "40001"),
        ("p", f"{LOG}; CREATE TABLE p4 PARTITION OF p FOR VALUES IN (4)", "p", "COMMIT"),
        ("p", f"{LOG}; ALTER TABLE p ATTACH PARTITION child FOR VALUES IN (5)", "log", "COMMIT"),
    ):
        own.execute(f"BEGIN; TABLE {first}")
        other.execute(f"BEGIN; {change}; COMMIT")
        assert outcome(own, f"TABLE {second}; COMMIT") == expected, change


def test_a_writer_that_adds_a_partition_holds_the_parent_and_its_default(sessions):
    own, other = sessions
    own.execute("""
        CREATE TABLE p (k int) PARTITION BY LIST (k);
        CREATE TABLE rest PARTITION OF p DEFAULT""")
    add = "CREATE TABLE p{0} PARTITION OF p FOR VALUES IN ({0})"
    for key, (first, change, second) in enumerate(
        [
            ("p", f"{LOG}; DELETE FROM p; {add}", "log"),
            ("p", f"{LOG}; {add}; INSERT INTO p{{0}} VALUES ({{0}})", "log"),
            ("rest", f"{LOG}; DELETE FROM rest; {add}", "log"),
            ("rest", f"DELETE FROM rest; {add}", "rest"),
        ]
    ):
        other.execute("INSERT INTO p VALUES (9)")
        own.execute(f"BEGIN; TABLE {first}")
        other.execute(f"BEGIN; {change.format(key)}; COMMIT")
        assert outcome(own, f"TABLE {second}; COMMIT") == "40001", change


def test_a_holder_writes_only_the_materialized_views_that_it_refreshes(sessions):
    own, other = sessions
    own.execute("CREATE MATERIALIZED VIEW m AS TABLE t; CREATE UNIQUE INDEX ON m (k)")
    own.execute("DELETE FROM t WHERE k = 1")
    for change, expected in (
        ("LOCK t; REFRESH MATERIALIZED VIEW CONCURRENTLY m", "40001"),
        ("LOCK t; INSERT INTO log SELECT v FROM m", "COMMIT"),
    ):
        own.execute("BEGIN; TABLE t")
        other.execute(f"BEGIN; {change}; COMMIT")
        assert outcome(own, "TABLE m; COMMIT") == expected, change


@pytest.mark.parametrize("sessions", ["distributed"], indirect=True)
def test_a_shard_notices_the_holder_of_a_local_table(sessions):
    read = "SELECT count(*) FROM t JOIN log USING (v) WHERE k = 1"
    change = "BEGIN; LOCK log; INSERT INTO log VALUES (100); COMMIT"
    assert read_again(sessions, read, change) == "40001"


def test_a_reader_passes_an_open_holder_and_a_snapshot_hides_a_committed_one(sessions):
    assert read_again(sessions, "TABLE t", f"BEGIN; {LOCKED_UPDATE}") == "COMMIT"
    sessions[0].execute("SET default_transaction_isolation = 'repeatable read'")
    assert read_again(sessions, "TABLE t", "COMMIT") == "COMMIT"


@pytest.mark.parametrize("change", [f"BEGIN; {LOCKED_UPDATE}; COMMIT", "TRUNCATE t"])
def test_a_rollback_to_a_savepoint_forgets_only_the_reads_after_it(sessions, change):
    own, other = sessions
    for reads, expected in (
        ("TABLE t; SAVEPOINT a; TABLE t; ROLLBACK TO a", "40001"),
        ("SAVEPOINT a; TABLE t; RELEASE a; SAVEPOINT b; ROLLBACK TO b", "40001"),
        ("SAVEPOINT a; TABLE t; ROLLBACK TO a", "COMMIT"),
        ("SAVEPOINT a; SAVEPOINT b; TABLE t; RELEASE b; ROLLBACK TO a", "COMMIT"),
    ):
        other.execute("INSERT INTO t VALUES (1, 100) ON CONFLICT DO NOTHING")
        own.execute(f"BEGIN; {reads}")
        other.execute(change)
        assert outcome(own, "TABLE t; COMMIT") == expected, reads
