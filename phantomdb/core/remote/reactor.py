"""`RemoteReactor`: dispatches the core's events in a serving process."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import cast

import cbor2

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.base.world import World
from phantomdb.core.events import Ended, Event, decode_event
from phantomdb.core.reactor import Reactor
from phantomdb.core.remote.connection import CoreConnection
from phantomdb.core.remote.route import TOKENS
from phantomdb.core.resp import Mode


@dataclass(frozen=True, slots=True)
class SearchLeft:
    """A search client has closed its connection, or its sending half, during a request."""

    connection: int


@dataclass(frozen=True, slots=True)
class FromNode:
    """A message that the node's control plane has passed to `Route.send`."""

    message: bytes


@dataclass(frozen=True, slots=True)
class SharedCommands:
    """Like `RespCommands`, for a secondary process. The reply must repeat the mode."""

    connection: int
    mode: Mode
    commands: list[list[bytes]] = field(repr=False)


RemoteEvent = Event | SearchLeft | FromNode | SharedCommands


class RemoteReactor(Reactor):
    """The reactor of the parent process."""

    on_event: Callable[[RemoteEvent], None]

    def __init__(self, connection: CoreConnection, world: World, number: int) -> None:
        super().__init__(cast("_core.Reactor", connection), world, number * TOKENS)
        self.connection = connection
        #: At least as new as every event so far.
        self.catalog_version = 0

    async def run(self) -> None:
        """Dispatch events until cancelled. Raises `EOFError` once the node has closed the route."""
        while True:
            for frame in await self.connection.events.receive():
                for raw in cbor2.loads(frame):
                    match raw[0]:
                        case "ended":
                            self._replies.put(Ended(raw[1], raw[2]))
                        case "catalog_version":
                            self.catalog_version = raw[1]
                        case "search_left":
                            self.on_event(SearchLeft(raw[1]))
                        case "shared_commands":
                            role, database, protocol = raw[2]
                            mode = Mode(role, database, protocol, shortcut=True)
                            self.on_event(SharedCommands(raw[1], mode, raw[3]))
                        case "node":
                            self.on_event(FromNode(raw[1]))
                        case _:
                            self.on_event(cast("Event", decode_event(raw)))
