"""Updates, deletes and drops on ten tables, for a long time: how much of its disk does a node take?

It is compared with what the node must keep: the rows that are there, and the versions that were
replaced within the last minute, each with the bytes of its values alone. Values are random, so
nothing is gained by packing them. Disk is all of a data directory, the log too, and of three nodes
the one that has most; it is looked at once a second, also in the middle of compactions.

`PHANTOMDB_SPACE_S` is how long it goes on, 30 minutes by default.
"""

import os
import random
import statistics
import time
from collections import deque
from pathlib import Path

import pytest
from kit.cluster.gauges import MIB, folder_bytes
from kit.cluster.nodes import running_cluster, session
from kit.transactions.steady import settled
from pytest_benchmark.fixture import BenchmarkFixture

from phantomdb.tools.demo.sessions import Connection
from phantomdb.tools.processes import Cluster

SECONDS = int(os.environ.get("PHANTOMDB_SPACE_S", "1800"))
TABLES = 10
#: Keys of a table; a fifth of them have no row in the long run.
KEYS = 40_000
VALUE_BYTES = 1_000
#: Rows of a table that are written in each second, and deleted.
WRITTEN, DELETED = 80, 20
#: Between two tables that are dropped and made anew, in seconds.
DROPPED_EACH_S = 60
#: How long a node keeps what was replaced, in seconds.
WINDOW_S = 60
RATIO_MAX = 2.0


class Tables:
    """Changes the tables, and knows what a node must keep of them."""

    def __init__(self, db: Connection) -> None:
        self._db = db
        self._draw = random.Random(1)
        self._keys: list[set[int]] = [set() for _ in range(TABLES)]
        self._replaced: deque[tuple[float, int]] = deque()

    def make(self, table: int) -> None:
        """Drop a table, and make it anew with all rows."""

        def load() -> None:
            with self._db.transaction(), self._db.cursor() as cursor:
                cursor.execute(f"DROP TABLE IF EXISTS t{table}")
                cursor.execute(f"CREATE TABLE t{table} (k int PRIMARY KEY, v bytea)")
                with cursor.copy(f"COPY t{table} FROM STDIN (FORMAT binary)") as copy:
                    copy.set_types(["int4", "bytea"])
                    for key in range(KEYS):
                        copy.write_row((key, self._draw.randbytes(VALUE_BYTES)))

        settled(load)
        self._replaced.append((time.monotonic(), len(self._keys[table])))
        self._keys[table] = set(range(KEYS))

    def change(self, table: int) -> None:
        """Write some rows of a table, most of which are there, and delete others."""
        keys = self._draw.sample(range(KEYS), WRITTEN + DELETED)
        written, deleted = keys[:WRITTEN], keys[WRITTEN:]
        values = [self._draw.randbytes(VALUE_BYTES) for _ in written]
        write = f"""INSERT INTO t{table} SELECT * FROM unnest($1::int[], $2::bytea[])
                    ON CONFLICT (k) DO UPDATE SET v = excluded.v"""
        settled(lambda: self._db.execute(write, (written, values)))
        delete = f"DELETE FROM t{table} WHERE k = ANY($1::int[])"
        settled(lambda: self._db.execute(delete, (deleted,)))
        there = self._keys[table]
        self._replaced.append((time.monotonic(), len(there.intersection(keys))))
        there.update(written)
        there.difference_update(deleted)

    def needed_bytes(self) -> int:
        """Return the size of all rows, and of the versions inside the window."""
        while self._replaced and self._replaced[0][0] < time.monotonic() - WINDOW_S:
            self._replaced.popleft()
        rows = sum(map(len, self._keys)) + sum(count for _, count in self._replaced)
        return rows * VALUE_BYTES

    def check(self) -> None:
        """Compare the keys that are there with those that should be."""
        for table, keys in enumerate(self._keys):
            assert {key for (key,) in self._db.execute(f"SELECT k FROM t{table}")} == keys


def taken_bytes(cluster: Cluster) -> int:
    folders = (".", "log", "tables")
    return max(sum(folder_bytes(node.directory / it) for it in folders) for node in cluster.nodes)


@pytest.mark.timeout(SECONDS + 900)
def test_disk_beside_what_must_be_kept(benchmark: BenchmarkFixture, tmp_path: Path) -> None:
    ratios: list[float] = []
    with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
        tables = Tables(db)
        for table in range(TABLES):
            tables.make(table)

        def churn() -> None:
            began = time.monotonic()
            for second in range(1, SECONDS + 1):
                for table in range(TABLES):
                    tables.change(table)
                taken, needed = taken_bytes(cluster), tables.needed_bytes()
                ratios.append(taken / needed)
                if second % DROPPED_EACH_S == 0:
                    print(f"{second:5} s: {taken // MIB} MiB for {needed // MIB}", flush=True)
                    tables.make(second // DROPPED_EACH_S % TABLES)
                cluster.watch(max(0.0, began + second - time.monotonic()))

        benchmark.pedantic(churn, rounds=1, iterations=1)
        tables.check()
    median, most = statistics.median(ratios), max(ratios)
    benchmark.extra_info.update({"median": round(median, 2), "most": round(most, 2)})
    print(f"disk to what must be kept: {median:.2f}x at the median, {most:.2f}x at most")
    assert most <= RATIO_MAX
