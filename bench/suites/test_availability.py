"""Three nodes beside Patroni 4, PostgreSQL 15 and etcd: how long do writes wait for a primary?

Each cluster has HAProxy in front, with the file of `phantomdb proxy haproxy`. One client writes
every 10 ms, and connects again at once; a gap is the longest time between two acknowledgements. Our
primary leads all groups when it goes. Patroni runs twice: with its defaults, and with the shortest
times that it takes and synchronous commits. The clusters fail over concurrently, since they mostly
wait.

`PHANTOMDB_BENCH_RUNS` is how often each primary goes, 10 times. It needs root, Go, and `wrk`
(apt-get install wrk).
"""

import os
import random
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest
from kit import patroni
from kit.cluster.availability import switch
from kit.cluster.nodes import running_cluster
from kit.etcd import running_etcd
from kit.table import times_figures, times_row
from kit.transactions.writer import PATIENCE_S, writing
from pytest_benchmark.fixture import BenchmarkFixture

from phantomdb.base.world import Address
from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.client.transport import Unreachable
from phantomdb.server.node.world import RealWorld
from phantomdb.tools import haproxy
from phantomdb.tools.processes import NodeProcess, free_ports

RUNS = int(os.environ.get("PHANTOMDB_BENCH_RUNS", "10"))
SECONDS = int(os.environ.get("PHANTOMDB_BENCH_S", "5"))
DEFAULTS, PEER, OURS = "patroni, defaults", "patroni, fastest", "three nodes"
#: The number of writes awaited after a failure. HAProxy has cut its sessions by then.
AFTERWARDS = 150
CHECK = Path(__file__).parents[1] / "workloads" / "check.lua"
CONNECTIONS = ("keep-alive", "close")

Node = NodeProcess | patroni.Member

pytestmark = pytest.mark.timeout(300 + 120 * RUNS)


@dataclass(frozen=True)
class Balanced:
    """A cluster behind HAProxy."""

    name: str
    nodes: Sequence[Node]
    fronts: haproxy.Frontends

    def settled(self) -> list[Node]:
        """Wait until HAProxy has a primary, which is the first, and two that could take over."""
        if self.name == OURS:
            switch(self.nodes)
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end:
            time.sleep(0.2)
            with suppress(Unreachable):
                up = haproxy.servers_up(self.fronts.stats)
                found = sorted(self.nodes, key=lambda node: node.name not in up["primary"])
                paths = ["/primary", *["/quorum" if self.name == PEER else "/replica"] * 2]
                codes = {
                    Admin(it.admin).exchange("GET", path)[0]
                    for it, path in zip(found, paths, strict=True)
                }
                streaming = Admin(found[0].admin).exchange("GET", "/cluster")[1].count("streaming")
                if (len(up["primary"]), len(up["replicas"]), codes, streaming) == (1, 2, {200}, 2):
                    return found
        raise AssertionError(f"{self.name} does not settle")


@pytest.fixture(scope="module")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Balanced]]:
    directory = tmp_path_factory.mktemp("availability")
    with (
        running_etcd(directory / "etcd") as etcd,
        patroni.installed() as folder,
        patroni.running_patroni(folder, etcd, "defaults", patroni.DEFAULTS) as defaults,
        patroni.running_patroni(folder, etcd, "fastest", patroni.FASTEST) as fastest,
        running_cluster(directory / "ours") as ours,
        ExitStack() as balancers,
    ):
        found = {}
        for name, nodes in ((DEFAULTS, defaults), (PEER, fastest), (OURS, ours.nodes)):
            ports = free_ports(4, RealWorld.make().random)
            fronts = haproxy.Frontends(*(Address("127.0.0.1", port) for port in ports))
            members = [
                view.Member(it.name, "", "", it.pg.host, it.pg.port, f"http://{it.admin}/", 0, 0)
                for it in nodes
            ]
            file = directory / f"{ports[0]}.cfg"
            file.write_text(haproxy.configuration(members, fronts))
            balancers.enter_context(haproxy.running(file))
            found[name] = Balanced(name, nodes, fronts)
            found[name].settled()
        yield found


