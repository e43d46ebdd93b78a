"""Routines and triggers as PostgreSQL's tools show and dump them, and across nodes and backups."""

import subprocess
import threading

import psycopg
import pytest
from kit.backup.backups import back_up, restored
from kit.clients.pg_tools import dump, run
from kit.cluster.nodes import running_cluster
from kit.sql.databases import Database, fresh_database

DEFINITIONS = r"""
CREATE SCHEMA "Shop";
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE "Shop".orders (id int PRIMARY KEY, total numeric, note text, mood mood);
CREATE FUNCTION "Shop".a_large(least_total numeric DEFAULT 100, m mood DEFAULT 'glad')
    RETURNS SETOF "Shop".orders LANGUAGE sql STABLE ROWS 10
    AS $$ SELECT * FROM "Shop".orders WHERE total >= least_total AND mood = m $$;
CREATE FUNCTION halves(n int, OUT low int, OUT high int) LANGUAGE plpgsql IMMUTABLE STRICT
    AS $$ BEGIN low := n / 2; high := n - low; END $$;
CREATE FUNCTION halves(VARIADIC words text[]) RETURNS TABLE (word text) LANGUAGE sql
    SECURITY DEFINER SET search_path = "Shop", pg_temp AS 'SELECT unnest(words)';
CREATE PROCEDURE tidy(INOUT done int) LANGUAGE plpgsql AS $$ BEGIN done := 0; END $$;
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$;
COMMENT ON FUNCTION halves(int) IS 'two parts';
REVOKE EXECUTE ON PROCEDURE tidy FROM PUBLIC;
CREATE TRIGGER stamped BEFORE INSERT OR UPDATE OF note ON "Shop".orders FOR EACH ROW
    WHEN (NEW.mood = 'glad') EXECUTE FUNCTION stamp('it''s', 2);
CREATE TRIGGER logged AFTER DELETE ON "Shop".orders REFERENCING OLD TABLE AS gone
    EXECUTE FUNCTION stamp();
CREATE TRIGGER copied AFTER UPDATE ON "Shop".orders FOR EACH ROW
    WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION stamp();
COMMENT ON TRIGGER logged ON "Shop".orders IS 'is off';
ALTER TABLE "Shop".orders DISABLE TRIGGER logged, ENABLE REPLICA TRIGGER copied;
"""

DEFINED = """
SELECT pg_get_functiondef(oid) FROM pg_proc WHERE oid >= 16384
UNION ALL SELECT pg_get_triggerdef(oid) || tgenabled::text FROM pg_trigger ORDER BY 1
"""


@pytest.fixture
def both(oracle, node):
    """Give PostgreSQL's database and ours, with the same definitions."""
    with fresh_database(oracle) as theirs, fresh_database(node.pg.port) as ours:
        for database in (theirs, ours):
            run(database, "-c", DEFINITIONS)
        yield theirs, ours


@pytest.mark.slow
def test_psql_describes_routines_and_triggers_as_on_postgresql(both):
    theirs, ours = both
    commands = [r"\df", r'\df+ "Shop".*', r"\df+ halves", r"\dft", r"\sf halves(int)", r"\sf tidy"]
    for command in [*commands, r'\d "Shop".orders', r"\dd"]:
        assert run(ours, "-c", command) == run(theirs, "-c", command), command


@pytest.mark.slow
def test_a_dump_is_postgresqls_and_restores(both, node, tmp_path):
    theirs, ours = both
    lines = dump(ours)
    assert lines == dump(theirs)
    subprocess.run(["pg_dump", "-f", tmp_path / "dump.sql", ours.url], check=True)
    with fresh_database(node.pg.port, "copy") as copy:
        run(copy, "-f", str(tmp_path / "dump.sql"))
        assert dump(copy) == lines


@pytest.mark.slow
def test_a_backup_has_routines_and_triggers(tmp_path):
    with running_cluster(tmp_path / "first", nodes=1) as cluster:
        first = Database(cluster.nodes[0].pg.port, "postgres")
        run(first, "-c", DEFINITIONS)
        wanted = run(first, "-c", DEFINED)
        back_up(cluster.nodes[0], tmp_path / "backups")
    with restored(tmp_path / "backups", tmp_path / "second") as cluster:
        assert run(Database(cluster.nodes[0].pg.port, "postgres"), "-c", DEFINED) == wanted
    assert "(8 rows)" in wanted


def test_each_database_has_its_own_routines_and_a_dropped_one_keeps_no_role(node):
    create = "CREATE FUNCTION private() RETURNS int LANGUAGE sql AS 'SELECT 1'"
    with fresh_database(node.pg.port, "one") as one, one.connect() as db:
        db.execute("CREATE ROLE routine_owner")
        with fresh_database(node.pg.port, "two") as two:
            run(two, "-c", create, "-c", "ALTER FUNCTION private OWNER TO routine_owner")
            assert db.execute("SELECT to_regproc('private')").fetchone() == (None,)
            db.execute(create)
            with pytest.raises(psycopg.errors.DependentObjectsStillExist):
                db.execute("DROP ROLE routine_owner")
        db.execute("DROP ROLE routine_owner")


def test_every_node_knows_a_change_once_it_is_acknowledged(shared_cluster):
    nodes = shared_cluster.nodes
    with fresh_database(nodes[0].pg.port) as made:
        sessions = [Database(it.pg.port, made.name).connect() for it in nodes]
        for number in range(6):
            define = f"CREATE OR REPLACE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT {number}'"
            sessions[number % len(nodes)].execute(define)
            shown = "SELECT pg_get_functiondef('f'::regproc)"
            assert all(f"SELECT {number}" in it.execute(shown).fetchone()[0] for it in sessions)
        for session in sessions:
            session.close()


