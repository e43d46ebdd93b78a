"""Starts, advances and cancels the job that moves copies. Pure.

A cluster runs one job at a time. To start a group's moves is to write its new wanted placement,
together with the job. They are done once the group's leader reports that placement. When nodes
come or go, the moves that have not started are planned again.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.consensus.members import Actual
from phantomdb.control.sharding.load import Load
from phantomdb.control.sharding.placement import Condition, Hosts, Placement, has_quorum
from phantomdb.control.sharding.planner import Move, Rules, apply, plan
from phantomdb.control.sharding.policy import DEFAULT_POLICY, Policy

#: How many copies a node receives at once.
INCOMING_MAX = 2
#: How many groups change at once.
RUNNING_MAX = 16


class Progress(StrEnum):
    """The state of a job or of one move. The words are Citus's."""

    SCHEDULED = "scheduled"
    RUNNING = "running"
    FINISHED = "finished"
    CANCELLED = "cancelled"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Task:
    """A move of a job."""

    move: Move
    state: Progress = Progress.SCHEDULED


@dataclass(frozen=True, slots=True)
class Job:
    """A set of moves. `kind` is `rebalance`, `repair`, `drain` or `move`; times are ISO 8601."""

    id: int
    kind: str
    author: str
    started_at: str
    tasks: tuple[Task, ...]
    #: The rules for planning again; `None` if the moves are fixed.
    rules: Rules | None
    #: The `ClusterState.basis` of the scheduled moves.
    basis: str = ""
    #: The former placements of the running groups, which a cancellation restores.
    previous: Mapping[int, Placement] = field(default_factory=dict)
    state: Progress = Progress.RUNNING
    finished_at: str = ""
    error: str = ""

    @property
    def is_running(self) -> bool:
        """Whether it has not ended."""
        return self.state is Progress.RUNNING

    def moves(self, state: Progress) -> dict[int, list[Move]]:
        """Return the moves in one state, by group."""
        by_group: dict[int, list[Move]] = {}
        for task in self.tasks:
            if task.state is state:
                by_group.setdefault(task.move.group, []).append(task.move)
        return by_group

    def marked(self, groups: Sequence[int], old: Progress, new: Progress) -> Job:
        """Return the job with the moves of `groups` changed from one state to another."""
        chosen = set(groups)
        tasks = (
            Task(task.move, new) if task.state is old and task.move.group in chosen else task
            for task in self.tasks
        )
        ended = chosen if old is Progress.RUNNING else set()
        previous = {
            group: placement for group, placement in self.previous.items() if group not in ended
        }
        return replace(self, tasks=tuple(tasks), previous=previous)


@dataclass(frozen=True, slots=True)
class Rebalancing:
    """The cluster's one row about moves. Every change of a placement rewrites it."""

    #: The running job, or else the last one.
    job: Job | None = None
    #: Whether jobs do not start by themselves.
    is_paused: bool = False
    #: The nodes that the last balancing included; `None` is the founders. Balancing starts by
    #: itself only for other nodes, so it does not undo an operator's moves.
    balanced: frozenset[int] | None = None
    #: The nodes whose drains are under way, each with whether it is then removed.
    leaving: Mapping[int, bool] = field(default_factory=dict)
    policy: Policy = DEFAULT_POLICY
    #: The groups that an operator has moved since the last `rebalance start`. Balancing by load
    #: moves none of them.
    pinned: frozenset[int] = frozenset()

    @property
    def running(self) -> Job | None:
        """The running job, if there is one."""
        return self.job if self.job and self.job.is_running else None


@dataclass(frozen=True, slots=True)
class ClusterState:
    """What one node knows about the nodes and groups at time `now`."""

    now: str
    hosts: Hosts
    placements: Mapping[int, Placement]
    #: The last report of each group.
    actual: Mapping[int, Actual]
    #: The bytes in each group that some table uses.
    sizes: Mapping[int, int]
    #: The unavailable nodes that may only be restarting. A running job waits for them.
    excused: frozenset[int] = frozenset()
    policy: Policy = DEFAULT_POLICY
    #: The last known load of each group.
    loads: Mapping[int, Load] = field(default_factory=dict)

    @property
    def basis(self) -> str:
        """The nodes' conditions. While they stay the same, a plan stays valid."""
        return basis(self.hosts, self.excused)

    def plan(self, rules: Rules) -> list[Move]:
        """Return the moves from the wanted placements."""
        placements = list(self.placements.values())
        return plan(self.hosts, placements, self.sizes, rules, self.policy, loads=self.loads)

    def needed(self) -> list[Placement]:
        """Return the placements, except for groups that no table uses and that have no quorum."""
        return [
            placement
            for placement in self.placements.values()
            if not placement.is_shard
            or placement.group in self.sizes
            or has_quorum(placement.voters, self.hosts)
        ]

    def reports(self, placement: Placement) -> list[Actual | None]:
        """Return the reports of the groups that a placement governs."""
        groups = [placement.group] if placement.is_shard else [placement.group, ROWS_GROUP]
        return [self.actual.get(group) for group in groups]

    def can_elect(self, placement: Placement, *, without: int = 0) -> bool:
        """Whether a majority of the reported voters is reachable, not counting one node.

        They differ from the wanted voters during a move, and while a stand-in votes.
        """
        reachable = {host.id for host in self.hosts.values() if host.is_reachable} - {without}
        voters = [
            actual.voters if actual else set(placement.voters) for actual in self.reports(placement)
        ]
        return all(2 * len(voter_set & reachable) > len(voter_set) for voter_set in voters)


def basis(hosts: Hosts, excused: frozenset[int]) -> str:
    """Describe the nodes' conditions, counting the `excused` ones as up."""
    return " ".join(f"{n}:{Condition.UP if n in excused else hosts[n].condition}" for n in hosts)


