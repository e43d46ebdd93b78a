"""The calls that decide a locking cursor's rows have PostgreSQL's effects, or the cursor fails."""

import pytest
from kit.clients.frontend import SYNC, Frontend, bind, execute, parse
from kit.sql.databases import fresh_database
from psycopg.errors import FeatureNotSupported

FILL = "INSERT INTO t SELECT g, 0, g FROM generate_series(1, 20) g"
SCHEMA = f"""
CREATE TABLE t (k int PRIMARY KEY, plain int DEFAULT 0, indexed int);
CREATE INDEX ON t (indexed);
{FILL};
CREATE TABLE log (k int);
CREATE TABLE notes (id serial, k int);
CREATE SEQUENCE s;
CREATE FUNCTION logged(k int) RETURNS int LANGUAGE plpgsql
    AS 'BEGIN INSERT INTO log VALUES (k); RETURN k; END';
CREATE FUNCTION drawn(name text) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN nextval(name); END';
CREATE FUNCTION has_room() RETURNS bool LANGUAGE plpgsql
    AS 'BEGIN RETURN (SELECT count(*) < 5 FROM log); END';
CREATE FUNCTION is_unset(key int) RETURNS bool LANGUAGE plpgsql
    AS 'BEGIN RETURN NOT EXISTS (SELECT FROM t WHERE k = key AND plain <> 0); END';
CREATE FUNCTION is_on() RETURNS bool LANGUAGE plpgsql
    AS $$BEGIN PERFORM FROM notes;
        RETURN current_setting('app.state', true) IS DISTINCT FROM 'off'; END$$;
CREATE TABLE parts (k int PRIMARY KEY) PARTITION BY RANGE (k);
CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (50);
CREATE TABLE high PARTITION OF parts DEFAULT;
CREATE FUNCTION is_absent(key int) RETURNS bool LANGUAGE plpgsql
    AS 'BEGIN RETURN NOT EXISTS (SELECT FROM parts WHERE k = key); END';
CREATE FUNCTION emptied() RETURNS bool LANGUAGE plpgsql AS 'BEGIN TRUNCATE log; RETURN true; END';
CREATE FUNCTION is_unnamed() RETURNS bool LANGUAGE plpgsql AS $$BEGIN
    RETURN (SELECT setting <> 'named' FROM pg_settings WHERE name = 'application_name'); END$$;
CREATE FUNCTION next_of(c refcursor) RETURNS int LANGUAGE plpgsql
    AS 'DECLARE n int; BEGIN FETCH c INTO n; RETURN n; END';
CREATE FUNCTION first_key() RETURNS int LANGUAGE plpgsql AS $$DECLARE
    n int; own CURSOR FOR SELECT min(k) FROM t;
    BEGIN OPEN own; FETCH own INTO n; CLOSE own; RETURN n; END$$;
CREATE FUNCTION passes(k int) RETURNS bool LANGUAGE plpgsql
    AS 'BEGIN PERFORM random() FROM t; RETURN true; END'
"""
EFFECTS = """WITH gone AS (DELETE FROM log RETURNING k),
    reset AS (UPDATE t SET plain = 0 WHERE plain <> 0 RETURNING -k)
    SELECT array_agg(k ORDER BY k) FROM (TABLE gone UNION ALL TABLE reset) changed"""
LOGGED = "SELECT k FROM t WHERE logged(k) < 16 FOR UPDATE"
LOOP = "DO $$ DECLARE r record; BEGIN FOR r IN {} LOOP {} END LOOP; END $$"


def declared(query, steps):
    return f"BEGIN; DECLARE c CURSOR FOR {query}; {steps}; COMMIT"


def looped(condition, body):
    return LOOP.format(f"SELECT k FROM t WHERE {condition} FOR UPDATE", body)


