"""CREATE, ALTER and DROP DATABASE: each has schemas of its own, and the roles of the cluster."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, wait_until

from phantomdb.tools.processes import Cluster, NodeProcess

Connection = psycopg.Connection[Any]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("databases")) as cluster:
        yield cluster


def connect(node: NodeProcess, database: str, user: str = "postgres") -> Connection:
    at = f"host=127.0.0.1 port={node.pg.port} user={user} dbname={database}"
    return psycopg.connect(at, autocommit=True, connect_timeout=20)


def refusal(db: Connection, text: str) -> tuple[str | None, str | None]:
    with pytest.raises(psycopg.Error) as caught:
        db.execute(text.encode())
    return caught.value.sqlstate, caught.value.diag.message_primary


def ask_on(db: Connection) -> None:
    for _ in range(1_000):
        db.execute("SELECT * FROM t")


def names(db: Connection) -> list[Any]:
    found = db.execute("SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace")
    return sorted(name for (name,) in found.fetchall())


def test_each_has_tables_of_its_own_through_every_node(cluster: Cluster) -> None:
    first, second, third = cluster.nodes
    with ExitStack() as stack:
        old = stack.enter_context(connect(first, "postgres"))
        old.execute("CREATE TABLE goods (id int PRIMARY KEY, name text)")
        old.execute("INSERT INTO goods VALUES (1, 'old')")
        old.execute("CREATE DATABASE shop")
        shop = stack.enter_context(connect(second, "shop"))
        assert names(shop) == []
        assert refusal(shop, "SELECT * FROM goods")[0] == "42P01"
        shop.execute("CREATE TABLE goods (id serial PRIMARY KEY, name text UNIQUE, kind int)")
        shop.execute("CREATE SCHEMA sales")
        shop.execute("CREATE TABLE sales.day (at date PRIMARY KEY, of int REFERENCES goods)")
        shop.execute("CREATE VIEW named AS SELECT name FROM goods")
        shop.execute("CREATE TYPE size AS ENUM ('s', 'm')")
        shop.execute("ALTER TABLE goods ADD size size DEFAULT 'm'")
        shop.execute("INSERT INTO goods (name) VALUES ('new'), ('newer')")
        shop.execute("INSERT INTO sales.day VALUES ('2024-01-01', 2)")
        assert old.execute("SELECT * FROM goods").fetchall() == [(1, "old")]
        assert refusal(old, "SELECT * FROM sales.day")[0] == "42P01"
        assert refusal(old, "SELECT 's'::size")[0] == "42704"

        other = stack.enter_context(connect(third, "shop"))
        found = other.execute("SELECT id, name, size FROM goods ORDER BY id").fetchall()
        assert found == [(1, "new", "m"), (2, "newer", "m")]
        assert other.execute("SELECT * FROM named ORDER BY 1").fetchall() == [("new",), ("newer",)]
        where = "SELECT current_database(), 'goods'::regclass::text, current_schema()"
        assert other.execute(where).fetchone() == ("shop", "goods", "public")
        told = "SELECT current_database(), 'sales.day'::regclass::text FROM goods WHERE id = 1"
        assert other.execute(told).fetchone() == ("shop", "sales.day")
        of = "SELECT table_catalog, table_schema FROM information_schema.tables"
        listed = other.execute(f"{of} WHERE table_name = 'day'".encode()).fetchall()
        assert listed == [("shop", "sales")]
        with pytest.raises(psycopg.errors.UniqueViolation) as caught:
            other.execute("INSERT INTO goods (name) VALUES ('new')")
        assert caught.value.diag.schema_name == "public"
        with pytest.raises(psycopg.errors.ForeignKeyViolation):
            other.execute("DELETE FROM goods WHERE id = 2")

        # A transaction sees what it has made, and takes it back.
        with other.transaction(force_rollback=True):
            other.execute("CREATE TABLE later (k int PRIMARY KEY)")
            other.execute("INSERT INTO later SELECT id FROM goods")
            assert other.execute("SELECT count(*) FROM later").fetchone() == (2,)
        assert "later" not in names(other)
        databases = "SELECT datname FROM pg_database ORDER BY 1"
        assert old.execute(databases).fetchall() == [("postgres",), ("shop",)]


def test_one_is_dropped_with_all_that_is_in_it(cluster: Cluster) -> None:
    node, other = cluster.nodes[:2]
    with connect(node, "postgres") as db:
        db.execute("CREATE DATABASE gone")
        with connect(node, "gone") as inside:
            inside.execute("CREATE TABLE t (k int PRIMARY KEY)")
            assert refusal(inside, "DROP DATABASE gone") == (
                "55006",
                "cannot drop the currently open database",
            )
            assert refusal(db, "DROP DATABASE gone") == (
                "55006",
                'database "gone" is being accessed by other users',
            )
        with connect(other, "gone") as inside:
            inside.execute("INSERT INTO t VALUES (1)")
            db.execute("DROP DATABASE gone WITH (FORCE)")
            with pytest.raises(psycopg.Error):
                ask_on(inside)  # It may take a moment until another node knows.
        with pytest.raises(psycopg.OperationalError, match='database "gone" does not exist'):
            connect(node, "gone")
        db.execute("DROP DATABASE IF EXISTS gone")
        db.execute("CREATE DATABASE gone")
        with connect(other, "gone") as inside:
            assert names(inside) == []
        db.execute("DROP DATABASE gone")


def test_names_and_rights(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    with connect(node, "postgres") as db:
        db.execute("CREATE ROLE maker LOGIN CREATEDB")
        db.execute("CREATE ROLE guest LOGIN")
        with connect(node, "postgres", "guest") as guest:
            refused = ("42501", "permission denied to create database")
            assert refusal(guest, "CREATE DATABASE hers") == refused
        with connect(node, "postgres", "maker") as maker:
            maker.execute("CREATE DATABASE hers ENCODING 'UTF8' TEMPLATE template0")
            assert refusal(maker, "CREATE DATABASE hers") == (
                "42P04",
                'database "hers" already exists',
            )
            with maker.transaction(force_rollback=True):
                maker.execute("SELECT 1")
                assert refusal(maker, "CREATE DATABASE x")[0] == "25001"
        with connect(node, "hers", "maker") as maker:
            # Its owner makes schemas there, and tables in `public`.
            maker.execute("CREATE SCHEMA own")
            maker.execute("CREATE TABLE t (k int PRIMARY KEY)")
        with connect(node, "hers", "guest") as guest:
            assert refusal(guest, "CREATE TABLE u (k int)")[0] == "42501"
        assert refusal(db, "DROP ROLE maker")[0] == "2BP01"
        db.execute("ALTER DATABASE hers RENAME TO theirs")
        db.execute("ALTER DATABASE theirs OWNER TO postgres")
        db.execute("COMMENT ON DATABASE theirs IS 'all'")
        assert refusal(db, "ALTER DATABASE hers RENAME TO x")[0] == "3D000"
        owner = "SELECT datdba::regrole::text FROM pg_database WHERE datname = 'theirs'"
        assert db.execute(owner).fetchone() == ("postgres",)
        db.execute("DROP DATABASE theirs")
        db.execute("DROP ROLE maker")
        db.execute("DROP ROLE guest")


@pytest.mark.slow
def test_a_node_that_is_started_again_has_them_all(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        with connect(node, "postgres") as db:
            db.execute("CREATE DATABASE kept")
        with connect(node, "kept") as db:
            db.execute("CREATE TABLE t AS SELECT 7 AS k")
        node.kill()
        node.start()
        node.wait_ready()
        with connect(node, "kept") as db:
            assert db.execute("SELECT k FROM t").fetchall() == [(7,)]
        with connect(node, "postgres") as db:
            assert refusal(db, "SELECT k FROM t")[0] == "42P01"


def is_kept_out(node: NodeProcess) -> bool:
    try:
        connect(node, "closed", "guest").close()
    except psycopg.OperationalError as error:
        return "permission denied for database" in str(error)
    return False


def test_a_role_without_connect_is_refused_by_every_node(cluster: Cluster) -> None:
    first, second, third = cluster.nodes
    with connect(first, "postgres") as db:
        db.execute("CREATE ROLE guest LOGIN")
        db.execute("CREATE DATABASE closed")
        db.execute("REVOKE CONNECT ON DATABASE closed FROM PUBLIC")
        for node in (first, second, third):
            # A revocation reaches other nodes a moment later.
            wait_until(node, "it is refused", lambda node=node: is_kept_out(node))
            connect(node, "postgres", "guest").close()
        for node in (second, third):
            # A grant takes effect on all nodes at once.
            db.execute("GRANT CONNECT ON DATABASE closed TO guest")
            connect(node, "closed", "guest").close()
            db.execute("REVOKE CONNECT ON DATABASE closed FROM guest")
        db.execute("DROP DATABASE closed")
        db.execute("DROP ROLE guest")
