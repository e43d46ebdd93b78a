"""A RETURN or BEGIN ATOMIC body never uses another object that has taken one of its names."""

import subprocess

import pytest
from kit.backup.backups import back_up, restored
from kit.cluster.nodes import STATEMENT_S, running_cluster, session
from kit.sql.databases import Database, fresh_database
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
    db.execute("ALTER TABLE t ADD c int; CALL p()")
    with pytest.raises(DependentObjectsStillExist):
        db.execute("ALTER TABLE t DROP a")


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
        ("SELECT q FROM t AS s (p, q)", "ALTER TABLE t DROP k CASCADE"),
        ("SELECT x FROM v", "CREATE OR REPLACE VIEW v AS SELECT a, b AS x FROM t"),
        ("SELECT x FROM all_rows()", "ALTER TABLE t ADD x int"),
        ("SELECT x FROM json_populate_record(NULL::t, '{}')", "ALTER TABLE t ADD x int"),
        ("SELECT f.x FROM (t CROSS JOIN (SELECT 1) s) f", "ALTER TABLE t ADD x int"),
        ("SELECT 10 AS y FROM t GROUP BY y", "ALTER TABLE t ADD y int"),
        ("SELECT 10 FROM t y WHERE to_json(y) IS NOT NULL", "ALTER TABLE t ADD y int"),
        ("SELECT n FROM (t CROSS JOIN (SELECT 10) s) j (k, a, b, n)", "ALTER TABLE t ADD y int"),
        ("SELECT 10 * n FROM all_rows() WITH ORDINALITY j (k, a, b, n)", "ALTER TABLE t ADD y int"),
    ],
)
def test_no_column_takes_the_place_of_another_value(db, query, change):
    db.execute("CREATE VIEW v AS SELECT a FROM t")
    db.execute("CREATE FUNCTION all_rows() RETURNS SETOF t LANGUAGE sql AS 'TABLE t'")
    db.execute(f"CREATE FUNCTION f(x int, r t) RETURNS int RETURN ({query})")
    assert db.execute("SELECT f(10, t) FROM t").fetchone() == (10,)
    db.execute(change)
    with pytest.raises(FeatureNotSupported, match="a changed name"):
        db.execute("SELECT f(10, t) FROM t")


OBJECTS = """
    CREATE TYPE mood AS ENUM ('sad', 'glad');
    CREATE TYPE pair AS (m mood, n int);
    CREATE DOMAIN positive AS int CHECK (VALUE > 0);
    CREATE SCHEMA s;
    CREATE TYPE place AS (relation regclass);
    CREATE INDEX i ON t (a);
    ALTER TABLE t ADD m mood DEFAULT 'sad', ADD CONSTRAINT once UNIQUE (a)"""
NEW_LABEL = "ALTER TYPE mood RENAME VALUE 'sad' TO 'old'; ALTER TYPE mood ADD VALUE 'sad'"
NEW_TYPE = "ALTER TYPE mood RENAME TO old; CREATE TYPE mood AS ENUM ()"
NEW_TABLE = "ALTER TABLE t RENAME TO old; CREATE TABLE t (a int)"
UPSERT = "INSERT INTO t VALUES (2, 10) ON CONFLICT ON CONSTRAINT once DO NOTHING RETURNING k"


@pytest.mark.parametrize(
    ("statement", "change"),
    [
        ("SELECT k FROM t WHERE m = 'sad'", NEW_LABEL),
        ("SELECT k FROM t WHERE m = ANY ('{ glad, sad }')", NEW_LABEL),
        ("SELECT '(sad,1)'::pair::text", NEW_LABEL),
        ("SELECT enum_range(NULL::mood)", NEW_TYPE),
        ("SELECT 'mood'::regtype", NEW_TYPE),
        ("SELECT 1::positive", "ALTER DOMAIN positive RENAME TO old; CREATE DOMAIN positive int"),
        ("SELECT '{t}'::regclass[]", NEW_TABLE),
        ("SELECT '(t)'::place::text", NEW_TABLE),
        ("SELECT a FROM json_populate_record(NULL::t, '{}')", NEW_TABLE),
        ("SELECT 's'::regnamespace", "ALTER SCHEMA s RENAME TO old; CREATE SCHEMA s"),
        ("SELECT 'lookup'::regproc", f"ALTER FUNCTION lookup RENAME TO old; {FUNCTIONS}"),
        ("SELECT 'i'::regclass", "ALTER INDEX i RENAME TO old; CREATE INDEX i ON t (b)"),
        ("SELECT 'i'::regclass", "DROP INDEX i; CREATE TABLE i ()"),
        (UPSERT, "ALTER TABLE t DROP CONSTRAINT once, ADD CONSTRAINT once UNIQUE (b)"),
    ],
)
def test_no_object_takes_the_place_of_another(db, statement, change):
    db.execute(OBJECTS)
    db.execute(f"CREATE FUNCTION f() RETURNS text BEGIN ATOMIC {statement}; END")
    db.execute("ALTER TYPE mood ADD VALUE 'calm' BEFORE 'sad'; ALTER TABLE t ALTER b TYPE text")
    db.execute("SELECT f()", prepare=True)
    db.execute(change)
    with pytest.raises(FeatureNotSupported, match="a changed name"):
        db.execute("SELECT f()", prepare=True)


@pytest.mark.parametrize(
    "field",
    ["r.b", "($1).b", "(first_row()).b", "(SELECT b FROM json_populate_record(NULL::t, '{}'))"],
)
def test_a_used_field_keeps_its_type(db, field):
    db.execute("CREATE FUNCTION first_row() RETURNS t LANGUAGE sql AS 'TABLE t'")
    db.execute(f"CREATE FUNCTION f(r t) RETURNS numeric RETURN {field} / 3")
    with pytest.raises(FeatureNotSupported, match="used by a function"):
        db.execute("ALTER TABLE t ALTER b TYPE numeric")


def test_a_view_keeps_the_fields_of_a_row_type(db):
    db.execute("CREATE VIEW v AS SELECT b FROM json_populate_record(NULL::t, '{}')")
    with pytest.raises(FeatureNotSupported, match="renaming a column"):
        db.execute("ALTER TABLE t RENAME b TO c")
    with pytest.raises(DependentObjectsStillExist):
        db.execute("ALTER TABLE t DROP b")


def test_a_body_outlasts_the_rebuild_of_its_index(db):
    db.execute(OBJECTS)
    db.execute(f"CREATE FUNCTION f() RETURNS int BEGIN ATOMIC {UPSERT}; END")
    db.execute("ALTER TABLE t DROP CONSTRAINT once, ADD CONSTRAINT once UNIQUE (a)")
    assert db.execute("SELECT f()").fetchone() == (None,)


def test_a_dump_does_not_bind_an_outdated_body_to_other_columns(db, quiet_node):
    db.execute(SWAP)
    source = Database(quiet_node.pg.port, db.info.dbname)
    dump = subprocess.check_output(["pg_dump", source.url], timeout=STATEMENT_S)
    with fresh_database(quiet_node.pg.port, "copy") as database, database.connect() as copy:
        restore = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", database.url]
        subprocess.run(restore, input=dump, check=True, timeout=STATEMENT_S)
        for call in CALLS:
            with pytest.raises(FeatureNotSupported, match="a changed name"):
                copy.execute(call)
        copy.execute(FUNCTIONS)
        assert results(copy) == [20, 10]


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
