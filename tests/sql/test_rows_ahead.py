"""Rows that are computed ahead of their reader are those of PostgreSQL, or are refused."""

import asyncpg
import pytest
from kit.sql.databases import fresh_database
from psycopg.errors import FeatureNotSupported, NotNullViolation

SCHEMA = """
CREATE TABLE t (k int PRIMARY KEY, v int);
INSERT INTO t SELECT i, i FROM generate_series(1, 5) i;
CREATE TABLE pairs (a text, b int, v int, PRIMARY KEY (a, b));
INSERT INTO pairs SELECT k % 2, k, v FROM t;
CREATE SEQUENCE s;
CREATE TABLE calls (x int8);
CREATE TABLE numbered (id int8 DEFAULT nextval('s'), x int8);
CREATE TABLE own (id int GENERATED ALWAYS AS IDENTITY, x int8);
CREATE TABLE fired (id int8, x int8);
CREATE FUNCTION number() RETURNS trigger LANGUAGE plpgsql
    AS $$ BEGIN NEW.id := nextval('s'); RETURN NEW; END $$;
CREATE TRIGGER number BEFORE INSERT ON fired FOR EACH ROW EXECUTE FUNCTION number();
CREATE FUNCTION drawing() RETURNS SETOF int8 LANGUAGE sql
    AS $$ SELECT nextval('s') FROM generate_series(1, 3) $$;
CREATE FUNCTION drawing_own() RETURNS SETOF int8 LANGUAGE sql
    AS $$ SELECT nextval(pg_get_serial_sequence('own', 'id')) FROM generate_series(1, 3) $$;
CREATE FUNCTION seen() RETURNS int8 LANGUAGE plpgsql
    AS 'BEGIN RETURN (SELECT count(*) FROM calls); END';
CREATE FUNCTION counting() RETURNS SETOF int8 LANGUAGE sql
    AS 'SELECT seen() FROM generate_series(1, 3)';
CREATE FUNCTION reading() RETURNS SETOF int LANGUAGE sql AS 'SELECT k FROM t ORDER BY k';
CREATE FUNCTION locking() RETURNS SETOF int LANGUAGE sql AS 'SELECT k FROM t ORDER BY k FOR UPDATE';
CREATE FUNCTION next_job() RETURNS SETOF int LANGUAGE sql
    AS 'SELECT k FROM t ORDER BY k LIMIT 1 FOR UPDATE SKIP LOCKED';
CREATE FUNCTION logged() RETURNS int8 LANGUAGE plpgsql
    AS 'BEGIN INSERT INTO calls VALUES (1); RETURN 1; END';
CREATE FUNCTION writing() RETURNS SETOF int8 LANGUAGE sql
    AS 'SELECT logged() FROM generate_series(1, 3)';
CREATE FUNCTION listing() RETURNS SETOF int8 LANGUAGE sql AS 'SELECT count(*) FROM calls';
CREATE FUNCTION last_drawn() RETURNS int8 LANGUAGE plpgsql AS $$ BEGIN RETURN currval('s'); END $$;
CREATE FUNCTION setting() RETURNS SETOF text LANGUAGE sql
    AS $$ SELECT set_config('app.n', n::text, true) FROM generate_series(1, 3) n $$;
CREATE MATERIALIZED VIEW drawn AS SELECT nextval('s') AS x;
CREATE FUNCTION reading_drawn() RETURNS SETOF int8 LANGUAGE sql AS 'TABLE drawn';
CREATE DOMAIN required AS int NOT NULL
"""


