"""A FOR loop whose body changes a setting has PostgreSQL's rows, or is refused."""

import pytest
from kit.sql.databases import fresh_database
from psycopg.errors import FeatureNotSupported, InsufficientPrivilege

SCHEMA = """
CREATE SCHEMA other;
CREATE SEQUENCE s;
CREATE TYPE mood AS ENUM ('calm');
CREATE TABLE moods AS SELECT generate_series(1, 70) k, 'calm'::mood;
CREATE TABLE t (k int PRIMARY KEY, v int, at timestamptz, name regclass);
INSERT INTO t SELECT i, -i, '2020-01-01 00:00Z', 't' FROM generate_series(1, 70) i;
CREATE TABLE parted (k int) PARTITION BY RANGE (k);
CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (30);
CREATE TABLE high PARTITION OF parted DEFAULT;
INSERT INTO parted SELECT k FROM t;
CREATE TABLE elder AS SELECT k FROM t;
CREATE TABLE heir () INHERITS (elder);
INSERT INTO heir VALUES (71);
CREATE FUNCTION tenant() RETURNS text STABLE LANGUAGE plpgsql
    AS $$ BEGIN RETURN (SELECT current_setting('app.tenant') FROM public.t WHERE k = 1); END $$;
CREATE FUNCTION volatile_tenant() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN tenant(); END';
CREATE FUNCTION tenants() RETURNS SETOF text STABLE LANGUAGE plpgsql
    AS 'BEGIN RETURN QUERY SELECT tenant() FROM t; END';
CREATE FUNCTION sql_tenants() RETURNS SETOF text LANGUAGE sql AS 'SELECT tenant() FROM t';
CREATE PROCEDURE committing() LANGUAGE plpgsql AS 'BEGIN COMMIT; END'
"""
READ = "current_setting('app.tenant')"
TENANT = "SET app.tenant = '2'"
PATH = "SET search_path = other"
ROLE = "SET ROLE pg_read_all_data"
ZONE = "SET timezone = 'America/Lima'"
LOOPS = {
    "static": "BEGIN FOR r IN {query}",
    "dynamic": "BEGIN FOR r IN EXECUTE $q${query}$q$",
    "cursor": "c CURSOR FOR {query}; BEGIN FOR r IN c",
}


@pytest.fixture(scope="module")
def databases(oracle, shared_node):
    with fresh_database(oracle) as theirs, fresh_database(shared_node.pg.port) as ours:
        for database in (theirs, ours):
            with database.connect() as db:
                db.execute(SCHEMA)
        yield theirs, ours


def rows_of_loop(database, query, body, *, loop="static", is_atomic=True):
    """Return the sorted texts of the rows that the body gets. It finds their count in `n`."""
    block = f"""DO $$ DECLARE r record; n int := 0; seen text[] := '{{}}';
        {LOOPS[loop].format(query=query)}
        LOOP n := n + 1; seen := seen || r::text; {body}; END LOOP;
        PERFORM set_config('app.seen', seen::text, false); END $$"""
    with database.connect() as db:
        db.execute("SET app.tenant = '1'; SET timezone = 'UTC'; SELECT setval('s', 1)")
        db.execute(f"BEGIN; {block}; COMMIT" if is_atomic else block)
        return sorted(db.execute("SELECT unnest(current_setting('app.seen')::text[])"))


def assert_same(databases, query, body, **options):
    theirs, ours = (rows_of_loop(it, query, body, **options) for it in databases)
    assert ours == theirs


def assert_refused(databases, query, body, **options):
    """Check that the body changes PostgreSQL's rows, and that it is refused here."""
    theirs, ours = databases
    assert rows_of_loop(theirs, query, body, **options) != rows_of_loop(theirs, query, "NULL")
    with pytest.raises(FeatureNotSupported, match="in a FOR loop whose query depends on it"):
        rows_of_loop(ours, query, body, **options)


@pytest.mark.parametrize("loop", LOOPS)
@pytest.mark.parametrize(
    ("query", "body"),
    [
        (f"SELECT {READ} FROM t", TENANT),
        (f"SELECT {READ} FROM parted", TENANT),
        (f"SELECT k FROM parted WHERE {READ} = '1'", TENANT),
        (f"SELECT k FROM elder WHERE {READ} = '1'", TENANT),
        (f"SELECT k FROM t WHERE k > 0 AND {READ}::int * k = k", TENANT),
        (f"SELECT k FROM t WHERE k <= 10 OR {READ} = '2'", TENANT),
        (f"SELECT {READ} FROM t GROUP BY v", TENANT),
        (f"SELECT k FROM t WHERE (SELECT k > 0 AND {READ}::int * k = k)", TENANT),
        (f"SELECT k FROM t WHERE {READ}::int + random() < 2", TENANT),
        (f"SELECT k::text FROM t UNION ALL SELECT {READ}", TENANT),
        (f"SELECT (SELECT {READ} || k) FROM t", TENANT),
        ("SELECT current_setting('app.tenant' || left('', k)) FROM t", TENANT),
        ("SELECT tenant() FROM t", TENANT),
        ("SELECT sql_tenants()", TENANT),
        ("SELECT at::date FROM t", ZONE),
        ("SELECT name::text FROM t", PATH),
        ("SELECT format('%s', name) FROM t", PATH),
        ("SELECT pg_table_is_visible(name) FROM t", PATH),
        ("SELECT current_schema FROM t", PATH),
        ("SELECT to_regclass('t' || left('', k)) IS NULL FROM t", PATH),
        ("SELECT current_user FROM t", ROLE),
        ("SELECT has_table_privilege(name, 'insert') FROM t", ROLE),
        ("SELECT currval('s') FROM t", "PERFORM nextval('s')"),
    ],
)
def test_a_change_that_later_rows_would_see_is_refused(databases, query, body, loop):
    assert_refused(databases, query, body, loop=loop)


