"""System views have PostgreSQL 15's rows, for each reader."""

import re

import pytest
from kit.sql.shop import ROLES, shop
from psycopg.errors import InsufficientPrivilege

#: The views, by their column that names a schema.
VIEWS = {
    "table_schema": """tables columns column_column_usage column_domain_usage column_udt_usage
        table_privileges role_table_grants view_table_usage view_column_usage view_routine_usage
        column_privileges role_column_grants""",
    "constraint_schema": """table_constraints check_constraints key_column_usage domain_constraints
        constraint_table_usage constraint_column_usage referential_constraints
        check_constraint_routine_usage""",
    "specific_schema": """routines parameters routine_privileges role_routine_grants
        routine_routine_usage""",
    "object_schema": "usage_privileges role_usage_grants data_type_privileges element_types",
    "collation_schema": "collations collation_character_set_applicability",
    "trigger_schema": "triggers triggered_update_columns",
    "schema_name": "schemata",
    "sequence_schema": "sequences",
    "domain_schema": "domains domain_udt_usage",
    "udt_schema": "attributes udt_privileges role_udt_grants",
    "user_defined_type_schema": "user_defined_types",
    "schemaname": "pg_tables pg_indexes pg_policies",
}
CASES = {view: column for column, views in VIEWS.items() for view in views.split()}


@pytest.fixture(scope="module")
def both(oracle, shared_node):
    """Give a session of PostgreSQL and one of ours, with the same definitions."""
    with shop(oracle) as wanted, shop(shared_node.pg.port) as found:
        yield wanted, found


def answer(db, query, role="postgres"):
    """Return the columns and the sorted rows, without the OIDs that some names contain."""
    with db.transaction():
        db.execute(f"SET LOCAL ROLE {role}")
        cursor = db.execute(query)
        rows = sorted(re.sub(r"\d{5,}(?=_)|(?<=_)\d{5,}", "OID", repr(row)) for row in cursor)
        return [repr(column) for column in cursor.description], rows


@pytest.mark.parametrize("view", CASES)
def test_a_view_shows_each_role_what_postgresql_does(both, view):
    query = f"SELECT * FROM {view} WHERE {CASES[view]} IN ('shop', 'shop_2')"
    for role in ["postgres", *ROLES]:
        wanted, found = (answer(db, query, role) for db in both)
        assert wanted[1] or role != "postgres"
        assert found == wanted, role


QUERIES = {
    "pg_shdepend": """
        SELECT classid::regclass::text, coalesce(relname, typname, proname, nspname, polname)::text,
            objsubid, refclassid, pg_get_userbyid(refobjid), deptype
        FROM pg_shdepend JOIN pg_database d ON d.oid = dbid AND datname = current_database()
        LEFT JOIN pg_class c ON c.oid = objid LEFT JOIN pg_type t ON t.oid = objid
        LEFT JOIN pg_proc p ON p.oid = objid LEFT JOIN pg_namespace n ON n.oid = objid
        LEFT JOIN pg_policy o ON o.oid = objid""",
    "pg_ts_dict": "SELECT * FROM pg_ts_dict WHERE dictname ~ '^(simple|english|greek|turkish)'",
    "pg_ts_config_map": """
        SELECT cfgname, prsname, maptokentype, mapseqno, dictname, tmplname
        FROM pg_ts_config c JOIN pg_ts_parser p ON p.oid = cfgparser
        JOIN pg_ts_config_map ON mapcfg = c.oid JOIN pg_ts_dict d ON d.oid = mapdict
        JOIN pg_ts_template t ON t.oid = dicttemplate WHERE cfgname ~ 'simple|german|russian'""",
    "pg_available_extension_versions": """
        SELECT name, version, installed, superuser, trusted, schema, requires
        FROM pg_available_extension_versions JOIN pg_available_extensions USING (name)
        WHERE version = default_version AND name IN ('plpgsql', 'hstore', 'pg_trgm')""",
    "pg_timezone_names": """
        SELECT * FROM pg_timezone_names
        WHERE name IN ('UTC', 'Europe/Rome', 'Australia/Sydney', 'Asia/Kathmandu', 'Etc/GMT+5')""",
    "owners_of_views": """
        SELECT viewname, viewowner FROM pg_views WHERE schemaname = 'shop'
        UNION ALL SELECT matviewname, matviewowner FROM pg_matviews""",
    "roles": """
        SELECT rolname, rolpassword, rolconfig, usename, passwd, cardinality(grolist) FROM pg_roles
        LEFT JOIN pg_user ON usesysid = oid LEFT JOIN pg_group ON grosysid = oid
        WHERE rolname ~ '^(views.|postgres$)'""",
    "enabled_roles": "SELECT * FROM enabled_roles WHERE role_name ~ '^(views.|pg_)'",
    "applicable_roles": "SELECT * FROM applicable_roles WHERE grantee ~ '^(views.|pg_|postgres$)'",
    "administrable": "SELECT * FROM administrable_role_authorizations WHERE grantee ~ '^views.'",
    "extended_statistics": "SELECT EXISTS (TABLE pg_stats_ext), EXISTS (TABLE pg_stats_ext_exprs)",
    "usage": "SELECT schemaname, relname FROM pg_stat_user_tables",
    "correlated": """
        SELECT table_name, (
            SELECT count(*) FROM columns c WHERE (c.table_catalog, c.table_schema, c.table_name)
                = (current_database(), t.table_schema, t.table_name))
        FROM tables t WHERE table_schema = 'shop'""",
    "lateral": """
        SELECT tablename, i.* FROM pg_tables t, LATERAL (
            SELECT indexdef FROM pg_indexes WHERE tablename = t.tablename ORDER BY 1 LIMIT 1) i
        WHERE schemaname = 'shop'""",
    "whole_row": "SELECT to_json(t)::text FROM pg_tables t WHERE tablename = 'people'",
}


