"""Chooses the moves that relieve hot nodes: leaders first, and then copies. Pure.

A plan is kept only if it lowers the greatest load clearly. Otherwise one hot group would circle
through the nodes.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from phantomdb.control.sharding.jobs import ClusterState
from phantomdb.control.sharding.load import CALM, NodeLoads
from phantomdb.control.sharding.placement import Placement
from phantomdb.control.sharding.planner import Move, MoveKind

#: The share by which the greatest load must fall.
GAIN_MIN = 0.1
#: How many groups one plan moves.
GROUPS_MAX = 32
#: A copy moves only if that lowers its node's load by this share.
_COPY_GAIN_MIN = 0.02


class HotNodes:
    """Tracks which nodes have stayed hot for long enough, or which homes have stayed remote."""

    def __init__(self, after_s: float) -> None:
        self._after_s = after_s
        self._since: dict[int, float] = {}

    def observe(self, hot: Collection[int], now: float) -> set[int]:
        """Note which nodes are hot now, and return those that are due for relief."""
        self._since = {node: self._since.get(node, now) for node in hot}
        return {node for node, since in self._since.items() if now - since >= self._after_s}


def relieve(cluster: ClusterState, due: Collection[int], pinned: Collection[int]) -> list[Move]:
    """Return the moves that take load from the nodes `due`. The `pinned` groups stay."""
    loads = NodeLoads(cluster.hosts, cluster.placements.values(), cluster.loads)
    initial_loads = dict(loads.by_node)
    movable = {
        placement.group: placement
        for placement in cluster.placements.values()
        if placement.is_shard and loads.is_busy(placement.group) and placement.group not in pinned
        if not cluster.loads[placement.group].has_locks
        if placement.nodes <= initial_loads.keys()
        and placement.leader == cluster.loads[placement.group].leader
    }

    moves = []
    for _ in range(GROUPS_MAX):
        source = max(sorted(loads.above(CALM)), key=loads.by_node.__getitem__, default=0)
        new = _best_change(cluster, loads, movable, source) if source in due else None
        if new is None:
            break
        old = movable.pop(new.group)
        loads.change(old, new)
        excess = initial_loads[source] / loads.mean - 1
        reason = f"the load of {cluster.hosts[source].name} is {excess:.0%} above the mean"
        size_bytes = cluster.sizes.get(old.group, 0)
        moves += [
            Move(old.group, MoveKind.MOVE, source, target, reason, size_bytes)
            for target in new.nodes - old.nodes
        ]
        if new.leader != old.leader:
            moves.append(Move(old.group, MoveKind.LEAD, source, new.leader, reason))

    is_worth_it = moves and max(loads.by_node.values()) <= (1 - GAIN_MIN) * max(
        initial_loads.values()
    )
    return moves if is_worth_it else []


def _best_change(
    cluster: ClusterState, loads: NodeLoads, movable: dict[int, Placement], source: int
) -> Placement | None:
    """Return the new placement after which the busier of its two nodes has the least load."""
    source_load = loads.by_node[source]

    def peak(new: Placement) -> float:
        return max(loads.after(movable[new.group], new).values(), default=source_load)

    source_placements = [placement for placement in movable.values() if source in placement.nodes]
    # Of two equal changes, the one of the lighter group disturbs fewer clients.
    source_placements.sort(key=lambda placement: cluster.loads[placement.group].of_leader)
    transfers = (
        replace(placement, leader=node)
        for placement in source_placements
        if placement.leader == source
        for node in placement.voters
        if may_take_over(cluster, source, node)
    )
    targets = sorted(loads.by_node, key=loads.by_node.__getitem__)
    copies = filter(
        None,
        (
            next(_copy_moves(cluster, placement, source, targets), None)
            for placement in source_placements
        ),
    )
    for changes, bound in ((transfers, source_load), (copies, (1 - _COPY_GAIN_MIN) * source_load)):
        best = min(changes, key=peak, default=None)
        if best and peak(best) < bound:
            return best
    return None


def may_take_over(cluster: ClusterState, source: int, target: int) -> bool:
    """Whether the tags and the region policy let a leader move between two nodes."""
    old, new = cluster.hosts[source], cluster.hosts[target]
    return new.can_lead and cluster.policy.is_preferred(new) >= cluster.policy.is_preferred(old)


def _copy_moves(
    cluster: ClusterState, old: Placement, source: int, targets: list[int]
) -> Iterator[Placement]:
    """Yield the placements in which a target has the copy and the role of `source`."""
    crowding = cluster.policy.crowding(old.nodes, cluster.hosts)
    leads = old.leader == source
    for target in targets:
        if target in old.nodes or old.learners:
            continue
        nodes = old.nodes - {source} | {target}
        is_spread = cluster.policy.crowding(nodes, cluster.hosts) <= crowding
        if is_spread and (not leads or may_take_over(cluster, source, target)):
            yield replace(old, leader=target if leads else old.leader).on(nodes)