def test_dropping_a_function_waits_for_a_transaction_that_makes_a_trigger_of_it(node):
    with fresh_database(node.pg.port) as made, made.connect() as one, made.connect() as two:
        one.execute(DEFINITIONS + 'DROP TABLE "Shop".orders CASCADE; CREATE TABLE t (k int)')
        one.execute("BEGIN; CREATE TRIGGER late AFTER INSERT ON t EXECUTE FUNCTION stamp()")
        commit = threading.Timer(0.2, one.execute, ["COMMIT"])
        commit.start()
        with pytest.raises(psycopg.errors.DependentObjectsStillExist):
            two.execute("DROP FUNCTION stamp")
        commit.join()


def test_triggers_stay_when_a_table_is_distributed_and_their_function_can_be_replaced(node):
    with fresh_database(node.pg.port) as made, made.connect() as db:
        db.execute(DEFINITIONS)
        before = db.execute(DEFINED).fetchall()
        db.execute("""SELECT create_distributed_table('"Shop".orders', 'id', shard_count => 2)""")
        db.execute(db.execute("SELECT pg_get_functiondef('stamp'::regproc)").fetchone()[0])
        db.execute("""INSERT INTO "Shop".orders VALUES (1), (2), (3)""")
        assert db.execute(DEFINED).fetchall() == before


def test_create_distributed_function_checks_its_arguments(node):
    with fresh_database(node.pg.port) as made, made.connect() as db:
        db.execute(DEFINITIONS + "CREATE TABLE spread (k int PRIMARY KEY)")
        db.execute("SELECT create_distributed_table('spread', 'k', shard_count => 2)")
        db.execute("SELECT create_distributed_function('halves(int)')")
        db.execute("SELECT create_distributed_function('halves(int)', '$1', 'spread')")
        db.execute(
            "SELECT create_distributed_function('tidy(int)', distribution_arg_name := 'done')"
        )
        for arguments, sqlstate in [
            ("'missing(int)'", "42883"),
            ("'lower(text)'", "22023"),
            ("'halves(int)', 'low'", "22023"),
            ("""'halves(int)', 'n', '"Shop".orders'""", "55000"),
        ]:
            with pytest.raises(psycopg.Error) as refused:
                db.execute(f"SELECT create_distributed_function({arguments})")
            assert refused.value.sqlstate == sqlstate, arguments


TYPES = """
CREATE DOMAIN code AS varchar(4) NOT NULL DEFAULT 'none' CHECK (VALUE <> 'bad');
CREATE TYPE pair AS (n numeric(4,1), words text[]);
CREATE FUNCTION twice(n int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT n * 2';
CREATE TABLE t (id int PRIMARY KEY CHECK (twice(id) > 0), c code, p pair, ps pair[]);
CREATE INDEX ON t (twice(id));
COMMENT ON DOMAIN code IS 'short';
INSERT INTO t VALUES (1, DEFAULT, ROW(1.5, '{"a b",c}'), '{"(2,{})",NULL}');
"""


@pytest.mark.slow
def test_a_dump_has_domains_composite_types_and_stored_calls(oracle, node, tmp_path):
    with fresh_database(oracle) as theirs, fresh_database(node.pg.port) as ours:
        for database in (theirs, ours):
            run(database, "-c", TYPES)
        assert dump(ours) == dump(theirs)
        run(ours, "-c", "CREATE VIEW v AS SELECT twice(id), (p).n FROM t")
        subprocess.run(["pg_dump", "-f", tmp_path / "dump.sql", ours.url], check=True)
        with fresh_database(node.pg.port, "copy") as copy:
            run(copy, "-f", str(tmp_path / "dump.sql"))
            assert dump(copy) == dump(ours)
            assert run(copy, "-Atc", "SELECT * FROM v") == "2|1.5\n"


@pytest.mark.slow
@pytest.mark.parametrize("is_distributed", [False, True])
def test_a_new_body_rebuilds_the_indexes_that_call_it(shared_cluster, is_distributed):
    define = "CREATE OR REPLACE FUNCTION f(n int) RETURNS int LANGUAGE sql IMMUTABLE RETURN "
    first, second = (it.pg.port for it in shared_cluster.nodes[:2])
    other = "SELECT id FROM t WHERE k = 1 AND f(id) = %s"
    with fresh_database(first) as made, made.connect() as one:
        one.execute(define + "n + 1; CREATE TABLE t (k int, id int, PRIMARY KEY (k, id))")
        if is_distributed:
            one.execute("SELECT create_distributed_table('t', 'k', shard_count => 2)")
        one.execute("CREATE UNIQUE INDEX i ON t (k, f(id)); COMMENT ON INDEX i IS 'it''s kept'")
        one.execute("CREATE INDEX ON t (id) WHERE f(id) > 2; INSERT INTO t VALUES (1, 1), (1, 2)")
        with Database(second, made.name).connect() as two:
            with pytest.raises(psycopg.errors.UniqueViolation):
                two.execute(define + "n * 0")
            assert one.execute(other, [2]).fetchall() == [(1,)]
            two.execute(define + "n * 10")
            with pytest.raises(psycopg.errors.FeatureNotSupported):
                two.execute("ALTER FUNCTION f STRICT")
        assert one.execute(other, [20]).fetchall() == [(2,)]
        assert one.execute("SELECT obj_description('i'::regclass)").fetchone() == ("it's kept",)
        # An entry that remained would conflict with these rows.
        one.execute("DELETE FROM t; INSERT INTO t VALUES (1, 1), (1, 2)")
