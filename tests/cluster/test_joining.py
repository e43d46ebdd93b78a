"""Nodes join a running cluster, and those that must not are refused without harm."""

import os
import shutil
import socket
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from kit.cluster.availability import command, status, wait_status
from kit.cluster.certified import certified_cluster, made_certificates
from kit.cluster.gauges import answer_of
from kit.cluster.members import listed, refusal, running, wait_members, wait_said, wait_voters
from kit.cluster.nodes import SYSTEM_GROUP, WAIT_S, leader_of, running_cluster, session, wait_until
from kit.transactions.steady import settled
from kit.transactions.waiting import result

from phantomdb.base.world import Address
from phantomdb.client.admin import Admin
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import Cluster, NodeProcess, free_ports

WORLD = RealWorld.make()


def rows(node: NodeProcess, query: str) -> list[tuple]:
    with session(node) as db:
        return settled(lambda: db.execute(query).fetchall())


@pytest.fixture
def stranger(tmp_path: Path) -> Iterator:
    """Give a function that starts a node which belongs to no `Cluster`."""
    started = []

    def start(name: str, *options: str, join=(), directory: Path | None = None) -> NodeProcess:
        pg, peer, admin = (Address("127.0.0.1", port) for port in free_ports(3, WORLD.random))
        directory = directory or tmp_path / f"stranger{len(started)}"
        node = NodeProcess(
            name, directory, pg=pg, peer=peer, admin=admin, join=join, clock=WORLD.clock
        )
        started.append(node)
        node.start(*options)
        return node

    yield start
    for node in started:
        node.stop()


@pytest.mark.slow
def test_a_cluster_of_one_takes_a_second_node(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1) as cluster:
        [first] = cluster.nodes
        with session(first) as db:
            db.execute("CREATE TABLE t AS SELECT 'before' AS v")
        second = cluster.add("--labels", "zone=a,disk=ssd")
        # Its own replica is complete as soon as it serves.
        with session(second) as db:
            db.execute("SET phantom.follower_reads = nearest")
            assert result(db, "SELECT v FROM t") == [("before",)]
            db.execute("RESET phantom.follower_reads")
            settled(lambda: db.execute("UPDATE t SET v = 'after'"))
            assert rows(first, f"SELECT pg_terminate_backend({db.info.backend_pid})") == [(True,)]
            # A query could race with the close, and the driver would then drop the error.
            with socket.socket(fileno=os.dup(db.fileno())) as raw:
                raw.settimeout(WAIT_S)
                assert b"C57P01\0" in raw.recv(4096)
        assert rows(first, "SELECT v FROM t") == [("after",)]
        wait_members(cluster.nodes)
        assert listed(first)["n2"].labels == {"zone": "a", "disk": "ssd"}


@pytest.mark.slow
@pytest.mark.parametrize("size", [2, 5])
def test_a_list_forms_a_cluster_of_any_size_that_survives_a_restart(
    tmp_path: Path, size: int
) -> None:
    with running_cluster(tmp_path, nodes=size) as cluster:
        with session(cluster.nodes[-1]) as db:
            settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS t AS SELECT 7 AS v"))
        wait_members(cluster.nodes)
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
            assert rows(node, "SELECT v FROM t") == [(7,)]
        voters = wait_voters(cluster.nodes, 3 if size > 2 else 1)
        learner = next(node for node in cluster.nodes if node not in voters)
        said = command(learner, "ha", "switchover", "--candidate", learner.name, "--yes")
        assert said.returncode == 3
        assert "does not vote" in said.stderr
        wait_status(learner, "/async", 200)
        assert status(learner, "/sync") == 503
        states = "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'async'"
        assert (learner.name,) in rows(leader_of(cluster, SYSTEM_GROUP), states)


@pytest.mark.slow
def test_a_waiting_node_says_what_it_waits_for_and_can_be_stopped(stranger, tmp_path: Path) -> None:
    first = stranger("first", join=[f"file:{tmp_path}/peers"])
    wait_said(first, f"waiting for file:{tmp_path}/peers: there is no such file")
    second = stranger("second", join=[first.peer])
    why = f"waiting for {first.peer} (belongs to no cluster yet)"
    wait_until(second, "it says why", lambda: has_readiness_reason(second, why))
    assert command(second, "stop", "--yes").returncode == 0
    assert second.wait_stopped() == 0


def has_readiness_reason(node: NodeProcess, why: str) -> bool:
    try:
        return answer_of(node, "/readiness").get("why") == why
    except OSError:
        return False


