"""A graceful stop answers running statements, and hands leadership over at once.

Clients of the other nodes may meet no error at all while the leader of everything is told to stop.
"""

import http.client
import json
import random
import threading
import time
import urllib.request
from pathlib import Path
from typing import Self

import psycopg
import pytest
from kit.clients.frontend import Frontend, query
from kit.cluster.gauges import MIB, metric
from kit.cluster.nodes import (
    ROWS_GROUP,
    SYSTEM_GROUP,
    leader_of,
    running_cluster,
    session,
    wait_until,
)
from kit.cluster.shims.troubled import Trouble
from kit.sharding.spread import start_shard_groups

from phantomdb.control.sharding.leaders import SETTLE_S
from phantomdb.control.sharding.transfers import PATIENCE_S
from phantomdb.server.node.handover import HAND_OVER_S
from phantomdb.tools.processes import Cluster, NodeProcess

#: Rows of 1 KiB. Their cross join far exceeds socket buffers, so it runs until it is read.
ROWS = 100
PAIRS = "SELECT a.v, b.v FROM wide a, wide b"
LOOK_S = 10.0


class Writers:
    """A session of each node inserts row after row; an error of any is the test's."""

    def __init__(self, nodes: list[NodeProcess]) -> None:
        self.acknowledged: dict[str, list[int]] = {node.name: [] for node in nodes}
        self._changed = threading.Condition()
        self._stop = threading.Event()
        self._wrong: list[BaseException] = []
        self._threads = [
            threading.Thread(target=self._run, args=(node, at * 1_000_000), daemon=True)
            for at, node in enumerate(nodes)
        ]

    def _run(self, node: NodeProcess, first: int) -> None:
        try:
            with session(node) as db:
                row = first
                while not self._stop.is_set():
                    row += 1
                    db.execute(f"INSERT INTO kept VALUES ({row})")
                    with self._changed:
                        self.acknowledged[node.name].append(row)
                        self._changed.notify_all()
        except BaseException as error:  # noqa: BLE001 - told by the thread that waits
            with self._changed:
                self._wrong.append(error)
                self._changed.notify_all()

    def wait_for(self, more: int) -> None:
        """Wait until each has inserted so many more."""
        with self._changed:
            wanted = {name: len(rows) + more for name, rows in self.acknowledged.items()}

            def have_come() -> bool:
                return bool(self._wrong) or all(
                    len(self.acknowledged[name]) >= count for name, count in wanted.items()
                )

            assert self._changed.wait_for(have_come, timeout=60)
        self._tell()

    def _tell(self) -> None:
        if self._wrong:
            raise AssertionError("a statement of another node met an error") from self._wrong[0]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join(60)
        self._tell()


def fill(cluster: Cluster) -> None:
    with session(cluster.nodes[0]) as db:
        db.execute("CREATE TABLE kept (k int4 PRIMARY KEY)")
        db.execute("CREATE TABLE wide (k int4 PRIMARY KEY, v text)")
        rows = ", ".join(f"({k}, '{'x' * 1_000}')" for k in range(ROWS))
        db.execute(f"INSERT INTO wide VALUES {rows}")


