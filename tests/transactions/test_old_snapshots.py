"""Transactions whose snapshot is older than a commit: rewrites, constraints and conflicts."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.transactions.waiting import Connection, connections, result

from phantomdb.tools.processes import NodeProcess

LEVELS = ["REPEATABLE READ", "SERIALIZABLE"]
REWRITES = [
    "ALTER TABLE t ALTER v TYPE bigint",
    "ALTER TABLE t ADD r float8 DEFAULT random()",
    "ALTER TABLE t ADD n serial",
]
Pair = list[Connection]


@pytest.fixture
def pair(node: NodeProcess) -> Iterator[Pair]:
    with connections(node, node) as (a, b):
        a.execute("CREATE TABLE t (k int PRIMARY KEY, v int); CREATE TABLE other (n int)")
        a.execute("INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)")
        yield [a, b]


def take_snapshot(db: Connection, level: str = "REPEATABLE READ") -> None:
    db.execute(f"BEGIN ISOLATION LEVEL {level}; SELECT * FROM other")


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("rewrite", REWRITES)
def test_a_rewrite_copies_the_newest_rows(pair: Pair, level: str, rewrite: str) -> None:
    a, b = pair
    take_snapshot(a, level)
    a.execute("INSERT INTO t VALUES (5, 50)")
    b.execute("INSERT INTO t VALUES (4, 40); DELETE FROM t WHERE k = 1")
    b.execute("UPDATE t SET v = 21 WHERE k = 2")
    a.execute(rewrite)
    wanted = [(2, 21), (3, 30), (4, 40), (5, 50)]
    assert result(a, "SELECT k, v FROM t ORDER BY k") == wanted
    assert result(a, "COMMIT") == "COMMIT"
    assert result(b, "SELECT k, v FROM t ORDER BY k") == wanted


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize(
    ("change", "code"),
    [
        ("ALTER TABLE keyless ALTER v SET NOT NULL", "23502"),
        ("ALTER TABLE keyless ADD CHECK (k < 2)", "23514"),
        ("ALTER TABLE keyless ADD PRIMARY KEY (k)", "23505"),
        ("ALTER TABLE keyless ADD FOREIGN KEY (k) REFERENCES t", "23503"),
        ("CREATE UNIQUE INDEX ON keyless (k)", "23505"),
    ],
)
def test_a_new_constraint_is_checked_against_the_newest_rows(
    pair: Pair, level: str, change: str, code: str
) -> None:
    a, b = pair
    a.execute("CREATE TABLE keyless (k int, v int); INSERT INTO keyless VALUES (1, 1)")
    take_snapshot(a, level)
    a.execute("SAVEPOINT s")
    b.execute("INSERT INTO keyless VALUES (9, NULL), (9, NULL)")
    assert result(a, change) == code
    a.execute("ROLLBACK TO s")
    b.execute("DELETE FROM keyless WHERE k = 9")
    a.execute(change)
    # It has seen the table with those rows and without them, which no serial order explains.
    assert result(a, "COMMIT") == ("40001" if level == "SERIALIZABLE" else "COMMIT")


def test_create_table_as_reads_the_snapshot(pair: Pair) -> None:
    a, b = pair
    take_snapshot(a)
    b.execute("DELETE FROM t")
    assert result(a, "CREATE TABLE copied AS SELECT * FROM t") == "SELECT 3"


def test_an_index_of_newer_rows_does_not_change_what_its_builder_sees(pair: Pair) -> None:
    a, b = pair
    take_snapshot(a)
    b.execute("UPDATE t SET v = 11 WHERE k = 1; INSERT INTO t VALUES (4, 40)")
    a.execute("CREATE INDEX ON t (v)")
    assert result(a, "SELECT k FROM t WHERE v = 10") == [(1,)]
    assert result(a, "SELECT k FROM t WHERE v = 40") == []
    a.execute("COMMIT")
    assert result(a, "SELECT k FROM t WHERE v = 40") == [(4,)]


@pytest.mark.slow
def test_a_rewrite_that_has_lost_its_lock_does_not_commit(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        gateway = next(node for node in cluster.nodes if node is not leader)
        with session(gateway) as a, session(gateway) as b:
            a.execute("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 10)")
            a.execute("BEGIN; ALTER TABLE t ALTER v TYPE bigint")
            leader.kill()
            leader_of(cluster, ROWS_GROUP, without=[leader])
            b.execute("INSERT INTO t VALUES (2, 20)")
            assert result(a, "COMMIT") == "40001"
            assert result(b, "SELECT k FROM t ORDER BY k") == [(1,), (2,)]


@pytest.mark.parametrize("change", ["TRUNCATE t", REWRITES[0]])
def test_an_older_snapshot_fails_on_a_table_with_new_storage(pair: Pair, change: str) -> None:
    a, b = pair
    take_snapshot(a)
    a.execute("SAVEPOINT s")
    b.execute(change)
    for text in (
        "SELECT count(*) FROM t",
        "SELECT v FROM t WHERE k = 1",
        "SELECT v FROM t WHERE k = 1 FOR UPDATE",
        "UPDATE t SET v = 0 WHERE k = 1",
        "DELETE FROM t",
        "INSERT INTO other SELECT k FROM t",
    ):
        assert result(a, text) == "40001", text
        a.execute("ROLLBACK TO s")
    a.execute("ALTER TABLE t ADD late int")
    assert result(a, "SELECT count(*) FROM t") == "40001"


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize(
    ("read", "change"),
    [
        ("TABLE listed", "CREATE OR REPLACE VIEW listed AS SELECT k FROM t WHERE k > 1"),
        ("TABLE listed", "ALTER VIEW listed SET (security_invoker)"),
        ("SELECT k FROM t WHERE k = 1", "ALTER POLICY visible ON t USING (k > 1)"),
        ("SELECT k FROM t", "ALTER TABLE t DISABLE ROW LEVEL SECURITY"),
        ("SELECT t::text FROM t", "ALTER TABLE t DROP v"),
        ("SELECT to_json(t) FROM t", "ALTER TABLE t RENAME v TO w"),
        ("SELECT (SELECT json_agg(t)::text FROM t)", "ALTER TABLE t ADD late int"),
    ],
)
def test_a_read_is_not_repeated_under_another_definition(pair: Pair, level, read, change) -> None:
    a, b = pair
    b.execute("""
        CREATE VIEW listed AS SELECT k FROM t;
        ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY visible ON t USING (k < 3)
    """)
    take_snapshot(a, level)
    a.execute("SET LOCAL ROLE pg_read_all_data")
    first = result(a, read)
    b.execute("COMMENT ON TABLE t IS 'same'; COMMENT ON VIEW listed IS 'same'")
    b.execute("ALTER TABLE other ADD late int")
    assert result(a, read) == first
    assert result(a, "SELECT n FROM other") == []
    b.execute(change)
    assert result(a, read) == "40001"


def test_an_older_snapshot_reads_tables_that_kept_their_storage(pair: Pair) -> None:
    a, b = pair
    take_snapshot(a)
    b.execute("ALTER TABLE t ADD late int DEFAULT 7; CREATE INDEX ON t (v); DELETE FROM t")
    b.execute("CREATE TABLE younger (n int); INSERT INTO younger VALUES (1)")
    assert result(a, "SELECT late FROM t WHERE k = 1") == [(7,)]
    assert result(a, "SELECT k FROM t WHERE v = 20") == [(2,)]
    assert result(a, "SELECT * FROM younger") == []
    a.execute("TRUNCATE t; INSERT INTO t VALUES (9, 90)")
    assert result(a, "SELECT k FROM t") == [(9,)]


@pytest.mark.parametrize(
    ("level", "read", "write", "code"),
    [
        ("SERIALIZABLE", "t WHERE k = 4", "INSERT INTO t VALUES (4, 0)", "40001"),
        ("SERIALIZABLE", "t WHERE v = 40", "INSERT INTO t VALUES (5, 40)", "40001"),
        ("SERIALIZABLE", "t", "INSERT INTO t SELECT max(k) + 1, 0 FROM t", "40001"),
        ("SERIALIZABLE", "t WHERE v = 40", "UPDATE t SET v = 40 WHERE k = 1", "40001"),
        # The transaction has not looked for the key.
        ("SERIALIZABLE", "other", "INSERT INTO t VALUES (4, 0)", "23505"),
        # The duplicate is older than the snapshot: a retry would fail too.
        ("SERIALIZABLE", "t", "INSERT INTO t VALUES (1, 0)", "23505"),
        ("SERIALIZABLE", "t", "UPDATE t SET v = 20 WHERE k = 1", "23505"),
        ("REPEATABLE READ", "t WHERE k = 4", "INSERT INTO t VALUES (4, 0)", "23505"),
    ],
)
def test_a_duplicate_is_a_conflict_if_a_serializable_transaction_saw_the_key_free(
    pair: Pair, level: str, read: str, write: str, code: str
) -> None:
    a, b = pair
    a.execute("CREATE UNIQUE INDEX ON t (v)")
    a.execute(f"BEGIN ISOLATION LEVEL {level}; SELECT * FROM {read}")
    b.execute("INSERT INTO t VALUES (4, 40)")
    assert result(a, write) == code


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("deferral", ["", "DEFERRABLE INITIALLY DEFERRED"])
@pytest.mark.parametrize("rows", ["VALUES ({})", "SELECT {} FROM generate_series(1, 1)"])
@pytest.mark.parametrize(("parent", "code"), [(1, "40001"), (9, "23503")])
def test_a_missing_parent_is_a_conflict_if_the_snapshot_has_it(
    pair: Pair, level: str, deferral: str, rows: str, parent: int, code: str
) -> None:
    a, b = pair
    a.execute(f"CREATE TABLE child (k int REFERENCES t {deferral})")
    take_snapshot(a, level)
    b.execute("DELETE FROM t WHERE k = 1")
    assert result(a, f"INSERT INTO child {rows.format(parent)}; COMMIT") == code


def test_a_new_child_is_a_conflict_for_a_serializable_transaction_that_saw_none(pair: Pair) -> None:
    a, b = pair
    a.execute("CREATE TABLE child (k int REFERENCES t)")
    a.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM child")
    b.execute("INSERT INTO child VALUES (1)")
    assert result(a, "DELETE FROM t WHERE k = 1") == "40001"


def test_a_parent_in_an_index_newer_than_the_snapshot_is_a_conflict(pair: Pair) -> None:
    a, b = pair
    take_snapshot(a)
    b.execute("ALTER TABLE t ADD UNIQUE (v); CREATE TABLE child (v int REFERENCES t (v))")
    assert result(a, "INSERT INTO child SELECT v FROM t") == "40001"


@pytest.mark.slow
def test_a_changed_row_that_is_not_cached_cannot_be_locked(tmp_path: Path) -> None:
    with (
        running_cluster(tmp_path, nodes=1, memory_bytes=16 << 20) as cluster,
        connections(*cluster.nodes * 2) as (a, b),
    ):
        a.execute("CREATE TABLE t (k int PRIMARY KEY, v int); CREATE TABLE other (k text, v text)")
        a.execute("ALTER TABLE other ADD PRIMARY KEY (k)")
        a.execute("INSERT INTO t SELECT generate_series(1, 3000), 1")
        take_snapshot(a)
        b.execute("UPDATE t SET v = 0 WHERE k = 1000; DELETE FROM t WHERE k = 2000")
        # More than the node's memory, so that the rows of `t` are flushed.
        fill = "INSERT INTO other SELECT random(), repeat('x', 10000) FROM generate_series(1, 100)"
        for _ in range(24):
            b.execute(fill)
        a.execute("SAVEPOINT s")
        for key, wanted in [(1000, "40001"), (2000, "40001"), (1, [(1,)])]:
            assert result(a, f"SELECT v FROM t WHERE k = {key} FOR UPDATE") == wanted
            a.execute("ROLLBACK TO s")
