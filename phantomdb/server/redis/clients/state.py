"""The state of one connection, and of the server that all connections of a node share."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import lru_cache

import trio

from phantomdb.base.budget import Budget
from phantomdb.base.errors import PhantomError
from phantomdb.core import Node
from phantomdb.core.pacing import Turn
from phantomdb.core.resp import Mode, RespOpened
from phantomdb.core.sql.pool import Pool
from phantomdb.server.redis.broker import Broker, Topics
from phantomdb.server.redis.clients.logins import Login, Logins
from phantomdb.server.redis.commands.table import Args, Command
from phantomdb.server.redis.limits import LEFT_S
from phantomdb.server.redis.maintenance import Maintenance
from phantomdb.server.redis.replies import RESP2, Reply, encode_scalar, from_sql, pieces
from phantomdb.server.redis.scripts.evaluation import Evaluator
from phantomdb.server.redis.scripts.library import Library
from phantomdb.server.redis.store.keyspace import Key, Keyspace, Store
from phantomdb.server.redis.store.runner import Runner
from phantomdb.server.redis.store.tables import KEYS_ROLE
from phantomdb.server.redis.store.waiters import Waiter, Waiters
from phantomdb.server.redis.topology import Topology
from phantomdb.server.redis.tracking.invalidator import Invalidator
from phantomdb.server.redis.tracking.tracker import Tracker

#: The version of Redis whose behaviour is followed.
REDIS_VERSION = "7.0.15"
#: Replies are passed to the core once they have this many bytes, without waiting for their batch.
_BUFFER_BYTES_MAX = 1 << 20

#: Few modes occur, and building one for each reply would cost more than finding it.
_mode = lru_cache(maxsize=256)(Mode)

#: A watched key's version, expiry and digest, or the JSON of a watched row.
type Version = tuple[int, int | None, bytes] | bytes | None


@dataclass(slots=True)
class Server:
    """The services of a node."""

    node: Node
    topology: Topology
    #: Sessions of the superuser, for the cache's own statements.
    pool: Pool
    store: Store
    runner: Runner
    logins: Logins
    broker: Broker
    shard_broker: Broker
    waiters: Waiters
    scripts: Library
    evaluator: Evaluator
    maintenance: Maintenance
    invalidator: Invalidator
    #: By lower-case name.
    key_commands: dict[bytes, Command[Keyspace]]
    client_commands: dict[bytes, Command[Client]]
    budget: Turn = field(default_factory=Turn)
    clients: dict[int, Client] = field(default_factory=dict)
    #: The totals at the last CONFIG RESETSTAT, which INFO subtracts. Metrics never reset.
    baseline: dict[str, int] = field(default_factory=dict)
    #: Returns the totals of the secondary serving processes, if there are any.
    secondary_counts: Callable[[], Awaitable[dict[str, int]]] | None = None


@dataclass(slots=True)
class Queue:
    """The commands between MULTI and EXEC."""

    commands: list[tuple[Command[Keyspace] | Command[Client], Args]] = field(default_factory=list)
    size_bytes: int = 0
    #: Whether a command was refused, so that EXEC must fail.
    has_failed: bool = False
    #: Whether a command changes the libraries of functions, which happens after the commit.
    changes_functions: bool = False


class Client:
    """One connection."""

    def __init__(self, server: Server, opened: RespOpened) -> None:
        self.server = server
        self.opened = opened
        self.number = opened.connection
        self.opened_at = trio.current_time()
        self.login: Login | None = None
        self.database = 0
        self.protocol = RESP2
        #: The name, and the library's name and version, by their keys in CLIENT LIST.
        self.labels: dict[str, str] = {}
        self.last_command = "NULL"
        self.queue: Queue | None = None
        self.watched: dict[Key, Version] = {}
        self.channels: dict[bytes, None] = {}
        self.patterns: dict[bytes, None] = {}
        self.shard_channels: dict[bytes, None] = {}
        #: The number of coming replies to drop; infinite after CLIENT REPLY OFF.
        self.muted: float = 0
        self.waiter: Waiter | None = None
        self.tracker: Tracker | None = None
        self._is_in_batch = False
        #: Whether the client has stopped sending, so that no command may block any more.
        self.has_ended = False
        #: Whether the server closes the connection, so that no further command runs.
        self.is_closing = False
        #: The budget of the last command, unless that writes.
        self._reading: Budget | None = None
        self._out: list[bytes] = []
        self._out_bytes = 0

    @property
    def role(self) -> str:
        """The role of the client's statements."""
        assert self.login is not None, "commands on keys are refused before a login"
        return self.login.role

    @property
    def subscriptions(self) -> int:
        """The number of channels and patterns."""
        return len(self.channels) + len(self.patterns) + len(self.shard_channels)

    @property
    def gets_messages(self) -> bool:
        """Whether a message could land inside a reply that is sent in pieces."""
        return self.subscriptions > 0

    @property
    def is_plain(self) -> bool:
        """Whether each command runs at once, untracked, and gets its reply."""
        return self.queue is None and not (
            self.channels or self.patterns or self.shard_channels or self.muted or self.tracker
        )

    @property
    def has_unsent_replies(self) -> bool:
        """Whether a batch is running. A command sends the earlier replies before it blocks."""
        return self._is_in_batch and self.waiter is None

    def topics(self, prefix: bytes) -> tuple[Topics, dict[bytes, None]]:
        """Return the node's subscriptions and its own, by the letter before SUBSCRIBE."""
        if prefix == b"s":
            return self.server.shard_broker.channels, self.shard_channels
        broker = self.server.broker
        return (broker.patterns, self.patterns) if prefix else (broker.channels, self.channels)

    def mode(self) -> Mode:
        """Return what the core's shortcut must know of this connection."""
        role = self.login.role if self.login else None
        # The shortcut's DEL publishes no event.
        has_shortcut = self.is_plain and "del" not in self.server.store.published_events
        return _mode(role, self.database, self.protocol, has_shortcut and role is not None)

    def begin_batch(self) -> None:
        """Record that the core has passed on commands, and waits for their replies."""
        self._is_in_batch = True
        self.server.maintenance.shortcut_users.remove(self.number)

    def end_batch(self, replies: bytes) -> None:
        """Send the remaining replies, and let the core go on with the connection."""
        self._is_in_batch = False
        if self.tracker:
            replies += self.server.invalidator.take_messages(self)
        if self.number in self.server.clients:
            mode = self.mode()
            self.server.maintenance.shortcut_users.on_reply(self.number, mode)
            self.server.node.resp.reply(self.number, replies, mode)

    async def require(self, command: str, *roles: str) -> None:
        """Raise NOPERM unless the client, which has logged in, is a member of one of `roles`."""
        assert self.login is not None, "only AUTH and its relatives run before a login"
        try:
            await self.server.logins.require(self.login, command, *roles)
        except PhantomError as error:
            raise from_sql(error, command) from error

    def has_lost_channels(self) -> bool:
        """Whether the client subscribes or tracks keys, although its role has lost that right."""
        is_listening = self.subscriptions or self.tracker
        return bool(is_listening and self.login and not self.login.is_member(KEYS_ROLE))

    def new_budget(self, *, writes: bool) -> Budget:
        """Return the budget of the next command. As in Redis, a write outlives its client."""
        budget = Budget(trio.current_time)
        self._reading = None if writes else budget
        if self.has_ended and not writes:
            budget.abandon(LEFT_S if self.number in self.server.clients else 0)
        return budget

    async def write(self, reply: Reply) -> None:
        """Buffer a reply. A subscriber is sent only whole ones, since messages come between."""
        if self.muted:
            self.muted -= 1
            return
        scalar = encode_scalar(reply)
        for at, piece in enumerate((scalar,) if scalar else pieces(reply, self.protocol)):
            if at:
                if self._out_bytes > _BUFFER_BYTES_MAX and not self.gets_messages:
                    self.flush()
                await trio.lowlevel.checkpoint()
            self._out.append(piece)
            self._out_bytes += len(piece)
        if self._out_bytes > _BUFFER_BYTES_MAX:
            self.flush()
            await trio.lowlevel.checkpoint()

    def take_output(self) -> bytes:
        """Return the buffered replies."""
        out, self._out, self._out_bytes = self._out, [], 0
        return b"".join(out)

    def flush(self, more: bytes = b"") -> None:
        """Send the buffered replies and then `more`, before the batch has ended."""
        if data := self.take_output() + more:
            self.server.node.resp.send(self.number, data)

    def end(self) -> None:
        """End blocking commands and long reads, now and in future."""
        self.has_ended = True
        if self._reading is not None:
            self._reading.abandon(LEFT_S)
        if self.waiter is not None:
            self.waiter.is_excluded = True
            self.waiter.woken.set()

    def kill(self) -> None:
        """Close the connection from another task."""
        self.is_closing = True
        self.end()
        self.unsubscribe_all()
        self.server.node.resp.close(self.number)

    def unsubscribe_all(self) -> None:
        """Drop all subscriptions, silently."""
        for topics, names in map(self.topics, (b"", b"p", b"s")):
            for name in names:
                topics.remove(name, self)
            names.clear()
