"""An owner's function that another role's REFRESH calls cannot change that role's session."""

from contextlib import ExitStack

import pytest
from kit.harness.marks import slow_except
from kit.sql.databases import Database, fresh_database
from kit.sql.sqlfile import assert_same_answers

SESSION = [
    "GRANT CREATE ON SCHEMA public TO analyst",
    "PREPARE nightly AS SELECT 'own text'; LISTEN news; SET work_mem = '5MB'",
    "DECLARE held CURSOR WITH HOLD FOR SELECT 1; CREATE TEMP TABLE scratch (a int)",
    """SET ROLE analyst;
    CREATE TABLE command AS SELECT 'SELECT 1' AS text;
    CREATE FUNCTION work() RETURNS text LANGUAGE plpgsql
        AS 'BEGIN EXECUTE (TABLE public.command); RETURN current_user; END';
    CREATE MATERIALIZED VIEW report AS SELECT work();
    CREATE UNIQUE INDEX ON report (work);
    CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
    CREATE TABLE watched (a int);
    CREATE CONSTRAINT TRIGGER late AFTER INSERT ON watched INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION pass();
    CREATE FUNCTION in_sql() RETURNS void LANGUAGE sql AS 'DEALLOCATE nightly';
    CREATE FUNCTION handled() RETURNS void LANGUAGE plpgsql
        AS 'BEGIN PERFORM 1 / 0; EXCEPTION WHEN OTHERS THEN DEALLOCATE nightly; END';
    CREATE MATERIALIZED VIEW inside AS SELECT 1;
    RESET ROLE""",
]
COMMANDS = [
    "PREPARE other AS SELECT 1",
    "DEALLOCATE nightly",
    "DEALLOCATE ALL",
    "SELECT in_sql()",
    "SELECT handled()",
    "REFRESH MATERIALIZED VIEW inside; DEALLOCATE nightly",
    *(f"DISCARD {it}" for it in ("ALL", "PLANS", "SEQUENCES", "TEMP")),
    "LISTEN other",
    "UNLISTEN news",
    "UNLISTEN *",
    "CLOSE held",
    "CLOSE ALL",
    "DECLARE other CURSOR WITH HOLD FOR SELECT 1",
    "DECLARE other CURSOR FOR SELECT 1",
    "CREATE TEMP TABLE other (a int)",
    "CREATE TABLE pg_temp.other AS SELECT 1",
    "CREATE TEMP VIEW other AS SELECT 1",
    "CREATE TEMP SEQUENCE other",
    "INSERT INTO watched VALUES (1)",
    "SET ROLE analyst",
    "RESET ROLE",
    "RESET SESSION AUTHORIZATION",
    "SELECT set_config('role', 'postgres', false)",
    "SET session_replication_role = replica",
    "SET work_mem = '6MB'",
    "SET search_path = other, public",
    "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
    "RESET ALL",
]
OPERATIONS = {
    "refresh": "REFRESH MATERIALIZED VIEW report",
    "concurrently": "REFRESH MATERIALIZED VIEW CONCURRENTLY report",
    "nested": "DO 'BEGIN REFRESH MATERIALIZED VIEW report; END'",
    "create": """SET LOCAL ROLE analyst; CREATE MATERIALIZED VIEW second AS SELECT work();
        DROP MATERIALIZED VIEW second""",
}
STATE = [
    "EXECUTE nightly",
    "SELECT name FROM pg_prepared_statements",
    "SELECT * FROM pg_listening_channels()",
    "SELECT name FROM pg_cursors",
    "TABLE scratch",
    "SELECT current_user, to_regclass('other'), current_setting('work_mem')",
    "SHOW search_path",
    "SHOW default_transaction_read_only",
]


@pytest.fixture
def ports(oracle, node):
    ports = oracle, node.pg.port
    with ExitStack() as stack:
        for port in ports:
            outside = stack.enter_context(Database(port, "postgres").connect())
            outside.execute("CREATE ROLE analyst")
            stack.callback(outside.execute, "DROP ROLE analyst")
            stack.enter_context(fresh_database(port, "restricted"))
        yield ports


@pytest.mark.parametrize("name", slow_except(OPERATIONS, {"refresh"}))
def test_an_owners_function_leaves_the_session_unchanged(ports, name):
    attempts = [f"UPDATE command SET text = $${it}$$; {OPERATIONS[name]}" for it in COMMANDS]
    afterwards = ["DEALLOCATE nightly; CLOSE held; UNLISTEN news"]
    assert_same_answers(ports, "restricted", [*SESSION, *attempts, *STATE, *afterwards])