def advance(job: Job, cluster: ClusterState) -> tuple[Job, list[Placement]]:
    """Return the job's next state, and the placements to write with it."""
    running = job.moves(Progress.RUNNING)
    done = [group for group, moves in running.items() if _is_done(group, moves, cluster)]
    job = job.marked(done, Progress.RUNNING, Progress.FINISHED)
    for group, moves in job.moves(Progress.RUNNING).items():
        if obstacle := _obstacle(job.previous[group], moves, cluster):
            failed = job.marked([group], Progress.RUNNING, Progress.FAILED)
            error = f"group {group} was not moved: {obstacle}"
            return replace(failed, basis="", error=error), [job.previous[group]]
    is_idle = not job.previous and not job.moves(Progress.SCHEDULED)
    if job.rules is None:
        job = _without_impossible(job, cluster)
    elif is_idle or job.basis != cluster.basis:
        kept = [task for task in job.tasks if task.state is not Progress.SCHEDULED]
        planned = map(Task, cluster.plan(replace(job.rules, is_under_way=True)))
        job = replace(job, tasks=(*kept, *planned), basis=cluster.basis)
    if not job.previous and not job.moves(Progress.SCHEDULED):
        state = Progress.FAILED if job.error and job.rules is None else Progress.FINISHED
        return replace(job, state=state, finished_at=cluster.now), []
    return _start_next(job, cluster)


def cancel(job: Job, cluster: ClusterState) -> tuple[Job, list[Placement]]:
    """Return the cancelled job, and the placements to restore.

    A group whose new copy votes already is left to finish, since its old copy may be gone.
    """
    past_cancelling = [
        group
        for group, old in job.previous.items()
        if any(actual and actual.voters != set(old.voters) for actual in cluster.reports(old))
    ]
    job = job.marked(past_cancelling, Progress.RUNNING, Progress.FINISHED)
    restored = list(job.previous.values())
    groups = [task.move.group for task in job.tasks]
    for state in (Progress.RUNNING, Progress.SCHEDULED):
        job = job.marked(groups, state, Progress.CANCELLED)
    return replace(job, state=Progress.CANCELLED, finished_at=cluster.now), restored


def _is_done(group: int, moves: Sequence[Move], cluster: ClusterState) -> bool:
    wanted = cluster.placements[group]
    new_learners = {move.target for move in moves if move.copies_data} & set(wanted.learners)
    leader = cluster.hosts[wanted.leader]
    for actual in cluster.reports(wanted):
        if actual is None or actual.voters != set(wanted.voters) or new_learners - actual.ready:
            return False
        awaits_leader = leader.can_lead and actual.leader != leader.id
        if wanted.is_shard and (actual.nodes != wanted.nodes or awaits_leader):
            return False
    return True


def _obstacle(old: Placement, moves: Sequence[Move], cluster: ClusterState) -> str:
    """Return why a group's moves cannot end, or "" if they still may."""
    hosts, excused = cluster.hosts, cluster.excused
    for host in (hosts[move.target] for move in moves if move.copies_data):
        if not host.is_up and host.id not in excused:
            return f"{host.name} is {host.condition}"
    reported = cluster.actual.get(old.group)
    voters = reported.voters & hosts.keys() if reported else old.voters
    if 2 * sum(hosts[node].is_reachable or node in excused for node in voters) <= len(voters):
        return "it has no quorum"
    return ""


def _without_impossible(job: Job, cluster: ClusterState) -> Job:
    for group, moves in job.moves(Progress.SCHEDULED).items():
        if obstacle := _obstacle(cluster.placements[group], moves, cluster):
            job = job.marked([group], Progress.SCHEDULED, Progress.FAILED)
            job = replace(job, error=f"group {group} was not moved: {obstacle}")
    return job


def _start_next(job: Job, cluster: ClusterState) -> tuple[Job, list[Placement]]:
    running = job.moves(Progress.RUNNING).values()
    incoming = Counter(move.target for moves in running for move in moves if move.copies_data)
    previous, placed = dict(job.previous), []
    for group, moves in job.moves(Progress.SCHEDULED).items():
        if len(previous) >= RUNNING_MAX:
            break
        targets = [move.target for move in moves if move.copies_data]
        if group in previous or any(incoming[node] >= INCOMING_MAX for node in targets):
            continue
        if cluster.excused.isdisjoint(targets):
            incoming.update(targets)
            previous[group] = cluster.placements[group]
            placed.append(apply(previous[group], moves))
    started = job.marked(
        [placement.group for placement in placed], Progress.SCHEDULED, Progress.RUNNING
    )
    return replace(started, previous=previous), placed


def begin(
    state: Rebalancing,
    cluster: ClusterState,
    moves: Sequence[Move],
    rules: Rules | None,
    author: str,
) -> Rebalancing:
    """Return the state with a new job. Its moves start at the next `advance`."""
    assert state.running is None, "a cluster runs one job at a time"
    sources = {cluster.hosts[move.source].condition for move in moves if move.source}
    if rules is None:
        kind = "move"
    elif rules.balances:
        kind = "repair" if Condition.LOST in sources else "rebalance"
    else:
        kind = "drain" if Condition.DRAINING in sources else "repair"
    number = state.job.id + 1 if state.job else 1
    job = Job(number, kind, author, cluster.now, tuple(map(Task, moves)), rules, cluster.basis)
    return replace(state, job=job)


def is_empty(node: int, cluster: ClusterState) -> bool:
    """Whether a node holds nothing that the cluster needs: no shard, and no vote."""
    for placement in cluster.needed():
        if node in placement.nodes:
            return False
        for actual in cluster.reports(placement):
            if actual is None or node in (actual.nodes if placement.is_shard else actual.voters):
                return False
    return True