SAME = [
    declared("SELECT logged(k) FROM t WHERE first_key() > 0 FOR UPDATE", "FETCH ALL c"),
    declared(LOGGED, "FETCH 2 c; FETCH ALL c"),
    declared(LOGGED, "FETCH 15 c; FETCH c; CLOSE c"),
    declared(LOGGED, "SAVEPOINT s; MOVE ALL c; RELEASE s; SAVEPOINT s; ROLLBACK TO s"),
    declared(f"{LOGGED} LIMIT 2", "FETCH 2 c"),
    declared("SELECT k FROM t ORDER BY logged(k) FOR UPDATE", "FETCH c"),
    declared("SELECT k FROM t WHERE logged(k) > 0 ORDER BY random() FOR UPDATE", "FETCH c"),
    declared("SELECT logged(k) FROM t WHERE passes(k) FOR UPDATE", "FETCH ALL c"),
    declared("SELECT k FROM t WHERE passes(k) AND random() < 2 FOR UPDATE", "FETCH c"),
    declared("SELECT k FROM t WHERE clock_timestamp() > '2000-01-01' FOR UPDATE", "FETCH c"),
    f"BEGIN; SAVEPOINT s; DECLARE c CURSOR FOR {LOGGED}; FETCH c; ROLLBACK TO s; COMMIT",
    LOOP.format(LOGGED, ""),
    LOOP.format(LOGGED, "BEGIN PERFORM 1 / 0; EXCEPTION WHEN OTHERS THEN END;"),
    LOOP.format(LOGGED, "COMMIT;"),
    declared("SELECT k FROM t WHERE k = 3 AND logged(k) > 0 FOR UPDATE", "FETCH c"),
    declared("SELECT k FROM t WHERE logged(k) > 0 FOR UPDATE", "FETCH 20 c"),
    declared("SELECT passes(k) FROM t WHERE logged(k) > 3 LIMIT 2 FOR UPDATE", "FETCH 2 c"),
    declared("SELECT k FROM t WHERE logged(k) > 3 ORDER BY k LIMIT 1 FOR UPDATE", "FETCH c"),
    declared("SELECT k FROM t WHERE logged(k) > 0 ORDER BY plain FOR UPDATE", "FETCH c"),
    looped("pg_try_advisory_xact_lock(k)", "INSERT INTO log VALUES (r.k); EXIT;"),
    looped("pg_try_advisory_lock(k)", "PERFORM logged(r.k), pg_advisory_unlock(r.k);"),
    looped("logged(k) > 0", "INSERT INTO notes (k) VALUES (r.k);"),
    looped("has_room()", "UPDATE t SET plain = 1 WHERE k = r.k;"),
    looped("has_room()", "INSERT INTO log VALUES (r.k); EXIT;"),
    looped("is_unset(k)", "UPDATE t SET plain = 1 WHERE k = r.k;"),
    looped("is_unset(k) ORDER BY k", "UPDATE t SET plain = 1 WHERE k = r.k;"),
    looped("is_unset(k)", "UPDATE t SET plain = 1 WHERE indexed = r.k + 1; PERFORM logged(r.k);"),
    looped("is_on()", "PERFORM set_config('app.other', 'off', true), logged(r.k);"),
]
REFUSED = [
    declared(LOGGED, "FETCH 2 c"),
    declared(LOGGED, "FETCH 15 c; CLOSE c"),
    declared(LOGGED, "SAVEPOINT s; FETCH c; ROLLBACK TO s; FETCH ALL c"),
    declared(f"{LOGGED} LIMIT 2", "FETCH c"),
    declared("SELECT k FROM t WHERE logged(k) < 0 FOR UPDATE", "CLOSE c"),
    declared("SELECT k FROM t ORDER BY logged(k) FOR UPDATE", "CLOSE c"),
    declared("SELECT k FROM t WHERE nextval('s') > 0 FOR UPDATE", "FETCH c"),
    declared("SELECT k FROM t WHERE drawn('s') > 0 FOR SHARE", "FETCH c"),
    declared("SELECT k FROM t WHERE pg_try_advisory_lock(k) FOR UPDATE", "FETCH c"),
    declared("SELECT k FROM t WHERE logged(k) > 0 ORDER BY k FOR UPDATE", "FETCH c"),
    declared("SELECT k FROM t WHERE logged(k) > 0 ORDER BY indexed FOR UPDATE", "FETCH c"),
    declared("SELECT a.k FROM t a JOIN t USING (k) WHERE logged(t.k) > 0 FOR UPDATE", "FETCH c"),
    declared(f"SELECT * FROM ({LOGGED}) a JOIN t USING (k)", "FETCH c"),
    LOOP.format(LOGGED, "EXIT;"),
    f"DO $$ DECLARE c CURSOR FOR {LOGGED}; BEGIN OPEN c; MOVE c; END $$",
]
INTERLEAVED = [
    "SELECT setseed(0); " + looped("random() < 2", "INSERT INTO log VALUES (random() * 99);"),
    looped("has_room()", "INSERT INTO log VALUES (r.k);"),
    looped("has_room()", "INSERT INTO log VALUES (r.k); COMMIT;"),
    looped("logged(k) > 0", "UPDATE t SET plain = (SELECT count(*) FROM log) WHERE k = r.k;"),
    looped("logged(k) > 0", "DELETE FROM log;"),
    looped("logged(k) > 0", "TRUNCATE log;"),
    looped("is_unset(k - 1)", "UPDATE t SET plain = 1 WHERE k = r.k;"),
    looped("is_unset(k - 1)", "UPDATE t SET plain = 1 WHERE indexed = r.k;"),
    looped("nextval('s') > 0", "INSERT INTO log VALUES (nextval('s'));"),
    looped("drawn('s') > 0", "INSERT INTO log VALUES (currval('s'));"),
    looped("is_on()", "SET LOCAL app.state = 'off'; INSERT INTO log VALUES (r.k);"),
    looped("is_on()", "PERFORM set_config('app.state', 'off', true), logged(r.k);"),
    declared(
        "SELECT k FROM t WHERE has_room() FOR UPDATE",
        "FETCH c; INSERT INTO log SELECT k FROM t; FETCH c",
    ),
    declared("SELECT logged(k) FROM t WHERE has_room() LIMIT 9 FOR UPDATE", "FETCH ALL c"),
    looped("is_absent(k)", "INSERT INTO low VALUES (r.k + 1);"),
    looped("emptied()", "INSERT INTO log VALUES (r.k);"),
    looped("set_config('TimeZone', (k % 12)::text, true) <> ''", "PERFORM logged(r.k);"),
    looped("nextval('s') > 0", "ALTER SEQUENCE s RESTART;"),
    looped("is_unnamed()", "SET LOCAL application_name = 'named';"),
    looped("has_room() AND plain = 0 ORDER BY plain, k", "INSERT INTO log VALUES (r.k);"),
    looped("k IN (SELECT k FROM t WHERE has_room())", "INSERT INTO log VALUES (r.k);"),
]


