"""A cached plan gives the answer that binding the text again would give."""

from collections.abc import Iterator

import pytest
from kit.cluster.nodes import session
from kit.sql.databases import fresh_database
from kit.transactions.waiting import Connection, connections, result

from phantomdb.tools.processes import NodeProcess


@pytest.fixture
def db(node: NodeProcess) -> Iterator[Connection]:
    with connections(node) as (db,):
        yield db


def test_session_user_is_not_shared_between_logins_with_one_role(node: NodeProcess) -> None:
    with session(node) as a, session(node) as b:
        a.execute("CREATE ROLE cached_role; SET ROLE cached_role")
        b.execute("SET SESSION AUTHORIZATION cached_role")
        assert result(a, "SELECT session_user") == [("postgres",)]
        assert result(b, "SELECT session_user") == [("cached_role",)]
        for db in a, b:
            db.execute("DISCARD ALL")
            assert result(db, "SELECT session_user, current_user") == [("postgres", "postgres")]
        a.execute("DROP ROLE cached_role")


def test_a_literal_does_not_lend_its_plan_to_a_parameter(db: Connection) -> None:
    assert result(db, "SELECT length('1 day'::interval::text)") == [(5,)]
    found = db.execute("SELECT length($1::interval::text)", ["12 days"]).fetchall()
    assert found == [(7,)]


def test_a_parameter_does_not_lend_its_plan_to_a_literal(db: Connection) -> None:
    db.execute("CREATE TABLE t (k int); INSERT INTO t VALUES (2), (1)")
    # `ORDER BY $1` sorts by a constant, `ORDER BY 1` by the first column.
    db.pgconn.exec_params(b"SELECT k FROM t ORDER BY $1", [b"1"], [23])
    assert result(db, "SELECT k FROM t ORDER BY 1") == [(1,), (2,)]


def test_a_repeated_schema_change_evaluates_its_default_again(db: Connection) -> None:
    db.execute("CREATE TABLE t (k int); INSERT INTO t VALUES (1)")
    for _ in range(2):
        db.execute("BEGIN")
        db.execute("ALTER TABLE t ADD added timestamptz DEFAULT now()")
        assert result(db, "SELECT added = now() FROM t") == [(True,)]
        db.execute("ROLLBACK")


@pytest.mark.parametrize(
    ("setup", "text", "change"),
    [
        ("CREATE TABLE t ()", "SELECT 't'::regclass::oid", "ALTER TABLE t RENAME TO u"),
        ("CREATE SEQUENCE s", "SELECT nextval('s') > 0", "ALTER SEQUENCE s RENAME TO u"),
        ("CREATE TYPE e AS ENUM ()", "SELECT 'e'::regtype::oid", "ALTER TYPE e RENAME TO u"),
        ("CREATE TYPE e AS ENUM ()", "SELECT NULL::e", "ALTER TYPE e RENAME TO u"),
        ("CREATE ROLE r1", "SELECT 'r1'::regrole::oid", "ALTER ROLE r1 RENAME TO r2"),
        ("CREATE SCHEMA n1", "SELECT 'n1'::regnamespace::oid", "ALTER SCHEMA n1 RENAME TO n2"),
        ("SET search_path = n3, public", "SELECT current_schema", "CREATE SCHEMA n3"),
        ("SET search_path = n4, public", "SELECT current_schemas(false)", "CREATE SCHEMA n4"),
        ("CREATE SCHEMA n5; SET search_path = n5", "SELECT current_schema", "DROP SCHEMA n5"),
        (
            "CREATE SCHEMA n1; SET search_path = n1",
            "SELECT current_schema",
            "ALTER SCHEMA n1 RENAME TO n2",
        ),
        ("SET timezone = 'UTC'", "SELECT '2020-01-01'::timestamptz", "SET timezone = 'CET'"),
        ("SET datestyle = 'MDY'", "SELECT '01/02/2020'::date", "SET datestyle = 'DMY'"),
    ],
)
def test_a_plan_follows_what_its_names_and_literals_mean(
    db: Connection, setup: str, text: str, change: str
) -> None:
    db.execute(setup)
    before = result(db, text)
    db.execute(change)
    cached, fresh = result(db, text), result(db, f"{text} /* {change} */")
    db.execute("DROP ROLE IF EXISTS r2; DROP SCHEMA IF EXISTS n2, n3, n4")
    assert cached == fresh != before


def test_a_prepared_command_reads_its_literals_at_each_run(node: NodeProcess) -> None:
    with fresh_database(node.pg.port) as made, made.connect() as db:
        db.execute("PREPARE echo AS SELECT $1::timestamptz = now()")
        for _ in range(2):
            with db.transaction():
                assert db.execute("EXECUTE echo(now())", prepare=True).fetchall() == [(True,)]


def test_a_repeated_execute_follows_its_statement_and_the_clock(db: Connection) -> None:
    db.prepare_threshold = None
    db.execute("PREPARE echo (text) AS SELECT $1")
    for word in "now", "today", "now":
        assert result(db, f"EXECUTE echo ('{word}')") == [(word,)]
    db.execute("DEALLOCATE echo; PREPARE echo (timestamptz) AS SELECT $1 = now()")
    for value in ["'now'", "now()"] * 2:
        assert result(db, f"EXECUTE echo ({value})") == [(True,)]
