"""Clients that wait in a blocking command. They wait outside any transaction.

The clients of a key that compete for the same elements form a *line*: its pops of one type, or the
consumers of one group. A plain reader of a stream is a line of its own.

A transaction that fills a key serves this node's lines itself (`handoff.py`). After its commit, it
notifies all nodes, and each wakes the first client of each line. A client that leaves wakes the
next one. Wake-ups can be lost, so the first client of each line also looks once a second.
"""

from collections.abc import Awaitable, Callable, Container, Hashable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

import trio

from phantomdb.server.redis.peers import Peers, Values, integers, strings
from phantomdb.server.redis.replies import Reply
from phantomdb.server.redis.store.keyspace import Databases, Key

POLL_S = 1.0


@dataclass(slots=True, eq=False)
class Waiter:
    """One blocked client."""

    role: str
    keys: Sequence[Key]
    line: Hashable
    #: Runs the command on one of its keys, in a writer's transaction. `None` means to wait on.
    serve: Callable[[Databases, bytes], Awaitable[Reply]]
    #: Whether its first attempt has found nothing.
    is_blocked: bool = False
    #: Whether a write of its own is running.
    is_writing: bool = False
    #: Whether writers skip the waiter: its client has left, or its command has failed a writer.
    is_excluded: bool = False
    #: Present while an open transaction has run its command. It must await the outcome.
    claim: trio.Event | None = None
    #: The reply from such a transaction, once that has ended.
    reply: Reply = None
    woken: trio.Event = field(default_factory=trio.Event)

    @property
    def is_available(self) -> bool:
        """Whether a writer may run its command."""
        return self.is_blocked and not (
            self.is_writing or self.is_excluded or self.claim is not None
        )

    async def settle(self) -> None:
        """Return once no transaction claims the client."""
        while self.claim is not None:
            await self.claim.wait()

    def unclaim(self) -> None:
        """End a transaction's claim."""
        assert self.claim is not None, "only the claiming transaction ends a claim"
        self.claim.set()
        self.claim = None


class Waiters:
    """The blocked clients of this node."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._lines: dict[Key, dict[Hashable, dict[Waiter, None]]] = {}
        self._all: set[Waiter] = set()
        peers.handlers["created"] = peers.handlers["appended"] = self._on_filled

    def __contains__(self, key: object) -> bool:
        return key in self._lines

    @property
    def count(self) -> int:
        """The number of clients that are blocked."""
        return sum(waiter.is_blocked for waiter in self._all)

    def lines_of(self, key: Key) -> list[dict[Waiter, None]]:
        """Return the lines of a key, each in the order of arrival."""
        return list(self._lines.get(key, {}).values())

    def announce(self, key: Key, unserved: Container[Waiter], *, is_stream: bool) -> None:
        """Wake clients on all nodes after a commit, except those for which it had nothing."""
        self._wake(key, unserved)
        self._peers.notify("appended" if is_stream else "created", key)

    @contextmanager
    def waiting(self, waiter: Waiter) -> Iterator[None]:
        """Queue a client. It must look at its keys after this, or it could miss a wake-up."""
        self._all.add(waiter)
        for key in waiter.keys:
            self._lines.setdefault(key, {}).setdefault(waiter.line, {})[waiter] = None
        try:
            yield
        finally:
            self.remove(waiter)

    def remove(self, waiter: Waiter, served_from: Key | None = None) -> None:
        """Remove a client, and wake its successors, except on the key that a writer has served."""
        if waiter not in self._all:
            return
        self._all.remove(waiter)
        for key in dict.fromkeys(waiter.keys):
            lines = self._lines[key]
            del lines[waiter.line][waiter]
            if key != served_from:
                _wake_first(lines[waiter.line])
            if not lines[waiter.line]:
                del lines[waiter.line]
            if not lines:
                del self._lines[key]

    async def wait(self, waiter: Waiter, deadline: float) -> None:
        """Return when the client has a reply or should look again, or at the deadline."""
        waiter.is_blocked = True
        while waiter.reply is None:
            with trio.move_on_at(min(deadline, trio.current_time() + POLL_S)):
                await waiter.woken.wait()
            if waiter.woken.is_set() or trio.current_time() >= deadline or self._is_first(waiter):
                await waiter.settle()
                waiter.woken = trio.Event()
                return

    def _on_filled(self, _peer: int, values: Values) -> None:
        [number], [key] = integers(values), strings(values)
        self._wake((number, key), ())

    def _wake(self, key: Key, unserved: Container[Waiter]) -> None:
        for line in self.lines_of(key):
            if next(iter(line)) not in unserved:
                _wake_first(line)

    def _is_first(self, waiter: Waiter) -> bool:
        return any(next(iter(self._lines[key][waiter.line])) is waiter for key in waiter.keys)


def _wake_first(line: dict[Waiter, None]) -> None:
    for waiter in line:
        waiter.woken.set()
        if waiter.claim is None:  # A claimed client may leave without another look.
            return
