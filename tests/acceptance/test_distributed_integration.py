"""The components of a cluster, one test each, on real processes and through unmodified clients."""

from functools import partial
from pathlib import Path
from uuid import uuid4

import pytest
from kit.cluster.availability import command, wait_decided
from kit.cluster.gauges import metric
from kit.cluster.members import (
    listed,
    own_rows,
    refusal,
    running,
    wait_members,
    wait_state,
    wait_voters,
)
from kit.cluster.nodes import (
    ROWS_GROUP,
    WAIT_S,
    leader_of,
    running_cluster,
    session,
    wait_caught_up,
    wait_until,
)
from kit.cluster.scaling import crowd, decisions, local_scaler, wait_rest
from kit.sharding.plans import (
    DISTRIBUTE_TENANTS,
    STRATEGIES,
    TENANTS,
    is_same_answer,
    strategies,
)
from kit.sharding.rebalancing import (
    copies,
    local_groups,
    run,
    wait_moved,
    wait_moving,
    wait_no_strays,
    wait_status,
)
from kit.sharding.spread import shard_of
from kit.sql.databases import fresh_database
from kit.transactions.bank import ACCOUNTS, Books, Tellers, audit, open_bank
from kit.transactions.steady import settled

from acceptance.purchases import run_purchase
from phantomdb.client.admin import Admin
from phantomdb.tools.processes import COMMAND, NodeProcess

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

SEVERAL_GROUPS = 'phantomdb_commits_total{path="several_groups"}'
MOVE = "UPDATE accounts SET balance = balance + $1 WHERE id = $2"


def execute(node: NodeProcess, statement: str) -> None:
    """Run a statement that may be run twice."""
    with session(node) as db:
        settled(lambda: db.execute(statement))


def insert(node: NodeProcess, first: int, last: int, size_bytes: int = 1) -> None:
    rows = f"SELECT k, repeat('x', {size_bytes}) FROM generate_series({first}, {last}) k"
    execute(node, f"INSERT INTO t {rows} ON CONFLICT DO NOTHING")


def wait_count(node: NodeProcess, count: int) -> None:
    """Wait until a node's own replica has so many rows."""
    query = "SELECT count(*) FROM t"
    wait_until(node, f"{node.name} has {count} rows", lambda: own_rows(node, query) == [(count,)])


