"""The node's end of the sockets of a serving process."""

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.core.reactor import Reactor

#: The release of the core. Both processes must have the same.
VERSION: str = _core.VERSION
#: The size of each serving process's range of tokens. The first range is the control plane's.
TOKENS = 1 << 40


class Route:
    """Sends the events of Redis and search clients to one process, and executes its commands."""

    def __init__(
        self, reactor: Reactor, events: int, queries: int, number: int, *, is_main: bool
    ) -> None:
        """Take over two sockets. `number` counts the node's serving processes from 1.

        For a main process, all former routes must be closed. Their Redis clients are disconnected
        now, and their pending searches fail.
        """
        self._core = _core.Serving(reactor.core, events, queries, number * TOKENS, is_main)

    def send(self, message: bytes) -> None:
        """Send the process a `FromNode` event, without waiting."""
        self._core.send(message)

    def close(self) -> None:
        """Close the sockets, and roll back the process's transactions."""
        self._core.close()
