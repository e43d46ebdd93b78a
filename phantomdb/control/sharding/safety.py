"""Refuses a drain or removal that would lose a group's last copy or its quorum. Pure.

The core refuses an unsafe step of a drain regardless, so that check only gives a reason in advance.
Nothing else guards a removal without a drain.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from phantomdb.base.errors import NoLeader, Refused
from phantomdb.control.sharding.jobs import ClusterState
from phantomdb.control.sharding.placement import Condition, Hosts, Placement, has_quorum
from phantomdb.control.sharding.planner import Move, MoveKind, Rules, apply, awaited_hosts, plan
from phantomdb.control.sharding.policy import DEFAULT_POLICY, Policy

_START_THEM = "Start the unreachable nodes, or remove them first."
_RECOVER = "If a node is lost for good, see `phantomdb recover`."


class CannotLeave(Refused):
    """The cluster still needs a node."""


def check_drain(
    node: int, hosts: Hosts, placements: Sequence[Placement], policy: Policy = DEFAULT_POLICY
) -> list[str]:
    """Raise `CannotLeave` unless all copies can leave a node now. Returns warnings."""
    name = hosts[node].name
    # Nodes without labels hold no copies under a policy, so they neither help nor excuse.
    located = {
        n: host for n, host in hosts.items() if not policy.needs_labels or policy.domain(host)
    }
    hosts = {**hosts, node: replace(hosts[node], condition=Condition.DRAINING)}
    obstacles = policy.obstacles({n: hosts[n] for n in located})
    if obstacles and not policy.obstacles(located):
        hint = "Add a node first, or change the rules with `phantomdb region survive` or `prefer`."
        raise CannotLeave(f"{name} cannot leave: without it, {obstacles[0]}", hint=hint)
    moves: dict[int, list[Move]] = {}
    for move in plan(hosts, placements, {}, Rules(balances=False), policy):
        moves.setdefault(move.group, []).append(move)
    fewest = 0
    for before in (placement for placement in placements if node in placement.nodes):
        after = apply(before, moves.get(before.group, ()))
        if node in after.nodes or not has_quorum(after.nodes, hosts):
            raise _obstacle(node, hosts, before)
        if any(move.kind is MoveKind.DROP for move in moves[before.group]):
            fewest = min(fewest or len(after.nodes), len(after.nodes))
    if not fewest:
        return []
    left = "one copy" if fewest == 1 else f"{fewest} copies"
    return [f"no node is free to replace {name}, so some data will have only {left}"]


def check_loss(node: int, hosts: Hosts, placements: Sequence[Placement]) -> None:
    """Raise `CannotLeave` unless every group keeps a quorum when a node's copies vanish at once."""
    hosts = {**hosts, node: replace(hosts[node], is_reachable=False)}
    for placement in placements:
        if node in placement.voters and not has_quorum(placement.voters, hosts):
            raise _obstacle(node, hosts, placement)


def check_removal(
    node: int, cluster: ClusterState, placements: Sequence[Placement], led: Collection[int]
) -> None:
    """Raise as `check_loss` does, and also if a used group's present voters need the node.

    `led` has the groups with a leader. Only a leader reports voters, and only committed ones. So if
    a shard should be able to elect but has no leader, its voters are in doubt: raises `NoLeader`.
    """
    check_loss(node, cluster.hosts, placements)
    name = cluster.hosts[node].name
    used = [
        placement
        for placement in placements
        if not placement.is_shard or placement.group in cluster.sizes
    ]
    for placement in used:
        votes = any(actual and node in actual.voters for actual in cluster.reports(placement))
        if votes and not cluster.can_elect(placement, without=node):
            what = _subject(placement)
            message = f"{name} cannot leave: {what} would have no quorum without its vote"
            raise CannotLeave(message, hint=f"Start {name}, or let a running move end. {_RECOVER}")
    for placement in (
        placement for placement in used if placement.is_shard and placement.group not in led
    ):
        if cluster.can_elect(placement, without=node):
            message = f"group {placement.group} has no leader, and may need the vote of {name}"
            hint = f"If that lasts, start the unreachable nodes. {_RECOVER}"
            raise NoLeader(message, hint=hint)


def _subject(placement: Placement) -> str:
    return f"group {placement.group}" if placement.is_shard else "the catalog"


def _obstacle(node: int, hosts: Hosts, placement: Placement) -> CannotLeave:
    host, rest, what = hosts[node], placement.nodes - {node}, _subject(placement)
    cannot = f"{host.name} cannot leave"
    if not rest and not host.is_reachable:
        message = f"{cannot}: it is unreachable, and has the last copy of {what}"
        hint = f"Start {host.name}, so that its copies can move."
        lost = f" If it is lost for good, see `phantomdb shard abandon {placement.group}`."
        return CannotLeave(message, hint=hint + lost * placement.is_shard)
    awaited = awaited_hosts(placement.nodes, hosts)
    if awaited and has_quorum(placement.voters, hosts):
        other = awaited[0]
        message = f"{cannot}: its copy of {what} needs {other.name}, which is {other.condition}"
        return CannotLeave(message, hint=f"Wait until {other.name} is up, or remove it first.")
    if not any(not hosts[holder].is_leaving for holder in rest) and has_quorum(
        placement.voters, hosts
    ):
        message = f"{cannot}: it has the last copy of {what}, and no other node can take it"
        return CannotLeave(message, hint="Add a node first.")
    away = ", ".join(
        hosts[holder].name for holder in sorted(placement.nodes) if not hosts[holder].is_reachable
    )
    return CannotLeave(f"{cannot}: {what} would have no quorum without {away}", hint=_START_THEM)
