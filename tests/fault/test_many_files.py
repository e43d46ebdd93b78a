"""A node with as many table files as a terabyte has, and with few descriptors and little memory."""

import subprocess

import pytest
from kit.cluster.engine_examples import example
from kit.cluster.gauges import MIB, metric, resident_mib, series, wait_zero
from kit.cluster.nodes import running_cluster, session, wait_ready

from phantomdb.tools.processes import COMMAND

FILES = 50_000
MEMORY_BYTES = 96 * MIB
#: The key prefix of relation 0 among the local tables.
LOCAL_TABLES = 1 << 32


def scatter(node):
    """Stop the node, and leave it a table `scattered` with a file for each row."""
    with session(node) as db:
        for name in ("source", "scattered", "filler"):
            db.execute(f"CREATE TABLE {name} (k int PRIMARY KEY, v text)")
        for first in range(0, FILES, 10_000):
            db.execute(f"INSERT INTO source SELECT generate_series({first}, {first + 9_999})")
        # These rows fill the memtable, which flushes the others.
        for key in range(12):
            db.execute("INSERT INTO filler VALUES ($1, $2)", [key, "x" * MIB])
        # A table's first storage has the number after its OID.
        query = "SELECT oid::int + 1 FROM pg_class WHERE relname = $1"
        relations = [db.execute(query, [it]).fetchone()[0] for it in ("source", "scattered")]
    wait_zero(node, "phantomdb_frozen_memtables")
    assert node.stop() == 0
    prefixes = [str(LOCAL_TABLES + it) for it in relations]
    subprocess.run(
        [example("scatter_rows", "dev"), node.directory, *prefixes], check=True, timeout=600
    )


def blocks_read(node):
    return sum(metric(node, f"phantomdb_cache_{kind}_total") for kind in ("hits", "misses"))


@pytest.mark.timeout(1_800)
def test_a_node_serves_50_000_files_with_1024_descriptors_within_its_memory(tmp_path):
    command = ("prlimit", "--nofile=1024", *COMMAND)
    with running_cluster(tmp_path, nodes=1, command=command, memory_bytes=MEMORY_BYTES) as cluster:
        [node] = cluster.nodes
        empty_mib, _ = resident_mib(node)
        scatter(node)
        assert len(list((node.directory / "tables").iterdir())) > FILES
        node.start()
        wait_ready(node)

        with session(node, statement_timeout_s=300) as db:
            for key in range(0, FILES, 9_973):
                before = blocks_read(node)
                query = f"SELECT k FROM scattered WHERE k BETWEEN {key} AND {key + 1} ORDER BY k"
                assert db.execute(query).fetchall() == [(key,), (key + 1,)]
                assert blocks_read(node) - before <= 2 * FILES.bit_length()
            # The node joins small files meanwhile.
            assert sum(series(node, "phantomdb_level_files").values()) > FILES // 2
            db.execute("DELETE FROM scattered WHERE k = 7")
            assert db.execute("SELECT sum(k) FROM scattered").fetchone() == (sum(range(FILES)) - 7,)

        cached = metric(node, "phantomdb_table_metadata_bytes") + metric(
            node, "phantomdb_cache_bytes"
        )
        assert cached <= MEMORY_BYTES // 2
        _, peak_mib = resident_mib(node)
        assert peak_mib - empty_mib <= MEMORY_BYTES // MIB
