"""A cluster whose nodes have networks of their own, and the faults of the soak test.

Each fault is a context manager that leaves a majority of every group, and heals on exit. The first
node is never ended, so that one process lives long enough to show a leak.
"""

import random
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from itertools import count
from pathlib import Path

from kit.clients.applications import eventually
from kit.cluster.damage import DATA, flip, table_of, verify, wait_healthy
from kit.cluster.far import FarPlace, near_places
from kit.cluster.gauges import metric
from kit.cluster.members import wait_members, wait_voters
from kit.cluster.nodes import WAIT_S, wait_ready
from kit.sharding.rebalancing import wait_moved

from phantomdb.base.world import Address
from phantomdb.client.admin import Admin
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import COMMAND, NodeProcess

#: Small, so that caches are full early and later growth stands out.
MEMORY_BYTES = 32 << 20
_PEER_PORT = 7400
#: Sessions run on several threads, so that the soak also finds races between those.
NODE_COMMAND = ("env", "PHANTOMDB_SESSION_THREADS=2", *COMMAND)


def _has_route(source: FarPlace, target: FarPlace) -> bool:
    """Return whether one place can open a connection to the peer port of another."""
    connect = f"exec 3<>/dev/tcp/{target.host}/{_PEER_PORT}"
    probe = source.command("timeout", "0.5", "bash", "-c", connect)
    return subprocess.run(probe, check=False, capture_output=True).returncode == 0


@contextmanager
def _cut(place: FarPlace, others: Sequence[FarPlace], draw: random.Random) -> Iterator[None]:
    """Drop the packets from a place to others, or those back, or both.

    Each of these stalls TCP, which is checked. If one way stays open, some last messages arrive.
    """
    drops_out, drops_in = draw.choice([(True, True), (True, False), (False, True)])
    with ExitStack() as stack:
        for other in others:
            if drops_out:
                stack.enter_context(place.cut_from([other]))
            if drops_in:
                stack.enter_context(other.cut_from([place]))
        for other in others:
            assert not _has_route(place, other), f"{place} still reaches {other}"
            assert not _has_route(other, place), f"{other} still reaches {place}"
        yield
    for other in others:
        eventually(partial(_has_route, other, place))


class FaultyCluster:
    """Three nodes, or four after a join."""

    def __init__(
        self, directory: Path, places: Sequence[FarPlace], stack: ExitStack, command: Sequence[str]
    ) -> None:
        self._command = command
        self._directory, self._stack, self._numbers = directory, stack, count(1)
        self.places = places
        self._place_of: dict[NodeProcess, FarPlace] = {}
        founders = [Address(it.host, _PEER_PORT) for it in places[:3]]
        for node in [self._start(founders) for _ in founders]:
            node.wait_ready()

    @property
    def nodes(self) -> list[NodeProcess]:
        return list(self._place_of)

    def _start(self, join: Sequence[Address]) -> NodeProcess:
        place = next(it for it in self.places if it not in self._place_of.values())
        name = f"n{next(self._numbers)}"
        ports = {"pg": 5432, "peer": _PEER_PORT, "admin": 8008, "resp": 6379, "search": 9200}
        node = NodeProcess(
            name,
            self._directory / name,
            **{listener: Address(place.host, port) for listener, port in ports.items()},
            join=join,
            clock=RealWorld.make().clock,
            command=place.command(*self._command, "--insecure"),
            memory_bytes=MEMORY_BYTES,
        )
        node.start()
        self._stack.callback(node.wait_stopped, 0)
        self._place_of[node] = place
        return node

    def settle(self) -> None:
        """Wait until all members are well and no shard moves. Fails if a node has exited."""
        for node in self.nodes:
            wait_ready(node)
        wait_members(self.nodes)
        wait_voters(self.nodes, 3)
        wait_moved(self.nodes[0], self.nodes)

    @contextmanager
    def kill(self, draw: random.Random) -> Iterator[Sequence[NodeProcess]]:
        victim = draw.choice(self.nodes[1:])
        victim.kill()
        yield [victim]
        victim.start()
        victim.wait_ready()

    @contextmanager
    def pause(self, draw: random.Random) -> Iterator[Sequence[NodeProcess]]:
        victim = draw.choice(self.nodes)
        victim.pause()
        yield [victim]
        victim.resume()

    @contextmanager
    def cut(self, draw: random.Random) -> Iterator[Sequence[NodeProcess]]:
        """Cut a node off from all others. Its clients still reach it."""
        victim = draw.choice(self.nodes)
        others = [place for node, place in self._place_of.items() if node is not victim]
        with _cut(self._place_of[victim], others, draw):
            yield [victim]

    @contextmanager
    def cut_one_link(self, draw: random.Random) -> Iterator[Sequence[NodeProcess]]:
        """Cut two nodes apart. A third relays their link, so all must make progress."""
        one, other = draw.sample(self.nodes, 2)
        with _cut(self._place_of[one], [self._place_of[other]], draw):
            yield []

    @contextmanager
    def damage(self, draw: random.Random) -> Iterator[Sequence[NodeProcess]]:
        """Change a byte in a file of rows, until the node finds it. It then repairs itself."""
        victim = draw.choice(self.nodes[1:])
        found = partial(metric, victim, "phantomdb_damaged_files_found_total")
        before = found()

        def is_noticed() -> bool:
            # A compaction may replace the file before the byte is read.
            with suppress(FileNotFoundError):
                flip(table_of(victim, DATA))
            verify(victim, "--only", "files")
            return found() > before

        eventually(is_noticed, 4 * WAIT_S)
        yield [victim]
        wait_healthy(self.nodes)

    @contextmanager
    def join(self, draw: random.Random) -> Iterator[Sequence[NodeProcess]]:
        """Add a node, after removing one if there are four."""
        first = self.nodes[0]
        if len(self.nodes) == len(self.places):
            leaver = draw.choice(self.nodes[1:])
            Admin(first.admin).ask("POST", "/v1/nodes/remove", {"name": leaver.name})
            assert leaver.wait_stopped(4 * WAIT_S) == 0, f"{leaver.name} was not removed"
            del self._place_of[leaver]
        joiner = self._start([first.peer])
        joiner.wait_ready(4 * WAIT_S)
        yield [joiner]
        wait_moved(first, self.nodes)


@contextmanager
def faulty_cluster(
    directory: Path, *, command: Sequence[str] = NODE_COMMAND
) -> Iterator[FaultyCluster]:
    with near_places(4) as places, ExitStack() as stack:
        cluster = FaultyCluster(directory, places, stack, command)
        try:
            yield cluster
        except BaseException as error:
            for node in cluster.nodes:
                error.add_note(f"--- end of {node.log}\n{node.log_tail()}")
            raise
