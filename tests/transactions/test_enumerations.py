"""Enumerated types that change while others use them, on this node and on another."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from kit.cluster.nodes import session
from psycopg import errors

from phantomdb.tools.processes import Cluster, NodeProcess


@pytest.fixture(autouse=True)
def no_type_is_left(shared_cluster: Cluster) -> Iterator[None]:
    """Drop the types of a test, since later ones compare whole catalogs with PostgreSQL's."""
    yield
    with session(shared_cluster.nodes[0]) as db:
        made = db.execute("SELECT oid::regtype::text FROM pg_type WHERE typtype = 'e'").fetchall()
        for (name,) in made:
            db.execute(f"DROP TYPE {name} CASCADE")


def test_a_transaction_uses_what_it_has_made(shared_node: NodeProcess) -> None:
    with session(shared_node) as db, session(shared_node) as other:
        db.execute("BEGIN")
        db.execute("CREATE TYPE made_here AS ENUM ('a', 'c')")
        db.execute("CREATE TABLE of_made_here (of made_here PRIMARY KEY)")
        db.execute("INSERT INTO of_made_here VALUES ('c'), ('a')")
        db.execute("SAVEPOINT before")
        db.execute("ALTER TYPE made_here ADD VALUE 'b' BEFORE 'c'")
        db.execute("INSERT INTO of_made_here VALUES ($1)", ["b"])
        rows = "SELECT of::text FROM of_made_here ORDER BY of_made_here.of"
        assert db.execute(rows).fetchall() == [("a",), ("b",), ("c",)]
        with pytest.raises(errors.UndefinedObject):
            other.execute("SELECT 'a'::made_here")
        db.execute("ROLLBACK TO before")
        assert db.execute(rows).fetchall() == [("a",), ("c",)]
        with pytest.raises(errors.InvalidTextRepresentation):
            db.execute("SELECT 'b'::made_here")
        db.execute("ROLLBACK")
        with pytest.raises(errors.UndefinedObject):
            db.execute("SELECT 'a'::made_here")


def test_a_prepared_statement_follows_changed_labels(shared_cluster: Cluster) -> None:
    first, second, _ = shared_cluster.nodes
    with session(first) as one, session(second) as other:
        one.execute("CREATE TYPE followed AS ENUM ('a', 'b')")
        one.execute("CREATE TABLE followers (id int PRIMARY KEY, of followed)")
        insert = "INSERT INTO followers VALUES ($1, 'a')"
        other.execute(insert, [1], prepare=True)
        one.execute("ALTER TYPE followed RENAME VALUE 'a' TO 'z'")
        one.execute("ALTER TYPE followed ADD VALUE 'a' AFTER 'b'")
        assert other.execute("SELECT enum_range(null::followed)::text").fetchone() == ("{z,b,a}",)
        other.execute(insert, [2], prepare=True)
        rows = "SELECT id, of::text FROM followers ORDER BY followers.of"
        assert one.execute(rows).fetchall() == [(1, "z"), (2, "a")]
        assert other.execute(rows).fetchall() == [(1, "z"), (2, "a")]


def test_another_node_looks_for_labels_that_it_does_not_know(shared_cluster: Cluster) -> None:
    first, second, _ = shared_cluster.nodes
    with session(first) as one, session(second) as other:
        one.execute("CREATE TYPE growing AS ENUM ('0')")
        for number in range(1, 20):
            one.execute(f"ALTER TYPE growing ADD VALUE '{number}'")
            found = other.execute(f"SELECT '{number}'::growing > '0'").fetchone()
            assert found == (True,)


@pytest.mark.parametrize("ends", ["COMMIT", "ROLLBACK"])
def test_no_column_outlives_its_dropped_type(shared_cluster: Cluster, ends: str) -> None:
    """A column is made and its type dropped at once, through different nodes."""
    first, second, _ = shared_cluster.nodes
    name = f"going_{ends.lower()}"
    with (
        session(first) as one,
        session(second) as other,
        session(second) as watcher,
        ThreadPoolExecutor(1) as pool,
    ):
        one.execute(f"CREATE TYPE {name} AS ENUM ('a')")
        one.execute("BEGIN")
        one.execute(f"CREATE TABLE of_{name} (id int PRIMARY KEY, of {name})")
        drop = pool.submit(other.execute, f"DROP TYPE {name} CASCADE")
        waiting = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE $1 AND state = 'active'"
        while watcher.execute(waiting, [f"DROP TYPE {name}%"]).fetchone() == (0,):
            assert not drop.done(), "it does not wait for who makes a column of it"
        one.execute(ends)
        drop.result(timeout=30)
        columns = "SELECT column_name FROM information_schema.columns WHERE table_name = $1"
        left = other.execute(columns, [f"of_{name}"]).fetchall()
        assert left == ([("id",)] if ends == "COMMIT" else [])
        with pytest.raises(errors.UndefinedObject):
            one.execute(f"CREATE TABLE more_{name} (of {name})")


def test_labels_are_added_by_several_at_once(shared_cluster: Cluster) -> None:
    with session(shared_cluster.nodes[0]) as db:
        db.execute("CREATE TYPE crowded AS ENUM ('first', 'last')")

        def add(place: int) -> None:
            with session(shared_cluster.nodes[place]) as own:
                number = 0
                while number < 5:
                    change = f"ALTER TYPE crowded ADD VALUE '{place} {number}' BEFORE 'last'"
                    # A session that loses the race too often gets a serialization failure.
                    with suppress(errors.SerializationFailure):
                        own.execute(change)
                        number += 1

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(add, range(3)))
        [labels] = db.execute("SELECT enum_range(null::crowded)::text[]").fetchone() or ()
        assert (labels[0], labels[-1], len(set(labels))) == ("first", "last", 17)
        for place in range(3):
            own = [label for label in labels if label.startswith(f"{place} ")]
            assert own == [f"{place} {number}" for number in range(5)]
