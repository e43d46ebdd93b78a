"""Opens a node's listening sockets for peers, SQL, Redis and search clients, and the admin API.

They are opened first, so that a port in use is reported before anything is changed. The reactor
then serves them, and identifies each by its position.
"""

import errno
import logging
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Self

from phantomdb.base.errors import InUse, UsageError
from phantomdb.base.settings import NodeSettings, Slots
from phantomdb.base.world import Address, LateListener, Listener, World
from phantomdb.core.events import AcceptFailed, ListenerFull

logger = logging.getLogger("phantomdb.node.listeners.listening")


class PortInUse(InUse):
    """Another socket has an address that this node should listen on."""


@dataclass(frozen=True, slots=True)
class Listeners:
    """A node's listening sockets. The first of each kind is advertised."""

    peers: tuple[Listener, ...]
    clients: tuple[Listener, ...]
    readers: tuple[Listener, ...]
    admin: Listener
    #: For the SQL sessions of subscription workers.
    children: LateListener
    resp: tuple[Listener, ...] = ()
    search: tuple[Listener, ...] = ()

    @property
    def by_kind(self) -> list[tuple[Listener, ...]]:
        """The sockets, grouped by kind in the reactor's order."""
        clients = (*self.clients, self.children)
        return [self.peers, clients, self.readers, (self.admin,), self.resp, self.search]

    @classmethod
    def open(cls, settings: NodeSettings, world: World) -> Self:
        """Open all sockets. Raises `UsageError` or `PortInUse`."""
        network = world.network
        opened: list[Listener] = []

        def bind(address: Address) -> Listener:
            with _refusals(address):
                opened.append(network.bind(address))
            return opened[-1]

        try:
            peers = [bind(address) for address in settings.listen_peer]
            clients = [bind(address) for address in settings.listen_pg]
            if settings.listen_unix:
                path = _socket_path(settings.listen_unix, clients[0].address.port)
                with _refusals(path):
                    clients.append(network.bind_path(path))
                opened.append(clients[-1])
            readers = (bind(settings.listen_pg_read),) if settings.listen_pg_read else ()
            admin = bind(settings.listen_admin)
            resp = (bind(settings.listen_resp),) if settings.listen_resp else ()
            search = (bind(settings.listen_search),) if settings.listen_search else ()
            children = network.bind_for_children()
        except BaseException:
            for listener in opened:
                listener.close()
            raise
        return cls(tuple(peers), tuple(clients), readers, admin, children, resp, search)

    def close(self) -> None:
        """Close the listening sockets. Established connections stay open."""
        for listener in chain(*self.by_kind):
            listener.close()

    def log_failure(self, event: ListenerFull | AcceptFailed) -> None:
        """Log a listener's problem."""
        name = [*chain(*self.by_kind)][event.listener].name
        if isinstance(event, ListenerFull):
            logger.warning("%s is at its connection limit: new connections wait", name)
        else:
            logger.warning("%s: accept: %s", name, event.why)


def _socket_path(directory: str, port: int) -> Path:
    """Return where clients of PostgreSQL look for a socket in a directory."""
    return Path(directory) / f".s.PGSQL.{port}"


@contextmanager
def _refusals(where: Address | Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            hint = "Choose another port." if isinstance(where, Address) else ""
            raise PortInUse(f"{where} is in use", hint=hint) from error
        raise UsageError(f"cannot listen on {where}: {error.strerror or error}") from error


def check_descriptors(
    descriptors: int, session_threads: int = 0, serving_processes: int = 1
) -> None:
    """Raise `UsageError` if the file descriptor limit is too low for a node."""
    needed = Slots.descriptors_needed(session_threads, serving_processes)
    if descriptors < needed:
        raise UsageError(
            f"this process may open only {descriptors} files and connections",
            hint=f"A node needs at least {needed}; see `ulimit -n`.",
        )
