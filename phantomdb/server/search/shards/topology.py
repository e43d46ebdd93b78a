"""Where the replicas of shards are, as this node sees it."""

from phantomdb.server.search.shards.layout import LayoutCopy
from phantomdb.server.search.shards.peers import Peers
from phantomdb.server.search.shards.replicas import Replicas


class Topology:
    """The cluster's side of `executor.Shards`."""

    def __init__(self, own: int, layout: LayoutCopy, peers: Peers, replicas: Replicas) -> None:
        self._layout = layout
        self.own = own
        self.call = peers.call
        self.start_here = replicas.start
        self.is_reachable = peers.is_reachable

    @property
    def nodes(self) -> list[int]:
        """The members of the cluster."""
        return sorted(self._layout.get().members)

    def name_of(self, node: int) -> str:
        """Return a node's name."""
        return self._layout.get().names.get(node, f"node {node}")

    def leader(self, group: int) -> int:
        """Return a group's leader, or 0."""
        return self._layout.get().leaders.get(group, 0)

    def holders(self, group: int) -> list[int]:
        """Return the nodes with a copy, best first: this node, then the leader."""
        holders = list(self._layout.group(group).holders)
        if (count := len(holders)) > 1:
            leader = self.leader(group)
            holders.sort(
                key=lambda node: (node != self.own, node != leader, (node + group) % count)
            )
        return holders

    def wanted(self, group: int) -> list[int]:
        """Return the nodes that should have a copy."""
        return list(self._layout.group(group).wanted)

    def has_quorum(self, group: int) -> bool:
        """Whether a group may be able to confirm a read. True if its voters are not known yet."""
        voters = self._layout.group(group).voters
        if not voters or 2 * sum(map(self.is_reachable, voters)) > len(voters):
            return True
        leader = self.leader(group)
        return leader not in (0, self.own) and self.is_reachable(leader)
