"""The trackers of a node, and the rounds in which they get the changed keys.

An invalidation waits for the replies of its connection's running batch. It would otherwise overtake
the value that it invalidates, and the client would cache that for good.
"""

import logging
from collections.abc import Callable, Sequence
from typing import Protocol

import trio

from phantomdb.base.errors import NoLeader, PhantomError
from phantomdb.core.pacing import Pacer
from phantomdb.server.redis.limits import TRACKED_BYTES_MAX
from phantomdb.server.redis.replies import RESP3, Push, ReplySequence, encode
from phantomdb.server.redis.store.bindings import Bindings
from phantomdb.server.redis.store.keyspace import Key
from phantomdb.server.redis.tracking.changed_keys import ChangedKeys, KeyTable, is_canonical
from phantomdb.server.redis.tracking.tracker import (
    KeyScope,
    TrackedMemory,
    Tracker,
    TrackingOptions,
)

logger = logging.getLogger("phantomdb.caching.service")

#: The pause between rounds is a multiple of the last one's duration, within these bounds.
_PAUSE_S_MIN, _PAUSE_S_MAX = 0.05, 1.0
_PAUSE_FACTOR = 5
#: The longest wait for a first tracker.
_IDLE_S = 10.0
#: After this time without the changes, all keys are invalidated.
ROUND_S_MAX = 5.0
_CHANNEL = b"__redis__:invalidate"


class Connection(Protocol):
    """A client."""

    number: int
    protocol: int
    tracker: Tracker | None

    @property
    def role(self) -> str:
        """The role of its statements."""

    @property
    def subscriptions(self) -> int:
        """The number of its channels and patterns."""

    @property
    def has_unsent_replies(self) -> bool:
        """Whether a message could overtake a reply, or land inside one."""


class Invalidator:
    """Serves the tracking connections of one node."""

    def __init__(
        self,
        changes: ChangedKeys,
        bindings: Bindings,
        find: Callable[[int], Connection | None],
        push: Callable[[Sequence[int], bytes], None],
    ) -> None:
        """`find` returns the open connection with a number."""
        self._changes = changes
        self._bindings = bindings
        self._find = find
        self._push = push
        self.trackers: dict[Connection, Tracker] = {}
        self._memory = TrackedMemory()
        self._started = trio.Event()
        self._running = trio.Lock()
        self._round_count = 0
        self._pause_s = _PAUSE_S_MIN
        #: The failure of the last round.
        self._error: PhantomError | None = None

    async def start(self, client: Connection, options: TrackingOptions) -> None:
        """Give a client a tracker. Raises `PhantomError` if the changes cannot be read."""
        await self.catch_up()
        if self._error is not None:
            raise self._error
        if self._find(client.number):
            client.tracker = self.trackers[client] = Tracker(options, self._memory)
            self._started.set()

    def stop(self, client: Connection) -> None:
        """Drop a client's tracker, if it has one."""
        if tracker := self.trackers.pop(client, None):
            tracker.invalidate_all()
            client.tracker = None

    def remember(self, tracker: Tracker, keys: Sequence[Key]) -> None:
        """Track the keys that a command is about to read."""
        for number, key in keys:
            tracker.remember(self._scope_of(number, key), key)
        while self._memory.size_bytes > TRACKED_BYTES_MAX:
            max(self.trackers.values(), key=lambda other: other.size_bytes).invalidate_all()

    def on_own_write(self, tracker: Tracker, keys: Sequence[Key]) -> None:
        """Invalidate the keys that a tracking client writes. None at all stands for any.

        A round reads all recent versions, so a write waits for one only if its keys do not suffice.
        """
        if keys and not any(self._scope_of(*key).prefix for key in keys):
            tracker.on_change((b"",), {key for _, key in keys})
        else:
            tracker.needs_round = True

    async def poll(self) -> None:
        """Run the next round once it is due. Without trackers, none is."""
        if not self.trackers:
            self._started = trio.Event()
            # The time limit lets the metrics show that the idle task is alive.
            with trio.move_on_after(_IDLE_S):
                await self._started.wait()
        await trio.sleep(self._pause_s)
        if self.trackers:
            await self.catch_up()

    async def catch_up(self) -> None:
        """Invalidate the keys of all acknowledged writes. Concurrent callers share a round."""
        earlier_count = self._round_count
        async with self._running:
            if self._round_count == earlier_count:
                self._round_count += 1
                try:
                    await self._run_round()
                except BaseException:
                    self._changes.forget_position()  # Some trackers have missed the round.
                    raise

    def take_messages(self, client: Connection) -> bytes:
        """Return the messages that are due on a client's own connection. Send redirected ones."""
        if (tracker := client.tracker) is None or client.has_unsent_replies:
            return b""
        redirect = tracker.options.redirect
        receiver = client if redirect is None else self._find(redirect)
        if (receiver and receiver.has_unsent_replies) or not (unsent := tracker.take_unsent()):
            return b""
        if receiver is None:
            tracker.has_broken_redirect = True
            notice = Push([b"tracking-redir-broken", redirect])
            return encode(notice, RESP3) if client.protocol == RESP3 else b""

        if receiver.protocol == RESP3:
            head = [b"invalidate"]
        elif redirect is not None and receiver.subscriptions:
            head = [b"message", _CHANNEL]
        else:
            return b""  # RESP2 has no other place for a message.
        messages = encode(
            ReplySequence([Push([*head, keys]) for keys in unsent]), receiver.protocol
        )
        if receiver is client:
            return messages
        self._push([receiver.number], messages)
        return b""

    def _scope_of(self, number: int, key: bytes) -> KeyScope:
        if number == 0:
            for prefixes in (self._bindings.bound, self._bindings.followed):
                for prefix, binding in prefixes.items():
                    if key.startswith(prefix):
                        return KeyScope(prefix, is_canonical(binding, key.removeprefix(prefix)))
        return KeyScope()

    async def _run_round(self) -> None:
        began = trio.current_time()
        changed, readable = await self._read_or_give_up()
        pacer = Pacer()
        for client in list(self.trackers):
            await pacer.pause()
            if (tracker := client.tracker) is None:
                continue
            if changed is None:
                tracker.invalidate_all()
            for source, keys in (changed or {}).items():
                is_readable = source in readable.get(client.role, ())
                tracker.on_change(source.prefixes, keys if is_readable else None)
            if messages := self.take_messages(client):
                self._push([client.number], messages)

        wanted_s = _PAUSE_S_MAX if self._error else _PAUSE_FACTOR * (trio.current_time() - began)
        self._pause_s = min(max(wanted_s, _PAUSE_S_MIN), _PAUSE_S_MAX)

    async def _read_or_give_up(
        self,
    ) -> tuple[dict[KeyTable, set[bytes]] | None, dict[str, set[KeyTable]]]:
        """Return the result of `ChangedKeys.read`, and by role the tables whose keys it may see."""
        if self._error or not self.trackers:
            self._changes.forget_position()
        failure: PhantomError = NoLeader(f"the changes of keys took over {ROUND_S_MAX:g} s to read")
        try:
            with trio.move_on_after(ROUND_S_MAX):
                changed = await self._changes.read()
                roles = sorted({tracker.role for tracker in self.trackers})
                readable = {
                    role: await self._changes.readable_by(role, changed or ()) for role in roles
                }
                self._error = None
                return changed, readable
        except PhantomError as error:
            failure = error
        if self._error is None:
            logger.warning("cannot read the changes of tracked keys: %s", failure.message)
        self._error = failure
        return None, {}
