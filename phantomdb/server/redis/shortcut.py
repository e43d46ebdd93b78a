"""The connections whose next command the core may answer itself, which publishes no event.

The core leaves SET and INCR to Python on request. It answers DEL on every connection whose last
reply has allowed the shortcut, and only a further reply can change that.
"""

from phantomdb.core.resp import Mode, Resp
from phantomdb.server.redis.peers import Peers, integers


class ShortcutUsers:
    """One node's connections whose next command the core may answer itself."""

    def __init__(self, resp: Resp, peers: Peers) -> None:
        self._resp = resp
        self._peers = peers
        self._connections: set[int] = set()
        peers.handlers["shortcut"] = lambda _peer, _values: [len(self._connections)]

    def on_reply(self, connection: int, mode: Mode) -> None:
        """Record the mode in which the core continues with a connection."""
        if mode.shortcut and self._resp.has_shortcut:
            self._connections.add(connection)

    def remove(self, connection: int) -> None:
        """Record that a connection has closed, or waits for Python."""
        self._connections.discard(connection)

    async def count_in_cluster(self) -> int:
        """Return their number on this node and on those that answer."""
        answers = await self._peers.ask("shortcut", [])
        return len(self._connections) + sum(sum(integers(answer)) for answer in answers)

    def close_all(self) -> None:
        """Close this node's connections that use the shortcut."""
        for connection in sorted(self._connections):
            self._resp.close(connection)
        self._connections.clear()
