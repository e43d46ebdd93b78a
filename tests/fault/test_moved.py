"""Nodes with networks of their own: clients from elsewhere, and nodes that come back elsewhere.

Each node has a network namespace, and all are on one bridge; it takes root, as the oracle does.
Names of hosts are in a file that a test changes, as a resolver's answers change under containers.
Over either version of IP, with certificates and where everybody is trusted; nodes listen on `[::]`,
which is all addresses of both.
"""

import contextlib
import itertools
import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
from kit.cluster.certified import Made, made_certificates
from kit.cluster.far import require_own_networks
from kit.cluster.nodes import wait_until
from kit.harness.offline import DEVICE_PREFIX

from phantomdb.base.world import Address
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import COMMAND, NodeProcess

pytestmark = pytest.mark.slow

PG, PEER, ADMIN = 5432, 7400, 8008
_WORLD = RealWorld.make()
#: How often places were made.
TIMES = itertools.count(1)


def ip(*words: str) -> None:
    """Run `ip`."""
    subprocess.run(["ip", *words], check=True, capture_output=True)


class Place:
    """A machine's network: a namespace with one address on the bridge."""

    def __init__(self, bridge: str, number: int, *, version: int) -> None:
        self._version = version
        self.name = f"{bridge}n{number}"
        self.number = number
        self._bridge = bridge
        outside, inside = f"{bridge}o{number}", f"{bridge}i{number}"
        ip("netns", "add", self.name)
        ip("link", "add", outside, "type", "veth", "peer", "name", inside, "netns", self.name)
        ip("link", "set", outside, "master", bridge, "up")
        self._inside = inside
        ip("-n", self.name, "link", "set", "lo", "up")
        ip("-n", self.name, "link", "set", inside, "up")
        #: This machine's hosts file; `ip netns exec` mounts it over /etc/hosts.
        self.names = Path("/etc/netns") / self.name / "hosts"
        self.names.parent.mkdir(parents=True)
        self.names.write_text("")
        self.move(number)

    def move(self, number: int) -> None:
        """Replace its address with a new one."""
        ip("-n", self.name, "addr", "flush", "dev", self._inside)
        self.host, bits = (
            (f"10.77.0.{number}", 24) if self._version == 4 else (f"fd77::{number}", 64)
        )
        # The address is unique, so skip duplicate address detection.
        more = () if self._version == 4 else ("nodad",)
        ip("-n", self.name, "addr", "add", f"{self.host}/{bits}", "dev", self._inside, *more)

    def command(self, *words: str) -> list[str]:
        """Return a command that runs there."""
        return ["ip", "netns", "exec", self.name, *words]

    def remove(self) -> None:
        """Take it away, and its end of the bridge with it."""
        ip("netns", "del", self.name)
        shutil.rmtree(self.names.parent)


@pytest.fixture(params=[4, 6], ids=["IPv4", "IPv6"])
def places(request: pytest.FixtureRequest) -> Iterator[list[Place]]:
    """Give the places of three nodes, and one of a client."""
    require_own_networks()
    # Names are new each time: those of a namespace that was removed go a little later.
    bridge = f"{DEVICE_PREFIX}{os.getpid() % 10_000}v{request.param}t{next(TIMES)}"
    with contextlib.ExitStack() as stack:
        ip("link", "add", bridge, "type", "bridge")
        stack.callback(ip, "link", "del", bridge)
        ip("link", "set", bridge, "up")
        made = []
        for number in (1, 2, 3, 4):
            made.append(Place(bridge, number, version=request.param))
            stack.callback(made[-1].remove)
        yield made


class PlacedNode(NodeProcess):
    """A node that listens on all addresses of a place; its ready line names one of them."""

    def __init__(
        self, place: Place, directory: Path, made: Made | None, join: Sequence[Address]
    ) -> None:
        """Without certificates it trusts everybody."""
        name = f"n{place.number}"
        trust = ["--insecure"]
        if made is not None:
            certs = made.folder / f"node-{name}"
            if not certs.exists():
                made.node(name)
            trust = ["--certs", str(certs)]
        super().__init__(
            name,
            directory / name,
            pg=Address("::", PG),
            peer=Address("::", PEER),
            admin=Address("127.0.0.1", ADMIN),
            join=join,
            clock=_WORLD.clock,
            command=place.command(*COMMAND, *trust),
        )

    def wait_serving(self, times: int) -> None:
        """Wait until the node has become ready the given number of times."""
        said = "serving at most"
        wait_until(self, said, lambda: self.log.read_text().count(said) == times)


