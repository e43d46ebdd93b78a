"""A world in memory for tests of one part: seeded draws, names that stand for themselves.

With trio's `autojump_clock` time passes at once.
"""

import random
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from types import SimpleNamespace

import trio

from phantomdb.base.world import Address


class FakeNetwork:
    """Resolves each name to its configured addresses, or else to itself."""

    def __init__(self) -> None:
        self.names: dict[str, list[str]] = {}
        self._listeners: list[trio.MemorySendChannel[tuple[bytes, str]]] = []

    def deliver(self, datagram: bytes, host: str) -> None:
        """Hand a multicast datagram from `host` to all who listen and have room for it."""
        for listener in self._listeners:
            with suppress(trio.WouldBlock):
                listener.send_nowait((datagram, host))

    @contextmanager
    def multicast(self, host: str, *, listens: bool) -> Iterator[SimpleNamespace]:
        """Open the beacons' group, which is the same for all hosts."""

        async def send(datagram: bytes) -> None:
            await trio.lowlevel.checkpoint()
            self.deliver(datagram, host)

        inlet, outlet = trio.open_memory_channel[tuple[bytes, str]](1_000 if listens else 0)
        self._listeners.append(inlet)
        try:
            yield SimpleNamespace(send=send, receive=outlet.receive)
        finally:
            self._listeners.remove(inlet)

    async def resolve(self, address: Address) -> list[Address]:
        """Return the addresses of a name."""
        await trio.lowlevel.checkpoint()
        hosts = self.names.get(address.host, [address.host])
        return [Address(host, address.port) for host in hosts]


class FakeWorld:
    """An in-memory `World`."""

    def __init__(self, seed: int = 0) -> None:
        self.random = random.Random(seed)
        self.network = FakeNetwork()
        self._readable = trio.Event()

    def wake(self) -> None:
        """Make the reactor's descriptor readable once."""
        self._readable.set()

    async def wait_readable(self, _fd: int) -> None:
        """Wait until `wake` is called."""
        await self._readable.wait()
        self._readable = trio.Event()
