"""Real nodes whose clients write faster than their disks compact."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster.gauges import MIB, metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.runbooks import quoted_in
from kit.cluster.shims.slow_reads import slow_disk

from phantomdb.tools.processes import COMMAND

ROW_BYTES = 20_000
#: The depths of level 0 at which leaders delay writes, and no replica throttles its apply.
PACED = range(9, 21)


def insert(db, rows):
    db.execute("INSERT INTO plain VALUES ($1, $2)", rows[0])
    return 1


def copy(db, rows):
    with db.cursor().copy("COPY plain FROM STDIN (FORMAT binary)") as stream:
        stream.set_types(["int8", "bytea"])
        for row in rows:
            stream.write_row(row)
    return len(rows)


def commit_across_shards(db, rows):
    with db.transaction():
        for row in rows:
            db.execute("INSERT INTO spread VALUES ($1, $2)", row)
    return len(rows)


def keep_writing(node, write, stop):
    """Return the number of rows that were acknowledged."""
    draw, count = random.Random(write.__name__), 0
    with session(node, statement_timeout_s=120) as db:
        while not stop.is_set():
            count += write(
                db, [(draw.getrandbits(60), draw.randbytes(ROW_BYTES)) for _ in range(10)]
            )
    return count


@pytest.mark.timed
def test_writes_of_every_kind_are_delayed_and_none_fails(tmp_path):
    stop, depths = threading.Event(), []
    with (
        slow_disk() as disk,
        running_cluster(
            tmp_path, command=(*disk.prefix, *COMMAND), memory_bytes=16 * MIB
        ) as cluster,
        session(cluster.nodes[0]) as db,
        ThreadPoolExecutor(3) as threads,
    ):
        for table in ("plain", "spread"):
            db.execute(f"CREATE TABLE {table} (k bigint PRIMARY KEY, v bytea)")
        db.execute("SELECT create_distributed_table('spread', 'k', shard_count => 3)")

        def has_delayed_many():
            _, median, _ = sorted(metric(it, "phantomdb_level0_sublevels") for it in cluster.nodes)
            depths.append(median)
            delayed = sum(metric(it, "phantomdb_writes_delayed_total") for it in cluster.nodes)
            return delayed >= 100 and max(depths) >= PACED.start

        disk.read_us = 40_000
        clients = zip(cluster.nodes, [insert, copy, commit_across_shards], strict=True)
        writers = [threads.submit(keep_writing, *client, stop) for client in clients]
        try:
            wait_until(cluster.nodes[0], "writes are delayed", has_delayed_many, seconds=240)
            for name in "write_throttled", "compaction_debt", "compactions":
                symptom = quoted_in("Writes are throttled", f"phantomdb_{name}_")
                assert any(metric(it, symptom) > 0 for it in cluster.nodes), symptom
        finally:
            stop.set()
            disk.read_us = 0

        count = sum(writer.result() for writer in writers)
        query = "SELECT (SELECT count(*) FROM plain) + (SELECT count(*) FROM spread)"
        assert db.execute(query).fetchone() == (count,)
        assert max(depths) in PACED