@pytest.mark.parametrize("name", QUERIES)
def test_a_query_has_postgresqls_rows(both, name):
    for role in ("postgres", "views_reader"):
        wanted, found = (answer(db, QUERIES[name], role) for db in both)
        assert wanted[1]
        assert found == wanted, role


def test_each_system_relation_has_a_source_and_its_listed_columns(both):
    _, db = both
    listed = """
        SELECT c.oid::regclass::text, array_agg(attname::text ORDER BY attnum),
            array_agg(atttypid ORDER BY attnum)
        FROM pg_class c JOIN pg_attribute ON attrelid = c.oid WHERE c.oid < 16384 GROUP BY 1"""
    for relation, names, types in db.execute(listed).fetchall():
        columns = db.execute(f"SELECT * FROM {relation}").description
        assert [(it.name, it.type_code) for it in columns] == list(zip(names, types, strict=True))


def test_a_sessions_objects_do_not_replace_those_in_a_system_view(both):
    _, db = both
    query = "SELECT * FROM information_schema.columns WHERE table_name = 'people'"
    before = answer(db, query)
    with db.transaction(force_rollback=True):
        db.execute("CREATE TEMPORARY TABLE _relations (oid oid)")
        db.execute("CREATE FUNCTION shop.format_type(oid, int) RETURNS text RETURN 'replaced'")
        db.execute("SET LOCAL search_path = shop_2, shop, pg_catalog")
        assert answer(db, f"WITH pg_class AS (SELECT 1) {query}") == before


def test_a_users_view_reads_a_system_view_with_the_readers_privileges(both):
    def through_view(db):
        with db.transaction(force_rollback=True):
            db.execute(
                "CREATE VIEW shop.listed AS SELECT * FROM tables WHERE table_schema = 'shop'"
            )
            db.execute("GRANT SELECT ON shop.listed TO views_reader")
            [definition] = db.execute("SELECT pg_get_viewdef('shop.listed')").fetchone()
            return answer(db, definition), answer(db, "TABLE shop.listed", "views_reader")

    wanted, found = map(through_view, both)
    assert found == wanted


@pytest.mark.parametrize(
    "query",
    ["TABLE pg_shadow", "SELECT (SELECT passwd FROM pg_shadow WHERE usesysid = oid) FROM pg_roles"],
)
def test_passwords_stay_hidden(both, query):
    with pytest.raises(InsufficientPrivilege, match="view pg_shadow"):
        answer(both[1], query, "views_reader")


@pytest.mark.parametrize("view", ["pg_ident_file_mappings", "pg_replication_origin_status"])
def test_only_superusers_read_a_restricted_view(both, view):
    wanted, found = (answer(db, f"TABLE {view}") for db in both)
    assert found == wanted
    for db in both:
        with pytest.raises(InsufficientPrivilege):
            answer(db, f"TABLE {view}", "views_reader")
