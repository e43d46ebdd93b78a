"""Tables of b647fcc, whose descriptors are in the system group and still only in its log."""

from pathlib import Path

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, session
from upgrade.archives import unpack

from phantomdb.tools.processes import NodeProcess

ARCHIVE = Path(__file__).parent / "b647fcc" / "stopped.tar.xz"
ROWS = [(1, "a"), (2, "b")]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """Unpack the node's directory where a cluster of one looks for it."""
    unpack(ARCHIVE, tmp_path)
    (tmp_path / "data").rename(tmp_path / "n1")
    return tmp_path


def restart(node: NodeProcess) -> None:
    """Kill a node and wait until it serves again."""
    node.kill()
    node.start()
    node.wait_ready()


def rows(node: NodeProcess, table: str = "plain") -> list[tuple[object, ...]]:
    """Return all rows of a table."""
    with session(node) as db:
        return db.execute(f"SELECT * FROM {table} ORDER BY 1".encode()).fetchall()


@pytest.mark.slow
def test_its_table_is_there_before_and_after_a_flush(directory: Path) -> None:
    with running_cluster(directory, nodes=1, memory_bytes=16 << 20) as cluster:
        [node] = cluster.nodes
        assert rows(node) == ROWS
        with session(node) as db:
            with pytest.raises(psycopg.errors.DuplicateTable):
                db.execute("CREATE TABLE plain (k int)")
            db.execute("INSERT INTO plain VALUES (3, 'c')")
        restart(node)
        assert rows(node) == [*ROWS, (3, "c")]
        with session(node) as db:
            db.execute(
                "CREATE TABLE filler AS SELECT repeat('x', 9000) FROM generate_series(1, 900)"
            )
        restart(node)
        assert any((node.directory / "tables").iterdir())
        assert rows(node) == [*ROWS, (3, "c")]


@pytest.mark.slow
def test_a_replayed_descriptor_does_not_undo_later_changes(directory: Path) -> None:
    with running_cluster(directory, nodes=1) as cluster:
        [node] = cluster.nodes
        with session(node) as db:
            db.execute("ALTER TABLE plain ADD COLUMN n int DEFAULT 7")
            db.execute("ALTER TABLE plain RENAME TO renamed")
        restart(node)
        assert rows(node, "renamed") == [(*row, 7) for row in ROWS]
        with session(node) as db:
            db.execute("DROP TABLE renamed")
        restart(node)
        for table in ("plain", "renamed"):
            with pytest.raises(psycopg.errors.UndefinedTable):
                rows(node, table)
