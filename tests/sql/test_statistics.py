"""Statistics from ANALYZE reach all nodes, last as long as their table, and block no statement."""

from pathlib import Path

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, session, wait_ready

from phantomdb.tools.processes import Cluster, NodeProcess

Known = list[tuple[object, ...]]


def known(db: psycopg.Connection[tuple[object, ...]], table: str) -> Known:
    """Return how many rows a table has, and of its columns how many different values."""
    rows = db.execute("SELECT reltuples FROM pg_class WHERE relname = $1", [table]).fetchall()
    of_columns = "SELECT attname, n_distinct FROM pg_stats WHERE tablename = $1 ORDER BY attname"
    return rows + db.execute(of_columns, [table]).fetchall()


def test_statistics_reach_all_nodes_and_are_dropped_with_their_table(
    shared_cluster: Cluster,
) -> None:
    for n, node in enumerate(shared_cluster.nodes):
        with session(node) as db:
            db.execute(f"CREATE TABLE known_{n} (id int PRIMARY KEY, a int)")
            db.execute(f"INSERT INTO known_{n} SELECT n, n % 5 FROM generate_series(1, 500) n")
            db.execute(f"ANALYZE known_{n}")
            for other in shared_cluster.nodes:
                with session(other) as db_there:
                    assert known(db_there, f"known_{n}") == [(500,), ("a", 5), ("id", -1)]
            db.execute(f"DROP TABLE known_{n}")
            for other in shared_cluster.nodes:
                with session(other) as db_there:
                    assert known(db_there, f"known_{n}") == []


@pytest.mark.slow
def test_it_is_kept_over_a_restart(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1) as cluster:
        node = cluster.nodes[0]
        with session(node) as db:
            db.execute("CREATE TABLE kept AS SELECT n AS id FROM generate_series(1, 100) n")
            db.execute("VACUUM ANALYZE kept")
            db.execute("CREATE TABLE gone AS SELECT 1 AS id")
            db.execute("ANALYZE")
            db.execute("DROP TABLE gone")
        node.stop()
        node.start()
        wait_ready(node)
        with session(node) as db:
            assert known(db, "kept") == [(100,), ("id", -1)]
            assert known(db, "gone") == []


def test_writers_and_prepared_statements_go_on(node: NodeProcess) -> None:
    with session(node) as db, session(node) as other:
        db.execute("CREATE TABLE written (id int PRIMARY KEY)")
        text = "SELECT id FROM written WHERE id > 0"
        with db.transaction():
            db.execute("INSERT INTO written VALUES (1)")
            assert db.execute(text, prepare=True).fetchall() == [(1,)]
            other.execute("ANALYZE written")
            assert known(other, "written") == [(0,)]
            db.execute("INSERT INTO written VALUES (2)")
        assert len(db.execute(text, prepare=True).fetchall()) == 2
        other.execute("ANALYZE written")
        assert known(db, "written") == [(2,), ("id", -1)]
        db.execute("DROP TABLE written")


def test_statistics_are_rolled_back_with_their_transaction(node: NodeProcess) -> None:
    with session(node) as db, session(node) as other:
        db.execute("CREATE TABLE undone (id int PRIMARY KEY)")
        with db.transaction(force_rollback=True):
            db.execute("INSERT INTO undone VALUES (1), (2)")
            db.execute("ANALYZE undone")
            assert known(db, "undone") == [(2,), ("id", -1)]
            assert known(other, "undone") == [(-1,)]
        assert known(db, "undone") == [(-1,)]
        db.execute("DROP TABLE undone")
