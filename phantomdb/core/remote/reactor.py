"""`RemoteReactor`: dispatches the core's events in a serving process."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import cast

import cbor2

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.base.world import World
from phantomdb.core.events import Ended, Event, decode_event
from phantomdb.core.reactor import Reactor
from phantomdb.core.remote.connection import CoreConnection
from phantomdb.core.remote.route import TOKENS


@dataclass(frozen=True, slots=True)
class SearchLeft:
    """A search client has closed its connection, or its sending half, during a request."""

    connection: int


@dataclass(frozen=True, slots=True)
class FromNode:
    """A message that the node's control plane has passed to `Route.send`."""

    message: bytes


RemoteEvent = Event | SearchLeft | FromNode


class RemoteReactor(Reactor):
    """The reactor of the parent process."""

    on_event: Callable[[RemoteEvent], None]

    def __init__(self, connection: CoreConnection, world: World, generation: int) -> None:
        super().__init__(cast("_core.Reactor", connection), world, generation * TOKENS)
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
                        case "node":
                            self.on_event(FromNode(raw[1]))
                        case _:
                            self.on_event(cast("Event", decode_event(raw)))
