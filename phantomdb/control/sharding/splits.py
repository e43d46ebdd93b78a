"""Chooses the groups of a split shard's children. Pure.

Children begin on their parent's nodes, so a split changes no node's share of the rows. Balancing
moves them afterwards.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from phantomdb.base.errors import UsageError, by_sqlstate
from phantomdb.control.catalog.distribution.splits import SplitRequest
from phantomdb.control.catalog.keys import FIRST_SHARD_SET
from phantomdb.control.sharding.colocation import check_limit
from phantomdb.control.sharding.placement import Condition, Hosts, Placement


def place_children(
    split: SplitRequest, placements: Mapping[int, Placement], taken: Collection[int], hosts: Hosts
) -> list[Placement]:
    """Return consecutive groups for the children: unused ones that match, or else new ones.

    `taken` are the sets that they must not get. Raises `PhantomError`.
    """
    for leader in split.leaders:
        if leader not in hosts or not hosts[leader].can_lead:
            raise UsageError(f"node {leader} cannot lead a shard", hint="See pg_dist_node.")
    parent = placements[split.parent + 1]
    if parent.needs_repair:
        # The repair finds its tables by their group.
        raise by_sqlstate("55000", f"group {parent.group} cannot be split before it is repaired")
    leaders = split.leaders or [0] * (len(split.points) + 1)

    def is_free(child: Placement) -> bool:
        old = placements.get(child.group, child)
        is_alike = (old.nodes, old.copies, old.needs_repair) == (child.nodes, child.copies, False)
        has_leader = not split.leaders or old.leader == child.leader
        return child.group - 1 not in taken and is_alike and has_leader

    first = FIRST_SHARD_SET
    while True:
        check_limit(range(first, first + len(leaders)))
        children = [_child(parent, *numbered, hosts) for numbered in enumerate(leaders, first + 1)]
        if all(map(is_free, children)):
            return children
        first += 1


def _child(parent: Placement, group: int, leader: int, hosts: Hosts) -> Placement:
    """Place a child like its parent. A `leader` without a copy takes over the parent leader's."""
    nodes = {node for node in parent.nodes if hosts[node].condition is not Condition.REMOVED}
    if leader and leader not in nodes:
        nodes = nodes - {parent.leader} | {leader}
    preferred = (leader,) if leader else parent.voters
    child = Placement(group, parent.copies, preferred, (), leader, (), parent.family)
    child = child.on(nodes or parent.nodes)
    return replace(child, founders=child.voters)
