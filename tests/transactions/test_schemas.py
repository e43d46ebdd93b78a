"""Schemas and views that change while others use them."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
import pytest
from kit.cluster.nodes import session
from psycopg import errors

from phantomdb.tools.processes import Cluster, NodeProcess


def left_in(db: psycopg.Connection[Any], schema: str) -> list[str]:
    """Return the objects of a schema, even if the schema itself is gone."""
    wanted = "SELECT relname FROM pg_class WHERE relname LIKE $1 ORDER BY 1"
    found = db.execute(wanted, [f"{schema}_in%"])
    return [name for (name,) in found]


@pytest.mark.parametrize("ends", ["COMMIT", "ROLLBACK"])
def test_no_table_outlives_its_dropped_schema(shared_cluster: Cluster, ends: str) -> None:
    """A table is made and its schema dropped at once, through different nodes."""
    first, second, _ = shared_cluster.nodes
    schema = f"gone_{ends.lower()}"
    with (
        session(first) as one,
        session(second) as other,
        session(second) as watcher,
        ThreadPoolExecutor(1) as pool,
    ):
        one.execute(f"CREATE SCHEMA {schema}")
        one.execute("BEGIN")
        one.execute(f"CREATE TABLE {schema}.{schema}_in (id int PRIMARY KEY)")
        drop = pool.submit(other.execute, f"DROP SCHEMA {schema} CASCADE")
        waiting = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE $1 AND state = 'active'"
        while watcher.execute(waiting, [f"DROP SCHEMA {schema}%"]).fetchone() == (0,):
            assert not drop.done(), "it does not wait for who makes a table there"
        one.execute(ends)
        drop.result(timeout=30)
        assert left_in(other, schema) == []
        with pytest.raises(errors.InvalidSchemaName):
            one.execute(f"CREATE TABLE {schema}.{schema}_in (id int)")


def test_a_statement_after_a_drop_finds_no_schema(shared_cluster: Cluster) -> None:
    first, second, _ = shared_cluster.nodes
    with session(first) as one, session(second) as other, ThreadPoolExecutor(1) as pool:
        one.execute("CREATE SCHEMA left_behind")
        one.execute("BEGIN")
        one.execute("DROP SCHEMA left_behind")
        make = pool.submit(other.execute, "CREATE TABLE left_behind.left_behind_in (id int)")
        one.execute("COMMIT")
        with pytest.raises(errors.InvalidSchemaName):
            make.result(timeout=30)
        assert left_in(other, "left_behind") == []


def test_many_make_tables_in_one_schema_at_once(shared_cluster: Cluster) -> None:
    def fill(node: NodeProcess, name: str) -> None:
        with session(node) as db, db.transaction():
            db.execute(f"CREATE TABLE shared_area.shared_area_in_{name} AS SELECT 1 AS a")

    with session(shared_cluster.nodes[0]) as db:
        db.execute("CREATE SCHEMA shared_area")
        with ThreadPoolExecutor(6) as pool:
            made = [
                pool.submit(fill, node, f"{at}_{turn}")
                for turn in range(4)
                for at, node in enumerate(shared_cluster.nodes)
            ]
            for one in made:
                one.result(timeout=60)
        assert len(left_in(db, "shared_area")) == 12
        db.execute("DROP SCHEMA shared_area CASCADE")
        assert left_in(db, "shared_area") == []


def test_public_may_go_and_come_back(node: NodeProcess) -> None:
    """Empty a database as people do; in a transaction, for others have tables there."""
    with session(node) as db:
        db.execute("BEGIN")
        db.execute("CREATE TABLE of_before (id int)")
        db.execute("DROP SCHEMA public CASCADE")
        db.execute("SAVEPOINT gone")
        with pytest.raises(errors.InvalidSchemaName):
            db.execute("CREATE TABLE of_nowhere (id int)")
        db.execute("ROLLBACK TO gone")
        db.execute("CREATE SCHEMA public")
        db.execute("CREATE TABLE of_before (other int)")
        assert db.execute("SELECT other FROM public.of_before").fetchall() == []
        db.execute("ROLLBACK")


def test_a_replaced_view_changes_on_all_nodes_at_once(shared_cluster: Cluster) -> None:
    with session(shared_cluster.nodes[0]) as one, session(shared_cluster.nodes[1]) as other:
        for turn in range(8):
            one.execute(f"CREATE OR REPLACE VIEW turned AS SELECT {turn} AS turn")
            assert other.execute("SELECT turn FROM turned").fetchone() == (turn,)
        one.execute("DROP VIEW turned")
        with pytest.raises(errors.UndefinedTable):
            other.execute("SELECT turn FROM turned")


@pytest.mark.slow
def test_views_that_double_or_read_themselves_end_no_node(node: NodeProcess) -> None:
    with session(node) as db:
        db.execute("CREATE SCHEMA piled")
        db.execute("SET search_path TO piled")
        db.execute("CREATE VIEW v0 AS SELECT 1 AS a")
        twice = "CREATE VIEW v{} AS SELECT x.a FROM v{} x, v{} y"
        for at in range(1, 8):
            db.execute(twice.format(at, at - 1, at - 1))
            assert db.execute(f"SELECT a FROM v{at}").fetchone() == (1,)

        def pile() -> None:
            for at in range(8, 12):
                db.execute(twice.format(at, at - 1, at - 1))

        with pytest.raises(errors.ProgramLimitExceeded):
            pile()
        db.execute("CREATE OR REPLACE VIEW v0 AS SELECT a FROM v1")
        with pytest.raises(errors.InvalidObjectDefinition):
            db.execute("SELECT a FROM v0")
        db.execute("CREATE VIEW w0 AS SELECT 1 AS a")
        deepest = 0
        for at in range(1, 80):
            try:
                db.execute(f"CREATE VIEW w{at} AS SELECT a FROM w{at - 1}")
            except errors.StatementTooComplex:
                break
            deepest = at
        assert deepest > 10
        long = " + ".join(["a"] * 2_000)
        db.execute(f"CREATE VIEW long_0 AS SELECT {long} AS a FROM w1")
        db.execute(f"CREATE VIEW long_1 AS SELECT {long} AS a FROM long_0")
        with pytest.raises(errors.StatementTooComplex):
            db.execute(f"CREATE VIEW long_2 AS SELECT {long} AS a FROM long_1")
        db.execute("DROP SCHEMA piled CASCADE")