class TestDistributedIntegration:
    def test_cluster_management(self, tmp_path: Path) -> None:
        # Beacons stay on the loopback interface, which the peer listeners are bound to.
        lan = f"lan:test-{uuid4().hex}"
        with running_cluster(tmp_path, nodes=1) as cluster:
            [first] = cluster.nodes
            first.stop()
            first.start("--join", lan)
            first.wait_ready()
            execute(first, "CREATE TABLE t AS SELECT 7 AS v")

            file = tmp_path / "peers"
            ways = (str(first.peer), f"dns:localhost:{first.peer.port}", lan, f"file:{file}")
            for number, join in enumerate(ways):
                cluster.add("--labels", f"way={number}", join=join, wait=False)
            file.write_text(f"{cluster.nodes[1].peer}\n")
            for node in cluster.nodes[1:]:
                node.wait_ready()
                assert own_rows(node, "SELECT v FROM t") == [(7,)]
            wait_members(cluster.nodes)
            for node in cluster.nodes:
                labels = {name: it.labels.get("way") for name, it in listed(node).items()}
                assert labels == {"n1": None, "n2": "0", "n3": "1", "n4": "2", "n5": "3"}
            wait_decided(first, "n5 has joined", "--join")

            victim = wait_voters(cluster.nodes, 3)[-1]
            victim.kill()
            wait_state(running(cluster), victim, "unreachable")
            victim.start()
            victim.wait_ready()
            wait_members(cluster.nodes)

            removed = command(first, "node", "remove", victim.name, "--yes")
            assert removed.returncode == 0, removed.stderr
            assert victim.wait_stopped(WAIT_S) == 0
            wait_members(running(cluster))
            wait_voters(running(cluster), 3)
            victim.start()
            assert f"{victim.name} was removed" in refusal(victim)

    def test_consensus_and_replication(self, tmp_path: Path) -> None:
        with running_cluster(
            tmp_path, nodes=5, command=(*COMMAND, "--log-retention", "8MiB")
        ) as cluster:
            voters = wait_voters(cluster.nodes, 3)
            learner, other = (node for node in cluster.nodes if node not in voters)
            execute(learner, "CREATE TABLE IF NOT EXISTS t (k int PRIMARY KEY, v text)")
            insert(learner, 1, 100)
            for node in cluster.nodes:
                wait_count(node, 100)

            # Three of the five elect another leader, and commit.
            old = leader_of(cluster, ROWS_GROUP)
            old.kill()
            other.kill()
            assert leader_of(cluster, ROWS_GROUP, without=[old]) in voters
            insert(learner, 101, 200)

            # After a short absence the log is enough.
            for node in (old, other):
                start = len(node.log.read_text())
                node.start()
                node.wait_ready()
                wait_count(node, 200)
                assert "snapshot_installed" not in node.log.read_text()[start:]

            # After a long one it has been released.
            old.kill()
            for first in range(201, 601, 20):
                insert(learner, first, first + 19, size_bytes=100_000)
            start = len(old.log.read_text())
            old.start()
            old.wait_ready()
            wait_caught_up(cluster, old)
            wait_count(old, 600)
            assert f"snapshot_installed of group {ROWS_GROUP}" in old.log.read_text()[start:]

    def test_distributed_transactions(self, tmp_path):
        books = Books()
        with running_cluster(tmp_path) as cluster:
            open_bank(cluster)
            coordinator, *others = cluster.nodes
            with session(coordinator) as db:
                shards = {shard_of(db, "accounts", id_): id_ for id_ in range(ACCOUNTS)}
                three = list(shards.values())[:3]
                before = metric(coordinator, SEVERAL_GROUPS)
                for sign in (1, -1):
                    with db.transaction():
                        for id_, change in zip(three, (-2, 1, 1), strict=True):
                            db.execute(MOVE, (sign * change, id_))
                assert metric(coordinator, SEVERAL_GROUPS) == before + 2
            assert run_purchase(cluster.nodes, is_refused=True) == ("compensated", [0, 0, 0])
            with Tellers(cluster, books):
                books.wait_for(10, through=[coordinator])
                coordinator.kill()
                books.wait_for(10, through=others)
            audit(others, books)

    def test_cross_shard_queries(self, sharding_cluster):
        gateway = sharding_cluster.nodes[2]
        with (
            fresh_database(gateway.pg.port, "local") as local,
            fresh_database(gateway.pg.port, "spread") as spread,
            local.connect() as one,
            spread.connect() as many,
        ):
            settled(partial(one.execute, TENANTS))
            settled(partial(many.execute, TENANTS + DISTRIBUTE_TENANTS))
            for sql, expected in STRATEGIES.items():
                assert strategies(many, sql) == expected
                answers = (settled(partial(db.execute, sql)).fetchall() for db in (one, many))
                assert is_same_answer(sql, *answers), sql

    def test_elastic_scaling(self, tmp_path: Path) -> None:
        scaled = tmp_path / "scaled"
        with running_cluster(tmp_path) as cluster, local_scaler(cluster.nodes[0], scaled):
            node = cluster.nodes[0]
            open_bank(cluster)
            options = "--metric connections --target 10 --for 2 --cooldown 1 --mode auto"
            run(node, "scale", "policy", "set", "crowd", *options.split())
            with crowd(node, 39):
                assert wait_rest(node, 4)["members"][-1]["name"] == "auto1"
                assert all(it["copies"] for it in run(node, "rebalance", "status")["nodes"])
            wait_rest(node, 3)
            wait_members(cluster.nodes)
            assert sorted(it.name for it in scaled.iterdir()) == ["auto1.log", "scale.lock"]
            audit(cluster.nodes, Books())

            decided = decisions(node, "crowd")
            assert "above the high mark of 12.5" in decided["grow from 3 to 4 nodes"]
            assert "below the low mark of 6" in decided["shrink from 4 to 3 nodes"]
            listing = command(node, "decision", "list", "--limit", "100").stdout
            steps = ("policy crowd: grown to 4", "auto1 is to be removed", "and released auto1")
            assert sorted(steps, key=listing.index) == list(steps)

    def test_data_rebalancing(self, tmp_path):
        with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
            first, books = cluster.nodes[0], Books()
            open_bank(cluster, shards=16)
            assert run(first, "rebalance", "plan")["moves"] == []
            run(first, "rebalance", "stop")
            fourth = cluster.add()
            wait_status(first, "n4 is up", lambda it: it["nodes"][-1]["condition"] == "up")

            plan = run(first, "rebalance", "plan")
            shares = [(it["copies"], it["planned_copies"]) for it in plan["nodes"]]
            assert shares == [(16, 12), (16, 12), (16, 12), (0, 12)]
            assert "n4 is 100% below the mean" in command(first, "rebalance", "plan").stdout
            assert run(first, "rebalance", "status")["job"] is None, "a stop holds"

            # The target freezes, so that the job cannot end before it is cancelled.
            Admin(first.admin).ask("POST", "/v1/rebalance")
            fourth.pause()
            wait_moving(first)
            assert f"of {len(plan['moves'])} moves" in command(first, "rebalance", "status").stdout
            run(first, "rebalance", "stop")
            fourth.resume()
            assert wait_moved(first)["job"]["state"] == "cancelled"
            wait_no_strays(cluster.nodes)
            assert copies(db, "accounts").total() == 48
            assert len(local_groups(fourth)) == 2 + copies(db, "accounts")[fourth.pg.port] < 14

            with Tellers(cluster, books):
                books.wait_for(1, through=[fourth])
                job = run(fourth, "rebalance", "start")["job"]
            assert (job["state"], job["moves_done"]) == ("finished", job["moves_total"])
            assert set(copies(db, "accounts").values()) == {12}
            audit(cluster.nodes, books)
