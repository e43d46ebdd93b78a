"""A node is not replaced while a shard may need its vote, although no placement names it."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from kit.backup.backups import run
from kit.cluster.gauges import metric
from kit.cluster.members import listed
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.sharding.rebalancing import wait_status
from kit.sharding.spread import distribute
from kit.streams.regions import rows
from kit.transactions.steady import settled

from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(600)
PATIENT = (*COMMAND, "--network", "shared")
LARGE = "INSERT INTO t SELECT g, repeat('x', 1000) FROM generate_series(1, 6000) g"
MOVE = "SELECT citus_move_shard_placement($1, '127.0.0.1', $2, '127.0.0.1', $3)"


def shard_at(node):
    [shard] = run("shard", "list", "--address", node.admin)
    return shard


def kill_in_move(source, target):
    """Kill the target of a move once it votes, and wait until the placement is restored."""
    arguments = [shard_at(source)["shard"], source.pg.port, target.pg.port]

    def move():
        with session(source) as db:
            db.execute(MOVE, arguments)

    def both_vote():
        return shard_at(source)["replicas"] == sorted([source.name, target.name])

    # The source keeps its leadership, and so its vote, while a large transaction is open.
    with closing(session(source)) as db, ThreadPoolExecutor(1) as pool:
        db.execute("BEGIN")
        db.execute(LARGE)
        wait_until(source, "it has intents", lambda: metric(source, "phantomdb_open_intents") > 0)
        moving = pool.submit(move)
        wait_until(source, "both vote", both_vote)
        target.kill()
        assert moving.exception()
    wait_status(source, "the move has failed", lambda it: it["job"]["state"] == "failed")
    assert both_vote()


def test_a_restarted_member_replaces_no_node_whose_vote_a_shard_needs(tmp_path):
    with running_cluster(tmp_path, command=PATIENT) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("SET phantom.shard_copies = 1")
            settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS t (k int PRIMARY KEY, v text)"))
            distribute(db, "t", "k", shards=1)
            settled(lambda: db.execute("INSERT INTO t VALUES (0, 'kept') ON CONFLICT DO NOTHING"))
        shard = shard_at(cluster.nodes[0])
        [source] = map(cluster.node, shard["replicas"])
        asked, needed = (it for it in cluster.nodes if it is not source)
        kill_in_move(source, needed)

        # The restart loses the last report, and no leader sends another.
        asked.kill()
        asked.start()
        asked.wait_ready()
        seen = shard_at(asked)
        assert (seen["leader"], seen["replicas"]) == (None, [source.name])

        new = cluster.add("--replace", name=needed.name, join=str(asked.peer), wait=False)
        reason = f"group {shard['group']} has no leader, and may need the vote of {needed.name}"

        def is_replaced():
            return listed(asked)[needed.name].state != "unreachable"

        wait_until(new, "it is answered", lambda: reason in new.log.read_text() or is_replaced())
        assert not is_replaced()
        assert "start the unreachable nodes" in new.log.read_text()
        assert new.stop() == 0

        needed.start()
        needed.wait_ready()
        assert rows(asked, "TABLE t") == [(0, "kept")]
