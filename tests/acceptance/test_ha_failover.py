"""High availability, as callers of Patroni, HAProxy and drivers meet it: three processes.

Times are recorded, never asserted; `bench/suites/test_availability.py` has them beside Patroni's.
`PHANTOM_SPLITS` is how often the primary is paused, cut off and switched while all are polled.
"""

import json
import os
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from importlib.metadata import version
from itertools import pairwise
from pathlib import Path

import psycopg
import pytest
from kit.cluster.availability import (
    balanced,
    get,
    routed,
    settled,
    status,
    switch,
    wait_decided,
    wait_status,
)
from kit.cluster.far import Between, FarPlace, far_places
from kit.cluster.nodes import session, wait_until
from kit.harness.lending import lent_cluster
from kit.transactions.writer import writing
from psycopg_pool import ConnectionPool

from phantomdb.base.world import Address
from phantomdb.client.admin import Admin
from phantomdb.client.transport import Unreachable
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.demo.sessions import Connection, connect
from phantomdb.tools.haproxy import Frontends, servers_up
from phantomdb.tools.processes import COMMAND, Cluster, NodeProcess

SPLITS = int(os.environ.get("PHANTOM_SPLITS", "1"))
Record = Callable[[str, object], None]

pytestmark = [pytest.mark.slow, pytest.mark.timeout(120 + 30 * SPLITS)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with lent_cluster(tmp_path_factory.mktemp("ha"), serves_readers=True) as running:
        with session(running.nodes[0]) as db:
            db.execute("CREATE TABLE notes (k int PRIMARY KEY)")
        yield running


@pytest.fixture(scope="module")
def haproxy(cluster: Cluster) -> Iterator[Frontends]:
    with balanced(cluster) as fronts:
        yield fronts


@pytest.fixture
def nodes(cluster: Cluster) -> list[NodeProcess]:
    """Give all nodes, the primary first, after restarting any that a test has killed."""
    revive(cluster)
    return settled(cluster.nodes)


def revive(cluster: Cluster) -> None:
    dead = [node for node in cluster.nodes if not node.is_wanted]
    for node in dead:
        node.start()
    for node in dead:
        node.wait_ready()


def value(db: Connection, text: str) -> object:
    [(found,)] = db.execute(text)
    return found


@pytest.mark.patroni
@pytest.mark.portable
class TestPatroniClusterHealth:
    def test_patroni_api_accessible(self, nodes: list[NodeProcess]) -> None:
        keys = {"state", "postmaster_start_time", "role", "server_version", "xlog", "timeline"}
        keys |= {"dcs_last_seen", "database_system_identifier", "patroni"}
        for node in nodes:
            for path in ("/patroni", "/health", "/liveness", "/readiness"):
                for method in ("GET", "HEAD", "OPTIONS"):
                    code, body = Admin(node.admin).exchange(method, path)
                    assert (code, bool(body)) == (200, method == "GET"), (method, path)
            told = get(node, "/patroni")
            assert keys <= told.keys()
            assert (told["state"], told["patroni"]["name"]) == ("running", node.name)

    def test_cluster_has_leader(self, nodes: list[NodeProcess]) -> None:
        for node in nodes:
            members = get(node, "/cluster")["members"]
            assert [it["name"] for it in members if it["role"] == "leader"] == [nodes[0].name]
        for path in ("/", "/primary", "/master", "/leader", "/read-write"):
            assert [status(node, path) for node in nodes] == [200] + [503] * len(nodes[1:])

    def test_cluster_has_replicas(self, nodes: list[NodeProcess]) -> None:
        members = get(nodes[0], "/cluster")["members"]
        replicas = len(nodes) - 1
        states = [it["state"] for it in members if it["role"] == "replica"]
        assert states == ["streaming"] * replicas
        assert [status(node, "/replica?lag=1MB") for node in nodes] == [503] + [200] * replicas

    def test_all_nodes_running(self, nodes: list[NodeProcess]) -> None:
        for member in get(nodes[-1], "/cluster")["members"]:
            assert member["state"] in ("running", "streaming")
            assert member["version"] == version("phantomdb")
        told = [get(node, "/patroni") for node in nodes]
        assert len({it["timeline"] for it in told}) == 1
        with session(nodes[0]) as db:
            assert {it["server_version"] for it in told} == {db.info.server_version}


class TestReadWriteSplitting:
    @pytest.mark.portable
    def test_write_to_primary(self, nodes: list[NodeProcess]) -> None:
        for node in nodes:
            with session(node) as db:
                assert value(db, "SELECT pg_is_in_recovery()") is False
                assert value(db, "SHOW transaction_read_only") == "off"
        with session(nodes[0]) as db:
            assert value(db, "INSERT INTO notes VALUES (1) RETURNING k") == 1

    def test_read_from_replica(self, nodes: list[NodeProcess]) -> None:
        primary = switch(nodes)
        _, replica, other = settled(nodes)
        with session(primary) as writer, connect(replica.pg_read) as reader:
            assert value(reader, "SELECT pg_is_in_recovery()") is True
            assert value(reader, "SELECT pg_is_wal_replay_paused()") is False
            writer.execute("INSERT INTO notes VALUES (2)")
            token = value(writer, "SELECT phantom_session_token()")
            reader.execute("SET phantom.read_staleness = '1min'")
            reader.execute(f"SET phantom.session_token = '{token}'")
            assert value(reader, "SELECT k FROM notes WHERE k = 2") == 2
            assert status(replica, "/replica?lag=5s") == 200
            with paused(primary), paused(other):
                assert value(reader, "SELECT k FROM notes WHERE k = 2") == 2, "it asks nobody"


@pytest.mark.patroni
class TestReplicationLag:
    @pytest.mark.portable(nodes=2)
    def test_check_replication_status(self, nodes: list[NodeProcess]) -> None:
        wanted = sorted((node.name,) for node in nodes[1:])
        with session(nodes[0]) as db:
            before = value(db, "SELECT pg_current_wal_lsn()")
            db.execute("INSERT INTO notes VALUES (3)")
            for text in (
                "SELECT application_name FROM pg_stat_replication WHERE replay_lsn > $1 ORDER BY 1",
                "SELECT slot_name FROM pg_replication_slots WHERE restart_lsn > $1 ORDER BY 1",
            ):
                wait_until(nodes[0], text, lambda it=text: [*db.execute(it, [before])] == wanted)

    def test_replication_lag_acceptable(
        self, nodes: list[NodeProcess], record_property: Record
    ) -> None:
        lags_ms = []
        with writing(nodes[0].pg, has_keys=False, every_s=0.002) as writer:
            for _ in range(20):
                writer.wait_for(250)
                lags_ms += [it["lag_ms"] for it in get(nodes[0], "/cluster")["members"]]
        assert None not in lags_ms, f"the lag of a running member was unknown: {lags_ms}"
        record_property("lag_ms_max", max(lags_ms))
        missing = "SELECT sum(pg_current_wal_lsn() - replay_lsn) FROM pg_stat_replication"
        primary, *replicas = settled(nodes)
        with session(primary) as db:
            wait_until(primary, "no byte is missed", lambda: value(db, missing) == 0)
        for replica in replicas:
            wait_status(replica, "/replica?lag=0", 200)


@pytest.mark.patroni
@pytest.mark.destructive
@pytest.mark.usefixtures("nodes")
class TestFailoverScenarios:
    @pytest.mark.smoke
    def test_automatic_failover_on_primary_failure(
        self, cluster: Cluster, haproxy: Frontends, record_property: Record
    ) -> None:
        old, other, _ = routed(cluster, haproxy)
        with writing(haproxy.primary) as writer:
            old.kill()
        record_property("gap_s", writer.gap_s())
        wait_decided(other, "is the primary", f"{old.name} is unreachable")
        revive(cluster)
        assert old in routed(cluster, haproxy)[1:]
        assert not writer.faults(old.pg)

    def test_write_consistency_during_failover(self, cluster: Cluster, haproxy: Frontends) -> None:
        switch(cluster.nodes)
        old, *others = routed(cluster, haproxy)
        with (
            writing(haproxy.primary, has_keys=False, every_s=0.001) as once,
            writing(haproxy.primary, every_s=0.001) as again,
        ):
            old.kill()
        for node in others:
            assert (once.faults(node.pg), again.faults(node.pg)) == ({}, {})

    @pytest.mark.portable(nodes=3)
    def test_write_consistency_during_switchover(self, nodes: list[NodeProcess]) -> None:
        written = []
        with session(nodes[-1]) as db, ThreadPoolExecutor(1) as thread:
            switching, is_last = thread.submit(switch, nodes), False
            while not is_last:
                is_last, number = switching.done(), 1_000 + len(written)
                db.execute("INSERT INTO notes VALUES ($1)", (number,))
                written.append((number,))
        assert settled(nodes)[0] == switching.result() != nodes[0]
        for node in nodes:
            with session(node) as db:
                assert [*db.execute("SELECT k FROM notes WHERE k >= 1000 ORDER BY k")] == written


@contextmanager
def paused(node: NodeProcess) -> Iterator[None]:
    node.pause()
    try:
        yield
    finally:
        node.resume()


@contextmanager
def apart(directory: Path) -> Iterator[dict[NodeProcess, FarPlace]]:
    """Run three nodes in networks of their own."""
    with far_places(Between(0.0), 3) as places, ExitStack() as stack:
        found = {}
        for number, place in enumerate(places, start=1):
            node = NodeProcess(
                f"n{number}",
                directory / f"n{number}",
                pg=Address(place.host, 5432),
                peer=Address(place.host, 7400),
                admin=Address(place.host, 8008),
                join=[Address(it.host, 7400) for it in places],
                clock=RealWorld.make().clock,
                command=place.command(*COMMAND, "--insecure"),
            )
            node.start()
            stack.callback(node.kill)
            found[node] = place
        for node in found:
            node.wait_ready()
        yield found


@contextmanager
def polled(nodes: Sequence[NodeProcess]) -> Iterator[list[tuple[int, int, str]]]:
    """Gather clock, term and name of each 200 for `/primary`; a paused node is waited for."""
    ends, answers = threading.Event(), []

    def poll(node: NodeProcess) -> None:
        while not ends.wait(0.005):
            with suppress(Unreachable):
                code, body = Admin(node.admin).exchange("GET", "/primary")
                if code == 200:
                    told = json.loads(body)
                    answers.append((told["hlc"], told["timeline"], node.name))

    with ThreadPoolExecutor(len(nodes)) as threads:
        polls = threads.map(poll, nodes)
        try:
            yield answers
        finally:
            ends.set()
            list(polls)


@pytest.mark.patroni
class TestSplitBrainPrevention:
    def test_only_one_leader_exists(self, tmp_path: Path, record_property: Record) -> None:
        with apart(tmp_path) as places:
            nodes = list(places)
            with polled(nodes) as answers, writing(nodes[0].pg) as writer:
                for _ in range(SPLITS):
                    old, *others = settled(nodes)
                    with paused(old):
                        settled(others)
                    old, *others = settled(nodes)
                    with places[old].cut_from([places[other] for other in others]):
                        settled(others)
                    switch(nodes)
                    writer.wait_for(10)
            assert not [fault for node in nodes for fault in writer.faults(node.pg)]
        for (sooner, *first), (later, *second) in pairwise(sorted(answers)):
            assert first == second or (sooner < later and first[0] < second[0])
        terms = {term for _, term, _ in answers}
        assert len(terms) > 2 * SPLITS
        record_property("answers_and_terms", (len(answers), len(terms)))


@pytest.mark.patroni
class TestGracefulDegradation:
    @pytest.mark.destructive
    def test_read_only_mode_on_all_replicas_down(
        self, cluster: Cluster, nodes: list[NodeProcess]
    ) -> None:
        left = switch(nodes)
        with session(left) as db:
            db.execute("INSERT INTO notes VALUES (4)")
        for node in set(nodes) - {left}:
            node.kill()
        wait_until(
            left,
            "it leads nothing",
            lambda: not any(it["leader"] for it in get(left, "/cluster")["groups"]),
        )
        paths = ("/read-only", "/health", "/primary", "/writable")
        assert [status(left, path) for path in paths] == [200, 200, 503, 503]
        with session(left) as db, session(left) as strong, ThreadPoolExecutor(1) as thread:
            newest = thread.submit(strong.execute, "SELECT k FROM notes")
            db.execute("SET phantom.follower_reads = nearest")
            assert value(db, "SELECT k FROM notes WHERE k = 4") == 4
            with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
                db.execute("INSERT INTO notes VALUES (5)")
            assert isinstance(newest.exception(), psycopg.errors.CannotConnectNow)
            revive(cluster)
            db.execute("INSERT INTO notes VALUES (5)")
        wait_decided(left, "has lost the quorum", "no majority")

    def test_connection_retry_on_transient_failure(self, nodes: list[NodeProcess]) -> None:
        hosts = ",".join(str(node.pg) for node in nodes)
        url = f"postgresql://postgres@{hosts}/postgres"
        with ConnectionPool(
            url, min_size=2, check=ConnectionPool.check_connection, open=False
        ) as pool:
            for number, step in enumerate(
                (pool.wait, nodes[0].stop, nodes[0].start, nodes[0].wait_ready)
            ):
                step()
                with pool.connection() as db:
                    db.execute("INSERT INTO notes VALUES (%s)", [100 + number])
            with pool.connection() as db:
                assert value(db, "SELECT count(*) FROM notes WHERE k BETWEEN 100 AND 199") == 4
            assert pool.get_stats()["connections_lost"] > 0


@pytest.mark.haproxy
@pytest.mark.usefixtures("nodes")
class TestHAProxyRouting:
    def test_haproxy_stats_page_accessible(self, cluster: Cluster, haproxy: Frontends) -> None:
        routed(cluster, haproxy)
        assert "Statistics Report" in Admin(haproxy.stats).ask("GET", "/")
        up = servers_up(haproxy.stats)
        assert (len(up["primary"]), len(up["replicas"])) == (1, 2)

    def test_connection_through_haproxy(self, cluster: Cluster, haproxy: Frontends) -> None:
        def started(address: Address) -> object:
            with connect(address) as db:
                return value(db, "SELECT pg_postmaster_start_time()")

        by_start = {started(node.pg): node for node in cluster.nodes}
        for _ in range(2):
            new = switch(cluster.nodes)
            primary, *replicas = routed(cluster, haproxy)
            assert {by_start[started(haproxy.primary)] for _ in range(4)} == {primary} == {new}
            assert {by_start[started(haproxy.replicas)] for _ in range(4)} == set(replicas)
