"""A RETURN or BEGIN ATOMIC body never uses another object that has taken one of its names."""

import pytest
from kit.backups import back_up, restored
from kit.cluster import running_cluster, session
from kit.databases import fresh_database
from psycopg.errors import DependentObjectsStillExist, FeatureNotSupported

FUNCTIONS = """
    CREATE OR REPLACE FUNCTION lookup(wanted int) RETURNS int STABLE
    RETURN (SELECT a FROM t WHERE k = wanted);
    CREATE OR REPLACE FUNCTION store(wanted int) RETURNS int
    BEGIN ATOMIC SELECT 1; UPDATE t SET a = 10 WHERE k = wanted RETURNING 10; END"""
CALLS = ["SELECT lookup(1)", "SELECT store(1)"]


@pytest.fixture
def db(quiet_node):
    with fresh_database(quiet_node.pg.port) as database, database.connect() as db:
        db.execute("CREATE TABLE t (k int PRIMARY KEY, a int, b int)")
        db.execute("INSERT INTO t VALUES (1, 10, 20)")
        db.execute(FUNCTIONS)
        assert results(db) == [10, 10]
        yield db


def results(db):
    return [db.execute(call, prepare=True).fetchone()[0] for call in CALLS]


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE t RENAME TO old; CREATE TABLE t AS SELECT k, b AS a FROM old",
        "CREATE SCHEMA s; ALTER TABLE t SET SCHEMA s; CREATE TABLE t AS SELECT k, b AS a FROM s.t",
        "ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a",
        "ALTER TABLE t DROP a; ALTER TABLE t ADD a int DEFAULT 20",
    ],
)
def test_a_call_fails_until_the_body_is_bound_to_the_new_names(db, change):
    db.execute(change)
    for call in CALLS:
        with pytest.raises(FeatureNotSupported, match="a changed name"):
            db.execute(call)
    db.execute(FUNCTIONS)
    assert results(db) == [20, 10]


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE t RENAME b TO c",
        "ALTER TABLE t ALTER b TYPE text",
        "ALTER TABLE t ALTER k TYPE bigint, ALTER a TYPE smallint",
        "ALTER TABLE t DROP b; ALTER TABLE t ADD b int",
        "ALTER FUNCTION lookup RENAME TO f; SELECT f(1); ALTER FUNCTION f RENAME TO lookup",
        "SELECT create_distributed_table('t', 'k', shard_count => 2)",
    ],
)
def test_other_changes_leave_the_body_as_it_is(db, change):
    db.execute(change)
    assert results(db) == [10, 10]


def test_the_functions_are_dropped_with_their_table(db):
    with pytest.raises(DependentObjectsStillExist, match=r"lookup\(integer\) depends on table t"):
        db.execute("DROP TABLE t")
    db.execute("DROP TABLE t CASCADE")
    assert db.execute("SELECT to_regproc('lookup'), to_regproc('store')").fetchone() == (None, None)


@pytest.mark.parametrize("index", ["u_pkey", "u_a_key"])
def test_a_function_that_names_an_index_is_dropped_with_its_table(db, index):
    db.execute("CREATE TABLE u (k int PRIMARY KEY, a int UNIQUE)")
    db.execute(f"CREATE FUNCTION f() RETURNS bigint RETURN pg_relation_size('{index}')")
    with pytest.raises(DependentObjectsStillExist):
        db.execute("DROP TABLE u")
    db.execute("DROP TABLE u CASCADE")
    assert db.execute("SELECT to_regproc('f')").fetchone() == (None,)


def test_the_values_of_an_insert_never_move_to_other_columns(db):
    db.execute("CREATE PROCEDURE p() BEGIN ATOMIC INSERT INTO t VALUES (2, 3); END")
    db.execute("ALTER TABLE t ADD c int; CALL p(); DELETE FROM t; ALTER TABLE t DROP a")
    with pytest.raises(FeatureNotSupported, match="a changed name"):
        db.execute("CALL p()")


SWAP = "ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a"


@pytest.mark.parametrize(
    ("query", "change"),
    [
        ("SELECT x FROM t", "ALTER TABLE t ADD x int"),
        ("SELECT (SELECT y FROM t) FROM (SELECT 10 AS y) s", "ALTER TABLE t ADD y int"),
        ("SELECT 10 FROM (SELECT 10 AS a) s JOIN t USING (a)", SWAP),
        ("SELECT (t).a FROM t", SWAP),
        ("SELECT a FROM (TABLE t UNION TABLE t) s", SWAP),
        ("SELECT r.a", SWAP),
        ("SELECT a FROM t NATURAL JOIN (SELECT 1 AS k, 2 AS y) s", "ALTER TABLE t ADD y int"),
        ("SELECT 10 FROM t WHERE ROW(t.*) IS NOT NULL", "ALTER TABLE t ADD y int"),
        ("SELECT a FROM (SELECT * FROM t, (SELECT 1, 2) u) s", "ALTER TABLE t ADD y int"),
        ("SELECT q FROM t AS s (p, q)", "ALTER TABLE t DROP k"),
    ],
)
def test_no_column_takes_the_place_of_another_value(db, query, change):
    db.execute(f"CREATE FUNCTION f(x int, r t) RETURNS int RETURN ({query})")
    assert db.execute("SELECT f(10, t) FROM t").fetchone() == (10,)
    db.execute(change)
    with pytest.raises(FeatureNotSupported, match="a changed name"):
        db.execute("SELECT f(10, t) FROM t")


@pytest.mark.slow
def test_a_restored_body_is_bound_to_the_restored_table(tmp_path):
    with running_cluster(tmp_path / "first", nodes=1) as cluster, session(cluster.nodes[0]) as db:
        db.execute("CREATE TABLE t AS SELECT 1 AS k, 10 AS a, 20 AS b")
        db.execute(FUNCTIONS)
        # The table and the function now depend on each other.
        db.execute("ALTER TABLE t ALTER b SET DEFAULT lookup(1)")
        back_up(cluster.nodes[0], tmp_path / "backups")

    with restored(tmp_path / "backups", tmp_path / "new") as copy, session(copy.nodes[0]) as db:
        assert results(db) == [10, 10]
        assert db.execute("INSERT INTO t VALUES (2) RETURNING b").fetchone() == (10,)
        db.execute(SWAP)
        with pytest.raises(FeatureNotSupported, match="a changed name"):
            results(db)
        db.execute("DROP TABLE t CASCADE")
        assert db.execute("SELECT to_regproc('lookup')").fetchone() == (None,)