@pytest.fixture(scope="module")
def databases(oracle, shared_node):
    with fresh_database(oracle) as wanted, fresh_database(shared_node.pg.port) as found:
        for database in wanted, found:
            with database.connect() as db:
                db.execute(SCHEMA)
        yield wanted, found


@pytest.mark.parametrize("script", SAME)
def test_a_cursor_that_commits_has_had_the_effects_of_postgresql(databases, script):
    def effects(database):
        with database.connect() as db:
            # The updates of earlier scripts have changed the order in which PostgreSQL scans.
            db.execute(f"TRUNCATE t; {FILL}")
            db.execute(script)
            return db.execute(EFFECTS).fetchone()

    wanted, found = map(effects, databases)
    assert found == wanted


@pytest.mark.parametrize("script", REFUSED)
def test_a_cursor_that_has_had_further_effects_cannot_commit(databases, script):
    with databases[1].connect() as db:
        with pytest.raises(FeatureNotSupported, match="condition or sort key has side effects"):
            db.execute(script)
        assert db.execute(EFFECTS).fetchone() == (None,)


@pytest.mark.parametrize("script", INTERLEAVED)
def test_a_fetch_fails_if_a_statement_should_have_preceded_one_of_its_calls(databases, script):
    with databases[1].connect() as db:
        with pytest.raises(FeatureNotSupported, match="statements between its fetches"):
            db.execute(script)
        db.execute("ROLLBACK")
        assert db.execute(EFFECTS).fetchone() == (None,)


def test_a_call_cannot_move_another_cursor_ahead(databases):
    query = "SELECT k FROM t WHERE next_of('d') > 0 FOR UPDATE"
    with databases[1].begun() as db, pytest.raises(FeatureNotSupported, match="routine's cursor"):
        db.execute(f"DECLARE d CURSOR FOR SELECT k FROM t; DECLARE c CURSOR FOR {query}; FETCH c")


@pytest.mark.parametrize("choice", ["k = $1 AND {}", "{} ORDER BY k LIMIT $1"])
def test_a_driver_may_fetch_only_the_row_that_it_has_claimed(databases, choice):
    async def claim(db):
        condition = choice.format("pg_try_advisory_lock(k)")
        row = await db.fetchrow(f"SELECT k FROM t WHERE {condition} FOR UPDATE", 1)
        return row["k"], await db.fetchval("SELECT pg_advisory_unlock(2)")

    assert [it.by_asyncpg(claim) for it in databases] == [(1, False)] * 2


@pytest.mark.parametrize(("rows", "sqlstate"), [(2, "0A000"), (16, "")])
def test_a_portal_with_a_fetch_size_must_reach_its_end_too(databases, rows, sqlstate):
    with Frontend.connect(databases[1].port, database=databases[1].name) as db:
        db.query("BEGIN")
        db.send(parse(LOGGED), bind(portal="c"), execute("c", rows), SYNC)
        assert not db.answer().errors
        db.query("DELETE FROM log")
        assert db.query("COMMIT").sqlstate == sqlstate