@pytest.fixture(scope="module")
def databases(oracle, shared_node):
    with fresh_database(oracle) as theirs, fresh_database(shared_node.pg.port) as ours:
        for database in (theirs, ours):
            with database.connect() as db:
                db.execute(SCHEMA)
        yield theirs, ours


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT locking() LIMIT 1",
        "SELECT EXISTS (SELECT locking())",
        "INSERT INTO numbered (x) SELECT drawing()",
        "INSERT INTO fired (x) SELECT drawing()",
        "INSERT INTO own (x) SELECT drawing_own()",
        "INSERT INTO calls SELECT counting()",
        "WITH w AS (INSERT INTO numbered (x) SELECT drawing()) SELECT",
        "UPDATE t SET v = nextval('s') FROM (SELECT drawing() AS x) d WHERE k = x",
        """MERGE INTO numbered USING (SELECT drawing() AS y) d ON false
            WHEN NOT MATCHED THEN INSERT (x) VALUES (y)""",
        "DECLARE c CURSOR FOR SELECT counting()",
        "SELECT writing(), seen()",
        "SELECT drawing(), last_drawn()",
        "SELECT counting() + 1, logged()",
        "SELECT setting(), current_setting('app.n')",
        "SELECT (SELECT nextval('s') + x) FROM (SELECT drawing() x) q",
        "SELECT * FROM (SELECT drawing() x) q, LATERAL (SELECT nextval('s') + x) l",
        "SELECT * FROM (SELECT drawing() x) q JOIN t ON nextval('s') + x > k",
        "SELECT sum(nextval('s') * x) FROM (SELECT drawing() x) q",
        "SELECT DISTINCT nextval('s'), x FROM (SELECT drawing() x) q",
        "SELECT nextval('s'), x FROM (SELECT drawing() x) q ORDER BY 1",
    ],
)
def test_a_set_that_would_run_ahead_is_refused(databases, statement):
    with databases[1].begun() as db, pytest.raises(FeatureNotSupported, match="one row at a time"):
        db.execute(statement)


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT locking()",
        "SELECT next_job() LIMIT 1",
        "SELECT counting() LIMIT 1",
        "SELECT counting(), seen()",
        "SELECT drawing(), seen(), now() > '2000-01-01'",
        "SELECT drawing(), last_drawn() ORDER BY 1",
        "SELECT listing() + 0, logged() FROM t",
        "SELECT generate_series(1, 2), logged() + seen() FROM t ORDER BY 1",
        "SELECT setting()",
        "SELECT reading_drawn() LIMIT 1",
        "SELECT nextval('s'), x FROM (SELECT drawing() x ORDER BY 1) q",
        "INSERT INTO own (x) SELECT drawing() RETURNING x",
        "INSERT INTO numbered (x) SELECT * FROM drawing() RETURNING *",
        "INSERT INTO numbered (x) SELECT drawing() ORDER BY 1 RETURNING *",
        "INSERT INTO numbered (x) SELECT counting() RETURNING *",
        "INSERT INTO t SELECT reading() + 10 RETURNING k",
    ],
)
def test_a_set_that_shares_nothing_with_its_reader_runs(databases, statement):
    def run(database):
        with database.connect() as db, db.transaction(force_rollback=True):
            db.execute("SELECT setval('s', 1)")
            return db.execute(statement).fetchall()

    assert run(databases[1]) == run(databases[0])


@pytest.mark.parametrize("call", ["drawing()", "unnest(ARRAY[nextval('s')])"])
def test_equal_volatile_sets_do_not_share_their_results(databases, call):
    with databases[1].begun() as db, pytest.raises(FeatureNotSupported, match="twice"):
        db.execute(f"SELECT {call}, {call}")


def test_a_polymorphic_variable_of_a_domain_refuses_the_null_of_no_row(databases):
    for database in databases:
        with database.begun() as db, pytest.raises(NotNullViolation):
            db.execute("""
                CREATE FUNCTION head(a anyarray, OUT one anyelement) LANGUAGE plpgsql
                    AS 'BEGIN SELECT x INTO one FROM unnest(a) x; END';
                SELECT head('{}'::required[])""")


@pytest.mark.parametrize("call", ["logged()", "(SELECT logged() WHERE n = 1)"])
def test_a_writer_beside_a_set_runs_once_more(databases, call):
    query = f"SELECT generate_series(1, 3), {call} FROM generate_series(1, 1) n"
    for database in databases:
        with database.connect() as db, db.transaction(force_rollback=True):
            assert len(db.execute(query).fetchall()) == 3
            assert db.execute("SELECT seen()").fetchone() == (4,)


