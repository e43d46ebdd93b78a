"""Queries whose fragments lose their nodes, and fragments that lose their gateway."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_caught_up, wait_until
from kit.sharding.plans import DISTRIBUTE_TENANTS, TENANTS, strategies
from kit.sharding.spread import wait_spread
from psycopg import errors

EVENTS = 200
#: Tasks work for seconds before they send their only row.
LATE_ROWS = ("SELECT count(*) FROM events, generate_series(id, id + 199999)", EVENTS * 200_000)
#: Tasks send rows from the start, and the client gets its only row at the end.
EARLY_ROWS = (
    "SELECT count(n + random()) FROM events, generate_series(id, id + 39999) n",
    EVENTS * 40_000,
)
STREAM = "SELECT tenant FROM events, generate_series(id, id + 99999999)"
LEADERS = """SELECT tenant, leader FROM tenants, unnest($1::bigint[], $2::text[]) s (shard, leader)
             WHERE shard = get_shard_id_for_distribution_column('tenants', tenant)"""


@pytest.fixture(scope="module")
def filled(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("fragments")) as running:
        with session(running.nodes[0]) as db:
            db.execute(TENANTS + DISTRIBUTE_TENANTS)
        yield running


@pytest.fixture
def cluster(filled):
    """Give the cluster with all nodes up, each leading some shards."""
    for node in filled.nodes:
        if not node.is_running:
            node.start()
            node.wait_ready()
            wait_caught_up(filled, node)
    wait_spread(filled)
    return filled


def wait_working(node):
    wait_until(node, "it runs a fragment", lambda: metric(node, "phantomdb_fragments_running") > 0)


def wait_idle(node):
    wait_until(node, "its fragments end", lambda: not metric(node, "phantomdb_fragments_running"))


@pytest.mark.parametrize(
    ("fault", "query", "strategy"),
    [
        ("kill", LATE_ROWS, "partial aggregate"),
        ("pause", LATE_ROWS, "partial aggregate"),
        ("kill", EARLY_ROWS, "gather rows"),
    ],
)
def test_a_lost_fragment_runs_again_if_the_client_has_no_row(cluster, fault, query, strategy):
    gateway, victim, _ = cluster.nodes
    sql, count = query
    retries = metric(gateway, "phantomdb_fragment_retries_total")
    with session(gateway, statement_timeout_s=200) as db, ThreadPoolExecutor(1) as thread:
        assert strategies(db, sql) == [strategy]
        answer = thread.submit(db.execute, sql)
        wait_working(victim)
        getattr(victim, fault)()
        try:
            assert answer.result().fetchall() == [(count,)]
        finally:
            if fault == "pause":
                victim.resume()
    assert metric(gateway, "phantomdb_fragment_retries_total") > retries
    if fault == "pause":
        wait_idle(victim)


def test_a_fragment_lost_after_the_client_has_rows_is_named(cluster):
    gateway, victim, other = cluster.nodes
    with session(gateway) as db:
        shards = db.execute("SELECT shardid, leader FROM phantom_shards").fetchall()
        leaders = dict(db.execute(LEADERS, [list(it) for it in zip(*shards, strict=True)]))
        db.execute(f"BEGIN; DECLARE rows CURSOR FOR {STREAM}")
        while all(leaders[tenant] != victim.name for (tenant,) in db.execute("FETCH 1000 rows")):
            pass
        victim.kill()
        named = r'node 2 was lost while it sent the rows of shards \d, \d of table "events"'
        with pytest.raises(errors.SerializationFailure, match=named):
            db.execute("MOVE ALL rows")
        db.execute("ROLLBACK")
        wait_idle(other)
        assert db.execute("SELECT count(*) FROM events").fetchone() == (EVENTS,)


def test_fragments_end_with_their_gateway(cluster):
    gateway, *others = cluster.nodes
    with session(gateway) as db:
        db.execute(f"BEGIN; DECLARE rows CURSOR FOR {STREAM}; FETCH rows")
        for node in others:
            wait_working(node)
        gateway.kill()
        db.close()
    for node in others:
        wait_idle(node)
