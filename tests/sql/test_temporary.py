"""Temporary tables of several sessions: each has its own, and none is left when it has ended."""

from collections.abc import Callable
from typing import Any

import psycopg
import pytest
from kit.clients.frontend import Frontend
from kit.cluster.nodes import session, wait_until
from psycopg import errors

from phantomdb.tools.processes import Cluster, NodeProcess

Connection = psycopg.Connection[Any]
OWN = "SELECT nspname FROM pg_namespace WHERE oid = pg_my_temp_schema()"


def own_schema(db: Connection) -> str:
    """Return the schema of a session's temporary tables."""
    found = db.execute(OWN).fetchone()
    assert found is not None
    return str(found[0])


def wait_until_gone(node: NodeProcess, schema: str) -> None:
    """Wait until a node knows of no schema of that name, nor of anything in it."""
    left = """SELECT count(*) FROM pg_namespace n LEFT JOIN pg_class c ON c.relnamespace = n.oid
              WHERE n.nspname = $1"""
    with session(node) as db:
        wait_until(node, f"{schema} is gone", lambda: db.execute(left, [schema]).fetchone() == (0,))


def test_each_session_has_its_own_table_of_a_name(shared_cluster: Cluster) -> None:
    first, second, _ = shared_cluster.nodes
    with session(first) as one, session(first) as neighbour, session(second) as other:
        sessions = (one, neighbour, other)
        for number, db in enumerate(sessions):
            db.execute("CREATE TEMP TABLE temporary_same (id int PRIMARY KEY)")
            db.execute("INSERT INTO temporary_same SELECT generate_series(0, $1::int)", [number])
        # The same text, and so one plan for all who have no table of that name.
        for number, db in enumerate(sessions):
            found = db.execute("SELECT count(*) FROM temporary_same").fetchone()
            assert found == (number + 1,)
        assert len({own_schema(db) for db in sessions}) == len(sessions)
        listed = "SELECT count(*) FROM information_schema.tables WHERE table_name = $1"
        assert one.execute(listed, ["temporary_same"]).fetchone() == (1,)


def test_nobody_touches_the_tables_of_another_session(shared_cluster: Cluster) -> None:
    first, second, _ = shared_cluster.nodes
    with session(first) as one, session(second) as other:
        one.execute("CREATE TEMP TABLE temporary_alien (id int PRIMARY KEY)")
        schema = own_schema(one)
        for statement, what in [
            (f"SELECT * FROM {schema}.temporary_alien", "access"),
            (f"INSERT INTO {schema}.temporary_alien VALUES (1)", "access"),
            (f"TRUNCATE {schema}.temporary_alien", "truncate"),
            (f"ALTER TABLE {schema}.temporary_alien ADD COLUMN x int", "alter"),
            (f"CREATE INDEX ON {schema}.temporary_alien (id)", "create indexes on"),
        ]:
            message = f"cannot {what} temporary tables of other sessions"
            with pytest.raises(errors.FeatureNotSupported, match=message):
                other.execute(statement)
        with pytest.raises(errors.InvalidTableDefinition, match="schemas of other sessions"):
            other.execute(f"CREATE TABLE {schema}.temporary_alien_too (id int)")
        other.execute("CREATE ROLE temporary_nobody")
        other.execute("SET ROLE temporary_nobody")
        with pytest.raises(errors.InsufficientPrivilege, match=f"for schema {schema}"):
            other.execute(f"SELECT * FROM {schema}.temporary_alien")
        # A role that may create no permanent table may still create a temporary one.
        other.execute("CREATE TEMP TABLE temporary_alien (id serial PRIMARY KEY, n int)")
        other.execute("INSERT INTO temporary_alien (n) VALUES (1)")
        assert other.execute("SELECT * FROM temporary_alien").fetchall() == [(1, 1)]
        other.execute("DISCARD TEMP")
        other.execute("RESET ROLE")
        other.execute("DROP ROLE temporary_nobody")


def hang_up(db: Frontend, _node: NodeProcess) -> None:
    """Disconnect without a Terminate message, as a killed client does."""
    db.socket.close()


def be_terminated(db: Frontend, node: NodeProcess) -> None:
    """Be ended by another session."""
    [(pid,)] = db.query("SELECT pg_backend_pid()").values()
    with session(node) as other:
        other.execute(f"SELECT pg_terminate_backend({pid})")


def fail(db: Frontend, _node: NodeProcess) -> None:
    """Go in the middle of a transaction that has changed them."""
    db.query("BEGIN")
    db.query("DROP TABLE temporary_left")
    db.query("CREATE TEMP TABLE temporary_left_too (id int)")
    db.socket.close()


@pytest.mark.parametrize("end", [hang_up, be_terminated, fail])
def test_temporary_tables_go_with_their_session(
    shared_cluster: Cluster, end: Callable[[Frontend, NodeProcess], None]
) -> None:
    first, second, _ = shared_cluster.nodes
    with Frontend.connect(first.pg.port) as db:
        db.query("CREATE TEMP TABLE temporary_left (id serial PRIMARY KEY)")
        db.query("CREATE TEMP VIEW temporary_left_view AS SELECT id FROM temporary_left")
        [(schema,)] = db.query(OWN).values()
        assert schema is not None
        end(db, second)
        wait_until_gone(second, schema)


def test_a_session_ends_whose_tables_others_have_dropped(shared_cluster: Cluster) -> None:
    """That happens when its node is given up. It must not use permanent tables in their place."""
    first, second, _ = shared_cluster.nodes
    statements = [
        "SELECT * FROM temporary_given_up",
        "INSERT INTO temporary_given_up VALUES (2)",
        "SELECT 1",
    ]
    with session(second) as other:
        other.execute("CREATE TABLE temporary_given_up (id int PRIMARY KEY)")
        for statement in statements:
            with session(first) as db:
                db.execute("CREATE TEMP TABLE temporary_given_up (id int PRIMARY KEY)")
                db.execute("INSERT INTO temporary_given_up VALUES (1)")
                other.execute(f"DROP SCHEMA {own_schema(db)} CASCADE")
                # Its node has heard of it: another session waits for that.
                with session(first) as neighbour:
                    neighbour.execute("SELECT count(*) FROM pg_namespace")
                with pytest.raises(errors.AdminShutdown, match="temporary tables were lost"):
                    db.execute(statement)
                assert db.closed
        assert other.execute("SELECT * FROM temporary_given_up").fetchall() == []
        other.execute("DROP TABLE temporary_given_up")