def readiness(node: NodeProcess) -> tuple[int, str]:
    """Return the status and the state that a node tells."""
    connection = http.client.HTTPConnection(node.admin.host, node.admin.port, timeout=LOOK_S)
    try:
        connection.request("GET", "/readiness")
        answer = connection.getresponse()
        return answer.status, json.load(answer)["state"]
    finally:
        connection.close()


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_leader_that_stops_costs_no_statement_of_others(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        fill(cluster)
        for _ in range(2):
            leader = leader_of(cluster, ROWS_GROUP)
            others = [node for node in cluster.nodes if node is not leader]
            with session(leader) as db:
                before = db.execute("SELECT count(*) FROM kept").fetchone()
            with Writers(others) as writers:
                writers.wait_for(50)
                assert leader.stop() == 0
                writers.wait_for(50)
            rows = sum(len(acknowledged) for acknowledged in writers.acknowledged.values())
            with session(others[0]) as db:
                found = db.execute("SELECT count(*) FROM kept").fetchone()
                db.execute("DELETE FROM kept")
            assert before is not None
            assert found == (before[0] + rows,)
            said = leader.log.read_text()
            assert said.rindex("lost_leadership [2") < said.rindex("stopped"), "it was handed over"
            assert "Asked" in said[said.rindex("lost_leadership [2") :]
            leader.start()
            leader.wait_ready()


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_statement_that_runs_at_a_leader_that_stops_is_answered(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        fill(cluster)
        leader = leader_of(cluster, ROWS_GROUP)
        other = next(node for node in cluster.nodes if node is not leader)
        with Frontend.connect(other.pg.port) as theirs, Frontend.connect(leader.pg.port) as own:
            # Otherwise the follower would scan its own replica.
            assert not theirs.query("SET phantom.pushdown = off").errors
            for frontend in (theirs, own):
                frontend.send(query(PAIRS))
                assert frontend.receive()[0] == "T"
            running = [metric(node, "phantomdb_requests") for node in (leader, other)]
            assert running == [2, 0]
            leader.ask_to_stop()
            for frontend in (theirs, own):
                answer = frontend.answer()
                assert (answer.errors, len(answer.values())) == ([], ROWS * ROWS)
        assert leader.wait_stopped() == 0


@pytest.mark.timeout(120)
def test_a_node_that_stops_says_so_until_it_has_served_its_clients(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1) as cluster:
        fill(cluster)
        [node] = cluster.nodes
        assert readiness(node) == (200, "serving")
        with Frontend.connect(node.pg.port) as slow:
            slow.send(query(PAIRS))
            assert slow.receive()[0] == "T"
            node.ask_to_stop()
            wait_until(node, "it says so", lambda: readiness(node) == (503, "stopping"))
            assert node.wait_stopped() == 0


@pytest.mark.timeout(120)
def test_a_stop_does_not_wait_for_flushes_and_compactions(tmp_path):
    trouble, draw = Trouble(tmp_path), random.Random(1)
    with running_cluster(tmp_path, nodes=1, command=trouble.command) as cluster:
        [node] = cluster.nodes
        with session(node) as db:
            db.execute("CREATE TABLE blobs (v bytea)")
            rows = 0
            while not metric(node, "phantomdb_frozen_memtables"):
                if metric(node, "phantomdb_memtable_bytes") > 8 * MIB:
                    # The flush makes 20 writes, which together outlast the grace period.
                    trouble.slow_syncs([node.name], ms=0, writes_ms=400)
                db.execute("INSERT INTO blobs VALUES ($1)", (draw.randbytes(MIB // 2),))
                rows += 1
        assert not metric(node, "phantomdb_flushes_total")
        assert node.stop() == 0, node.log_tail()
        trouble.slow_syncs([node.name], ms=0)
        node.start()
        node.wait_ready()
        with session(node) as db:
            assert db.execute("SELECT sum(length(v)) FROM blobs").fetchone() == (rows * MIB // 2,)


def stop_within(node, grace_s):
    body = json.dumps({"grace_s": grace_s}).encode()
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(f"http://{node.admin}/sigterm", body, headers)
    urllib.request.urlopen(request, timeout=LOOK_S).close()


@pytest.mark.parametrize("is_distributed", [False, True])
def test_open_transactions_commit_while_their_leader_stops(tmp_path, is_distributed):
    with running_cluster(tmp_path) as cluster:
        fill(cluster)
        if is_distributed:
            start_shard_groups(cluster, 6)
            with session(cluster.nodes[0]) as db:
                db.execute("SELECT create_distributed_table('wide', 'k', shard_count => 6)")
        leader = leader_of(cluster, ROWS_GROUP)
        others = [node for node in cluster.nodes if node is not leader]
        with session(others[0]) as theirs, session(leader) as own, Writers(others) as writers:
            # Locks on unwritten rows do not survive a change of leader.
            for db in theirs, own:
                db.execute("BEGIN; SELECT FROM wide FOR KEY SHARE")
            stop_within(leader, 3600)
            leader_of(cluster, SYSTEM_GROUP, without=[leader])
            for key, db in enumerate([own, theirs]):
                time.sleep(1.5 * HAND_OVER_S)
                writers.wait_for(20)
                db.execute(f"UPDATE wide SET v = 'new' WHERE k = {key}; COMMIT")
            assert leader.wait_stopped() == 0
            assert theirs.execute("SELECT FROM wide WHERE v = 'new'").rowcount == 2


def test_a_transaction_that_outlasts_the_grace_period_does_not_prevent_the_handover(tmp_path):
    with running_cluster(tmp_path) as cluster:
        fill(cluster)
        leader = leader_of(cluster, ROWS_GROUP)
        with session(next(node for node in cluster.nodes if node is not leader)) as db:
            db.execute("BEGIN; SELECT FROM wide FOR SHARE; INSERT INTO kept VALUES (1)")
            stop_within(leader, 2)
            assert leader.wait_stopped() == 0
            assert "lost_leadership [2" in leader.log.read_text().split("shutdown requested")[1]
            with pytest.raises(psycopg.errors.SerializationFailure):
                db.execute("COMMIT")


@pytest.mark.parametrize(("nodes", "grace_s"), [(1, 0), (3, 1)])
def test_sessions_that_outlast_the_grace_period_end_with_57p01(tmp_path, nodes, grace_s):
    with running_cluster(tmp_path, nodes=nodes) as cluster:
        fill(cluster)
        node = leader_of(cluster, ROWS_GROUP)
        with Frontend.connect(node.pg.port) as idle, Frontend.connect(node.pg.port) as busy:
            idle.query("BEGIN; INSERT INTO kept VALUES (1)")
            busy.query("BEGIN")
            busy.send(query("SELECT pg_sleep(600)"))
            stop_within(node, grace_s)
            assert [it.rest().sqlstate for it in (idle, busy)] == ["57P01", "57P01"]
        assert node.wait_stopped() == 0


def test_the_last_node_of_a_cluster_ends_its_sessions_with_57p01_too(tmp_path):
    with running_cluster(tmp_path) as cluster:
        last, *others = cluster.nodes
        with Frontend.connect(last.pg.port) as own:
            own.query("BEGIN")
            for node in others:
                node.kill()
            stop_within(last, 1)
            assert own.rest().sqlstate == "57P01"
        assert last.wait_stopped() == 0


def test_balancing_does_not_cut_a_long_grace_period_short(tmp_path):
    with running_cluster(tmp_path) as cluster:
        fill(cluster)
        start_shard_groups(cluster, 3)
        leader = leader_of(cluster, ROWS_GROUP)
        with session(next(node for node in cluster.nodes if node is not leader)) as db:
            db.execute("BEGIN; SELECT FROM wide FOR SHARE; INSERT INTO kept VALUES (1)")
            stop_within(leader, 3600)
            time.sleep(PATIENCE_S + 3 * SETTLE_S)
            assert db.execute("COMMIT").statusmessage == "COMMIT"
        assert leader.wait_stopped() == 0


@pytest.mark.parametrize("graces_s", [(3600, 0), (3, 3600)])
def test_the_shorter_of_two_grace_periods_holds(tmp_path, graces_s):
    with running_cluster(tmp_path) as cluster:
        fill(cluster)
        leader = leader_of(cluster, ROWS_GROUP)
        with Frontend.connect(leader.pg.port) as own:
            own.query("BEGIN; INSERT INTO kept VALUES (1)")
            for grace_s in graces_s:
                stop_within(leader, grace_s)
            assert leader.wait_stopped() == 0
            assert own.rest().sqlstate == "57P01"
        assert "lost_leadership [2" in leader.log.read_text().split("shutdown requested")[1]
