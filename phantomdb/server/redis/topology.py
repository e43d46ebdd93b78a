"""The nodes that clients of Sentinel and of Redis Cluster are told about.

Every node serves every key, so the *primary* is only a convention: the live node with the lowest
ID. Nodes need not agree on it. A node without a majority names none, so its clients ask another.
"""

from collections.abc import Callable
from dataclasses import dataclass

from phantomdb.core import Node
from phantomdb.server.redis.peers import Peers, Values, integers, strings


@dataclass(frozen=True, slots=True)
class Listener:
    """The Redis listener of a node."""

    #: Forty hexadecimal digits, as Redis's node IDs have.
    name: bytes
    host: bytes
    port: int


class Topology:
    """The live listeners of the cluster."""

    def __init__(
        self, node: Node, peers: Peers, host: str, port: int, links: Callable[[], int]
    ) -> None:
        """`host` and `port` are this node's address for clients. `links` counts connected peers."""
        self._node = node
        self._peers = peers
        self._links = links
        self.own = Listener(self._name_of(node.id), host.encode(), port)
        self._known = {node.id: self.own}
        self._primary: Listener | None = None
        #: Called with the former and the new primary.
        self.on_switch: Callable[[Listener, Listener], None] = lambda _former, _new: None
        peers.handlers["listener"] = self._on_listener

    def announce(self) -> None:
        """Send this node's address to the others, and look for a new primary."""
        self._peers.notify("listener", [self.own.host, self.own.port])
        self.live()

    def live(self) -> list[Listener]:
        """Return the listeners, the primary first; none if this node reaches no majority.

        Every call checks for a switch, so a client never learns of a primary whose loss goes
        unannounced.
        """
        if 2 * (self._links() + 1) <= len(self._node.members):
            return []
        numbers = sorted({self._node.id, *self._peers.serving()})
        listeners = [self._known[number] for number in numbers if number in self._known]
        former, self._primary = self._primary, listeners[0]
        if former is not None and former != self._primary:
            self.on_switch(former, self._primary)
        return listeners

    def _name_of(self, number: int) -> bytes:
        return b"%032x%08x" % (self._node.cluster, number)

    def _on_listener(self, peer: int, values: Values) -> None:
        [host], [port] = strings(values), integers(values)
        self._known[peer] = Listener(self._name_of(peer), host, port)
