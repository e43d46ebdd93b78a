"""An index stays right while the functions that its own function calls are changed."""

import pytest
from kit.sql.databases import fresh_database
from psycopg import errors

INNER = "FUNCTION inner_key(x {}) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN {}; END'"


@pytest.fixture(params=["local", "distributed"])
def db(node, request):
    with fresh_database(node.pg.port) as made, made.connect() as db:
        db.execute(f"""
            CREATE {INNER.format("bigint", "x * 2")};
            CREATE FUNCTION outer_key(x int) RETURNS int IMMUTABLE LANGUAGE sql
                AS 'SELECT inner_key(x)';
            CREATE TABLE t (id int PRIMARY KEY, n int,
                g int GENERATED ALWAYS AS (outer_key(n)) STORED);
            CREATE INDEX by_key ON t (outer_key(n));
            INSERT INTO t SELECT n, n FROM generate_series(1, 20) n
        """)
        if request.param == "distributed":
            db.execute("SELECT create_distributed_table('t', 'id', shard_count => 2)")
        yield db


def found(db, key):
    query = f"SELECT id FROM t WHERE outer_key(n) = {key}"
    assert "by_key" in str(db.execute(f"EXPLAIN {query}").fetchall())
    return [it for (it,) in db.execute(query)]


def test_replacing_the_inner_function_rebuilds_the_index(db):
    assert found(db, 6) == [3]
    db.execute(f"CREATE OR REPLACE {INNER.format('bigint', 'x * 3')}")
    assert found(db, 6) == [2]
    assert db.execute("INSERT INTO t VALUES (30, 30) RETURNING g").fetchone() == (90,)
    [definition] = db.execute("SELECT pg_get_indexdef('by_key'::regclass)").fetchone()
    assert definition.endswith("(outer_key(n))")


def test_a_later_overload_does_not_change_the_entries(db):
    db.execute(f"CREATE {INNER.format('int', '-x')}")
    assert db.execute("UPDATE t SET n = 50 WHERE outer_key(n) = -3").rowcount == 1
    db.execute("DROP FUNCTION inner_key(int)")
    assert (found(db, 6), found(db, 100)) == ([], [3])


def test_the_index_keeps_the_inner_function(db):
    for change in ["RENAME TO other", "VOLATILE", "STRICT", "SECURITY DEFINER"]:
        with pytest.raises(errors.FeatureNotSupported, match="index by_key uses it"):
            db.execute(f"ALTER FUNCTION inner_key {change}")
    with pytest.raises(errors.DependentObjectsStillExist):
        db.execute("DROP FUNCTION inner_key")
    with pytest.raises(errors.FeatureNotSupported, match="index by_key uses it"):
        db.execute("ALTER SCHEMA public RENAME TO other")


def test_a_new_default_of_the_inner_function_rebuilds_the_index(db):
    times = (
        "CREATE OR REPLACE FUNCTION times(a int8, b int = {}) RETURNS int IMMUTABLE RETURN a * b"
    )
    db.execute(times.format(3))
    db.execute(f"CREATE OR REPLACE {INNER.format('bigint', 'times(x)')}")
    db.execute(times.format(6))
    assert found(db, 6) == [1]


def test_a_writer_whose_path_finds_another_function_is_refused(db):
    db.execute("CREATE SCHEMA other; SET search_path = other, public")
    db.execute(f"CREATE {INNER.format('bigint', '-x')}")
    with pytest.raises(errors.FeatureNotSupported, match="outer_key"):
        db.execute("INSERT INTO t VALUES (30, 30)")


def test_only_writers_need_the_right_to_run_the_inner_function(db):
    db.execute("REVOKE ALL ON FUNCTION inner_key FROM PUBLIC; SET ROLE pg_read_all_data")
    assert db.execute("SELECT count(*) FROM t").fetchone() == (20,)
    db.execute("SET ROLE pg_write_all_data")
    with pytest.raises(errors.InsufficientPrivilege, match="inner_key"):
        db.execute("INSERT INTO t VALUES (30, 30)")
