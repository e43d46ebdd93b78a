"""An index stays right while the functions that its own function calls are changed."""

import pytest
from kit.databases import fresh_database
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
    for change in ["RENAME TO other", "VOLATILE", "STRICT"]:
        with pytest.raises(errors.FeatureNotSupported, match="index by_key uses it"):
            db.execute(f"ALTER FUNCTION inner_key {change}")
    with pytest.raises(errors.DependentObjectsStillExist):
        db.execute("DROP FUNCTION inner_key")
