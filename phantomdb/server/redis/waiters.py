"""Clients that wait in a blocking pop. They wait outside any transaction.

The node that creates a list or sorted set tells all nodes, and each wakes the client that has
waited longest for that key. A client that leaves wakes the next one. Wake-ups can be lost, so the
first client of each key also looks once a second.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import trio

from phantomdb.server.redis.peers import Peers, Values, integers, strings
from phantomdb.server.redis.store.runner import Key

POLL_S = 1.0


class Waiter:
    """One blocked client."""

    def __init__(self, keys: Sequence[Key]) -> None:
        self.keys = list(dict.fromkeys(keys))
        self.woken = trio.Event()


class Waiters:
    """The blocked clients of this node."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._queues: dict[Key, dict[Waiter, None]] = {}
        self.count = 0
        peers.handlers["created"] = self._on_message

    def on_created(self, number: int, key: bytes) -> None:
        """Wake a client on each node, after the commit that created a key."""
        self._wake_first((number, key))
        self._peers.notify("created", [number, key])

    @contextmanager
    def waiting(self, keys: Sequence[Key]) -> Iterator[Waiter]:
        """Queue a client. It must look at its keys after this, or it could miss a wake-up."""
        waiter = Waiter(keys)
        self.count += 1
        for key in waiter.keys:
            self._queues.setdefault(key, {})[waiter] = None
        try:
            yield waiter
        finally:
            self.count -= 1
            for key in waiter.keys:
                del self._queues[key][waiter]
                if not self._queues[key]:
                    del self._queues[key]
                self._wake_first(key)

    async def wait(self, waiter: Waiter, deadline: float) -> None:
        """Return when the client should look again, or at the deadline."""
        while True:
            with trio.move_on_at(min(deadline, trio.current_time() + POLL_S)):
                await waiter.woken.wait()
            is_first = any(next(iter(self._queues[key])) is waiter for key in waiter.keys)
            if is_first or waiter.woken.is_set() or trio.current_time() >= deadline:
                waiter.woken = trio.Event()
                return

    def _wake_first(self, key: Key) -> None:
        if queue := self._queues.get(key):
            next(iter(queue)).woken.set()

    def _on_message(self, _peer: int, values: Values) -> None:
        [number], [key] = integers(values), strings(values)
        self._wake_first((number, key))
