"""A fake of the extension's reactor: it records commands and emits the events a test gives it.

world = FakeWorld()
core = FakeCore(world)
reactor = core.reactor()
core.emit(LinkUp(2, NAME))
assert core.take("adopt") == [(7, 2, 1, NAME, 0, None)]
"""

import dataclasses
from collections.abc import Callable
from typing import Any, cast
from unittest.mock import patch

import cbor2
from kit.unit.fake_world import FakeWorld
from msgspec.structs import asdict

from phantomdb import _core
from phantomdb.base.world import World
from phantomdb.core import Node, Reactor
from phantomdb.core.events import Event, Reply
from phantomdb.core.node import Identity

#: The id of the three-node cluster.
CLUSTER = 0x0123456789ABCDEF
#: Where its rows are: the catalog's in group 1, those of the sets 1 and 2 in groups 2 and 3.
PLACEMENT = cbor2.dumps([[of, [[of + 1, [1, 2, 3]]]] for of in range(3)])


def identity(node: int = 1, *, nodes: int = 3, incarnation: int = 1) -> bytes:
    """Return the identity of a node, whose peers are at 127.0.0.1:700N."""
    members = [[n, f"n{n}", f"127.0.0.1:{7000 + n}"] for n in range(1, nodes + 1)]
    return cbor2.dumps(asdict(Identity(CLUSTER, node, incarnation, members, b"", b"", {})))


class FakeCore:
    """Stands in for the extension's reactor in `phantomdb.core`."""

    def __init__(self, world: FakeWorld) -> None:
        self._world = world
        self._events: list[dict[str, Any]] = []
        self.said: list[tuple[Any, ...]] = []
        #: Its fatal error: (SQLSTATE, message).
        self.failure: tuple[str, str] | None = None
        self.groups: list[dict[str, Any]] = []
        self.numbers: dict[str, int] = {}

    def reactor(self) -> Reactor:
        """Return a reactor over this."""
        return Reactor(cast("_core.Reactor", self), cast("World", self._world))

    def node(self, reactor: Reactor, number: int = 1, *, incarnation: int = 1) -> Node:
        """Return a node over this, of a cluster of three."""
        # The extension's Redis listener takes only a real reactor.
        with patch.object(_core, "Resp"):
            return Node(reactor, identity(number, incarnation=incarnation), PLACEMENT)

    def __getattr__(self, command: str) -> Callable[..., None]:
        """Record any command."""
        return lambda *fields: self.said.append((command, *fields))

    def take(self, command: str) -> list[tuple[Any, ...]]:
        """Remove the recorded calls of a command and return their arguments."""
        taken = [fields[1:] for fields in self.said if fields[0] == command]
        self.said = [fields for fields in self.said if fields[0] != command]
        return taken

    def emit(self, event: Event | Reply) -> None:
        """Queue an event for the control plane."""
        self._events.append({"kind": type(event).__name__, **dataclasses.asdict(event)})
        self._world.wake()

    def fail(self, sqlstate: str, message: str) -> None:
        """End, as a core does whose disk has failed."""
        self.failure = (sqlstate, message)
        self._world.wake()

    # The extension's interface.

    def wakefd(self) -> int:
        """Return no descriptor: the world does not look at it."""
        return -1

    def take_events(self) -> list[dict[str, Any]]:
        """Return the queued events."""
        taken, self._events = self._events, []
        return taken

    def check(self) -> None:
        """Raise the fatal error, if there is one."""
        if self.failure is not None:
            raise _core.CoreError(*self.failure)

    def status(self) -> bytes:
        """Return `groups`."""
        return cbor2.dumps(self.groups)

    def stats(self) -> bytes:
        """Return `numbers`."""
        return cbor2.dumps(self.numbers)

    def counters(self) -> dict[str, int]:
        """Return none."""
        return {}

    def hlc(self) -> int:
        """Return a time."""
        return 1 << 16
