"""Clients that wait in a blocking command. They wait outside any transaction.

The node that creates a list or sorted set tells all nodes, and each wakes the client that has
waited longest for that key. A client that leaves wakes the next one. Wake-ups can be lost, so the
first client of each key also looks once a second.

The *readers* of a stream may wait for different entries, so all of them are woken, and all look.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import trio

from phantomdb.server.redis.peers import Peers, Values, integers, strings
from phantomdb.server.redis.store.runner import Key

POLL_S = 1.0


class Waiter:
    """One blocked client."""

    def __init__(self, keys: Sequence[Key], *, is_reader: bool) -> None:
        self.keys = list(dict.fromkeys(keys))
        self.is_reader = is_reader
        self.woken = trio.Event()


class Waiters:
    """The blocked clients of this node."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._queues: dict[Key, dict[Waiter, None]] = {}
        self._readers: dict[Key, dict[Waiter, None]] = {}
        self.count = 0
        peers.handlers["created"] = lambda _peer, values: self._wake_first(_key_in(values))
        peers.handlers["appended"] = lambda _peer, values: self._wake_readers(_key_in(values))

    def on_created(self, number: int, key: bytes) -> None:
        """Wake a client on each node, after the commit that created a key."""
        self._wake_first((number, key))
        self._peers.notify("created", [number, key])

    def on_appended(self, number: int, key: bytes) -> None:
        """Wake the readers on all nodes, after the commit that changed a stream."""
        self._wake_readers((number, key))
        self._peers.notify("appended", [number, key])

    @contextmanager
    def waiting(self, keys: Sequence[Key], *, is_reader: bool) -> Iterator[Waiter]:
        """Queue a client. It must look at its keys after this, or it could miss a wake-up."""
        waiter = Waiter(keys, is_reader=is_reader)
        queues = self._readers if is_reader else self._queues
        self.count += 1
        for key in waiter.keys:
            queues.setdefault(key, {})[waiter] = None
        try:
            yield waiter
        finally:
            self.count -= 1
            for key in waiter.keys:
                del queues[key][waiter]
                if not queues[key]:
                    del queues[key]
                if not is_reader:
                    self._wake_first(key)

    async def wait(self, waiter: Waiter, deadline: float) -> None:
        """Return when the client should look again, or at the deadline."""
        while True:
            with trio.move_on_at(min(deadline, trio.current_time() + POLL_S)):
                await waiter.woken.wait()
            polls = waiter.is_reader or any(self._is_first(waiter, key) for key in waiter.keys)
            if polls or waiter.woken.is_set() or trio.current_time() >= deadline:
                waiter.woken = trio.Event()
                return

    def _wake_first(self, key: Key) -> None:
        if queue := self._queues.get(key):
            next(iter(queue)).woken.set()

    def _wake_readers(self, key: Key) -> None:
        for waiter in self._readers.get(key, ()):
            waiter.woken.set()

    def _is_first(self, waiter: Waiter, key: Key) -> bool:
        return next(iter(self._queues[key])) is waiter


def _key_in(values: Values) -> Key:
    [number], [key] = integers(values), strings(values)
    return number, key
