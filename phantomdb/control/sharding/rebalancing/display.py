"""Describes nodes, plans and jobs as JSON values, for the admin API and Citus's status."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.sharding.jobs import ClusterState, Job, Progress
from phantomdb.control.sharding.load import NodeLoads
from phantomdb.control.sharding.placement import Condition
from phantomdb.control.sharding.planner import Move, apply
from phantomdb.control.sharding.policy import members
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.control.sharding.safety import CannotLeave, check_drain
from phantomdb.control.sharding.steps import Action, TargetMembers, awaited, next_step

type Json = dict[str, object]

_REASONS_MAX = 3
_ACTIONS = {
    Action.ADD_LEARNER: "add {}",
    Action.PROMOTE: "give {} a vote",
    Action.DEMOTE: "take the vote of {}",
    Action.REMOVE: "remove {}",
    Action.TRANSFER: "hand over to {}, once open transactions allow it",
}


def describe_nodes(survey: Survey, cluster: ClusterState, moves: Sequence[Move]) -> list[Json]:
    """Return each node's share of the shards now, and its copies once `moves` are done."""
    copies: Counter[int] = Counter()
    sizes: Counter[int] = Counter()
    planned: Counter[int] = Counter()
    by_group: dict[int, list[Move]] = {}
    for move in moves:
        by_group.setdefault(move.group, []).append(move)
    shards = [placement for placement in cluster.placements.values() if placement.is_shard]
    for placement in shards:
        planned.update(apply(placement, by_group.get(placement.group, ())).nodes)
        for node in survey.holders(placement.group):
            copies[node] += 1
            sizes[node] += cluster.sizes.get(placement.group, 0)
    leaders = survey.leaders()
    leads = Counter(leaders.get(shard.group) for shard in shards)
    loads = NodeLoads(cluster.hosts, shards, survey.loads.last).by_node if survey.loads.last else {}
    return [
        {
            "name": host.name,
            "condition": str(host.condition),
            "labels": dict(host.labels),
            "copies": copies[host.id],
            "leaders": leads[host.id],
            "size_bytes": sizes[host.id],
            "planned_copies": planned[host.id],
            "load": round(loads[host.id], 1) if host.id in loads else None,
        }
        for host in cluster.hosts.values()
        if host.condition is not Condition.REMOVED or copies[host.id]
    ]


def describe_move(survey: Survey, move: Move) -> Json:
    """Return a move with the names of its nodes."""
    name_of = survey.membership.nodes.name_of
    return {
        "group": move.group,
        "action": str(move.kind),
        "from": name_of(move.source) if move.source else None,
        "to": name_of(move.target) if move.target else None,
        "size_bytes": move.size_bytes,
        "reason": move.reason,
    }


def describe_job(survey: Survey, job: Job) -> Json:
    """Return a job with its progress and its moves."""
    sizes = {
        state: sum(task.move.size_bytes for task in job.tasks if task.state is state)
        for state in Progress
    }
    reports = survey.reports.groups
    sent_bytes = sum(reports[group].sent_bytes for group in job.previous if group in reports)
    return {
        "id": job.id,
        "kind": job.kind,
        "author": job.author,
        "state": str(job.state),
        "started_at": job.started_at,
        "finished_at": job.finished_at or None,
        "error": job.error or None,
        "waiting": _wait_reasons(survey, job) if job.is_running else None,
        "moves_done": sum(task.state is Progress.FINISHED for task in job.tasks),
        "moves_total": len(job.tasks),
        "bytes_done": sizes[Progress.FINISHED] + min(sent_bytes, sizes[Progress.RUNNING]),
        "bytes_total": sum(sizes.values()),
        "moves": [
            describe_move(survey, task.move) | {"state": str(task.state)} for task in job.tasks
        ],
    }


def describe_status(survey: Survey, cluster: ClusterState) -> Json:
    """Return the running or last job, the drains under way, and the nodes."""
    state = survey.store.state
    job = state.running
    scheduled = job.moves(Progress.SCHEDULED).values() if job else ()
    return {
        "state": "running" if state.running or state.leaving else "idle",
        "paused": state.is_paused,
        "maintenance": survey.configured.known.is_paused,
        "draining": [survey.membership.nodes.name_of(node) for node in state.leaving],
        "waiting": _wait_reasons(survey, job) if job else _obstacle(state.leaving, cluster),
        "job": state.job and describe_job(survey, state.job),
        "nodes": describe_nodes(survey, cluster, [move for moves in scheduled for move in moves]),
    }


def describe_regions(survey: Survey, cluster: ClusterState) -> Json:
    """Return the policy, whether the groups meet it, and each region's share of all groups."""
    policy, hosts, leaders = cluster.policy, cluster.hosts, survey.leaders()
    misplaced = 0
    for placement in cluster.needed():
        for actual in cluster.reports(placement):
            voters = tuple(actual.voters & hosts.keys()) if actual else placement.voters
            misplaced += not policy.is_met(replace(placement, voters=voters), hosts)
    groups = [*cluster.placements, ROWS_GROUP]
    copies = Counter(node for group in groups for node in survey.holders(group))
    leads = Counter(leaders.get(group) for group in groups)
    regions = []
    for name in sorted({host.region for host in members(hosts)}):
        nodes = [host for host in members(hosts) if host.region == name]
        regions.append(
            {
                "name": name or None,
                "zones": sorted({node.labels["zone"] for node in nodes if node.zone}),
                "nodes": [node.name for node in nodes],
                "up": sum(node.is_up for node in nodes),
                "copies": sum(copies[node.id] for node in nodes),
                "leaders": sum(leads[node.id] for node in nodes),
            }
        )
    return {
        "survive": str(policy.survive),
        "prefer": policy.prefer or None,
        "unmet": policy.obstacles(hosts),
        "misplaced": misplaced,
        "regions": regions,
    }


def _wait_reasons(survey: Survey, job: Job) -> str | None:
    """Return what the first groups of a running job wait for, if anything."""
    leaders, hosts = survey.leaders(), survey.hosts()

    def state_of(node: int) -> str:
        name = survey.membership.nodes.name_of(node)
        return f"{name} to copy its rows" if hosts[node].is_up else f"{name}, which is not up"

    reasons = []
    for group in job.previous:
        placement, reported = survey.store.placements[group], survey.reports.groups.get(group)
        wanted = TargetMembers(frozenset(placement.voters), frozenset(placement.learners))
        if group not in leaders or reported is None:
            reasons.append(f"group {group} waits for a leader")
        elif nodes := awaited(wanted, reported.actual):
            reasons.append(f"group {group} waits for {' and '.join(map(state_of, sorted(nodes)))}")
        elif step := next_step(wanted, reported.actual):
            action = _ACTIONS[step[0]].format(survey.membership.nodes.name_of(step[1]))
            reasons.append(f"group {group} waits for its leader to {action}")
    if not job.previous:
        targets = {task.move.target for task in job.tasks if task.state is Progress.SCHEDULED}
        reasons = [
            f"a move waits for {state_of(target)}" for target in sorted(targets & survey.excused())
        ]
    return "; ".join(reasons[:_REASONS_MAX]) or None


def _obstacle(leaving: Iterable[int], cluster: ClusterState) -> str | None:
    """Return why a drain that was accepted cannot go on now, if so."""
    for node in cluster.hosts.keys() & leaving:
        try:
            check_drain(node, cluster.hosts, cluster.needed(), cluster.policy)
        except CannotLeave as error:
            return error.message
    return None
