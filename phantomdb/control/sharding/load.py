"""Weighs the work of groups, and sums it by node. Pure.

A load is an estimate in percent of one processor. It comes from counts and not from measured time,
so it does not change when its group moves to a slower or busier machine.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.sharding.placement import Hosts, Placement

#: The assumed processor time of a request, of a key read, and of a byte written at each copy.
_REQUEST_S = 40e-6
_KEY_S = 0.5e-6
_BYTE_S = 0.05e-6

#: A node is hot above this multiple of the mean, and is then relieved down to the next.
HOT = 1.25
CALM = 1.1
#: A node below this load is never hot.
NODE_LOAD_MIN = 5.0
#: A group below this load is placed by its size alone.
GROUP_LOAD_MIN = 0.1


@dataclass(frozen=True, slots=True)
class Load:
    """The work of a group in each second, as `leader` has counted it."""

    leader: int
    requests: int = 0
    keys: int = 0
    written_bytes: int = 0
    #: The node that sends most of its requests, or 0 if none does.
    sender: int = 0
    #: Whether sessions hold advisory locks there. A new leader would end those sessions.
    has_locks: bool = False

    @property
    def of_follower(self) -> float:
        """The load on a node that only applies its writes."""
        return 100 * self.written_bytes * _BYTE_S

    @property
    def of_leader(self) -> float:
        """The load on its leader, which builds the writes and applies them too."""
        return 100 * (self.requests * _REQUEST_S + self.keys * _KEY_S) + 2 * self.of_follower

    def on(self, nodes: Iterable[int], leader: int) -> dict[int, float]:
        """Return the load on each node of a placement."""
        return dict.fromkeys(nodes, self.of_follower) | {leader: self.of_leader}


class NodeLoads:
    """The load of each node that is up, while a plan changes the placements."""

    def __init__(
        self, hosts: Hosts, placements: Iterable[Placement], loads: Mapping[int, Load]
    ) -> None:
        self._hosts = hosts
        self._loads = loads
        self.by_node = {host.id: 0.0 for host in hosts.values() if host.is_up}
        if local := loads.get(ROWS_GROUP):
            self._add(local.on(hosts, local.leader))
        for placement in placements:
            self._add(self._shares(placement))
        self.mean = sum(self.by_node.values()) / max(len(self.by_node), 1)

    def _shares(self, placement: Placement) -> dict[int, float]:
        load = self._loads.get(placement.group)
        if load is None or not placement.is_shard:
            return {}
        is_fit = self._hosts[placement.leader].can_lead
        return load.on(placement.nodes, placement.leader if is_fit else load.leader)

    def _add(self, shares: Mapping[int, float]) -> None:
        for node in shares.keys() & self.by_node.keys():
            self.by_node[node] += shares[node]

    def above(self, multiple: float) -> set[int]:
        """Return the nodes whose load exceeds a multiple of the mean, and is worth a move."""
        bound = max(multiple * self.mean, NODE_LOAD_MIN)
        return {node for node, load in self.by_node.items() if load > bound}

    def is_busy(self, group: int) -> bool:
        """Whether a group's load matters to its placement."""
        return group in self._loads and self._loads[group].of_leader >= GROUP_LOAD_MIN

    def after(self, old: Placement, new: Placement) -> dict[int, float]:
        """Return the new loads of the nodes that a change of placement affects."""
        before, after = self._shares(old), self._shares(new)
        return {
            node: self.by_node[node] - before.get(node, 0) + after.get(node, 0)
            for node in (before.keys() | after.keys()) & self.by_node.keys()
            if before.get(node, 0) != after.get(node, 0)
        }

    def change(self, old: Placement, new: Placement) -> None:
        """Count a change of placement."""
        self.by_node |= self.after(old, new)

    def overloads(self, old: Placement, new: Placement) -> bool:
        """Whether a change leaves a node above the mean, and busier than the one it relieves."""
        after = self.after(old, new) if self.is_busy(old.group) else {}
        bound = max(CALM * self.mean, NODE_LOAD_MIN, *(self.by_node[node] for node in after))
        return any(load > bound for load in after.values())
