"""CREATE DATABASE .. TEMPLATE copies all objects and rows, or refuses by name."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest
from kit.clients.pg_tools import dump
from kit.sql.databases import Database, fresh_database
from kit.sql.sqlfile import assert_same_answers, statements

FILES = Path(__file__).with_name("template")
CONTENTS = (FILES / "contents.sql").read_text().split(";\n")
OPTIONS = """
    CREATE DATABASE copied TEMPLATE missing
    CREATE DATABASE copied TEMPLATE original TEMPLATE original
    CREATE DATABASE copied IS_TEMPLATE perhaps
    CREATE DATABASE copied COLOUR red
    CREATE DATABASE copied TEMPLATE original LOCALE_PROVIDER icu ICU_LOCALE 'de'
    CREATE DATABASE original TEMPLATE original
    SET ROLE template_user
    CREATE DATABASE copied TEMPLATE original
    RESET ROLE; ALTER ROLE template_user CREATEDB; SET ROLE template_user
    CREATE DATABASE copied TEMPLATE original
    ALTER DATABASE original IS_TEMPLATE true
    RESET ROLE
    ALTER DATABASE original IS_TEMPLATE true ALLOW_CONNECTIONS false
    ALTER DATABASE original SET work_mem = '9MB'; REVOKE TEMP ON DATABASE original FROM PUBLIC
    ALTER DATABASE missing IS_TEMPLATE true
    DROP DATABASE original
    SET ROLE template_user
    CREATE DATABASE copied TEMPLATE original
    SELECT datname, datistemplate, datallowconn, datacl::text FROM pg_database WHERE {own}
    SELECT datname FROM pg_db_role_setting JOIN pg_database ON oid = setdatabase WHERE {own}
    DROP DATABASE copied
    RESET ROLE
    ALTER DATABASE original IS_TEMPLATE false""".format(own="datname IN ('original', 'copied')")


def run(database, *texts):
    """Run statements in a session of their own, and return the rows of the last."""
    with database.connect() as db:
        cursors = [db.execute(text) for text in texts]
        return cursors[-1].fetchall() if cursors[-1].description else None


def copy_of(original, name="copied"):
    return fresh_database(original.port, name, options=f"TEMPLATE {original.name}")


@pytest.fixture
def ports(oracle, node):
    """Give the ports of both servers, which have a role with few rights."""
    servers = [Database(port, "postgres") for port in (oracle, node.pg.port)]
    for server in servers:
        run(server, "CREATE ROLE template_user")
    yield [it.port for it in servers]
    for server in servers:
        run(server, "DROP ROLE template_user")


@pytest.mark.slow
@pytest.mark.parametrize("has_home", [False, True])
def test_a_copy_has_the_same_dump_and_works_without_its_template(ports, has_home):
    with ExitStack() as copies:
        for port in ports:
            with fresh_database(port, "original", has_home=has_home) as original:
                run(original, *CONTENTS)
                copy = copies.enter_context(copy_of(original))
                assert dump(copy) == dump(original)
                assert any(it.startswith("CREATE STATISTICS") for it in dump(copy))
        uses = [it.sql for it in statements(FILES / "uses.sql")]
        assert_same_answers(ports, "copied", uses)


def test_options_and_rights_are_postgresqls(ports):
    with ExitStack() as stack:
        originals = [stack.enter_context(fresh_database(port, "original")) for port in ports]
        for it in originals:
            run(it, "CREATE TABLE t (id serial)")
        assert_same_answers(ports, "postgres", OPTIONS.strip().splitlines())
        for it in originals:
            with pytest.raises(psycopg.OperationalError, match="not currently accepting"):
                it.connect()


def test_a_session_copies_its_own_database_with_its_locale_but_no_temporary_table(node):
    options = "LOCALE_PROVIDER icu ICU_LOCALE 'en'"
    with fresh_database(node.pg.port, "original", options=options) as original:
        run(
            original,
            "CREATE TABLE t AS VALUES ('a'), ('B')",
            "CREATE TEMP TABLE uncopyable (r regclass)",
            "CREATE DATABASE own_copy TEMPLATE original",
        )
        found = run(Database(original.port, "own_copy"), "SELECT * FROM t ORDER BY 1")
        run(original, "DROP DATABASE own_copy WITH (FORCE)")
    assert found == [("a",), ("B",)]


@pytest.mark.parametrize(
    ("definition", "feature"),
    [
        ("CREATE TABLE t (r regclass[])", "stored values of type regclass"),
        ("CREATE TYPE c AS (e e); CREATE TABLE t (c c)", "stored values of a composite type"),
        ("CREATE TABLE t (e e[]) PARTITION BY LIST (e)", "a partition key that is an array"),
        ("CREATE VIEW v AS SELECT pg_typeof(1) IN ('e', 'text')", "an object's OID as a constant"),
        ("CREATE TYPE c AS (e e); CREATE FUNCTION f() RETURNS c RETURN NULL::c", "a standard"),
    ],
)
def test_oids_that_cannot_be_replaced_are_refused(node, definition, feature):
    with fresh_database(node.pg.port, "original") as original:
        run(original, "CREATE TYPE e AS ENUM ('x')", definition)
        with pytest.raises(psycopg.errors.FeatureNotSupported, match=f"a template with {feature}"):
            run(original, "CREATE DATABASE never TEMPLATE original")


def with_oid_of_t(database, definition):
    """Create the table `t`, and run statements in which `@` stands for its OID."""
    [[oid]] = run(database, "CREATE TABLE t (id int PRIMARY KEY)", "SELECT 't'::regclass::oid")
    run(database, definition.replace("@", str(oid)))


@pytest.mark.parametrize(
    "definition",
    [
        "CREATE TABLE r (o oid); INSERT INTO r VALUES (1), ('t'::regclass)",
        "CREATE TABLE r AS SELECT ARRAY[[NULL, 't_pkey'::regclass::oid]] AS o",
        "CREATE TABLE r AS SELECT '1 @'::oidvector AS o",
        "CREATE TABLE r (n int DEFAULT 1, o oid); INSERT INTO r SELECT 1, oid FROM pg_attrdef",
        "CREATE TABLE r AS SELECT 't[]'::regtype::oid AS o",
        "CREATE TYPE e AS ENUM ('x'); CREATE TABLE r AS SELECT oid FROM pg_enum",
        "CREATE DOMAIN d AS oid; CREATE TABLE r (o d[]); INSERT INTO r VALUES ('{@}')",
        "CREATE TYPE c AS (n int, o oid); CREATE TABLE r AS SELECT (1, @)::c AS c",
        "CREATE TYPE c AS (o oid[]); CREATE TABLE r AS SELECT ARRAY[ROW('{@}')::c] AS c",
        "CREATE TABLE r AS SELECT 1 AS n; ALTER TABLE r ADD o oid DEFAULT 't'::regclass",
        "CREATE MATERIALIZED VIEW r AS SELECT oid FROM pg_class WHERE relname = 't'",
        """CREATE TABLE r AS SELECT @::oid AS "O'"; ALTER TABLE r OWNER TO pg_monitor;
            ALTER TABLE r ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY""",
    ],
)
def test_a_stored_oid_of_an_object_is_refused(node, definition):
    with fresh_database(node.pg.port, "original") as original:
        with_oid_of_t(original, definition)
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="an object's OID in a column"):
            run(original, "CREATE DATABASE never TEMPLATE original")


@pytest.mark.parametrize(
    "definition",
    [
        "CREATE TABLE r (o oid DEFAULT @)",
        "CREATE TABLE r (o oid[] DEFAULT '{1,@}')",
        "CREATE TABLE r (o oid CHECK (o <> @))",
        "CREATE TABLE r (n text DEFAULT @::regclass::text)",
        "CREATE TABLE r (o oid); CREATE INDEX ON r (o) WHERE o = '@'",
        "CREATE TABLE r (o oid); CREATE INDEX ON r (coalesce(o, 't'::regclass::oid))",
        "CREATE TABLE r (o oid); CREATE POLICY p ON r USING (o = @)",
        "CREATE TABLE r (o oid); CREATE VIEW v AS SELECT 1 FROM r WHERE o = @",
        "CREATE VIEW v AS SELECT attname FROM pg_attribute WHERE attrelid = @",
        "CREATE DOMAIN d AS oid CHECK (VALUE <> @)",
        "CREATE TYPE c AS (o oid); CREATE TABLE r (c c DEFAULT '(@)')",
        "CREATE FUNCTION f(o oid DEFAULT @) RETURNS int RETURN 1",
        "CREATE FUNCTION f() RETURNS oid RETURN @",
        """CREATE TABLE r (o oid) PARTITION BY LIST (o);
            CREATE TABLE r1 PARTITION OF r FOR VALUES IN ('t'::regclass)""",
        """CREATE TABLE r (n int, o oid) PARTITION BY RANGE (n, o);
            CREATE TABLE r1 PARTITION OF r FOR VALUES FROM (1, MINVALUE) TO (1, @)""",
    ],
)
def test_a_constant_oid_of_an_object_is_refused(node, definition):
    with fresh_database(node.pg.port, "original") as original:
        with_oid_of_t(original, definition)
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="an object's OID as a const"):
            run(original, "CREATE DATABASE never TEMPLATE original")


def test_oids_that_stay_valid_are_copied(node):
    # A large object from a dump may have the OID of a table.
    definition = """
        CREATE TABLE files (o oid DEFAULT 't'::regclass, n int DEFAULT @ CHECK (n <= @));
        INSERT INTO files VALUES (lo_from_bytea(0, 'drawn')), (lo_from_bytea(@, 'restored'));
        CREATE TABLE others (o oid, n int DEFAULT @ CHECK (n <> 0));
        INSERT INTO others VALUES ('pg_class'::regclass), ('public'::regnamespace), (NULL);
        CREATE MATERIALIZED VIEW unfilled AS SELECT oid FROM pg_class WITH NO DATA"""
    with fresh_database(node.pg.port, "original") as original:
        with_oid_of_t(original, definition)
        with copy_of(original) as copy:
            assert run(copy, "SELECT lo_get(o) FROM files ORDER BY o") == [
                (b"restored",),
                (b"drawn",),
            ]
        run(original, "SELECT lo_unlink(o) FROM files", "DELETE FROM files")
        with copy_of(original) as copy:
            assert run(copy, "INSERT INTO files DEFAULT VALUES RETURNING o::regclass") == [("t",)]


SHARDED = [
    "CREATE EXTENSION vector",
    "CREATE TABLE kinds (id int PRIMARY KEY); INSERT INTO kinds VALUES (1)",
    "SELECT create_reference_table('kinds')",
    "CREATE TABLE keyed (id serial PRIMARY KEY, code int UNIQUE, kind int REFERENCES kinds)",
    "CREATE TABLE heap (id int, n int, o oid DEFAULT 1); CREATE INDEX ON heap (n)",
    "SELECT create_distributed_table('keyed', 'id', shard_count => 3)",
    "SELECT create_distributed_table('heap', 'id', colocate_with => 'keyed')",
    "INSERT INTO keyed (code, kind) SELECT -n, 1 FROM generate_series(1, 300) n",
    "INSERT INTO heap SELECT n % 50, n FROM generate_series(1, 300) n",
    "SELECT isolate_tenant_to_new_shard('keyed', 7, 'CASCADE')",
    "SET citus.enable_schema_based_sharding = on",
    "CREATE SCHEMA tenant CREATE TABLE t (id serial PRIMARY KEY, v vector(1)) CREATE SEQUENCE s",
    "CREATE INDEX ON tenant.t USING hnsw (v vector_l2_ops)",
    "INSERT INTO tenant.t (v) VALUES ('[1]'), ('[5]'); SELECT setval('tenant.s', 9, false)",
]


@pytest.mark.slow
def test_copies_through_all_nodes_at_once_keep_shards_and_homes(sharding_cluster):
    def use_a_copy(node):
        port = node.pg.port
        with fresh_database(port, f"c{port}", has_home=True, options="TEMPLATE original") as copy:
            assert run(copy, "SELECT id FROM keyed WHERE code = -7") == [(7,)]
            assert run(copy, "INSERT INTO keyed (code) VALUES (1) RETURNING id") == [(301,)]
            assert run(copy, "DELETE FROM heap WHERE n = 57 RETURNING id") == [(7,)]
            assert run(copy, "SELECT count(*) FROM heap WHERE id = 7") == [(5,)]
            assert run(copy, "SELECT id FROM tenant.t ORDER BY v <-> '[4]' LIMIT 1") == [(2,)]
            assert run(copy, "SELECT nextval('tenant.s'), nextval('tenant.t_id_seq')") == [(9, 3)]
            with pytest.raises(psycopg.errors.UniqueViolation):
                run(copy, "INSERT INTO keyed (code) VALUES (-200)")
            with pytest.raises(psycopg.errors.ForeignKeyViolation):
                run(copy, "DELETE FROM kinds")

    nodes = sharding_cluster.nodes
    with fresh_database(nodes[0].pg.port, "original", has_home=True) as original:
        run(original, *SHARDED)
        before = sorted(dump(original))
        with ThreadPoolExecutor() as pool:
            list(pool.map(use_a_copy, nodes))
        assert sorted(dump(original)) == before


@pytest.mark.slow
def test_a_session_on_another_node_prevents_the_copy(shared_cluster):
    first, second, _ = (it.pg.port for it in shared_cluster.nodes)
    with fresh_database(first, "original") as original, original.connect():
        with pytest.raises(psycopg.errors.ObjectInUse) as caught:
            run(Database(second, "postgres"), "CREATE DATABASE never TEMPLATE original")
        assert caught.value.diag.message_detail == "There is 1 other session using the database."
