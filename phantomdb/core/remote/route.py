"""The node's end of the sockets of a serving process."""

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.core.reactor import Reactor

#: The release of the core. Both processes must have the same.
VERSION: str = _core.VERSION
#: The size of each serving process's range of tokens. The first range is the control plane's.
TOKENS = 1 << 40


class Route:
    """Sends the events of Redis and search clients to one process, and executes its commands."""

    def __init__(self, reactor: Reactor, events: int, queries: int, generation: int) -> None:
        """Take over two sockets. `generation` counts the node's serving processes from 1.

        The former route must be closed. Its Redis clients are disconnected now, and its pending
        searches fail.
        """
        self._core = _core.Serving(reactor.core, events, queries, generation * TOKENS)

    def send(self, message: bytes) -> None:
        """Send the process a `FromNode` event, without waiting."""
        self._core.send(message)

    def close(self) -> None:
        """Close the sockets, and roll back the process's transactions."""
        self._core.close()
