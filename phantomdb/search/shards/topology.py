"""Where the replicas of shards are, as this node sees it."""

import trio

from phantomdb.cluster.rebalancing.survey import Survey
from phantomdb.search.shards.peers import Peers

#: For how long the leaders are not looked up again.
_LEADERS_S = 0.1


class Topology:
    """The cluster's side of `executor.Shards`."""

    def __init__(self, survey: Survey, peers: Peers) -> None:
        self._survey = survey
        self._leaders: tuple[float, dict[int, int]] = (-_LEADERS_S, {})
        self.own = survey.node.id
        self.call = peers.call
        self.is_reachable = peers.is_reachable

    @property
    def nodes(self) -> list[int]:
        """The members of the cluster."""
        return sorted(self._survey.node.members)

    def name_of(self, node: int) -> str:
        """Return a node's name."""
        return self._survey.membership.nodes.name_of(node)

    def leader(self, group: int) -> int:
        """Return a group's leader, or 0."""
        now = trio.current_time()
        if now >= self._leaders[0] + _LEADERS_S:
            self._leaders = now, self._survey.leaders()
        return self._leaders[1].get(group, 0)

    def holders(self, group: int) -> list[int]:
        """Return the nodes with a copy, best first: this node, then the leader."""
        holders = list(self._survey.holders(group))
        if (count := len(holders)) > 1:
            leader = self.leader(group)
            holders.sort(key=lambda it: (it != self.own, it != leader, (it + group) % count))
        return holders

    def wanted(self, group: int) -> list[int]:
        """Return the nodes that should have a copy."""
        placement = self._survey.store.placements.get(group)
        return sorted(placement.nodes) if placement else self.holders(group)

    def has_quorum(self, group: int) -> bool:
        """Whether a group may be able to confirm a read. True if its voters are not known yet."""
        reported = self._survey.reports.groups.get(group)
        if reported is None or reported.members is None:
            return True
        voters = reported.members.voters
        if 2 * sum(map(self.is_reachable, voters)) > len(voters):
            return True
        leader = self.leader(group)
        return leader not in (0, self.own) and self.is_reachable(leader)
