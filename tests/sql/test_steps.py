"""The rows that rewrites and refreshes read, and those that the functions they call read."""

import pytest
from kit.sql.databases import fresh_database
from psycopg import errors


@pytest.fixture
def sessions(node):
    with fresh_database(node.pg.port) as made, made.connect() as db, made.connect() as other:
        db.execute("""
            CREATE TABLE sales (id int PRIMARY KEY, n int); INSERT INTO sales VALUES (1, 1);
            CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 1);
            CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM sales;
            CREATE UNIQUE INDEX ON totals (count)
        """)
        yield db, other


def define(db, body, volatility):
    db.execute(
        f"CREATE OR REPLACE FUNCTION f() RETURNS bigint LANGUAGE sql {volatility} AS '{body}'"
    )


FILLS = [
    ("REFRESH MATERIALIZED VIEW totals", "totals"),
    ("REFRESH MATERIALIZED VIEW CONCURRENTLY totals", "totals"),
    ("CREATE MATERIALIZED VIEW made AS SELECT count(*) FROM sales", "made"),
    ("CREATE TABLE made AS SELECT count(*) FROM sales", "made"),
    ("SELECT count(*) INTO made FROM sales", "made"),
]


@pytest.mark.parametrize(("fill", "filled"), FILLS)
def test_a_relation_is_filled_from_the_snapshot(sessions, fill, filled):
    db, other = sessions
    db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE sales")
    other.execute("INSERT INTO sales VALUES (2)")
    db.execute(f"{fill}; COMMIT")
    assert db.execute(f"TABLE {filled}").fetchall() == [(1,)]


@pytest.mark.parametrize("fill", [fill for fill, _ in FILLS])
def test_serializable_checks_the_read_that_fills_a_relation(sessions, fill):
    db, other = sessions
    db.execute(f"BEGIN ISOLATION LEVEL SERIALIZABLE; {fill}")
    other.execute(
        "BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE stock; INSERT INTO sales VALUES (2); COMMIT"
    )
    with pytest.raises(errors.SerializationFailure):
        db.execute("INSERT INTO stock VALUES (2); COMMIT")


@pytest.mark.parametrize("volatility", ["STABLE", "VOLATILE"])
def test_a_rewrite_keeps_new_rows_while_its_function_reads_the_snapshot(sessions, volatility):
    db, other = sessions
    define(db, "SELECT count(*) FROM sales", volatility)
    db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE sales")
    other.execute("INSERT INTO sales VALUES (2); INSERT INTO stock VALUES (2)")
    db.execute("ALTER TABLE stock ALTER n TYPE bigint USING f(); COMMIT")
    assert db.execute("TABLE stock ORDER BY id").fetchall() == [(1, 1), (2, 1)]


@pytest.mark.parametrize(
    ("body", "volatility"),
    [
        ("SELECT count(*) FROM stock", "STABLE"),
        ("UPDATE stock SET n = 7 RETURNING id", "VOLATILE"),
        ("TRUNCATE stock; SELECT 1", "VOLATILE"),
        ("CREATE TEMP TABLE copied AS TABLE stock; SELECT 1", "VOLATILE"),
        ("CREATE MATERIALIZED VIEW copied AS TABLE stock; SELECT 1", "VOLATILE"),
        ("DELETE FROM sales RETURNING id", "VOLATILE"),
    ],
)
def test_a_function_cannot_use_the_table_that_is_rewritten(sessions, body, volatility):
    db, _ = sessions
    db.execute("ALTER TABLE stock ADD FOREIGN KEY (id) REFERENCES sales")
    define(db, body, volatility)
    refusal = errors.ObjectInUse if body.startswith("TRUNCATE") else errors.FeatureNotSupported
    for command in ("ALTER n TYPE bigint USING f()", "ADD m bigint DEFAULT f()"):
        with pytest.raises(refusal, match=r'"stock" (while|because it is being used)'):
            db.execute(f"ALTER TABLE stock {command}")
    assert db.execute("TABLE stock").fetchall() == [(1, 1)]


@pytest.mark.parametrize("volatility", ["STABLE", "VOLATILE"])
def test_a_function_cannot_read_the_view_that_is_refreshed(sessions, volatility):
    db, _ = sessions
    define(db, "SELECT 1", volatility)
    db.execute("CREATE MATERIALIZED VIEW own AS SELECT f()")
    define(db, "SELECT count(*) FROM own", volatility)
    with pytest.raises(errors.FeatureNotSupported, match='uses "own" while'):
        db.execute("REFRESH MATERIALIZED VIEW own")


def test_a_standard_body_that_is_restored_before_its_table_ignores_overloads(sessions):
    db, other = sessions
    db.execute("SET check_function_bodies = off")
    create = "CREATE FUNCTION public.f() RETURNS text RETURN (SELECT lower(v) FROM public.later)"
    with pytest.raises(errors.UndefinedTable):
        db.execute(create)
    db.execute("SELECT set_config('search_path', '', false)")
    db.execute(create)
    other.execute("""
        CREATE TABLE later AS SELECT 'A'::varchar AS v;
        CREATE FUNCTION lower(varchar) RETURNS text RETURN 'overload'
    """)
    assert other.execute("SELECT f()").fetchall() == [("a",)]
