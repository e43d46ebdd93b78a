"""Vectors: index build and top-10 queries on a local table, beside pgvector at equal recall.

Both servers have one copy, `m = 16` and `ef_construction = 64`. pgvector builds in memory with a
worker for each core. For each filter, each side gets the least `hnsw.ef_search` at which its recall
reaches 0.98; pgvector scans iteratively, in its faster order. Its planner can choose badly, so
it gets the faster of its index and an exact scan. PhantomDB chooses its own plan.
One client sends prepared queries with binary vectors.

PHANTOM_VECTORS is the number of rows, and PHANTOM_VECTOR_QUERIES that of different queries.
"""

import os
import statistics
import time

import pytest
from kit import cpu
from kit.cells import rate_and_cpu
from kit.cluster.nodes import running_cluster
from kit.endpoints import ROUNDS, Endpoint, connect
from kit.sql.postgres import DURABLE, postgres_server
from kit.sql.vectors import (
    BUCKETS,
    INDEX,
    TABLE,
    Embeddings,
    Items,
    binary,
    pgvector_programs,
    top_10,
)
from kit.targets import verdict

ROWS = int(os.environ.get("PHANTOM_VECTORS", "100000"))
QUERIES = int(os.environ.get("PHANTOM_VECTOR_QUERIES", "200"))
RECALL = 0.98
EF_SEARCH = (10, 15, 20, 25, 30, 40, 50, 60, 80, 100, 150, 200, 400, 1_000)
PEER_SETTINGS = DURABLE | {
    "shared_buffers": "1GB",
    "maintenance_work_mem": "1GB",
    "max_wal_size": "4GB",
    "max_parallel_maintenance_workers": str(len(os.sched_getaffinity(0))),
    "hnsw.iterative_scan": "relaxed_order",
}
#: The settings that force each of pgvector's plans. An exact scan can still use a btree's bitmap.
PEER_PLANS = {
    "hnsw": "SET enable_indexscan = on; SET enable_sort = off",
    "exact scan": "SET enable_indexscan = off; SET enable_sort = on",
}
OWN_PLANS = {"default plan": "RESET enable_indexscan"}


class Side:
    """One server, with the table loaded."""

    def __init__(self, name, endpoint, db, items, plans):
        self.name, self._pids, self.db = name, endpoint.pids, db
        self._plans = plans
        db.execute(f"CREATE EXTENSION vector; {TABLE.format(128)}")
        items.copy(db)
        db.execute("VACUUM ANALYZE")

    def timed(self, work):
        """Return the seconds that `work` takes, and the server's processor seconds."""
        before = time.perf_counter(), cpu.used_s(self._pids)
        work()
        return time.perf_counter() - before[0], cpu.used_s(self._pids) - before[1]

    def prepare(self, buckets, plan, ef_search):
        """Prepare the unnamed statement, for `ask`."""
        self.db.execute(f"{self._plans[plan]}; SET hnsw.ef_search = {ef_search}")
        self.db.pgconn.prepare(b"", top_10(buckets).replace("%s", "$1").encode())

    def ask(self, query):
        """Return the ids for a binary vector, bypassing psycopg's own costs."""
        result = self.db.pgconn.exec_prepared(b"", [query], [1])
        assert not result.error_message
        return [int(result.get_value(row, 0)) for row in range(result.ntuples)]

    def take(self, queries):
        """Repeat the queries for one cell, and return their rate and the processor time of each."""
        return rate_and_cpu(self._pids, lambda: len([*map(self.ask, queries)]))

    def tune(self, buckets, queries, truth):
        """Choose the fastest plan that reaches the recall, and return its description."""
        candidates = []
        for plan in self._plans:
            for ef_search in EF_SEARCH:
                self.prepare(buckets, plan, ef_search)
                answers = zip(map(self.ask, queries), truth, strict=True)
                recall = statistics.mean(len(right & {*found}) / 10 for found, right in answers)
                if recall >= RECALL:
                    rate, _ = self.take(queries)
                    candidates.append((rate, plan, ef_search, recall))
                    break
        assert candidates, f"{self.name} does not reach a recall of {RECALL}"

        _, plan, ef_search, recall = max(candidates)
        self.prepare(buckets, plan, ef_search)
        return f"{plan}, ef_search {ef_search}, recall {recall:.3f}"


def compare(what, sides, buckets, items, points):
    """Print both sides' rates for one filter, and return the ratio."""
    queries = [binary(it) for it in points]
    truth = [{*items.nearest(it, buckets)} for it in points]
    tuned = [side.tune(buckets, queries, truth) for side in sides]
    rounds = [[side.take(queries) for side in sides] for _ in range(ROUNDS)]
    rates, costs = [], []
    for side, setting, cells in zip(sides, tuned, zip(*rounds, strict=True), strict=True):
        rates.append(statistics.median(rate for rate, _ in cells))
        costs.append(statistics.median(cpu_us for _, cpu_us in cells))
        print(f"  {side.name}: {rates[-1]:,.0f}/s, {costs[-1]:,.0f} us, {setting}")
    print(
        f"{what}: {rates[1] / rates[0]:.2f}x the rate, {costs[0] / costs[1]:.2f}x by CPU time",
        flush=True,
    )
    return rates[1] / rates[0]


@pytest.mark.timeout(3_600)
def test_beside_pgvector(benchmark, tmp_path):
    benchmark.pedantic(lambda: None, rounds=1, iterations=1)
    programs = pgvector_programs()
    assert programs, "pgvector is the peer: micromamba installs it, and root starts it"
    source = Embeddings()
    items, points = Items(source.draw(ROWS)), source.draw(QUERIES)
    with (
        postgres_server(programs, **PEER_SETTINGS) as peer,
        running_cluster(tmp_path, nodes=1, memory_bytes=2 << 30) as cluster,
        connect(theirs := Endpoint(peer.port, [peer.pid])) as peer_db,
        connect(ours := Endpoint(cluster.nodes[0].pg.port, [cluster.nodes[0].pid])) as db,
    ):
        sides = [
            Side("pgvector", theirs, peer_db, items, PEER_PLANS),
            Side("phantomdb", ours, db, items, OWN_PLANS),
        ]
        builds = [side.timed(lambda side=side: side.db.execute(INDEX)) for side in sides]
        ratios = {"build": builds[1][0] / builds[0][0]}
        for side, (wall, used) in zip(sides, builds, strict=True):
            print(f"\n  {side.name}: {wall:.1f} s, {used:.1f} s of processor time", end="")
        print(f"\nbuild: {ratios['build']:.2f}x the time")

        def measure(what, buckets):
            ratios[what] = compare(what, sides, buckets, items, points)

        measure("no filter", BUCKETS)
        measure("1 %, no index on the filter", 10)
        db.execute("CREATE INDEX ON items (bucket)")
        peer_db.execute("CREATE INDEX ON items (bucket); ANALYZE")
        measure("1 %, a btree on both sides", 10)
    for what, ratio in ratios.items():
        print(verdict("vectors", what, ratio))
    benchmark.extra_info.update(ratios)
