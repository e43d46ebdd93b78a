"""Statements that the control plane interprets from their syntax trees, through a follower."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, wait_until
from kit.sql.databases import fresh_database


@pytest.fixture
def port(shared_cluster):
    leader = leader_of(shared_cluster, ROWS_GROUP)
    return next(node for node in shared_cluster.nodes if node is not leader).pg.port


@pytest.fixture
def db(port):
    with fresh_database(port, "delegated") as database, database.connect() as db:
        db.execute("DROP ROLE IF EXISTS giver, taker; CREATE ROLE giver; CREATE ROLE taker")
        yield db


def owner(db, table):
    query = "SELECT tableowner FROM pg_tables WHERE tablename = %s"
    return db.execute(query, [table]).fetchone()[0]


def test_reassign_owned_reaches_other_databases_but_not_their_contents(db, port):
    with fresh_database(port, "elsewhere") as database, database.connect() as other:
        for session in (db, other):
            session.execute("CREATE TABLE t (); ALTER TABLE t OWNER TO giver")
        db.execute("ALTER DATABASE elsewhere OWNER TO giver")
        db.execute("GRANT CREATE ON DATABASE delegated TO giver")
        db.execute("SET ROLE giver; CREATE EXTENSION citext; RESET ROLE")
        db.execute("REVOKE CREATE ON DATABASE delegated FROM giver")

        db.execute("REASSIGN OWNED BY giver TO taker")
        assert (owner(db, "t"), owner(other, "t")) == ("taker", "giver")
        query = "SELECT datdba::regrole::text FROM pg_database WHERE datname = 'elsewhere'"
        assert db.execute(query).fetchone() == ("taker",)
        db.execute("SET ROLE taker; DROP EXTENSION citext; RESET ROLE")
        with pytest.raises(psycopg.errors.DependentObjectsStillExist):
            db.execute("DROP ROLE giver")

        other.execute("REASSIGN OWNED BY giver TO taker")
        db.execute("DROP ROLE giver")


def test_reassign_owned_waits_for_writers_and_changes_all_or_nothing(db):
    for table in ("a", "b"):
        db.execute(f"CREATE TABLE {table} (n int); ALTER TABLE {table} OWNER TO giver")
    with psycopg.connect(db.info.dsn) as writer:
        writer.execute("INSERT INTO b VALUES (1)")
        with pytest.raises(psycopg.errors.LockNotAvailable):
            db.execute("SET LOCAL lock_timeout = 50; REASSIGN OWNED BY giver TO taker")
        assert owner(db, "a") == "giver"
    db.execute("REASSIGN OWNED BY giver TO taker")
    assert (owner(db, "a"), owner(db, "b")) == ("taker", "taker")


@pytest.mark.parametrize("statement", ["{}", "CALL repeated()"])
def test_a_repeated_statement_follows_the_role_and_the_catalog(db, statement):
    reassign = "REASSIGN OWNED BY giver TO CURRENT_USER"
    db.execute(f"CREATE PROCEDURE repeated() LANGUAGE plpgsql AS 'BEGIN {reassign}; END'")
    db.execute("GRANT giver TO taker")
    for role in ("postgres", "taker"):
        db.execute(f"CREATE TABLE {role} (); ALTER TABLE {role} OWNER TO giver; SET ROLE {role}")
        db.execute(statement.format(reassign), prepare=True)
        assert owner(db, role) == role

    db.execute("RESET ROLE; REVOKE giver FROM taker; SET ROLE taker")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        db.execute(statement.format(reassign), prepare=True)


def test_an_error_position_counts_the_characters_of_the_whole_text(db):
    text = "SELECT 'é'; CREATE ROLE rôle PASSWORD 'pässword' LOGIN NOLOGIN"
    with pytest.raises(psycopg.errors.SyntaxError) as caught:
        db.execute(text)
    assert int(caught.value.diag.statement_position) == text.index("NOLOGIN") + 1


def test_absent_forms_are_refused_by_name(db):
    for statement, what in [
        ("COMMENT ON DATABASE postgres IS ''", "a change of the database postgres"),
        ("ALTER ROLE ALL SET work_mem = '1MB'", "ALTER ROLE ALL"),
        ("ALTER ROLE giver USER taker LOGIN", "ALTER ROLE with USER and other options"),
        ("COMMENT ON LANGUAGE sql IS ''", "COMMENT ON LANGUAGE"),
    ]:
        with pytest.raises(psycopg.errors.FeatureNotSupported, match=f"^{what} is not supported"):
            db.execute(statement)


@pytest.mark.parametrize("relation", ["pg_catalog.pg_authid", "information_schema.tables"])
def test_a_system_relation_cannot_be_changed(db, relation):
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="is a system catalog"):
        db.execute(f"GRANT SELECT ON {relation} TO taker")
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="system catalog"):
        db.execute(f"COMMENT ON TABLE {relation} IS 'mine'")


NAMING_TAKER = [
    "REASSIGN OWNED BY giver TO taker",
    "ALTER TABLE t OWNER TO taker",
    "ALTER SCHEMA given OWNER TO taker",
    "GRANT SELECT ON t TO taker",
    "CREATE POLICY p ON t TO taker USING (true)",
    "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO taker",
    "CREATE SCHEMA AUTHORIZATION taker",
]


def overlap(cluster, db, first, second):
    """Start a statement in another session before the first has committed, and await its end."""
    db.execute("CREATE SCHEMA given AUTHORIZATION giver; CREATE TABLE t ()")
    with psycopg.connect(db.info.dsn, autocommit=True) as other, ThreadPoolExecutor() as pool:
        is_blocked = f"SELECT pg_blocking_pids({other.info.backend_pid}) <> '{{}}'"
        with db.transaction():
            db.execute(first)
            running = pool.submit(other.execute, second)
            wait_until(
                cluster.nodes[0],
                "the second statement waits or ends",
                lambda: running.done() or db.execute(is_blocked).fetchone()[0],
            )
        running.result(30)


@pytest.mark.parametrize("statement", NAMING_TAKER)
def test_a_role_is_not_dropped_while_it_receives_objects(shared_cluster, db, statement):
    with pytest.raises(psycopg.errors.DependentObjectsStillExist):
        overlap(shared_cluster, db, statement, "DROP ROLE taker")


@pytest.mark.parametrize("statement", NAMING_TAKER)
def test_a_role_receives_nothing_while_it_is_dropped(shared_cluster, db, statement):
    with pytest.raises(psycopg.errors.UndefinedObject):
        overlap(shared_cluster, db, "DROP ROLE taker", statement)


@pytest.mark.parametrize("dropped", ["ROLE taker", "SCHEMA s", "TYPE mood", "FUNCTION one"])
def test_a_drop_without_the_right_waits_for_no_lock(db, dropped):
    db.execute("CREATE SCHEMA s; CREATE TYPE mood AS ENUM ()")
    db.execute("CREATE FUNCTION one() RETURNS int RETURN 1")
    with psycopg.connect(db.info.dsn, autocommit=True) as other, db.transaction():
        db.execute("CREATE TABLE s.t (m mood, n int DEFAULT one()); GRANT ALL ON s.t TO taker")
        other.execute("SET ROLE giver; SET lock_timeout = '2s'")
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            other.execute(f"DROP {dropped}")


def test_a_role_can_be_altered_while_it_receives_objects(db):
    with psycopg.connect(db.info.dsn) as other:
        other.execute("CREATE SCHEMA AUTHORIZATION taker")
        db.execute("SET lock_timeout = '5s'; ALTER ROLE taker LOGIN; GRANT taker TO giver")


def test_reassign_owned_leaves_the_temporary_tables_of_other_databases(db, port):
    with fresh_database(port, "elsewhere") as database, database.connect() as other:
        for session, table in ((db, "here"), (other, "there")):
            session.execute(f"CREATE TEMP TABLE {table} (); ALTER TABLE {table} OWNER TO giver")
        with psycopg.connect(db.info.dsn) as third:
            third.execute("REASSIGN OWNED BY giver TO taker")
        owners = (owner(db, "here"), owner(other, "there"))
        for session in (db, other):
            session.execute("DISCARD TEMP")
    assert owners == ("taker", "giver")


def test_a_comment_on_an_attribute_is_refused_by_name(db):
    db.execute("CREATE TYPE pair AS (a int, b int)")
    for name in ("pair.a", "public.pair.a"):
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="of a composite type"):
            db.execute(f"COMMENT ON COLUMN {name} IS 'first'")


@pytest.mark.parametrize(
    "change",
    [
        "ALTER SCHEMA public RENAME TO old; CREATE SCHEMA public",
        "DROP SCHEMA public; ALTER SCHEMA other RENAME TO public",
        "DROP SCHEMA public; CREATE SCHEMA public",
    ],
)
def test_privileges_follow_the_schema_public_and_not_its_name(oracle, port, change):
    def privileges(server):
        with fresh_database(server) as database, database.connect() as db:
            db.execute("CREATE SCHEMA other")
            for schema, right in (("public", "SELECT"), ("other", "INSERT")):
                db.execute(
                    f"ALTER DEFAULT PRIVILEGES IN SCHEMA {schema} GRANT {right} ON TABLES TO PUBLIC"
                )
            db.execute(change)
            return db.execute("""
                SELECT nspname, nspowner, nspacl::text, defaclacl::text
                FROM pg_namespace n LEFT JOIN pg_default_acl ON defaclnamespace = n.oid
                WHERE nspname IN ('public', 'old', 'other') ORDER BY 1""").fetchall()

    assert privileges(port) == privileges(oracle)


def test_a_key_of_only_the_parent_needs_partitions_without_nulls(db):
    db.execute("CREATE TABLE p (i int) PARTITION BY LIST (i)")
    db.execute("CREATE TABLE rest PARTITION OF p DEFAULT")
    with pytest.raises(psycopg.errors.InvalidTableDefinition):
        db.execute("ALTER TABLE ONLY p ADD PRIMARY KEY (i)")
    db.execute("ALTER TABLE rest ALTER i SET NOT NULL; ALTER TABLE ONLY p ADD PRIMARY KEY (i)")