def test_a_row_limit_of_the_protocol_counts_as_a_cursor(databases):
    async def ask(connection):
        assert await connection.fetchval("SELECT reading()") == 1
        assert len(await connection.fetch("SELECT drawing()")) == 3
        with pytest.raises(asyncpg.FeatureNotSupportedError, match="one row at a time"):
            await connection.fetchval("SELECT drawing()")
        with pytest.raises(asyncpg.FeatureNotSupportedError, match="one row at a time"):
            async with connection.transaction():
                await (await connection.cursor("SELECT drawing()")).fetch(1)

    databases[1].by_asyncpg(ask)


@pytest.mark.parametrize("table", ["t", "pairs"])
def test_a_locking_cursor_keeps_the_order_of_its_start(databases, table):
    def run(database):
        with database.connect() as db, database.connect() as other, db.transaction():
            db.execute(f"DECLARE c CURSOR FOR SELECT * FROM {table} ORDER BY v FOR UPDATE")
            other.execute(f"UPDATE {table} SET v = -v WHERE v IN (2, 3, 5)")
            first = db.execute("FETCH 3 c").fetchall()
            changed = db.execute(f"UPDATE {table} SET v = 0 WHERE CURRENT OF c RETURNING *")
            return first, changed.fetchall(), db.execute("FETCH ALL c").fetchall()

    assert run(databases[1]) == run(databases[0])


@pytest.mark.parametrize(
    ("result", "body"),
    [
        ("anyarray", "a[2] := NULL; RETURN a"),
        ("anyarray", "a[2] := nullif(1, 1); RETURN a"),
        ("anyarray", "a[2] := a[7]; RETURN a"),
        ("anyarray", "a[3] := a[1]; RETURN a"),
        ("anyarray", "a[3] := 5; a := a || a; RETURN a[2:4]"),
        ("anyarray", "a := '{1,NULL}'; RETURN a"),
        ("anyarray", "SELECT ARRAY[1, NULL] INTO a; RETURN a"),
        ("anyarray", "RETURN ARRAY[1, NULL]"),
        ("anyarray", "RETURN ARRAY[a[1], NULL]"),
        ("anyarray", "RETURN ARRAY[a[1], a[7]]"),
        ("anyarray", "RETURN array_append(a, a[7])"),
        ("anyarray", "a[3] := 5; RETURN ARRAY(SELECT unnest(a))"),
        ("anyarray", "a[3] := 5; SELECT array_agg(x) INTO a FROM unnest(a) x; RETURN a"),
        ("anyarray", "RETURN NULL"),
        ("anyelement", "RETURN NULL"),
        ("anyelement", "RETURN a[7]"),
        ("anyelement", "RETURN (SELECT x FROM unnest(a) x WHERE false)"),
        ("anyelement", "RETURN CASE WHEN false THEN a[1] ELSE a[7] END"),
        ("anyelement", "RETURN CASE WHEN false THEN a[1] END"),
        ("anyelement", "RETURN nullif(a[1], 1)"),
        ("SETOF anyarray", "RETURN NEXT ARRAY[1, NULL]"),
    ],
)
def test_a_callers_handler_sees_a_null_in_an_array_of_a_domain(databases, result, body):
    def run(database):
        with database.connect() as db, db.transaction(force_rollback=True):
            db.execute(f"""
                CREATE FUNCTION f(a anyarray) RETURNS {result} LANGUAGE plpgsql
                    AS $$ BEGIN {body}; END $$;
                CREATE FUNCTION caller() RETURNS text LANGUAGE plpgsql AS $$
                    BEGIN RETURN f('{{1}}'::required[])::text;
                    EXCEPTION WHEN others THEN RETURN 'caught'; END $$""")
            return db.execute("SELECT caller()").fetchall()

    assert run(databases[1]) == run(databases[0])
