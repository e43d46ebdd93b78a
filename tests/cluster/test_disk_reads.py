"""Reads that wait for the disk overlap: those of many clients, and those of one statement."""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from kit.cluster.cold import cold_node
from kit.cluster.gauges import metric
from kit.cluster.nodes import session, wait_until
from kit.cluster.shims.slow_reads import HANG, slow_disk

pytestmark = pytest.mark.slow

#: Each of these rows lies in a block of its own, with other blocks between them.
KEYS = range(50, 3_201, 50)
SERIES = f"generate_series({KEYS.start}, {KEYS[-1]}, {KEYS.step}) k"
LIST = ", ".join(map(str, KEYS))
SCHEMA = f"""
CREATE TABLE items (k int PRIMARY KEY, tag int, code text UNIQUE, pad text);
CREATE INDEX ON items (tag);
CREATE TABLE parents (k int PRIMARY KEY, pad text);
CREATE TABLE children (
    k int REFERENCES parents ON DELETE CASCADE, n int, pad text, PRIMARY KEY (k, n));
INSERT INTO items SELECT k, k % 50, lpad(k::text, 5) || repeat('c', 300), ''
    FROM generate_series(1, {KEYS[-1]}) k;
INSERT INTO parents SELECT k, code FROM items;
INSERT INTO children SELECT k, 0, code FROM items;
CREATE TABLE spread (k int PRIMARY KEY, pad text);
CREATE TABLE late (k int PRIMARY KEY REFERENCES parents INITIALLY DEFERRED, pad text);
CREATE TABLE names (k int PRIMARY KEY, code text UNIQUE INITIALLY DEFERRED);
INSERT INTO names SELECT k, code FROM items;
CREATE TABLE hot (k int PRIMARY KEY);
"""
STATEMENTS = {
    "a list of keys": f"SELECT pad FROM items WHERE k IN ({LIST})",
    "rows of index entries": "SELECT pad FROM items WHERE tag = 0",
    "a list of prefixes": f"SELECT pad FROM children WHERE k IN ({LIST})",
    "keys in shards": f"SELECT pad FROM spread WHERE k IN ({LIST}) ORDER BY pad",
    "parents of listed rows": f"INSERT INTO children VALUES {', '.join(f'({k}, 1)' for k in KEYS)}",
    "parents of a query's rows": f"INSERT INTO children SELECT k, 1 FROM {SERIES}",
    "children": f"DELETE FROM parents WHERE k IN ({LIST})",
    "unique keys": f"""INSERT INTO items SELECT k, 0, lpad(k::text, 5) || repeat('c', 300)
        FROM {SERIES} ON CONFLICT (k) DO UPDATE SET pad = 'new'""",
    "deleted unique keys": f"DELETE FROM items WHERE k IN ({LIST})",
    "changed unique keys": f"UPDATE items SET code = code || 'x' WHERE k IN ({LIST})",
}
DEFERRED = {
    "parents": f"INSERT INTO late SELECT k FROM {SERIES}",
    "parents of intents": f"INSERT INTO late SELECT k, repeat('x', 40000) FROM {SERIES}",
    "unique keys": f"""UPDATE names
        SET code = lpad(({KEYS.start + KEYS[-1]} - k)::text, 5) || repeat('c', 300)
        WHERE k IN ({LIST})""",
}


@pytest.fixture(scope="module")
def disk():
    with slow_disk() as disk:
        disk.read_us = 1
        yield disk


@pytest.fixture(scope="module")
def cold(disk, tmp_path_factory):
    two_cores = ",".join(map(str, sorted(os.sched_getaffinity(0))[:2]))
    prefix = ("taskset", "-c", two_cores, *disk.prefix)
    with cold_node(tmp_path_factory.mktemp("cold"), prefix) as cold:
        with session(cold.node) as db:
            db.execute(SCHEMA)
            db.execute("SELECT create_distributed_table('spread', 'k', shard_count => 2)")
            db.execute("INSERT INTO spread SELECT k, code FROM items")
            db.execute("ANALYZE")
        yield cold


def evict(cold):
    """Empty the cache, and wait for the compactions, whose reads would count too."""
    cold.evict()
    debt = "phantomdb_compaction_debt_bytes"
    wait_until(cold.node, "compactions have ended", lambda: metric(cold.node, debt) == 0)


@pytest.mark.parametrize("table", ["items", "children"], ids=["by key", "by scan"])
def test_64_clients_have_32_reads_in_flight_and_cached_reads_pass_them(cold, disk, table):
    def read(db, key):
        return db.execute(f"SELECT k FROM {table} WHERE k = {key}").fetchone()[0]

    with ExitStack() as stack, ThreadPoolExecutor(64) as threads:
        other, *clients = (stack.enter_context(session(cold.node)) for _ in range(65))
        evict(cold)
        other.execute("INSERT INTO hot VALUES (1) ON CONFLICT DO NOTHING")
        cached = ["SELECT k FROM hot WHERE k = 1", "SELECT count(*) FROM hot"]
        for query in cached * 2:
            other.execute(query)

        disk.read_us = HANG
        try:
            keys = threads.map(read, clients, KEYS)
            wait_until(cold.node, "32 reads are in flight", lambda: disk.in_flight >= 32)
            assert [other.execute(query).fetchone() for query in cached] == [(1,), (1,)]
        finally:
            disk.read_us = 1
        assert list(keys) == list(KEYS)


@pytest.mark.parametrize("name", STATEMENTS)
def test_a_statement_requests_the_blocks_of_its_keys_together(cold, disk, name):
    with session(cold.node) as db:
        evict(cold)
        misses = cold.misses()
        disk.round_trips = 0
        with db.transaction(force_rollback=True):
            assert db.execute(STATEMENTS[name]).rowcount == len(KEYS)
        assert disk.round_trips <= len(KEYS) // 4
        assert cold.misses() - misses >= len(KEYS) * 3 // 4


@pytest.mark.parametrize("name", DEFERRED)
def test_deferred_checks_request_their_blocks_together(cold, disk, name):
    with session(cold.node) as db:
        evict(cold)
        with db.transaction(force_rollback=True):
            assert db.execute(DEFERRED[name]).rowcount == len(KEYS)
            misses = cold.misses()
            disk.round_trips = 0
            db.execute("SET CONSTRAINTS ALL IMMEDIATE")
            assert disk.round_trips <= len(KEYS) // 4
            assert cold.misses() - misses >= len(KEYS) * 3 // 4
