"""Concurrent schema changes: their lock waits, their visibility on all nodes, and kills."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, session
from kit.transactions.waiting import connections

from phantomdb.tools.processes import Cluster

Ask = Callable[[str], list[tuple[object, ...]]]


def rows(db: psycopg.Connection[tuple[object, ...]], text: str) -> list[tuple[object, ...]]:
    """Return what a query finds."""
    return db.execute(text.encode()).fetchall()


def test_a_transaction_makes_tables_and_fills_them_through_every_node(
    shared_cluster: Cluster,
) -> None:
    leader = leader_of(shared_cluster, ROWS_GROUP)
    for n, node in enumerate(shared_cluster.nodes):
        with session(node) as db, session(leader) as other:
            with db.transaction():
                db.execute(f"CREATE TABLE made_{n} (id int PRIMARY KEY, v text)")
                db.execute(f"CREATE TABLE beside_{n} (id int PRIMARY KEY)")
                db.execute(f"INSERT INTO made_{n} VALUES (1, 'one'), (2, 'two')")
                db.execute(f"INSERT INTO beside_{n} SELECT id FROM made_{n}")
                with pytest.raises(psycopg.errors.UndefinedTable):
                    other.execute(f"SELECT * FROM made_{n}")
            for seen_by in shared_cluster.nodes:
                with session(seen_by) as db_there:
                    found = rows(db_there, f"SELECT v FROM made_{n} JOIN beside_{n} USING (id)")
                    assert sorted(found) == [("one",), ("two",)]
            db.execute(f"DROP TABLE made_{n}, beside_{n}")
            with pytest.raises(psycopg.errors.UndefinedTable):
                other.execute(f"SELECT * FROM beside_{n}")


def test_a_node_that_is_behind_refuses_no_statement_that_a_change_has_allowed(shared_cluster):
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(node for node in shared_cluster.nodes if node is not leader)
    cases = (
        ("ALTER TABLE t ADD late int", "SELECT late FROM t"),
        ("ALTER TABLE t ADD late int", "INSERT INTO t VALUES (1, 2, 3)"),
        ("ALTER TABLE t ALTER v TYPE text", "INSERT INTO t VALUES (1, 'one')"),
        ("ALTER TABLE t ADD UNIQUE (v)", "INSERT INTO t VALUES (1, 2) ON CONFLICT (v) DO NOTHING"),
        ("ALTER TABLE t DROP v", "SELECT v FROM t, (SELECT 1 v) other"),
    )
    with connections(leader, follower) as (changing, behind):
        # In some rounds the follower has not heard of the change when it binds the statement.
        for change, statement in cases * 6:
            changing.execute("CREATE TABLE t (k int, v int)")
            behind.execute("TABLE t", prepare=False)
            changing.execute(change)
            behind.execute(statement, prepare=False)
            behind.execute("DROP TABLE t")


def test_a_drop_and_writers_wait_for_each_other(shared_cluster: Cluster) -> None:
    node = shared_cluster.nodes[0]
    with (
        session(node) as db,
        session(node) as other,
        session(node) as reader,
        ThreadPoolExecutor(2) as threads,
    ):
        db.execute("CREATE TABLE waited (id int PRIMARY KEY)")
        with db.transaction():
            db.execute("INSERT INTO waited VALUES (1)")
            other.execute("SET lock_timeout = 50")
            with pytest.raises(psycopg.errors.LockNotAvailable):
                other.execute("DROP TABLE waited")
            other.execute("SET lock_timeout = 0")
            drop = threads.submit(other.execute, "DROP TABLE waited")
        drop.result()
        with pytest.raises(psycopg.errors.UndefinedTable):
            db.execute("INSERT INTO waited VALUES (2)")
        db.execute("CREATE TABLE waited (id int PRIMARY KEY)")
        with db.transaction():
            db.execute("DROP TABLE waited")
            assert rows(reader, "SELECT * FROM waited") == [], "a read waits for nobody"
            other.execute("SET lock_timeout = 50")
            with pytest.raises(psycopg.errors.LockNotAvailable):
                other.execute("INSERT INTO waited VALUES (3)")


def test_only_one_of_two_concurrent_creates_succeeds(shared_cluster: Cluster) -> None:
    first, second = shared_cluster.nodes[:2]
    with session(first) as db, session(second) as other, ThreadPoolExecutor(1) as threads:
        with db.transaction():
            db.execute("CREATE TABLE contended (id int)")
            late = threads.submit(other.execute, "CREATE TABLE contended (other text)")
        with pytest.raises(psycopg.errors.DuplicateTable):
            late.result()
        with pytest.raises(psycopg.errors.DuplicateTable):
            other.execute("CREATE TABLE contended (other text)")
        db.execute("DROP TABLE contended")


@pytest.mark.parametrize("of", ["its leader", "another"])
def test_a_table_is_that_of_its_transaction_and_not_of_one_rolled_back(
    shared_cluster: Cluster, of: str
) -> None:
    leader = leader_of(shared_cluster, ROWS_GROUP)
    node = next(node for node in shared_cluster.nodes if (node is leader) == (of == "its leader"))
    with session(node) as db:
        db.execute("CREATE TABLE turned (id int PRIMARY KEY, v int)")
        for column, end in (("wrong", "ROLLBACK"), ("added", "COMMIT")):
            db.execute("BEGIN")
            # Both make the same next version of the table, with other rows and other columns.
            db.execute("TRUNCATE turned")
            db.execute(f"ALTER TABLE turned ADD {column} int")
            db.execute("INSERT INTO turned SELECT g, g FROM generate_series(1, 9) AS g")
            db.execute("INSERT INTO turned VALUES (10, 10)")
            with db.cursor().copy("COPY turned (id, v) FROM STDIN") as copy:
                copy.write_row((11, 11))
            db.execute("UPDATE turned SET v = v + 1 WHERE v > 5")
            db.execute(end)
        assert rows(db, "SELECT count(*), sum(v), count(added) FROM turned") == [(11, 72, 0)]
        db.execute("DROP TABLE turned")
