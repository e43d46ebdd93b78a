"""Plain reads take no table lock, so a transaction fails where it would lose an update."""

import pytest
from kit.cluster import ROWS_GROUP, leader_of
from kit.waiting import connections, result

LOCKED_UPDATE = "LOCK t; UPDATE t SET v = v + 10"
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
        (LOCKED_UPDATE, "INSERT INTO log VALUES (1); COMMIT"),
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
