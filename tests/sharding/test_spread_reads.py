"""Large reads of local tables, and the sources of large inserts, use all nodes."""

from contextlib import contextmanager

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.sharding.spread import distribute, wait_spread
from kit.transactions.waiting import connections, result

from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.slow

ROLLUP = "SELECT site, sum(ms) FROM visits GROUP BY site"
REPLACING = "ON CONFLICT (site) DO UPDATE SET ms = excluded.ms"
VISITS = 6000


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Run three nodes that count no sweeps of other tests' data."""
    command = (*COMMAND, "--session-threads", "2")
    with running_cluster(tmp_path_factory.mktemp("spread"), command=command) as own:
        yield own


@pytest.fixture(scope="module")
def sessions(cluster):
    with connections(*cluster.nodes) as opened:
        db = opened[0]
        db.execute("""
            CREATE TABLE sites (site int PRIMARY KEY, n int) WITH (autovacuum_enabled = off);
            CREATE TABLE totals (site int PRIMARY KEY, ms bigint) WITH (autovacuum_enabled = off);
            CREATE TABLE visits (site int, n int, ms int, PRIMARY KEY (site, n))
                WITH (autovacuum_enabled = off)""")
        distribute(db, "visits", "site", shards=6)
        distribute(db, "totals", "site", shards=6)
        db.execute(f"""
            INSERT INTO sites SELECT g, 0 FROM generate_series(0, 999) g;
            INSERT INTO visits SELECT g % 200, g, 1 FROM generate_series(1, {VISITS}) g;
            ANALYZE sites, visits""")
        wait_spread(cluster)
        yield opened


@contextmanager
def shares_of_keys(cluster):
    """Give a list that ends up with each node's share of the keys that were read."""
    shares = []
    before = [metric(node, "phantomdb_keys_read_total") for node in cluster.nodes]
    yield shares
    after = [metric(node, "phantomdb_keys_read_total") for node in cluster.nodes]
    total = sum(after) - sum(before)
    shares += [(new - old) / total for old, new in zip(before, after, strict=True)]


def read_after_writes(sessions, condition):
    for n in range(30):
        sessions[n % 2].execute(f"UPDATE sites SET n = {n} WHERE site = 1")
        assert result(sessions[n % 3], f"SELECT sum(n) FROM sites WHERE {condition}") == [(n,)]


@pytest.mark.parametrize("condition", ["true", "site < 900"])
def test_a_large_read_on_any_node_sees_every_commit(sessions, condition):
    read_after_writes(sessions, condition)


@pytest.mark.timed  # A replica that is slow to catch up leaves its reads to the leader.
@pytest.mark.parametrize("condition", ["true", "site < 900"])
def test_each_node_serves_its_own_large_reads(cluster, sessions, condition):
    with shares_of_keys(cluster) as shares:
        read_after_writes(sessions, condition)
    assert max(shares) <= 1.5 / len(shares)


def test_without_pushdown_the_leader_serves_all_reads(cluster, sessions):
    with shares_of_keys(cluster) as shares:
        for db in sessions * 5:
            db.execute("BEGIN; SET LOCAL phantom.pushdown = off; SELECT sum(n) FROM sites; COMMIT")
    assert shares[cluster.nodes.index(leader_of(cluster, ROWS_GROUP))] > 0.8


@pytest.mark.parametrize(
    ("statement", "table"),
    [
        (f"INSERT INTO totals {ROLLUP}", "totals"),
        (f"WITH it AS MATERIALIZED ({ROLLUP}) INSERT INTO totals TABLE it", "totals"),
        (f"CREATE TABLE made (site, ms) AS {ROLLUP}", "made"),
        ("INSERT INTO totals SELECT site, 30 FROM visits WHERE n + 0 <= 200", "totals"),
        (
            f"INSERT INTO totals VALUES (1, 5); INSERT INTO totals {ROLLUP} {REPLACING}",
            "totals",
        ),
    ],
)
def test_the_source_of_an_insert_runs_on_the_shards(cluster, sessions, statement, table):
    db = sessions[0]
    with shares_of_keys(cluster) as alone:
        db.execute(ROLLUP)
    with db.transaction(force_rollback=True):
        with shares_of_keys(cluster) as shares:
            db.execute(statement)
        assert result(db, f"SELECT count(*), sum(ms) FROM {table}") == [(200, VISITS)]
    assert shares == pytest.approx(alone, abs=0.15)
    assert max(alone) < 0.8


@pytest.mark.parametrize(
    ("change", "total"),
    [
        ("UPDATE visits SET ms = 2 WHERE n <= 200", VISITS + 200),
        ("ALTER TABLE visits DROP ms, ADD ms int DEFAULT 3", 3 * VISITS),
    ],
)
def test_the_source_sees_its_own_transaction(sessions, change, total):
    db = sessions[1]
    with db.transaction(force_rollback=True):
        db.execute(f"{change}; INSERT INTO totals {ROLLUP}")
        assert result(db, "SELECT sum(ms) FROM totals") == [(total,)]


def test_a_serializable_insert_has_read_the_rows_of_its_tasks(sessions):
    first, second, _ = sessions
    for n in range(1, 7):
        first.execute(f"BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO totals {ROLLUP}")
        second.execute(f"UPDATE visits SET ms = 1 WHERE site = {n} AND n = {n}")
        assert result(first, "COMMIT") == "40001"


def test_the_source_knows_the_name_of_an_uncommitted_target(sessions):
    db, name = sessions[0], "('fresh'::regclass::oid::int + ms - 1)::regclass::text"
    with db.transaction(force_rollback=True):
        db.execute("CREATE TABLE fresh (name text)")
        db.execute(f"INSERT INTO fresh SELECT max({name}) FROM visits GROUP BY site")
        assert result(db, "SELECT DISTINCT name FROM fresh") == [("fresh",)]
