"""`RemoteReactor`: dispatches the core's events in a serving process."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any, cast

import cbor2

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.base.world import World
from phantomdb.core.events import Ended, Event, decode_event
from phantomdb.core.reactor import Reactor
from phantomdb.core.remote.connection import CoreConnection
from phantomdb.core.remote.route import TOKENS
from phantomdb.core.resp import Mode, RespCommands

#: For how long a lone batch of Redis commands blocks for a result, and for how many results.
_BLOCKING_MS = 1
_BLOCKING_ASKS_MAX = 3
_COMMAND_KINDS = ("RespCommands", "SharedCommands")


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
        self._blocking_asks_left = 0

    async def ask(self, submit: Callable[[int], None]) -> object:
        """Like `Reactor.ask`, but block briefly while one Redis client is all there is to serve.

        That saves two turns of the event loop. Any other event ends the blocking at once.
        """
        if not self._blocking_asks_left or self._replies.pending:
            return await super().ask(submit)
        self._blocking_asks_left -= 1
        return await super().ask(partial(self._submit_and_block, submit))

    def _submit_and_block(self, submit: Callable[[int], None], token: int) -> None:
        submit(token)
        events = self.connection.events
        with suppress(EOFError):  # `run` sees that too.
            self.connection.flush()
            frame = events.peek(_BLOCKING_MS)
            match frame and cbor2.loads(frame):
                case [{"kind": "Ended", "token": ended, "outcome": outcome}] if ended == token:
                    events.skip(frame)
                    self._replies.put(Ended(token, outcome))
                case _:
                    self._blocking_asks_left = 0

    async def run(self) -> None:
        """Dispatch events until cancelled. Raises `EOFError` once the node has closed the route."""
        while True:
            for frame in await self.connection.events.receive():
                events = cbor2.loads(frame)
                is_lone = len(events) == 1 and events[0]["kind"] in _COMMAND_KINDS
                self._blocking_asks_left = _BLOCKING_ASKS_MAX if is_lone else 0
                for fields in events:
                    self._dispatch(fields)

    def _dispatch(self, fields: dict[str, Any]) -> None:
        # The most frequent events are built directly: a conversion would copy their commands.
        match fields["kind"]:
            case "RespCommands":
                self.on_event(RespCommands(fields["connection"], fields["commands"]))
            case "Ended":
                self._replies.put(Ended(fields["token"], fields["outcome"]))
            case "SharedCommands":
                mode = Mode(fields["role"], fields["database"], fields["protocol"], shortcut=True)
                self.on_event(SharedCommands(fields["connection"], mode, fields["commands"]))
            case "CatalogVersion":
                self.catalog_version = fields["version"]
            case "SearchLeft":
                self.on_event(SearchLeft(fields["connection"]))
            case "Core":
                self.on_event(FromNode(fields["message"]))
            case _:
                self.on_event(cast("Event", decode_event(fields)))
