"""Moves the leader of a home to the node that sends most of its requests. Pure.

A hop between nodes doubles the cost of a short statement. All due homes are planned together, since
in a balanced cluster no single one could move. Moves that would overload their targets are then
left out, so that neither relief nor balancing has a reason to undo the others.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import replace

from phantomdb.control.sharding.jobs import ClusterState
from phantomdb.control.sharding.load import CALM, GROUP_LOAD_MIN, NODE_LOAD_MIN, Load, NodeLoads
from phantomdb.control.sharding.placement import Placement
from phantomdb.control.sharding.planner import BASE_BYTES, THRESHOLD, Move, MoveKind
from phantomdb.control.sharding.relief import may_take_over


def is_remote(load: Load) -> bool:
    """Whether a group is busy, and gets most of its requests from one other node."""
    return load.of_leader >= GROUP_LOAD_MIN and load.sender not in (0, load.leader)


def follow(cluster: ClusterState, due: Collection[int]) -> list[Move]:
    """Return the moves that bring the leaders of the homes `due` to their clients."""
    wanted = [home for home in sorted(due) if _may_follow(cluster, home)]
    # The lightest homes gain the least, and are left out first.
    wanted.sort(key=lambda home: cluster.loads[home].of_leader)
    while True:
        placed = _placed_at_senders(cluster, wanted)
        excess = _first_excess(cluster, placed)
        if excess is None:
            break
        wanted.remove(excess)

    moves = []
    for group, new in placed.items():
        old = cluster.placements[group]
        reason = f"most of its requests come from {cluster.hosts[new.leader].name}"
        moves += [
            Move(group, MoveKind.MOVE, source, new.leader, reason, cluster.sizes.get(group, 0))
            for source in old.nodes - new.nodes
        ]
        moves.append(Move(group, MoveKind.LEAD, old.leader, new.leader, reason))
    return moves


def _may_follow(cluster: ClusterState, group: int) -> bool:
    old, load = cluster.placements[group], cluster.loads[group]
    up = {host.id for host in cluster.hosts.values() if host.is_up}
    return (
        is_remote(load)
        and not (load.has_locks or old.learners)
        and old.leader == load.leader
        and old.nodes | {load.sender} <= up
        and may_take_over(cluster, old.leader, load.sender)
    )


def _weight(cluster: ClusterState, group: int) -> int:
    return BASE_BYTES + cluster.sizes.get(group, 0)


def _stored_weights(cluster: ClusterState, placements: Mapping[int, Placement]) -> Counter[int]:
    """Return the weight of each node's copies."""
    stored: Counter[int] = Counter()
    for placement in placements.values():
        if placement.is_shard:
            stored.update(dict.fromkeys(placement.nodes, _weight(cluster, placement.group)))
    return stored


def _placed_at_senders(cluster: ClusterState, groups: Collection[int]) -> dict[int, Placement]:
    """Place each home at its sender. A sender without a copy takes over the fullest node's."""
    stored = _stored_weights(cluster, cluster.placements)
    for group in groups:
        if (sender := cluster.loads[group].sender) not in cluster.placements[group].nodes:
            stored[sender] += _weight(cluster, group)

    placed = {}
    for group in groups:
        old, sender = cluster.placements[group], cluster.loads[group].sender
        nodes = old.nodes | {sender}
        if nodes != old.nodes:
            crowding = cluster.policy.crowding(old.nodes, cluster.hosts)
            spare = [
                node
                for node in sorted(old.nodes)
                if cluster.policy.crowding(nodes - {node}, cluster.hosts) <= crowding
            ]
            if not spare:
                continue
            source = max(spare, key=stored.__getitem__)
            stored[source] -= _weight(cluster, group)
            nodes -= {source}
        placed[group] = replace(old, leader=sender).on(nodes)
    return placed


def _first_excess(cluster: ClusterState, placed: Mapping[int, Placement]) -> int | None:
    """Return a home whose move adds to the load or the size of a node that then has too much."""
    if not placed:
        return None
    placements = {**cluster.placements, **placed}
    before = NodeLoads(cluster.hosts, cluster.placements.values(), cluster.loads)
    after = NodeLoads(cluster.hosts, placements.values(), cluster.loads)
    stored_before = _stored_weights(cluster, cluster.placements)
    stored = _stored_weights(cluster, placements)
    share = (1 + THRESHOLD) * stored.total() / len(after.by_node)

    for group, new in placed.items():
        node = new.leader
        is_busy = after.by_node[node] > max(CALM * after.mean, NODE_LOAD_MIN, before.by_node[node])
        # With few groups, any copy is more than a node's share.
        is_full = stored[node] > max(share, stored_before[node], _weight(cluster, group))
        if is_busy or (is_full and node not in cluster.placements[group].nodes):
            return group
    return None
