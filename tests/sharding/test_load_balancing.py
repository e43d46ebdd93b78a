"""Real nodes measure the load of their groups, and move hot leaders apart."""

import os

import pytest
from kit.cluster.availability import command
from kit.cluster.console import fetch
from kit.cluster.nodes import LOOK_S, ROWS_GROUP, running_cluster, session, wait_until
from kit.sharding.rebalancing import wait_moved
from kit.sharding.spread import distribute, shard_of, wait_spread
from kit.transactions.steady import settled

from phantomdb.client import view
from phantomdb.tools.processes import COMMAND

EAGER = (*COMMAND, "--balance-after-s", "3")
pytestmark = pytest.mark.slow


def busiest(node):
    return sorted(view.ask(node.admin, LOOK_S).groups, key=lambda it: -(it.load or 0))


def test_three_hot_shards_of_one_node_end_on_three(tmp_path):
    with running_cluster(tmp_path, command=EAGER) as cluster, session(cluster.nodes[0]) as db:
        node = cluster.nodes[0]
        db.execute("CREATE TABLE t (k int PRIMARY KEY, v bytea)")
        distribute(db, "t", "k", shards=9)
        wait_spread(cluster)
        keys = sorted({shard_of(db, "t", key): key for key in range(100)}.items())
        shards = view.ask(node.admin, LOOK_S).shard_groups
        hot = {it.id: key for it, (_, key) in zip(shards, keys, strict=True) if it.leader == "n2"}
        upsert = "INSERT INTO t VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET v = excluded.v"

        def has_spread():
            for key in hot.values():
                settled(lambda key=key: db.execute(upsert, (key, os.urandom(300_000))))
            return len({it.leader for it in busiest(node)[:3] if it.id in hot and it.load}) == 3

        wait_until(node, "the hot shards have three leaders", has_spread, seconds=120)
        page = fetch(node, "/ui/balancing")[1]
        assert "No group is under load" not in page
        assert "the load of n2 is" in page
        assert {it["action"] for it in wait_moved(node)["job"]["moves"]} == {"lead"}


@pytest.mark.parametrize(
    ("threads", "read"),
    [("0", "k = $1 AND n = 0"), ("2", "k = $1 AND n = 0"), ("0", "k = $1")],
    ids=["by key", "under the lease", "by tenant"],
)
def test_a_shard_that_no_move_relieves_splits_between_its_busy_tenants(tmp_path, threads, read):
    options = *EAGER, "--split-hot", "--session-threads", threads
    with running_cluster(tmp_path, command=options) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE t (k int, n int, v bytea, PRIMARY KEY (k, n))")
            distribute(db, "t", "k", shards=1)
            db.execute("INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)")
        [shard] = view.ask(cluster.nodes[0].admin, LOOK_S).shard_groups
        [leader] = (it for it in cluster.nodes if it.name == shard.leader)
        write = "UPDATE t SET v = $1 WHERE k = 3 AND n = 0"

        # The writes make the node hot on any machine, and the reads give most of the samples.
        def has_split():
            settled(lambda: db.execute(write, [os.urandom(500_000)]))
            for tenant in [1, 2] * 20:
                settled(lambda k=tenant: db.execute(f"SELECT n FROM t WHERE {read}", [k]))
            return shard_of(db, "t", 1) != shard_of(db, "t", 2)

        with session(leader) as db:
            wait_until(leader, "the tenants have different shards", has_split, seconds=120)


@pytest.mark.timed
@pytest.mark.parametrize("threads", ["0", "2"])
@pytest.mark.parametrize(("condition", "repeats"), [("k = 7", 200), ("k % 2 = 7", 1)])
def test_reads_by_key_and_scans_both_count(tmp_path, threads, condition, repeats):
    options = (*COMMAND, "--balance-after-s", "12", "--session-threads", threads)
    with running_cluster(tmp_path, nodes=1, command=options) as cluster:
        [node] = cluster.nodes
        with session(node) as db:
            db.execute("CREATE TABLE t (k int PRIMARY KEY)")
            db.execute("INSERT INTO t SELECT generate_series(1, 30000)")

            # The insert may precede the node's first sample, from which loads count.
            def is_written():
                db.execute("UPDATE t SET k = k WHERE k < 1000")
                return busiest(node)[0].load

            wait_until(node, "the writes count", is_written)
            wait_until(node, "the writes no longer count", lambda: not busiest(node)[0].load)

            def is_loaded():
                for _ in range(repeats):
                    db.execute(f"SELECT k FROM t WHERE {condition}", prepare=True)
                return busiest(node)[0].load > 0.5

            wait_until(node, "the reads count", is_loaded)
            assert busiest(node)[0].id == ROWS_GROUP
            assert "busiest groups" in command(node, "status").stdout