def kill(primary: Node, _other: Node) -> None:
    primary.kill()


def switch_over(primary: Node, other: Node) -> None:
    Admin(primary.admin).ask(
        "POST", "/switchover", {"leader": primary.name, "candidate": other.name}
    )


def stop(primary: NodeProcess, _other: Node) -> None:
    assert primary.stop() == 0


def gaps_ms(cluster: Balanced, trouble: Callable[..., None]) -> list[float]:
    """Return the gap of each run; a stop is seen from a session of another node."""
    gaps, faults = [], Counter[str]()
    for _ in range(RUNS):
        primary, other, _ = cluster.settled()
        endpoint = other.pg if trouble is stop else cluster.fronts.primary
        with writing(endpoint, has_keys=cluster.name == OURS) as writer:
            writer.wait_for(random.randrange(100))  # Anywhere between two checks or heartbeats.
            trouble(primary, other)
            writer.wait_for(AFTERWARDS)
        gaps.append(1_000 * writer.gap_s())
        faults.update(writer.faults(endpoint))
        if trouble is not switch_over:
            primary.start()
    cluster.settled()
    print(f"\n  {cluster.name}: {faults['lost']} lost, {faults['doubled']} doubled")
    assert not faults or cluster.name != OURS
    return gaps


@pytest.mark.parametrize("trouble", [kill, switch_over, stop])
def test_the_gap(
    benchmark: BenchmarkFixture, clusters: dict[str, Balanced], trouble: Callable[..., None]
) -> None:
    # A replica of Patroni has no session that writes.
    names, beside = ([OURS], OURS) if trouble is stop else (list(clusters), PEER)

    def measure() -> dict[str, list[float]]:
        with ThreadPoolExecutor(len(names)) as threads:
            return dict(
                zip(
                    names,
                    threads.map(lambda it: gaps_ms(clusters[it], trouble), names),
                    strict=True,
                )
            )

    gaps = benchmark.pedantic(measure, rounds=1, iterations=1)
    benchmark.extra_info.update(times_figures(beside, gaps))
    print(times_row(trouble.__name__, beside, gaps))


def checks(node: Node, connection: str) -> tuple[float, float]:
    """Return checks a second of 16 connections, and their p99 in ms."""
    how = ("-t1", "-c16", f"-d{SECONDS}s", "--timeout=30s", "-H", f"Connection: {connection}")
    wrk = ["wrk", *how, "-s", str(CHECK), f"http://{node.admin}/primary"]
    said = subprocess.check_output(wrk, text=True)
    rate, p99_us, failed = map(float, said.splitlines()[-1].split())
    assert not failed, said
    return rate, p99_us / 1_000


def test_health_checks(benchmark: BenchmarkFixture, clusters: dict[str, Balanced]) -> None:
    """Connections are kept where the server lets them, or end with each check as HAProxy's do."""

    def measure(name: str) -> dict[str, tuple[float, float]]:
        primary = clusters[name].settled()[0]
        url = f"postgresql://postgres@{primary.pg}/postgres"
        found = {f"{it}, at rest": checks(primary, it) for it in CONNECTIONS}
        subprocess.run(["pgbench", "-iq", "-s4", url], check=True, capture_output=True)
        load = ["pgbench", "-n", "-c8", f"-T{len(CONNECTIONS) * SECONDS + 1}", url]
        with subprocess.Popen(load, stdout=subprocess.DEVNULL) as run:
            found |= {f"{it}, beside pgbench": checks(primary, it) for it in CONNECTIONS}
        assert run.returncode == 0
        return found

    theirs, ours = benchmark.pedantic(
        lambda: (measure(PEER), measure(OURS)), rounds=1, iterations=1
    )
    benchmark.extra_info.update({PEER: theirs, OURS: ours})
    for when, (rate, p99) in ours.items():
        peers, peers_p99 = theirs[when]
        cells = f"{peers:,.0f}, p99 {peers_p99:.1f} ms | "
        cells += f"{rate:,.0f} ({rate / peers:.1f}x), p99 {p99:.1f} ms"
        print(f"\n| OPTIONS /primary, {when} | {cells} |")
