"""TPC-H: how long do its 22 queries and two index builds take beside PostgreSQL?

PostgreSQL 15 has one copy, the same keys and indexes, and its default parallel workers. Its buffers
match a node's block cache, and its `work_mem` a node's SQL memory. PhantomDB has local tables, then
distributed ones.

Both have answered each query before it is timed, and the answers must be equal. The figures are
medians of milliseconds; each endpoint repeats each query for one cell.

PHANTOM_TPCH_SCALE is the scale factor, and PHANTOM_TPCH_NODES the number of nodes.
"""

import os
import statistics
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import psycopg
import pytest
from kit.cells import repeat
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.endpoints import PEER, Endpoint, connect, peer_endpoint
from kit.sql import tpch
from kit.table import times_row
from kit.targets import verdict
from pytest_benchmark.fixture import BenchmarkFixture

SCALE = os.environ.get("PHANTOM_TPCH_SCALE", "0.1")
NODES = int(os.environ.get("PHANTOM_TPCH_NODES", "3"))
SHARDS = 6
#: What a node has by default on a machine with 24 GiB; half of it is block cache.
MEMORY_BYTES = 3 << 30
SQL_MEMORY_BYTES = 6 << 30
#: A hash table may take twice `work_mem` in each of a parallel query's three processes.
WORK_MEM_BYTES = SQL_MEMORY_BYTES // (2 * 3)
OWN = "phantomdb"


def timed(db: psycopg.Connection, statement: str) -> float:
    before = time.perf_counter()
    db.execute(statement, prepare=False)
    return (time.perf_counter() - before) * 1e3


def prepare(db: psycopg.Connection, files: Path, shards: int | None = None) -> float:
    """Load the tables, and return the milliseconds that building the indexes took."""
    tpch.load(db, files, shards=shards)
    took = sum(timed(db, index) for index in tpch.INDEXES)
    db.execute("VACUUM ANALYZE")
    return took


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tpch.generate(SCALE, tmp_path_factory.mktemp("tpch"))


@pytest.fixture(scope="module")
def peer(files: Path) -> Iterator[tuple[psycopg.Connection, float]]:
    memory = {
        "shared_buffers": f"{MEMORY_BYTES // 2 >> 20}MB",
        "work_mem": f"{WORK_MEM_BYTES >> 20}MB",
        "maintenance_work_mem": f"{SQL_MEMORY_BYTES >> 20}MB",
    }
    with peer_endpoint(**memory, max_wal_size="4GB") as at, connect(at) as db:
        yield db, prepare(db, files)


@pytest.mark.timeout(7200)
@pytest.mark.parametrize("shards", [None, SHARDS], ids=["local", "distributed"])
def test_tpch(
    benchmark: BenchmarkFixture,
    tmp_path: Path,
    files: Path,
    peer: tuple[psycopg.Connection, float],
    shards: int | None,
) -> None:
    benchmark.pedantic(lambda: None, rounds=1, iterations=1)
    theirs, peer_indexes_ms = peer
    limits = {"memory_bytes": MEMORY_BYTES, "sql_memory_bytes": SQL_MEMORY_BYTES}
    ratios = {}
    with (
        running_cluster(tmp_path, nodes=NODES, **limits) as cluster,
        connect(Endpoint(leader_of(cluster, ROWS_GROUP).pg.port, [])) as ours,
    ):
        indexes_ms = prepare(ours, files, shards)
        print(f"\n{times_row('indexes', PEER, {PEER: [peer_indexes_ms], OWN: [indexes_ms]})}")
        for name, query in tpch.queries(SCALE).items():
            assert tpch.answer(ours, query) == tpch.answer(theirs, query), name
            sides = {PEER: theirs, OWN: ours}
            times = {side: repeat(partial(timed, db, query)) for side, db in sides.items()}
            ratios[name] = statistics.median(times[OWN]) / statistics.median(times[PEER])
            print(times_row(name, PEER, times), flush=True)
    mean, worst = statistics.geometric_mean(ratios.values()), max(ratios, key=ratios.__getitem__)
    print(f"geometric mean {mean:.2f}x, worst {worst} {ratios[worst]:.2f}x")
    print(
        verdict("tpch", f"geometric mean {'below' if float(SCALE) < 1 else 'from'} scale 1", mean)
    )
    print(verdict("tpch", "worst query", ratios[worst]))
    if shards:
        print(verdict("tpch", "Q22 on shards", ratios["Q22"]))
    print(verdict("tpch", "index builds", indexes_ms / peer_indexes_ms))
    benchmark.extra_info.update(ratios, mean=mean, indexes=indexes_ms / peer_indexes_ms)
