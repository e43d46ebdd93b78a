"""What a join and a move cost: the time until a joiner is listed, and a large shard's move.

Three nodes hold one shard, and a fourth joins. One client updates rows of that shard at a steady
rate, first at rest and then while the leader's copy moves to the joiner. That includes a leadership
transfer. A target is printed as met or missed, and never asserted.

`PHANTOMDB_BENCH_SHARD_MIB` is the shard's size, 1,024 by default. `PHANTOMDB_BENCH_S` is how long
the cluster is measured at rest, 5 s by default.
"""

import os
import random
import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from kit.cells import SECONDS
from kit.cluster.nodes import LOOK_S, running_cluster, session, wait_caught_up, wait_until
from kit.targets import verdict

from phantomdb.client import view

pytestmark = pytest.mark.timeout(3_600)

SHARD_MIB = int(os.environ.get("PHANTOMDB_BENCH_SHARD_MIB", "1024"))
ROW_BYTES = 4_096
ROWS = (SHARD_MIB << 20) // ROW_BYTES
#: The interval between the foreground's writes, and between samples of memory.
EVERY_S = 0.005
SAMPLE_S = 0.05


def report(benchmark, what: str, value: float) -> None:
    """Record a figure, and print it beside its target."""
    benchmark.extra_info[what] = round(value, 3)
    print(verdict("moves", what, value))


def anonymous_mib(pid: int) -> float:
    """Return a process's resident memory, without the files that it maps."""
    status = Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int(status.partition("RssAnon:")[2].split()[0]) / 1_024


@contextmanager
def repeating(act, interval_s: float) -> Iterator[list]:
    """Call `act` again and again while the block runs, and gather its results."""
    results, stop = [], threading.Event()

    def repeat() -> None:
        while not stop.wait(interval_s):
            results.append(act())

    with ThreadPoolExecutor(1) as thread:
        task = thread.submit(repeat)
        try:
            yield results
        finally:
            stop.set()
        task.result()


def fill(db) -> None:
    """Create a table of one shard, with rows that do not compress."""
    db.execute("CREATE TABLE big (k int PRIMARY KEY, n int, body bytea)")
    db.execute("SELECT create_distributed_table('big', 'k', shard_count => 1)")
    draw, batch = random.Random(1), 256
    for first in range(0, ROWS, batch):
        with db.cursor().copy("COPY big FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(["int4", "int4", "bytea"])
            for key in range(first, first + batch):
                copy.write_row((key, 0, draw.randbytes(ROW_BYTES)))


def p99(times_ms: list[float]) -> float:
    return statistics.quantiles(times_ms, n=100)[-1]


def test_joiner_is_listed(benchmark, tmp_path):
    def join() -> None:
        joiner = cluster.add(wait=False)
        for node in cluster.nodes[:-1]:
            wait_until(
                joiner,
                f"{node.name} lists {joiner.name}",
                lambda at=node.admin: (
                    joiner.name in [it.name for it in view.ask(at, LOOK_S).members]
                ),
            )

    def settle() -> None:
        if len(cluster.nodes) > 3:
            cluster.nodes[-1].wait_ready()

    with running_cluster(tmp_path) as cluster:
        benchmark.pedantic(join, setup=settle, rounds=3, iterations=1)
        settle()
    print()
    report(benchmark, "from the process's start until all list it, s", benchmark.stats["max"])


def test_moving_a_large_shard(benchmark, tmp_path):
    with (
        running_cluster(tmp_path) as cluster,
        session(cluster.nodes[0], statement_timeout_s=3_000) as db,
    ):
        db.execute("SELECT citus_rebalance_stop()")
        fill(db)
        joiner = cluster.add()
        for node in cluster.nodes:
            wait_caught_up(cluster, node)
        [(shard, leader)] = db.execute("SELECT shardid, leader FROM phantom_shards")
        source = cluster.node(leader)
        gateway = next(node for node in cluster.nodes if node is not source)
        draw = random.Random(2)

        def write_ms() -> float:
            began = time.perf_counter()
            writer.execute("UPDATE big SET n = n + 1 WHERE k = $1", (draw.randrange(ROWS),))
            return (time.perf_counter() - began) * 1e3

        def memory() -> list[float]:
            return [anonymous_mib(node.pid) for node in cluster.nodes]

        move = "SELECT citus_move_shard_placement($1, '127.0.0.1', $2, '127.0.0.1', $3)"
        with session(gateway) as writer:
            time.sleep(SECONDS)  # Compactions of the load are still running.
            with repeating(write_ms, EVERY_S) as at_rest:
                time.sleep(SECONDS)
            before = memory()
            with repeating(write_ms, EVERY_S) as moving, repeating(memory, SAMPLE_S) as samples:
                arguments = move, (shard, source.pg.port, joiner.pg.port)
                benchmark.pedantic(db.execute, arguments, rounds=1, iterations=1)
        with session(joiner) as moved:
            totals = moved.execute("SELECT count(*), sum(n) FROM big").fetchall()
        assert totals == [(ROWS, len(at_rest) + len(moving))]
    extra = [max(peaks) - base for base, *peaks in zip(before, *samples, strict=True)]
    seconds = benchmark.stats["max"]
    print(f"\n  {SHARD_MIB} MiB moved in {seconds:.1f} s, {SHARD_MIB / seconds:.1f} MiB/s")
    print(f"  p99 of writes: {p99(at_rest):.2f} ms at rest, {p99(moving):.2f} ms during the move")
    print(f"  extra memory by node, MiB: {', '.join(f'{it:.0f}' for it in extra)}")
    report(benchmark, "longest write, ms", max(moving))
    report(benchmark, "p99 during the move / at rest", p99(moving) / p99(at_rest))
    report(benchmark, "most extra memory on a node, MiB", max(extra))
