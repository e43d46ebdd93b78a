"""Gives up shards whose copies are all lost, so that their tables can be used again.

A group that no table uses can be given up once it has no quorum, although a copy may survive. One
entry removes the lost nodes and places the groups on others, which found them again, empty. The new
replicas have greater ids and terms than any former one, so routes and reports of the former group
are superseded. `repairs` then makes the tables whole.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace

from phantomdb.base.errors import Refused, UsageError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.keys import DECISIONS
from phantomdb.control.cluster.journal import Journal
from phantomdb.control.cluster.nodes import NodeState
from phantomdb.control.sharding import jobs, planner, safety
from phantomdb.control.sharding.jobs import ClusterState
from phantomdb.control.sharding.placement import Condition, Placement, has_quorum
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core.changes import Changes

#: A group's replica ids skip this many additions, since its last member list may be unknown.
_SKIPPED_ADDITIONS = 1_024
_ADDITIONS_MAX = 65_535
_KEEP_THE_COPY = "Start the other nodes, or stop all and use `phantomdb recover`, which keeps it."
_AWAIT_THE_MOVE = "It is moving. Try again when `phantomdb rebalance status` shows no running job."


class CannotAbandon(Refused):
    """Giving up the shards would lose more than was asked for."""


@dataclass(frozen=True, slots=True)
class Loss:
    """The tables and nodes that are lost by abandoning shards."""

    cluster: ClusterState
    #: The tables of each group that is founded again. Groups that no table uses have none.
    tables: dict[int, list[str]]
    #: The members that are removed.
    nodes: list[int]


async def assess(survey: Survey, groups: Collection[int]) -> Loss:
    """Return the cost of abandoning these groups. Raises `Refused` or `UsageError`."""
    # Find the tables in each shard group.
    await survey.node.barrier(ROWS_GROUP)
    distributed = [
        (db, Table.decode(encoded))
        for db, encoded in await survey.node.distributed_tables(with_sequences=True)
    ]
    cluster = await survey.look()
    hosts = cluster.hosts
    shards = [placement for placement in cluster.placements.values() if placement.is_shard]
    tables: dict[int, list[str]] = {shard.group: [] for shard in shards}
    for database, table in distributed:
        for group in table.sharding.groups if table.sharding else ():
            tables[group].append(f"{database}.{table.schema}.{table.name}")
    for group in cluster.sizes.keys() & tables.keys():
        tables[group] = tables[group] or ["a home without tables"]
    if unknown := sorted(set(groups) - tables.keys()):
        raise UsageError(
            f"there is no shard group {unknown[0]}", hint="See `phantomdb shard list`."
        )

    # Refuse if a needed copy survives, or if the request omits another lost shard.
    led = survey.leaders()
    electing = {
        shard.group
        for shard in shards
        if has_quorum(shard.voters, hosts) and cluster.can_elect(shard)
    }
    dead = {shard.group for shard in shards} - led.keys() - electing
    holders = {
        number: _holders(survey, cluster.placements[number]) for number in dead | set(groups)
    }
    for group in sorted(number for number in holders if tables[number] or number not in dead):
        if alive := sorted(holder for holder in holders[group] if survey.is_heard(holder)):
            job = survey.store.state.running
            hint = _AWAIT_THE_MOVE if job and group in job.previous else _KEEP_THE_COPY
            message = f"{survey.membership.nodes.name_of(alive[0])} has a copy of group {group}"
            raise CannotAbandon(message, hint=hint if group in dead else "")
    if others := sorted(number for number in dead if tables[number] and number not in groups):
        named = " ".join(map(str, sorted([*groups, *others])))
        message = f"the copies of group {', '.join(map(str, others))} are lost too"
        raise CannotAbandon(message, hint=f"Start their nodes, or abandon all of: {named}")

    # The unreachable holders of these shards will be removed.
    live = survey.membership.nodes.live
    lost = sorted(node for node in live if any(node in nodes for nodes in holders.values()))
    lost = [node for node in lost if not survey.is_heard(node)]
    # A member that missed the removal could still link to a lost node that comes back.
    if away := [
        entry.name
        for entry in live.values()
        if entry.id not in lost and not survey.is_heard(entry.id)
    ]:
        raise CannotAbandon(f"{away[0]} is unreachable", hint="Start it, or remove it first.")
    # A group that has just lost its quorum still has a leader, so it does not count as dead.
    kept = [placement for placement in cluster.needed() if placement.group not in holders]
    for node in lost:
        safety.check_removal(node, cluster, kept, led)
    return Loss(cluster, {group: sorted(tables[group]) for group in sorted(holders)}, lost)


def _holders(survey: Survey, placement: Placement) -> set[int]:
    """Return the nodes that may have a copy: the wanted, the reported, and those of a move."""
    job = survey.store.state.running
    before = job.previous.get(placement.group, placement) if job else placement
    return {*placement.nodes, *before.nodes, *survey.holders(placement.group)}


async def abandon(survey: Survey, groups: Collection[int], author: str) -> Loss:
    """Remove the lost nodes, and have the groups founded again. Raises as `assess` does.

    Raises `Conflict` if the placements or the nodes have changed meanwhile.
    """
    now, _ = await Changes(survey.node.reactor).now()
    loss = await assess(survey, groups)
    state, nodes, restored = survey.store.state, survey.membership.nodes, list[Placement]()
    if state.running:
        # It would restore the lost placements if it failed. Its moves are planned again.
        job, restored = jobs.cancel(state.running, loss.cluster)
        state = replace(state, job=job)
    placements = {placement.group: placement for placement in restored} | _founded_again(
        survey, loss, now
    )
    rows = survey.store.writes(state, list(placements.values()))
    names = ", ".join(map(nodes.name_of, loss.nodes)) or "removed nodes"
    what = f"the shards in group {', '.join(map(str, sorted(groups)))} are abandoned"
    why = f"{author} has asked for it: their copies were on {names}"
    decision = {"kind": "abandon", "subject": "cluster", "what": what, "why": why}
    rows += await Journal(survey.node, DECISIONS).writes(decision)
    for node in loss.nodes:
        nodes = nodes.with_state(node, NodeState.REMOVED)
    await survey.membership.update(nodes, rows)
    await survey.store.refresh()
    return loss


def _founded_again(survey: Survey, loss: Loss, now: int) -> dict[int, Placement]:
    cluster, new = loss.cluster, dict[int, Placement]()
    removed = {
        node: replace(cluster.hosts[node], condition=Condition.REMOVED) for node in loss.nodes
    }
    hosts = {**cluster.hosts, **removed}
    kept = [
        placement for placement in cluster.placements.values() if placement.group not in loss.tables
    ]
    for group in loss.tables:
        old, reported = cluster.placements[group], survey.reports.groups.get(group)
        additions = reported.members.additions if reported else 0
        additions = max(additions, old.additions) + _SKIPPED_ADDITIONS
        if additions > _ADDITIONS_MAX - _SKIPPED_ADDITIONS:
            raise CannotAbandon(f"group {group} has no replica ids left", hint="Restore a backup.")
        others = [*kept, *new.values()]
        founded = planner.found(range(group, group + 1), old.copies, hosts, others, cluster.policy)
        if not founded:
            raise CannotAbandon("no node can take the shards", hint="See `phantomdb node list`.")
        new[group] = replace(
            founded[0], family=old.family, additions=additions, emptied_at=now, needs_repair=True
        )
    return new
