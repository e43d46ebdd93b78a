"""Three nodes with as many shard groups as a cluster may have."""

import time

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.cpu import used_s
from kit.sharding.spread import wait_spread
from kit.transactions.waiting import result

TABLES, SHARDS = 4, 256
IDLE_S = 10


def distribute(db, table, shards):
    db.execute(f"CREATE TABLE {table} AS SELECT generate_series(1, 1000) k")
    options = f"shard_count => {shards}, colocate_with => 'none'"
    return result(db, f"SELECT create_distributed_table('{table}', 'k', {options})")


def fill(cluster):
    with session(cluster.nodes[0]) as db:
        for number in range(TABLES):
            assert distribute(db, f"t{number}", SHARDS) == [("",)]


@pytest.mark.slow
def test_all_groups_can_be_created_and_no_more(tmp_path):
    with running_cluster(tmp_path) as cluster:
        fill(cluster)
        with session(cluster.nodes[1]) as db:
            assert result(db, "SELECT count(*) FROM t0 JOIN t3 USING (k)") == [(1_000,)]
            assert result(db, "SELECT count(DISTINCT raft_group) FROM phantom_shards") == [(1_024,)]
            assert distribute(db, "more", 1) == "54000"


def idle_shares(cluster):
    """Return the share of a core that each node takes without clients."""
    before = {node: used_s([node.pid]) for node in cluster.nodes}
    time.sleep(IDLE_S)
    return {node: (used_s([node.pid]) - it) / IDLE_S for node, it in before.items()}


def cost_of_updates_s(cluster, shares):
    """Return the processor time that 2,000 updates of a local table add at its leader."""
    leader = leader_of(cluster, ROWS_GROUP)
    with session(leader) as db:
        before, began = used_s([leader.pid]), time.monotonic()
        for _ in range(2_000):
            db.execute("UPDATE counter SET n = n + 1 WHERE id = 1")
        return used_s([leader.pid]) - before - shares[leader] * (time.monotonic() - began)


@pytest.mark.timed
def test_idle_groups_take_under_a_tenth_of_a_core_and_do_not_slow_statements(tmp_path):
    with running_cluster(tmp_path) as cluster:
        first = cluster.nodes[0]
        with session(first) as db:
            db.execute("CREATE TABLE counter (id int PRIMARY KEY, n int)")
            db.execute("INSERT INTO counter VALUES (1, 0)")
        without_shards_s = cost_of_updates_s(cluster, idle_shares(cluster))
        fill(cluster)
        wait_spread(cluster)
        wait_until(first, "all is tidy", lambda: not metric(first, "phantomdb_commit_outcomes"))
        shares = idle_shares(cluster)
        with_shards_s = cost_of_updates_s(cluster, shares)
    assert max(shares.values()) < 0.1
    assert with_shards_s < 1.5 * without_shards_s
