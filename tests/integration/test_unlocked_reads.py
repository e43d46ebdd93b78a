"""Plain reads take no table lock, so a transaction fails where it would lose an update."""

import pytest
from kit.cluster import ROWS_GROUP, leader_of
from kit.waiting import connections, result

LOCKED_UPDATE = "LOCK t; UPDATE t SET v = v + 10"
READ_AND_LOG = "BEGIN; SELECT max(v) FROM t; INSERT INTO log VALUES (100)"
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
        (LOCKED_UPDATE, "SELECT v FROM t; COMMIT"),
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
