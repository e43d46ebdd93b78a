"""Runs a node whose rows can be pushed out of memory, so that the next read waits for the disk.

The node has the least memory allowed. One large row fills its memtable and so flushes it, and
reads of a ballast table displace all other blocks from its cache. A preloaded library hides the
system's page cache.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import cycle, islice
from pathlib import Path

from kit.clients.frontend import Frontend
from kit.cluster.gauges import MIB, metric, wait_zero
from kit.cluster.nodes import running_cluster
from kit.cluster.shims.troubled import build_library

from phantomdb.tools.processes import COMMAND, NodeProcess

MEMORY_BYTES = 16 * MIB
MEMTABLE_BYTES = MEMORY_BYTES // 32 * 3
#: Each row is a block that takes half of one of the cache's eight shards.
BALLAST_ROW_BYTES = 470_000
#: A block in frequent use survives three evictions in its shard, and shards are chosen by hash.
BALLAST_ROWS = 96
#: The rows that are read between two looks at the size of the cache.
STEP_ROWS = 12


def _text(size_bytes):
    """Return an expression for a text of about this size, which is quick to compute."""
    return f"repeat(repeat('x', 1024), {size_bytes // 1024})"


class ColdNode:
    """A node, and a session in the database that holds its ballast."""

    def __init__(self, node: NodeProcess, session: Frontend):
        self.node = node
        self._session = session
        self._ballast_ids = cycle(range(1, BALLAST_ROWS + 1))
        self._run("CREATE TABLE filler (body text)")
        self._run("CREATE TABLE ballast (id int PRIMARY KEY, body text)")
        ids = f"generate_series(1, {BALLAST_ROWS})"
        self._run(f"INSERT INTO ballast SELECT id, {_text(BALLAST_ROW_BYTES)} FROM {ids} id")

        self._flush()
        self._read_ballast(BALLAST_ROWS)
        #: The size of the cache while it holds only ballast.
        self._cold_bytes = metric(node, "phantomdb_cache_bytes")

    def evict(self):
        """Move all committed rows to files, and their blocks out of the cache."""
        self._flush()
        for _ in range(BALLAST_ROWS // STEP_ROWS):
            if metric(self.node, "phantomdb_cache_bytes") == self._cold_bytes:
                break
            self._read_ballast(STEP_ROWS)

    def misses(self):
        """Return how many lookups of blocks have missed the cache."""
        return metric(self.node, "phantomdb_cache_misses_total")

    def _flush(self):
        if metric(self.node, "phantomdb_memtable_bytes"):
            self._run(f"INSERT INTO filler VALUES ({_text(MEMTABLE_BYTES)})")
            wait_zero(self.node, "phantomdb_frozen_memtables")

    def _read_ballast(self, rows):
        # Each row is read twice, because only then does its block displace a resident one.
        ids = islice(self._ballast_ids, rows)
        self._run("".join(f"SELECT FROM ballast WHERE id = {id_};" * 2 for id_ in ids))

    def _run(self, sql):
        answer = self._session.query(sql)
        assert not answer.errors, f"{sql}: {answer.errors}"


@contextmanager
def cold_node(directory: Path, prefix: Sequence[str] = ()) -> Iterator[ColdNode]:
    """Run a cluster of one. `prefix` starts its command, and must hide the page cache itself."""
    prefix = prefix or ("env", f"LD_PRELOAD={build_library('no_page_cache', directory)}")
    command = (*prefix, *COMMAND)
    with running_cluster(directory, nodes=1, command=command, memory_bytes=MEMORY_BYTES) as cluster:
        [node] = cluster.nodes
        with Frontend.connect(node.pg.port) as session:
            assert not session.query("CREATE DATABASE ballast").errors
        with Frontend.connect(node.pg.port, database="ballast") as session:
            yield ColdNode(node, session)
