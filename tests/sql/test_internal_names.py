"""No name that a client can write has the powers of an internal statement or session."""

from contextlib import ExitStack

import pytest
from kit.sql.databases import fresh_database
from kit.sql.sqlfile import assert_same_answers
from kit.transactions.waiting import result

FAMILY = """
    CREATE TABLE parent (id int PRIMARY KEY);
    CREATE TABLE child (parent int REFERENCES parent DEFERRABLE)"""
ORPHAN = "INSERT INTO child VALUES (9)"
#: Turns the OID of a foreign key into that of its row in `pg_constraint`.
CONSTRAINT_BIT = 1 << 29


@pytest.fixture
def ports(oracle, node):
    with ExitStack() as stack:
        yield [stack.enter_context(fresh_database(it)).port for it in (oracle, node.pg.port)]


def test_an_application_name_does_not_change_foreign_keys(ports):
    name = "SET application_name = 'phantomdb region'"
    replica = "SET session_replication_role = replica"
    assert_same_answers(ports, "fresh", [FAMILY, name, ORPHAN, replica, ORPHAN])


def test_a_session_that_applies_changes_chooses_whether_it_checks_foreign_keys(node):
    off = "SET phantom.applied_foreign_keys = off"
    with fresh_database(node.pg.port) as database, database.connect() as db:
        db.execute(FAMILY)
        db.execute("SET session_replication_role = replica; SET phantom.applies_changes = on")
        assert result(db, ORPHAN) == "23503"
        db.execute("SET ROLE pg_monitor")
        assert result(db, off) == "42501"
        db.execute(f"RESET ROLE; {off}; {ORPHAN}")
        db.execute("RESET session_replication_role")
        assert result(db, ORPHAN) == "23503"


def test_a_tables_name_hides_no_rows_from_its_schema_changes(ports):
    table = '"........pg.misplaced........"'
    script = [
        f"CREATE TABLE {table} (a int); INSERT INTO {table} VALUES (1), (2)",
        "CREATE TABLE whole (a int) PARTITION BY RANGE (a)",
        f"ALTER TABLE whole ATTACH PARTITION {table} FOR VALUES FROM (0) TO (2)",
        f"ALTER TABLE whole ATTACH PARTITION {table} FOR VALUES FROM (0) TO (9)",
        "CREATE TABLE parent (id int PRIMARY KEY)",
        f"ALTER TABLE {table} ADD CHECK (a > 1)",
        f"ALTER TABLE {table} ADD FOREIGN KEY (a) REFERENCES parent",
        f"ALTER TABLE {table} ADD PRIMARY KEY (a)",
        "TABLE whole",
    ]
    assert_same_answers(ports, "fresh", script)


@pytest.mark.parametrize("schema", ["pg_constraint", "pg_trigger"])
@pytest.mark.parametrize("form", ["{}", "DO 'BEGIN {}; END'"])
def test_a_client_cannot_name_a_constraint_by_its_oid(node, schema, form):
    with fresh_database(node.pg.port) as database, database.connect() as db:
        db.execute(FAMILY)
        [(oid,)] = db.execute("SELECT oid FROM pg_constraint WHERE contype = 'f'")
        statement = f'SET CONSTRAINTS {schema}."{oid & ~CONSTRAINT_BIT}" IMMEDIATE'
        assert result(db, form.format(statement)) == "3F000"


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE TABLE t (m {})",
        "CREATE TABLE t (m text DEFAULT NULL::{}::text)",
        "CREATE VIEW v AS SELECT enum_range(NULL::{})::text",
        "CREATE FUNCTION f() RETURNS text RETURN enum_range(NULL::{})::text",
        "DO $$ BEGIN CREATE VIEW v AS SELECT enum_range(NULL::{})::text; END $$",
    ],
)
def test_a_client_cannot_name_a_type_by_its_oid(node, statement):
    with fresh_database(node.pg.port) as database, database.connect() as db:
        db.execute("CREATE TYPE mood AS ENUM ('ok')")
        [(oid,)] = result(db, "SELECT 'mood'::regtype::oid")
        assert result(db, statement.format(f'pg_type."{oid}"')) in {"3F000", "42704"}


def test_definitions_that_are_printed_and_bound_again_keep_their_types(ports):
    statements = [
        "CREATE EXTENSION btree_gist; CREATE TYPE mood AS ENUM ('ok', 'bad')",
        "CREATE TABLE t (m mood, r int4range, s int4range)",
        "CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'",
        """CREATE TRIGGER w AFTER UPDATE ON t FOR EACH ROW WHEN (new.m = 'ok')
            EXECUTE FUNCTION pass()""",
        "CREATE POLICY own ON t USING (m = 'ok')",
        "SELECT qual FROM pg_policies",
        "ALTER TABLE t ADD EXCLUDE USING gist ((CASE WHEN m = 'ok' THEN r END) WITH &&, s WITH &&)",
        "ALTER TABLE t ADD CONSTRAINT apart EXCLUDE USING gist (r WITH &&) WHERE (m = 'ok')",
        "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'apart'",
    ]
    assert_same_answers(ports, "fresh", statements)
