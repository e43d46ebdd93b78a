"""`Reactor`: Python's handle on the thread that serves a node's sockets.

Client and replication traffic never reaches Python. The thread sends events for the control plane
to decide, and one task (`run`) dispatches them. Python sends commands without waiting for them. A
command that needs a reply carries a token, and the reply arrives as an event.

The reactor starts before the node is formed, with the peer listener open. It serves clients after
`open_clients`.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

import cbor2

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.base.errors import PhantomError, by_sqlstate
from phantomdb.base.settings import Limits, Slots
from phantomdb.base.world import Address, World
from phantomdb.core.answers import answers, ends
from phantomdb.core.events import (
    Answered,
    DialFailed,
    Ended,
    Event,
    Payload,
    Reply,
    decode_event,
)
from phantomdb.core.profile import Profile
from phantomdb.core.replies import Replies
from phantomdb.core.security import Security

#: The feature word of this release. Sent in every handshake.
FEATURES: int = _core.FEATURES
#: The feature word of the previous release. A node that lacks any of its bits is refused.
REQUIRED_FEATURES: int = _core.REQUIRED_FEATURES


class NobodyAnswers(OSError):
    """A dial failed or timed out."""


class HandshakeFailed(NobodyAnswers):
    """The remote node was reached, but one side could not authenticate the other."""


@dataclass(frozen=True, slots=True)
class Stream:
    """A connection to adopt as one stream of a link, with the identity of its peer."""

    connection: int
    peer: int
    incarnation: int
    features: int
    link: bytes
    number: int


class Reactor:
    """The sockets of one node."""

    def __init__(self, core: _core.Reactor, world: World, first_token: int = 0) -> None:
        self._core = core
        self._world = world
        self._replies = Replies(self._clear_up, first_token)
        #: Whether the core stopped on a fatal error. Unacknowledged writes may be lost.
        self.has_failed = False
        #: Called with every event that is not the reply to a command.
        self.on_event: Callable[[Event], None] = lambda _event: None

    @classmethod
    def start(
        cls,
        world: World,
        limits: Limits,
        slots: Slots,
        security: Security,
        *,
        listeners: list[list[int]],
    ) -> Reactor:
        """Start the thread, which takes ownership of the listening sockets.

        `listeners` holds the listeners' file descriptors in six lists: for peers, clients, readers,
        operators, Redis clients and search clients.
        """
        seed = int.from_bytes(world.random.randbytes(8), "big")
        connections_max = (slots.peer, slots.pg, slots.admin)
        with answers():
            core = _core.Reactor.start(
                listeners,
                connections_max,
                limits.startup_s,
                limits.handshake_s,
                security.core,
                seed,
            )
        return cls(core, world)

    def secure(self, security: Security) -> None:
        """Apply a security policy to new connections. Open connections are not affected."""
        self._core.secure(security.core)

    async def run(self) -> None:
        """Dispatch events until cancelled. If the core fails, raise its error."""
        wake = self._core.wakefd()
        while True:
            await self._world.wait_readable(wake)
            for raw in self._core.take_events():
                event = decode_event(raw)
                if isinstance(event, Reply):
                    self._replies.put(event)
                else:
                    self.on_event(event)
            try:
                with ends():
                    self._core.check()
            except PhantomError:
                self.has_failed = True
                raise

    def stop(self, patience_s: float) -> None:
        """Close all sockets and the core. After a failure, leave that to the process's exit.

        Raises `DiskFailed` if the last sync fails or takes more than `patience_s` seconds.
        Acknowledged writes are durable even then.
        """
        if not self.has_failed:
            with ends():
                self._core.stop(patience_s)

    # The core.

    @property
    def core(self) -> _core.Reactor:
        """The extension's reactor, to which `Node` sends its commands."""
        return self._core

    def new_handle(self) -> int:
        """Return the handle of a new internal session."""
        return self._replies.new_token()

    async def ask(self, submit: Callable[[int], None]) -> object:
        """Submit a command with a token and return its result, or raise its `PhantomError`.

        A result with a `Payload` is a pair of that and the rest.
        """
        return _result_of(await self._replies.ask(submit))

    def request(self, submit: Callable[[int], None]) -> Callable[[], Awaitable[object]]:
        """Like `ask`, but return a wait for the result that can be cancelled and begun again."""
        reply = self._replies.request(submit)

        async def result() -> object:
            return _result_of(await reply())

        return result

    # Connections between nodes.

    async def dial(self, to: Address, message: bytes) -> Answered:
        """Connect to a numeric address, send a first message, and return the reply.

        The caller must `adopt` or `close` the connection. Raises `NobodyAnswers`, or its subclass
        `HandshakeFailed` if either side cannot authenticate the other.
        """
        return await self._dial(str(to), lambda token: self._core.dial(token, str(to), message))

    async def dial_through(self, connection: int, message: bytes) -> Answered:
        """Like `dial`, over a connection that a relay has spliced. TLS starts anew."""
        return await self._dial(
            "behind the relay", lambda token: self._core.dial_through(token, connection, message)
        )

    def splice(self, connection: int, to: Address, message: bytes) -> None:
        """Answer a first message, then relay the connection's bytes to and from an IP address."""
        self._core.splice(connection, str(to), message)

    async def _dial(self, to: str, submit: Callable[[int], None]) -> Answered:
        reply = await self._replies.ask(submit)
        if isinstance(reply, DialFailed):
            if reply.is_refused:
                raise HandshakeFailed(reply.why)
            raise NobodyAnswers(f"{to}: {reply.why}")
        assert isinstance(reply, Answered), f"{reply} is not the reply to a dial"
        return reply

    def _clear_up(self, reply: Reply) -> None:
        if isinstance(reply, Answered):
            self._core.close(reply.connection)

    def send_and_close(self, connection: int, message: bytes) -> None:
        """Send a last message on a connection that is not part of a link, then close it."""
        self._core.say_last(connection, message)

    def adopt(self, stream: Stream, message: bytes | None) -> None:
        """Make a connection a stream of a link. If the peer dialled, `message` is sent first.

        The link comes up once it has all its streams, and replaces any older link to the peer.
        """
        s = stream
        peer = (s.peer, s.incarnation, s.features)
        self._core.adopt(s.connection, peer, s.link, s.number, message)

    def close(self, connection: int) -> None:
        """Close a connection other than a client's."""
        self._core.close(connection)

    def finish_links(self) -> None:
        """Flush and half-close all links. Each link ends when its peer disconnects."""
        self._core.finish_links()

    # The admin API.

    def respond(
        self,
        connection: int,
        status: int,
        headers: Sequence[tuple[str, str]],
        body: bytes | Payload,
    ) -> None:
        """Answer an `HttpRequest`. The client may have disconnected already."""
        self._core.respond(connection, status, list(headers), body)

    def describe(self, profile: Profile) -> None:
        """Replace the profile that the core uses for health checks and sessions."""
        self._core.describe(cbor2.dumps(profile))

    # Client listeners.

    def open_clients(self) -> None:
        """Serve clients from now on."""
        self._core.open_clients()

    def drain(self, grace_s: float) -> None:
        """Close the client listeners. End sessions once idle, and the rest after `grace_s`."""
        self._core.drain(grace_s)


def _result_of(reply: Reply) -> object:
    assert isinstance(reply, Ended), f"{reply} is not the result of a command"
    ok, value = cbor2.loads(reply.outcome)
    if ok:
        return value if reply.payload is None else (reply.payload, value)
    raise by_sqlstate(value[0], value[1])
