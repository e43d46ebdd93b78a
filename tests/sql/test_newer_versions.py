"""Features of PostgreSQL 16 to 18 give its answers, and its dumps load."""

import subprocess
from pathlib import Path

import pytest
from kit.clients.frontend import Frontend
from kit.cluster.nodes import running_cluster
from kit.sql.databases import Database, fresh_database
from kit.sql.postgres import postgres_programs, postgres_server
from kit.sql.sqlfile import statements
from kit.transactions.waiting import result

pytestmark = pytest.mark.slow

SCHEMA = """
    CREATE EXTENSION btree_gist;
    CREATE DOMAIN positive AS int NOT NULL CHECK (VALUE > 0);
    CREATE DOMAIN room AS positive CHECK (VALUE < 100);
    CREATE TABLE guest (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL);
    CREATE TABLE stay (
        guest int REFERENCES guest, room room, nights int4range,
        EXCLUDE USING gist (nights WITH &&, room WITH =) WHERE (guest > 0));
    CREATE AGGREGATE product(int) (SFUNC = int4mul, STYPE = int, INITCOND = 1);
    CREATE VIEW report AS SELECT JSON_OBJECT('guests': product(id))::text FROM guest;
    CREATE TABLE note (body text, tags jsonb DEFAULT JSON_ARRAY('new', NULL NULL ON NULL),
        CHECK (JSON_OBJECT(body: tags ABSENT ON NULL WITH UNIQUE KEYS RETURNING jsonb) <> '{}'),
        CHECK (JSON(body WITH UNIQUE KEYS)::text <> JSON_ARRAY(tags, body FORMAT JSON)::text));
    ALTER TABLE note ADD CHECK (JSON('[]' WITH UNIQUE KEYS)::text <> body);
    CREATE TABLE memo () INHERITS (note);
    ALTER TABLE memo ALTER body SET NOT NULL;
    INSERT INTO guest (name) VALUES ('a'), ('b');
    INSERT INTO stay VALUES (1, 1, '[1,3)'), (2, 1, '[3,5)');
    ALTER TABLE guest RENAME name TO surname;
    GRANT SELECT (surname), MAINTAIN ON guest TO PUBLIC;
    ANALYZE"""
PROBE = """
    WITH added AS (INSERT INTO stay VALUES (1, 1, '[2,4)') ON CONFLICT DO NOTHING RETURNING 1)
    SELECT *, (SELECT count(*) FROM added), has_table_privilege('public', 'guest', 'maintain'),
        has_column_privilege('public', 'guest', 'surname', 'select')
    FROM report"""
ROLES = """
    CREATE ROLE team CREATEDB CONNECTION LIMIT 5; CREATE ROLE lead CREATEROLE;
    CREATE USER ann PASSWORD 'x' VALID UNTIL '2100-01-01 UTC' BYPASSRLS;
    COMMENT ON ROLE team IS 'all of us';
    ALTER ROLE ann SET work_mem = '8MB';
    GRANT team TO lead WITH ADMIN TRUE, INHERIT FALSE;
    GRANT team TO ann WITH SET FALSE GRANTED BY lead;
    GRANT pg_read_all_data, pg_monitor TO lead"""
ROLE_PROBE = """
    SELECT rolname, rolcreatedb, rolcreaterole, rolbypassrls, rolconnlimit, rolvaliduntil,
        rolconfig, shobj_description(oid, 'pg_authid'), pg_has_role(oid, 'team', 'USAGE'),
        pg_has_role(oid, 'team', 'SET'), pg_has_role(oid, 'team', 'MEMBER WITH ADMIN OPTION'),
        pg_has_role(oid, 'pg_monitor', 'USAGE')
    FROM pg_roles WHERE rolname IN ('team', 'lead', 'ann') ORDER BY 1"""


def programs_of(version):
    return postgres_programs(version) or pytest.skip("needs micromamba and root")


