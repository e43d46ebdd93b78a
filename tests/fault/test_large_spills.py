"""Queries over far more rows than fit in memory, and over more than fit on the disk."""

import os

import psycopg
import pytest
from kit.cluster.disks import small_disks
from kit.cluster.gauges import MIB, metric, resident_mib
from kit.cluster.nodes import running_cluster, session

#: The size of the table. Each row has 512 bytes of text.
TABLE_MIB = int(os.environ.get("PHANTOM_SPILL_MIB", "1024"))
ROWS = TABLE_MIB * MIB // 512
ROWS_PER_INSERT = 32_768


@pytest.mark.timeout(1800)
def test_a_sort_and_a_group_by_of_a_gibibyte_keep_the_node_below_one(tmp_path):
    limits = {"memory_bytes": 256 * MIB, "sql_memory_bytes": 256 * MIB}
    with running_cluster(tmp_path, nodes=1, **limits) as cluster:
        [node] = cluster.nodes
        with session(node, statement_timeout_s=900) as db:
            db.execute("CREATE TABLE t (k int PRIMARY KEY, v text)")
            fill = "INSERT INTO t SELECT i, repeat(md5(i::text), 16) FROM generate_series({}, {}) i"
            for first in range(0, ROWS, ROWS_PER_INSERT):
                db.execute(fill.format(first, min(first + ROWS_PER_INSERT, ROWS) - 1))
            db.execute("ANALYZE t")

            count, total, last = 0, 0, ""
            for k, v in db.cursor().stream("SELECT k, v FROM t ORDER BY v", size=1000):
                assert last < v
                count, total, last = count + 1, total + k, v
            assert (count, total) == (ROWS, ROWS * (ROWS - 1) // 2)
            sorting = metric(node, "phantomdb_spill_bytes_written_total")

            groups = "SELECT count(*), sum(s) FROM (SELECT v, sum(k) s FROM t GROUP BY v) g"
            assert db.execute(groups).fetchone() == (count, total)
            grouping = metric(node, "phantomdb_spill_bytes_written_total") - sorting
        _, peak_mib = resident_mib(node)
        print(f"peak {peak_mib} MiB, spilled {sorting // MIB} and {grouping // MIB} MiB")  # noqa: T201
        assert peak_mib < 1024
        assert min(sorting, grouping) > TABLE_MIB * MIB / 2


def test_a_spill_that_would_fill_the_disk_fails_and_writes_go_on(tmp_path):
    with (
        small_disks(tmp_path, ["n1"]) as disks,
        running_cluster(tmp_path, nodes=1, sql_memory_bytes=16 * MIB) as cluster,
        session(cluster.nodes[0]) as db,
    ):
        disks["n1"].fill(leave=420 * MIB)
        with pytest.raises(psycopg.errors.DiskFull, match="temporary file"):
            db.execute(
                "SELECT repeat(md5(i::text), 64) FROM generate_series(1, 500000) i ORDER BY 1"
            )
        assert metric(cluster.nodes[0], "phantomdb_disk_short") == 0
        db.execute("CREATE TABLE t AS SELECT 1 AS k")
