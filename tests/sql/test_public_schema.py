"""A rename to or from `public` changes a schema's OID, so it is refused while that is stored."""

import psycopg
import pytest
from kit.sql.databases import fresh_database

RENAMES = [
    ("public", "ALTER SCHEMA public RENAME TO old"),
    ("other", "DROP SCHEMA public; ALTER SCHEMA other RENAME TO public"),
]
HOLDERS = [
    "CREATE TABLE t (s regnamespace)",
    "CREATE TEMP TABLE t (s regnamespace[])",
    "CREATE DOMAIN d AS regnamespace; CREATE TYPE c AS (d d[]); CREATE TABLE t (c c[])",
    "CREATE MATERIALIZED VIEW m AS SELECT oid::regnamespace FROM pg_namespace",
    "CREATE TABLE t AS SELECT '@'::regnamespace::oid",
    "CREATE TEMP TABLE t AS SELECT ARRAY[1, '@'::regnamespace::oid]",
    "CREATE MATERIALIZED VIEW m AS SELECT oid FROM pg_namespace",
    """CREATE DOMAIN d AS oid; CREATE TYPE c AS (d d[]); CREATE TABLE t (c c);
        INSERT INTO t VALUES (ROW(ARRAY['@'::regnamespace::oid]))""",
    "CREATE VIEW v AS SELECT relname FROM pg_class WHERE relnamespace = '@'::regnamespace",
    "CREATE VIEW v AS SELECT '{@}'::regnamespace[]::text",
    "CREATE VIEW v AS SELECT 1 FROM pg_namespace WHERE oid::regnamespace IN ('@', 'z')",
    "CREATE DOMAIN d AS regnamespace; CREATE VIEW v AS SELECT '@'::d::text",
    "CREATE TABLE t (o oid DEFAULT '@'::regnamespace)",
    "CREATE TABLE t (o oid CHECK (o <> '@'::regnamespace))",
    "CREATE TABLE t (o oid); CREATE INDEX ON t (o) WHERE o = '@'::regnamespace",
    "CREATE TABLE t (o oid); CREATE POLICY p ON t WITH CHECK (o = '@'::regnamespace)",
    """CREATE TABLE t (o oid); CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN END';
        CREATE TRIGGER g AFTER INSERT ON t FOR EACH ROW WHEN (new.o = '@'::regnamespace)
        EXECUTE FUNCTION f()""",
    "CREATE DOMAIN d AS oid DEFAULT '@'::regnamespace",
    "CREATE DOMAIN d AS oid CHECK (VALUE <> '@'::regnamespace)",
    "CREATE FUNCTION f(s regnamespace DEFAULT '@') RETURNS int RETURN 1",
    "CREATE FUNCTION f() RETURNS text RETURN '@'::regnamespace::text",
]


@pytest.fixture
def db(node):
    with fresh_database(node.pg.port) as database, database.connect() as db:
        db.execute("CREATE SCHEMA other; CREATE SCHEMA z; SET search_path = z")
        yield db


@pytest.mark.slow
@pytest.mark.parametrize(("schema", "rename"), RENAMES)
def test_a_rename_is_refused_while_a_regnamespace_may_name_the_schema(db, schema, rename):
    for definition in HOLDERS:
        with db.transaction(force_rollback=True):
            db.execute(definition.replace("@", schema))
            with pytest.raises(psycopg.errors.FeatureNotSupported, match="to or from public"):
                db.execute(rename)


def test_a_refused_rename_changes_nothing_and_needs_no_privilege_on_the_table(db):
    db.execute("CREATE TABLE t AS SELECT 'public'::regnamespace AS s")
    db.execute(f"GRANT CREATE ON DATABASE {db.info.dbname} TO pg_monitor")
    db.execute("ALTER SCHEMA public OWNER TO pg_monitor; SET ROLE pg_monitor")
    with pytest.raises(psycopg.errors.FeatureNotSupported) as caught:
        db.execute("ALTER SCHEMA public RENAME TO old")
    assert caught.value.diag.message_detail == "Its OID would change, and column z.t.s may hold it."
    db.execute("RESET ROLE")
    assert db.execute("TABLE t").fetchall() == [("public",)]


def test_oids_that_the_user_cannot_read_count_as_those_of_the_schema(db):
    db.execute("CREATE TABLE t AS SELECT 1::oid AS o; GRANT USAGE ON SCHEMA z TO pg_monitor")
    db.execute(f"GRANT CREATE ON DATABASE {db.info.dbname} TO pg_monitor")
    db.execute("ALTER SCHEMA public OWNER TO pg_monitor")
    rename = "SET LOCAL ROLE pg_monitor; ALTER SCHEMA public RENAME TO old"
    for change in (
        "GRANT SELECT ON t TO pg_monitor; ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        "ALTER TABLE t DISABLE ROW LEVEL SECURITY",
    ):
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="to or from public"):
            db.execute(rename)
        db.execute(change)
    db.execute(rename)


@pytest.mark.parametrize(("schema", "rename"), RENAMES)
def test_other_uses_of_the_type_and_of_the_number_allow_a_rename(db, schema, rename):
    db.execute(f"""
        CREATE TABLE t (year int DEFAULT 2200 CHECK (year <= 2200), file oid, s regnamespace);
        ALTER TABLE t DROP s;
        INSERT INTO t VALUES (1, lo_create(0));
        CREATE VIEW v AS SELECT oid::regnamespace FROM pg_namespace WHERE oid = 'z'::regnamespace;
        CREATE FUNCTION f() RETURNS oid LANGUAGE sql AS $$ SELECT '{schema}'::regnamespace $$""")
    db.execute(rename)
    assert db.execute("TABLE v").fetchall() == [("z",)]