@pytest.mark.slow
def test_a_directory_that_has_a_cluster_joins_no_other_and_not_its_original(
    stranger, tmp_path: Path
) -> None:
    with running_cluster(tmp_path / "ours", nodes=1) as cluster:
        [ours] = cluster.nodes
        other = stranger("other")
        other.wait_ready()
        with session(other) as db:
            db.execute("CREATE TABLE kept AS SELECT 1 AS v")
        other.stop()
        other.start("--join", str(ours.peer))
        assert f"but {ours.peer} belongs to cluster" in refusal(other)
        other.start()
        other.wait_ready()
        assert rows(other, "SELECT v FROM kept") == [(1,)]

        ours.pause()
        shutil.copytree(ours.directory, tmp_path / "copy")
        ours.resume()
        copy = stranger("n2", join=[ours.peer], directory=tmp_path / "copy")
        assert f"is a copy of the node that runs at {ours.peer}" in refusal(copy)
        assert list(listed(ours)) == ["n1"]


@pytest.mark.slow
def test_a_copy_of_a_running_member_is_refused_and_the_member_stays(
    stranger, tmp_path: Path
) -> None:
    with running_cluster(tmp_path / "ours") as cluster:
        wait_members(cluster.nodes)
        third = cluster.nodes[2]
        third.pause()
        shutil.copytree(third.directory, tmp_path / "copy")
        third.resume()
        copy = stranger("n4", join=[cluster.nodes[0].peer], directory=tmp_path / "copy")
        assert "node 3 is running, so this is a copy of it" in refusal(copy)
        wait_members(cluster.nodes)


@pytest.mark.slow
def test_a_joiner_needs_a_certificate_of_the_cluster(stranger, tmp_path: Path) -> None:
    made = made_certificates(tmp_path / "ours")
    with certified_cluster(tmp_path, made) as [first]:
        foreign = made_certificates(tmp_path / "theirs").node("n2")
        for options in (["--certs", str(foreign)], []):
            node = stranger("n2", *options, join=[first.peer])
            wait_said(node, f"waiting for {first.peer}: ")
            assert node.stop() == 0
        assert "membership" not in first.log.read_text()
        stranger("n2", "--certs", str(made.node("n2")), join=[first.peer]).wait_ready()


def replace_third(cluster: Cluster) -> NodeProcess:
    """Replace the dead n3 with a node in another directory, and wait until it votes."""
    new = cluster.add("--replace", name="n3")
    wait_members(running(cluster))
    wait_voters(running(cluster), 3)
    return new


@pytest.mark.slow
def test_a_dead_node_is_replaced_and_refused_when_it_returns(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        first, _, old = cluster.nodes
        with session(first) as db:
            settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS t AS SELECT 7 AS v"))
        assert "n3 is running" in refusal(cluster.add("--replace", name="n3", wait=False))
        with session(old) as db:
            db.execute("CREATE TEMP TABLE scratch (k int)")
            old.kill()
        assert "add --replace" in refusal(cluster.add(name="n3", wait=False))
        new = replace_third(cluster)
        temporary = "SELECT nspname FROM pg_namespace WHERE nspname LIKE 'pg_temp_3%'"
        wait_until(first, "its temporary schema is gone", lambda: not rows(first, temporary))

        old.start()
        assert "n3 was removed from cluster" in refusal(old)
        # The replacement votes, so the cluster survives the loss of another node.
        first.kill()
        assert rows(new, "SELECT v FROM t") == [(7,)]
        for node in running(cluster):
            node.stop()
        old.start()
        assert "n3 was removed from cluster" in refusal(old), "it remembers"


@pytest.mark.slow
def test_a_node_that_was_cut_off_while_it_was_replaced_stops(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        first, _, old = cluster.nodes
        wait_members(cluster.nodes)
        old.pause()
        wait_until(first, "n3 is silent", lambda: listed(first)["n3"].trouble() != "")
        cluster.add("--replace", name="n3")
        old.resume()
        assert old.wait_stopped(WAIT_S) == 0
        assert "this node was removed from the cluster" in old.log.read_text()
        wait_members(running(cluster))


@pytest.mark.slow
def test_a_node_that_was_away_learns_of_a_joiner_from_the_joiner(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        wait_members(cluster.nodes)
        first, second, away = cluster.nodes
        away.kill()
        joiner = cluster.add()
        first.kill()
        second.kill()
        away.start()
        wait_said(away, "peer 4 is up")
        assert listed(away)[joiner.name].membership == "up"


@pytest.mark.slow
def test_a_node_without_a_quorum_stops_on_request(tmp_path: Path) -> None:
    made = made_certificates(tmp_path / "certs")
    with certified_cluster(tmp_path, made, nodes=3) as nodes:
        last = nodes.pop()
        for node in nodes:
            node.kill()
        certs = Path(made.client("postgres")["sslcert"]).parent
        nobody = Admin(last.admin, certs=made.folder / "node-n3")
        for api in (nobody, replace(nobody, user="postgres", password="a guess")):
            assert api.exchange("POST", "/sigterm", {})[0] == 401
        said = command(last, "stop", "--yes", "--certs", str(certs))
        assert (said.returncode, said.stdout) == (0, "n3 has stopped\n"), said.stderr
        assert last.wait_stopped() == 0
        assert "the audit row could not be written" in last.log.read_text()