def psql(place: Place, host: str, sql: str, **words: str) -> tuple[int, str]:
    """Run a query from a place, and return psql's exit code and output."""
    given = {"host": host, "port": str(PG), "dbname": "postgres", "connect_timeout": "20"} | words
    connection = " ".join(f"{name}={value}" for name, value in given.items())
    ended = subprocess.run(
        place.command("psql", "-XAtd", connection, "-c", sql),
        env={"PATH": os.environ["PATH"], "HOME": "/nonexistent"},
        capture_output=True,
        text=True,
        check=False,
        timeout=50,
    )
    return ended.returncode, (ended.stdout + ended.stderr).strip()


def count(place: Place, host: str, **words: str) -> str:
    """Return how many rows a node finds, or what it says."""
    return psql(place, host, "SELECT count(*) FROM t", **words)[1]


def name_all(places: Sequence[Place]) -> None:
    """Let each place know where all of them are."""
    lines = "".join(f"{place.host} n{place.number}.ph.test\n" for place in places)
    for place in places:
        place.names.write_text(f"127.0.0.1 localhost\n{lines}")


def restart(nodes: Sequence[PlacedNode], times: int) -> None:
    """Start nodes, and wait until they have become ready the given number of times."""
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_serving(times)


def refuses_strangers(client: Place, host: str) -> None:
    """From elsewhere nobody is trusted without a certificate or a password."""
    for words, why in [
        ({"sslmode": "disable"}, "must be encrypted"),
        ({"sslmode": "require"}, "no password supplied"),
    ]:
        code, said = psql(client, host, "SELECT 1", user="alice", **words)
        assert code != 0
        assert why in said


@pytest.mark.timeout(300)
@pytest.mark.parametrize("trust", ["certificates", "insecure"])
def test_nodes_are_found_wherever_they_are(places: list[Place], tmp_path: Path, trust: str) -> None:
    made = made_certificates(tmp_path) if trust == "certificates" else None
    alice = made.client("alice") | {"sslmode": "verify-ca"} if made else {"user": "alice"}
    *homes, client = places
    names = [Address(f"n{place.number}.ph.test", PEER) for place in homes]
    nodes = [PlacedNode(place, tmp_path, made, names) for place in homes]
    try:
        name_all(places)
        restart(nodes, 1)
        make = "CREATE ROLE alice SUPERUSER LOGIN"
        superuser = made.client("postgres") if made else {"user": "postgres"}
        code, said = psql(homes[0], "localhost", make, **superuser)
        assert code == 0, said
        code, said = psql(client, "n1.ph.test", "CREATE TABLE t (k int PRIMARY KEY)", **alice)
        assert code == 0, said
        assert [count(client, f"{name.host}", **alice) for name in names] == ["0"] * 3
        if made is not None:
            refuses_strangers(client, "n1.ph.test")
            refuses_strangers(homes[0], "localhost")
        assert count(homes[0], "localhost", **alice) == "0"

        # One comes back elsewhere, under its name.
        nodes[2].stop()
        homes[2].move(13)
        name_all(places)
        restart(nodes[2:], 2)
        nodes[0].stop()
        assert psql(client, "n3.ph.test", "INSERT INTO t VALUES (1)", **alice)[0] == 0

        # All come back elsewhere, under names that nobody knew before.
        for node in nodes:
            node.stop()
        for place in places:
            place.move(20 + place.number)
            place.names.write_text("127.0.0.1 localhost\n")
        moved = [Address(place.host, PEER) for place in homes]
        nodes = [PlacedNode(place, tmp_path, made, moved) for place in homes]
        for node in nodes:
            node.start()
        for node, times in zip(nodes, (2, 2, 3), strict=True):
            node.wait_serving(times)
        assert [count(client, place.host, **alice) for place in homes] == ["1"] * 3
        assert {node.stop() for node in nodes} == {0}
    except BaseException as error:
        for node in nodes:
            error.add_note(f"--- end of {node.log}\n{node.log_tail()}")
        raise
    finally:
        for node in nodes:
            node.stop()
