"""VALIDATE CONSTRAINT beside writers and other schema changes."""

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of
from kit.transactions.waiting import blocked, connections, result

PLAIN = "CREATE TABLE p (k int PRIMARY KEY); CREATE TABLE t (k int PRIMARY KEY, v int)"
LAYOUTS = {
    "local": PLAIN,
    "distributed": f"""{PLAIN};
        SELECT create_distributed_table('p', 'k', shard_count => 2);
        SELECT create_distributed_table('t', 'k', colocate_with => 'p')""",
    "partitioned parent": """
        CREATE TABLE p (k int PRIMARY KEY) PARTITION BY RANGE (k);
        CREATE TABLE p1 PARTITION OF p DEFAULT;
        CREATE TABLE t (k int PRIMARY KEY, v int)""",
}
CONSTRAINTS = """
INSERT INTO p VALUES (1), (2), (3);
INSERT INTO t VALUES (1, 1), (9, -1);
ALTER TABLE t ADD CONSTRAINT positive CHECK (v > 0) NOT VALID,
    ADD CONSTRAINT known FOREIGN KEY (v) REFERENCES p NOT VALID;
CREATE TABLE later_child (v int REFERENCES p)
"""
MEND = "DELETE FROM t WHERE k = 9"
VALID = """
SELECT conname::text FROM pg_constraint
WHERE conrelid = 't'::regclass AND conname IN ('known', 'positive') AND convalidated ORDER BY 1
"""


def validate(name):
    return f"ALTER TABLE t VALIDATE CONSTRAINT {name}"


@pytest.fixture(
    params=[it if it == "local" else pytest.param(it, marks=pytest.mark.slow) for it in LAYOUTS]
)
def three(request, shared_cluster):
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(node for node in shared_cluster.nodes if node is not leader)
    with connections(follower, leader, leader) as opened:
        opened[0].execute(LAYOUTS[request.param])
        opened[0].execute(CONSTRAINTS)
        yield opened


def test_neither_side_waits_for_the_other(three):
    a, early, late = three
    a.execute(MEND)
    for db in three:
        db.execute("SET lock_timeout = '5s'")
    early.execute("BEGIN; UPDATE t SET v = 2; DELETE FROM p WHERE k = 3")
    a.execute(f"BEGIN; {validate('positive')}; {validate('known')}")
    assert (result(a, VALID), result(late, VALID)) == ([("known",), ("positive",)], [])

    late.execute("INSERT INTO t VALUES (2, 2); INSERT INTO p VALUES (4)")
    assert result(late, "INSERT INTO t VALUES (3, 0)") == "23514"
    assert result(late, "INSERT INTO t VALUES (3, 7)") == "23503"
    a.execute("COMMIT")
    early.execute("DELETE FROM p WHERE k = 1; COMMIT")
    assert result(late, VALID) == [("known",), ("positive",)]
    assert result(a, "TABLE t ORDER BY k") == [(1, 2), (2, 2)]


def test_only_the_newest_committed_rows_count(three):
    a, writer, _ = three
    writer.execute(f"BEGIN; {MEND}")
    assert [result(a, validate(it)) for it in ("positive", "known")] == ["23514", "23503"]
    a.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t")
    writer.execute("COMMIT")
    a.execute(f"{validate('known')}; SAVEPOINT s; {validate('positive')}; ROLLBACK TO s; COMMIT")
    assert result(a, VALID) == [("known",)]


@pytest.mark.parametrize(
    ("change", "valid"),
    [
        ("ALTER TABLE t ADD w int", [("known",)]),
        (validate("positive"), [("known",), ("positive",)]),
    ],
)
def test_another_change_waits_and_keeps_the_validation(three, change, valid):
    a, b, observer = three
    a.execute(MEND)
    a.execute(f"BEGIN; {validate('known')}")
    finish = blocked(b, change, observer=observer)
    a.execute("COMMIT")
    assert (finish(), result(b, VALID)) == ("ALTER TABLE", valid)


@pytest.mark.parametrize("first", [validate("positive"), "LOCK t"])
def test_a_waiting_validation_holds_no_lock(three, first):
    a, b, observer = three
    a.execute(MEND)
    a.execute(f"BEGIN; {first}")
    finish = blocked(b, validate("known"), observer=observer)
    a.execute("ALTER TABLE t ALTER v SET NOT NULL; COMMIT")
    assert finish() == "ALTER TABLE"
