"""Protocols for everything outside the process. `node/world.py` has the real implementations.

Other code takes a `World` instead of drawing random numbers or opening sockets itself, so a
simulation can run it unchanged.

A node measures time with trio's clock, which a simulation replaces in `trio.run`. The time of day
comes from the core; only the log reads the wall clock directly.
"""

from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from enum import Enum
from ipaddress import ip_address
from pathlib import Path
from typing import Protocol, Self

_PORT_MAX = 65_535


def is_loopback(host: str) -> bool:
    """Whether a host is reachable only from this machine."""
    try:
        return host == "localhost" or ip_address(host).is_loopback
    except ValueError:
        return False  # A name: who it belongs to is for others to say.


@dataclass(frozen=True, slots=True, order=True)
class Address:
    """A host and a port."""

    host: str
    port: int

    @classmethod
    def parse(cls, text: str, *, default_port: int | None = None) -> Self:
        """Read `HOST:PORT` or `[HOST]:PORT`; raises `ValueError` for anything else."""
        host, colon, port = text.rpartition(":")
        if not colon or (":" in host and not host.startswith("[")):
            if default_port is None:
                raise ValueError(f"{text!r} is not HOST:PORT")
            host, port = text, str(default_port)
        host = host.removeprefix("[").removesuffix("]")
        if not _is_host(host) or not port.isdecimal() or not 0 <= int(port) <= _PORT_MAX:
            raise ValueError(f"{text!r} is not HOST:PORT")
        return cls(host, int(port))

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def _is_host(text: str) -> bool:
    """Whether a resolver can encode the host. Otherwise it raises an error that is no `OSError`."""
    try:
        text.encode("idna")
    except UnicodeError:
        return False
    return bool(text) and "\0" not in text


class Request(Enum):
    """An operator's request by signal, other than to stop."""

    #: SIGHUP: reload the certificates.
    RELOAD = "SIGHUP"
    #: SIGUSR1: log the node's state.
    REPORT = "SIGUSR1"


class Clock(Protocol):
    """The clock of programs outside a node, which run without trio."""

    def monotonic_ns(self) -> int:
        """Return nanoseconds since an arbitrary start; never goes back."""
        ...


class Random(Protocol):
    """A source of random numbers and bytes."""

    def random(self) -> float:
        """Return a number in [0, 1)."""
        ...

    def randbytes(self, n: int) -> bytes:
        """Return `n` random bytes."""
        ...


class Processors(Protocol):
    """The processors that this process may use."""

    @property
    def count(self) -> float:
        """How many there are; a fraction under a cgroup's quota."""
        ...

    def used_s(self) -> float:
        """Return the processor time of all of the process's threads so far."""
        ...


class Listener(Protocol):
    """A listening socket that has not been handed to the reactor yet."""

    @property
    def address(self) -> Address:
        """The bound address; its port is never 0."""
        ...

    @property
    def name(self) -> str:
        """The address or path, for messages."""
        ...

    def detach(self) -> int:
        """Return the file descriptor, and give up ownership of it."""
        ...

    def close(self) -> None:
        """Close the socket, unless it was detached."""
        ...


class LateListener(Listener, Protocol):
    """A bound socket that refuses all connections until `listen`."""

    def listen(self) -> Address:
        """Accept connections from now on, also after `detach`. Returns the address."""
        ...


class Multicast(Protocol):
    """A UDP socket for the beacons' multicast group."""

    async def send(self, datagram: bytes) -> None:
        """Send a datagram to the group. Raises `OSError`."""
        ...

    async def receive(self) -> tuple[bytes, str]:
        """Return the next datagram and its source host. Raises `OSError`."""
        ...


class Network(Protocol):
    """Sockets and name resolution."""

    def bind(self, address: Address) -> Listener:
        """Listen on an address. Raises `OSError` if it is in use or not local."""
        ...

    def bind_for_children(self) -> LateListener:
        """Bind a new abstract Unix socket, whose address is libpq's host and port."""
        ...

    def bind_path(self, path: Path) -> Listener:
        """Listen on a Unix socket that only this user can open, replacing a stale one.

        Raises `OSError`, with EADDRINUSE if a running process listens there.
        """
        ...

    def is_own(self, host: str) -> bool:
        """Whether a host name or IP address belongs to this machine."""
        ...

    def host_name(self) -> str:
        """Return the name of this machine."""
        ...

    async def resolve(self, address: Address) -> list[Address]:
        """Return the numeric addresses of a host; raises `OSError` if it has none."""
        ...

    def multicast(self, host: str, *, listens: bool) -> AbstractContextManager[Multicast]:
        """Open the beacons' group on the interface that has `host`. Raises `OSError`."""
        ...


class World(Protocol):
    """The outside world, apart from trio's clock."""

    @property
    def random(self) -> Random:
        """Random numbers."""
        ...

    @property
    def network(self) -> Network:
        """Connections."""
        ...

    @property
    def processors(self) -> Processors:
        """Processor time."""
        ...

    def extend_start(self, seconds: float, status: str) -> None:
        """Ask the service manager, if there is one, to wait that much longer for the start."""
        ...

    async def wait_readable(self, fd: int) -> None:
        """Wait until a file descriptor of the reactor has something to read."""
        ...

    def on_terminate(self) -> AbstractContextManager[Callable[[], Awaitable[None]]]:
        """Provide a function that waits for the next SIGTERM or SIGINT."""
        ...

    def on_request(self) -> AbstractContextManager[Callable[[], Awaitable[Request]]]:
        """Provide a function that waits for the next SIGHUP or SIGUSR1."""
        ...
