"""The calls that decide a locking cursor's rows have PostgreSQL's effects, or the commit fails."""

import pytest
from kit.databases import fresh_database
from kit.frontend import SYNC, Frontend, bind, execute, parse
from psycopg.errors import FeatureNotSupported

SCHEMA = """
CREATE TABLE t (k int PRIMARY KEY);
INSERT INTO t SELECT generate_series(1, 20);
CREATE TABLE log (k int);
CREATE SEQUENCE s;
CREATE FUNCTION logged(k int) RETURNS int LANGUAGE plpgsql
    AS 'BEGIN INSERT INTO log VALUES (k); RETURN k; END';
CREATE FUNCTION drawn(name text) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN nextval(name); END';
CREATE FUNCTION passes(k int) RETURNS bool LANGUAGE plpgsql
    AS 'BEGIN PERFORM random() FROM t; RETURN true; END'
"""
EFFECTS = "WITH gone AS (DELETE FROM log RETURNING k) SELECT array_agg(k ORDER BY k) FROM gone"
LOGGED = "SELECT k FROM t WHERE logged(k) < 16 FOR UPDATE"
LOOP = "DO $$ DECLARE r record; BEGIN FOR r IN {} LOOP {} END LOOP; END $$"


def declared(query, steps):
    return f"BEGIN; DECLARE c CURSOR FOR {query}; {steps}; COMMIT"


SAME = [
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
    declared("SELECT k FROM t WHERE pg_try_advisory_xact_lock(k) FOR UPDATE", "FETCH c"),
    declared(f"SELECT * FROM ({LOGGED}) a JOIN t USING (k)", "FETCH c"),
    LOOP.format(LOGGED, "EXIT;"),
    f"DO $$ DECLARE c CURSOR FOR {LOGGED}; BEGIN OPEN c; MOVE c; END $$",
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


@pytest.mark.parametrize(("rows", "sqlstate"), [(2, "0A000"), (16, "")])
def test_a_portal_with_a_fetch_size_must_reach_its_end_too(databases, rows, sqlstate):
    with Frontend.connect(databases[1].port, database=databases[1].name) as db:
        db.query("BEGIN")
        db.send(parse(LOGGED), bind(portal="c"), execute("c", rows), SYNC)
        assert not db.answer().errors
        db.query("DELETE FROM log")
        assert db.query("COMMIT").sqlstate == sqlstate
