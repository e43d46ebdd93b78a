"""Transfers across shards stay atomic and durable while the cluster grows and shrinks under kills.

`PHANTOM_SEED` draws other victims.
"""

import os
import random
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster.availability import command
from kit.cluster.nodes import SYSTEM_GROUP, leader_of, running_cluster, session
from kit.sharding.rebalancing import copies, run, wait_moved, wait_moving, wait_no_strays
from kit.transactions.bank import Books, Tellers, audit, open_bank

from phantomdb.tools.processes import NodeProcess

SEED = int(os.environ.get("PHANTOM_SEED", "1"))


def kill_inside_moves(cluster, draw, rounds, *, asked):
    """Kill and restart the nodes in each round's roles, while a copy is being made.

    The first round always hits a move. Later ones are left out if the job has ended.
    """
    moves = wait_moving(asked)
    for roles in rounds:
        if not moves:
            return
        move = draw.choice(moves)
        names = {"target": move["to"], "source": move["from"] or "n1"}
        groups = {"primary": SYSTEM_GROUP, "leader": move["group"]}
        victims = {
            cluster.node(names[role]) if role in names else leader_of(cluster, groups[role])
            for role in roles
        }
        for act in (NodeProcess.kill, NodeProcess.start, NodeProcess.wait_ready):
            for victim in victims:
                act(victim)
        moves = wait_moving(asked, unless_idle=True)


@pytest.mark.timeout(1_200)
def test_one_node_grows_to_three_and_five_and_shrinks_to_three(tmp_path, record_property):
    draw, books = random.Random(SEED), Books()
    with running_cluster(tmp_path, nodes=1) as cluster:
        first = cluster.nodes[0]
        open_bank(cluster, shards=32)

        for rounds in ([["target"], ["source"]], [["target", "primary"], ["leader"]]):
            with Tellers(cluster, books):
                for joiner in [cluster.add(wait=False) for _ in range(2)]:
                    joiner.wait_ready()
                kill_inside_moves(cluster, draw, rounds, asked=first)
                wait_moved(first, cluster.nodes)
                books.wait_for(10)
            audit(cluster.nodes, books)
        with session(first) as db:
            shares = copies(db, "accounts")
        assert (len(shares), shares.total()) == (5, 96)
        assert all(17 <= share <= 22 for share in shares.values()), shares

        leaving, staying = cluster.nodes[:2], cluster.nodes[2:]
        with Tellers(cluster, books), ThreadPoolExecutor(1) as thread:
            removal = thread.submit(command, staying[0], "node", "remove", "n1", "--yes")
            kill_inside_moves(cluster, draw, [["target"], ["target"]], asked=staying[0])
            assert removal.result().returncode == 0, removal.result().stderr
            # The second node dies for good, in the middle of its drain.
            run(staying[0], "node", "drain", "n2", "--no-wait")
            wait_moving(staying[0])
            leaving[1].kill()
            run(staying[0], "node", "remove", "n2", "--yes")
            books.wait_for(10, through=staying)
        assert first.wait_stopped() == 0
        audit(staying, books)
        wait_no_strays(staying)
        with session(staying[0]) as db:
            assert copies(db, "accounts") == {node.pg.port: 32 for node in staying}

        # The three that are left are a whole cluster: any two of them serve.
        with Tellers(cluster, books):
            staying[0].kill()
            books.wait_for(10, through=staying[1:])
        audit(staying[1:], books)
    record_property("acknowledged", len(books.acknowledged))
    record_property("sums", books.sums_read)