def outcome(answer):
    if answer.errors:
        return answer.sqlstate
    return [(it.name, it.type_oid) for it in answer.columns or ()], answer.rows


@pytest.mark.parametrize(
    "path", sorted(Path(__file__).with_name("newer").glob("*.sql")), ids=lambda it: it.name
)
def test_a_statement_has_the_answer_of_postgresql_18(node, path):
    with (
        postgres_server(programs_of(18)) as server,
        fresh_database(node.pg.port) as made,
        Frontend.connect(server.port) as theirs,
        Frontend.connect(made.port, database=made.name) as ours,
    ):
        wrong = []
        for it in statements(path):
            wanted, found = theirs.query(it.sql), ours.query(it.sql)
            if outcome(wanted) != outcome(found):
                wrong.append(f"{it.sql}\n  {outcome(wanted)}\n  {found.errors or outcome(found)}")
    assert not wrong, "\n".join(wrong)


def run(program, *arguments, **options):
    command = [program, *arguments]
    return subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=120, **options)


def copy(programs, source, target):
    dump = run(programs / "pg_dump", source.url).stdout
    run(programs / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", target.url, input=dump)
    with target.connect() as db:
        assert db.execute(PROBE).fetchall() == [('{"guests" : 2}', 0, True, True)]
        assert result(db, "INSERT INTO memo VALUES (NULL)") == "23502"


@pytest.mark.parametrize("version", [17, 18])
def test_a_dump_loads_and_returns_from_a_database_that_reports_17(node, version):
    programs = programs_of(version)
    with (
        postgres_server(programs) as server,
        fresh_database(server.port, "source") as source,
        fresh_database(node.pg.port) as ours,
        fresh_database(server.port, "returned") as returned,
    ):
        with source.connect() as db:
            db.execute(SCHEMA)
        copy(programs, source, ours)

        with ours.connect() as db:
            assert db.execute("SELECT version()").fetchone()[0].startswith("PostgreSQL 15.")
            db.execute(f"ALTER DATABASE {ours.name} SET phantom.postgres_version = 17")
        with ours.connect() as db:
            assert db.info.server_version == 170_000
            assert db.execute("SELECT version()").fetchone()[0].startswith("PostgreSQL 17.")
        copy(programs, ours, returned)


@pytest.mark.parametrize("version", [16, 17, 18])
def test_the_roles_of_a_newer_version_load(tmp_path, version):
    programs = programs_of(version)
    with postgres_server(programs) as server, running_cluster(tmp_path, nodes=1) as cluster:
        source, target = (
            Database(it, "postgres") for it in (server.port, cluster.nodes[0].pg.port)
        )
        with source.connect() as theirs, target.connect() as ours:
            theirs.execute(ROLES)
            dump = run(programs / "pg_dumpall", "--roles-only", "-d", source.url).stdout
            # As in PostgreSQL, the first role exists already.
            dump = dump.replace(b"CREATE ROLE postgres;", b"")
            run(programs / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", target.url, input=dump)
            assert ours.execute(ROLE_PROBE).fetchall() == theirs.execute(ROLE_PROBE).fetchall()


@pytest.mark.parametrize(
    ("element", "code"),
    [
        ("CHECK (a > 0) NOT ENFORCED", "0A000"),
        ("FOREIGN KEY (a) REFERENCES t NOT ENFORCED", "0A000"),
        ("FOREIGN KEY (a, PERIOD a) REFERENCES t", "0A000"),
        ("NOT NULL a NO INHERIT", "0A000"),
        ("NOT NULL b", "42703"),
    ],
)
def test_a_clause_of_a_constraint_is_never_ignored(node, element, code):
    with fresh_database(node.pg.port) as made, made.connect() as db:
        assert result(db, f"CREATE TABLE t (a int PRIMARY KEY, {element})") == code
        db.execute("CREATE TABLE t (a int PRIMARY KEY)")
        assert result(db, f"ALTER TABLE t ADD {element}") == "0A000"