def test_a_qualified_name_depends_on_the_roles_use_of_its_schema(databases):
    theirs, ours = databases
    query = "SELECT to_regclass('other.t' || left('', k)) FROM t"
    for database, error in (theirs, InsufficientPrivilege), (ours, FeatureNotSupported):
        with pytest.raises(error):
            rows_of_loop(database, query, "SET ROLE pg_monitor")


@pytest.mark.parametrize("is_atomic", [True, False])
@pytest.mark.parametrize(
    ("query", "body"),
    [
        ("SELECT nspname FROM pg_namespace WHERE nspname LIKE 'o%' ORDER BY 1", f"{PATH}; {ROLE}"),
        ("SELECT format('%I', tablename) FROM pg_tables WHERE schemaname = 'public'", ROLE),
        ("SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tableowner = user", PATH),
        ("SELECT schema_name FROM information_schema.schemata WHERE schema_name = 'other'", PATH),
        ("SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'", PATH),
        ("SELECT column_name FROM information_schema.columns WHERE table_name = 't'", PATH),
        ("SELECT relnamespace::regnamespace::text FROM pg_class WHERE relname ~ '^low'", PATH),
        ("SELECT obj_description(name, 'pg_class') FROM t", f"{PATH}; {ROLE}"),
        ("SELECT name FROM t", PATH),
        ("SELECT k, mood::text FROM moods WHERE mood = 'calm'", f"{PATH}; {ROLE}; {ZONE}"),
        ("SELECT nspname FROM pg_namespace WHERE to_regclass(nspname || '.t') IS NOT NULL", PATH),
        ("SELECT k FROM t WHERE to_regclass(format('%I.t', 'public' || k % 1)) IS NULL", PATH),
        ("SELECT format('%I.t', 'public' || left('', k))::regclass::oid > 0 FROM t", PATH),
        ("SELECT pg_total_relation_size(oid) < 0 FROM pg_class WHERE relname ~ '^low'", ZONE),
        ("SELECT k, at FROM t", f"{TENANT}; {PATH}; {ROLE}; {ZONE}"),
        (f"SELECT {READ} FROM t", f"{PATH}; {ROLE}; {ZONE}; SET app.other = '2'"),
        (f"SELECT {READ} FROM t", f"{TENANT}; SET app.tenant = '1'"),
        (f"SELECT {READ} FROM t", f"BEGIN {TENANT}; RAISE 'x'; EXCEPTION WHEN others THEN END"),
        (f"SELECT {READ} FROM t", f"{TENANT}; EXIT"),
        (f"SELECT {READ} FROM t ORDER BY v", TENANT),
        (f"SELECT k FROM t WHERE {READ} = '1' AND k <= 10 ORDER BY v", TENANT),
        (f"SELECT DISTINCT {READ} || v FROM t", TENANT),
        (f"SELECT max({READ}) FROM t", TENANT),
        (f"SELECT k FROM t WHERE k > 0 AND {READ} = '1'", TENANT),
        (f"SELECT v, count(*) FROM t WHERE {READ}::int * k = k GROUP BY v", TENANT),
        (f"SELECT (SELECT {READ}) FROM t", TENANT),
        (f"SELECT {READ} FROM t WHERE k = 1", TENANT),
        (f"SELECT * FROM generate_series(1, 70 * {READ}::int)", TENANT),
        (f"UPDATE t SET v = v RETURNING {READ}", TENANT),
        ("SELECT * FROM tenants()", f"{TENANT}; {PATH}"),
        ("SELECT * FROM sql_tenants()", f"{TENANT}; {PATH}"),
        ("SELECT volatile_tenant() FROM t", TENANT),
        (f"SELECT volatile_tenant(), {READ} FROM t", TENANT),
    ],
)
def test_other_changes_give_the_rows_of_postgres(databases, query, body, is_atomic):
    assert_same(databases, query, body, is_atomic=is_atomic)


def test_only_the_settings_at_a_fetch_matter(databases):
    query = f"SELECT {READ} FROM t"
    changed_if = "PERFORM set_config('app.tenant', CASE WHEN {} THEN '2' ELSE '1' END, false)"
    assert_same(databases, query, changed_if.format("n NOT IN (10, 60)"))
    assert_same(databases, f"{query} WHERE k < 10", TENANT)
    assert_refused(databases, query, changed_if.format("n = 10"))
    assert_refused(databases, query, changed_if.format("n = 60"))
    assert_refused(databases, query, changed_if.format("n = 3"), is_atomic=False)
    assert_refused(databases, query, changed_if.format("n = 3"), loop="cursor")


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK", "CALL committing()"])
def test_the_end_of_a_transaction_is_the_last_fetch(databases, end):
    query = f"SELECT {READ} FROM t WHERE k < 5"
    assert_same(databases, query, f"{end}; {TENANT}", is_atomic=False)
    assert_refused(databases, query, f"SET LOCAL app.tenant = '2'; {end}", is_atomic=False)


def test_an_inner_loop_starts_with_the_settings_of_its_time(databases):
    inner = f"FOR r IN SELECT {READ} FROM t LOOP seen := seen || r::text; END LOOP"
    body = f"PERFORM set_config('app.tenant', n::text, true); {inner}"
    assert_same(databases, "SELECT FROM t WHERE k < 13", body)
