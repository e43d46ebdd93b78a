"""Starts and advances jobs, and completes drains. Acts only on the leader of the system group.

Every decision is a conditional write of the job's row, so a deposed leader changes nothing, and a
new one continues from the row. Repairs, missing copies and balancing for a new node start by
themselves, once the nodes' conditions have settled. So does the relief of a node that stays hot,
and the move of a home to its clients.
"""

import logging
from collections import Counter
from contextlib import suppress
from dataclasses import replace

import trio

from phantomdb.base.errors import Conflict
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.cluster.journal import Entry
from phantomdb.control.cluster.nodes import NodeState
from phantomdb.control.sharding import jobs
from phantomdb.control.sharding.following import follow, is_remote
from phantomdb.control.sharding.jobs import ClusterState, Job, Progress, Rebalancing
from phantomdb.control.sharding.placement import Condition, Hosts, has_quorum
from phantomdb.control.sharding.planner import Move, Rules
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.control.sharding.relief import HotNodes, relieve

logger = logging.getLogger("phantomdb.cluster.rebalancing.controller")

#: A job starts by itself once no node's condition has changed for this long, so that nodes which
#: are started together get one plan.
SETTLE_S = 3.0
#: The longest that further changes can postpone it.
SETTLE_S_MAX = 8.0
#: The author of a job that starts by itself.
AUTOMATIC = "automatic"


def decision_of(job: Job) -> Entry:
    """Return the decision row for the start or the end of a job."""
    if job.is_running:
        reasons = Counter(task.move.reason for task in job.tasks).most_common(3)
        what, why = (
            f"job {job.id} starts with {len(job.tasks)} moves",
            f"{job.author} has asked for it",
        )
        if job.author == AUTOMATIC:
            why = "; ".join(reason for reason, _ in reasons)
    else:
        done = sum(task.state is Progress.FINISHED for task in job.tasks)
        what, why = f"job {job.id} is {job.state}", job.error or f"{done} moves are done"
    return {"kind": job.kind, "subject": "cluster", "what": what, "why": why}


class Controller:
    """Takes the cluster's next decision about moves."""

    def __init__(self, survey: Survey) -> None:
        self._survey = survey
        #: The inputs of the last decision to start no job.
        self._declined: object = None
        #: The nodes' last conditions, and when they last changed and first changed.
        self._basis, self._changed_at, self._unsettled_at = "", 0.0, 0.0
        self._hot = HotNodes(survey.loads.balance_after_s)
        self._remote = HotNodes(survey.loads.balance_after_s)
        self._load_round = 0

    async def step(self) -> None:
        """Decide once, if this node leads. Raises as `Node.write_rows` does."""
        survey = self._survey
        # Every node notes the changes, so that a new leader does not start the wait again.
        is_settled = self._is_settled(survey.hosts())
        hot, remote = self._due_by_load()
        if survey.node.group(SYSTEM_GROUP).leader != survey.node.id:
            return
        state, is_in_maintenance = survey.store.state, survey.configured.known.is_paused
        list_version = survey.membership.nodes.version
        shards = survey.store.version, survey.store.end, survey.used
        inputs = self._basis, list_version, shards, is_in_maintenance
        may_start = (
            is_settled and inputs != self._declined and not (state.is_paused or is_in_maintenance)
        )
        if not (state.running or state.leaving or may_start):
            if (hot or remote) and is_settled and not (state.is_paused or is_in_maintenance):
                await self._move_by_load(hot, remote)
            return
        cluster = await survey.look()
        state = survey.store.state
        with suppress(Conflict):
            if await self._complete_drain(state, cluster):
                return
            if job := state.running:
                await self._advance(state, job, cluster)
            elif not await self._start(state, cluster, may_balance=may_start) and may_start:
                self._declined = inputs

    def _due_by_load(self) -> tuple[set[int], set[int]]:
        """Return the nodes that stay hot and the homes that stay remote, once for each round."""
        survey = self._survey
        now = trio.current_time()
        if survey.store.state.running:
            # The loads are about to change, so the wait starts again.
            return self._hot.observe((), now), self._remote.observe((), now)
        if not survey.loads.balance_after_s or survey.loads.rounds == self._load_round:
            return set(), set()
        self._load_round = survey.loads.rounds
        remote = [
            home
            for home in survey.homes
            if (load := survey.loads.current(home)) and is_remote(load)
        ]
        return self._hot.observe(survey.hot_nodes(), now), self._remote.observe(remote, now)

    async def _move_by_load(self, hot: set[int], remote: set[int]) -> None:
        cluster = await self._survey.look()
        state = self._survey.store.state
        staying = state.pinned.union(*self._survey.damage().values())
        if state.running or state.is_paused:
            return
        if moves := follow(cluster, remote - staying) or relieve(cluster, hot, staying):
            with suppress(Conflict):
                await self._begin(state, cluster, moves, None)

    async def _begin(
        self, state: Rebalancing, cluster: ClusterState, moves: list[Move], rules: Rules | None
    ) -> None:
        state = jobs.begin(state, cluster, moves, rules, AUTOMATIC)
        assert state.job is not None, "begin() creates a job"
        await self._survey.commit(self._survey.store.writes(state), decision_of(state.job))
        logger.info("job_started %s", [state.job.id, state.job.kind, len(moves)])

    def _is_settled(self, hosts: Hosts) -> bool:
        now = trio.current_time()
        is_settled = now >= min(self._changed_at + SETTLE_S, self._unsettled_at + SETTLE_S_MAX)
        basis = " ".join(
            f"{host.id}:{host.condition}:{host.is_reachable}" for host in hosts.values()
        )
        if basis == self._basis:
            return is_settled
        self._basis, self._changed_at = basis, now
        self._unsettled_at = now if is_settled else self._unsettled_at
        return False

    async def _complete_drain(self, state: Rebalancing, cluster: ClusterState) -> bool:
        """End the drain of one node that is empty, and remove it if that was asked for."""
        survey = self._survey
        nodes = survey.membership.nodes
        for node, removes in state.leaving.items():
            if state.running or (node in nodes.live and not jobs.is_empty(node, cluster)):
                continue
            leaving = {
                other: is_removal for other, is_removal in state.leaving.items() if other != node
            }
            rows = survey.store.writes(replace(state, leaving=leaving))
            if removes and node in nodes.live:
                await survey.membership.set_state(node, NodeState.REMOVED, seen=nodes, writes=rows)
                await survey.store.refresh()
            else:
                await survey.commit(rows)
            return True
        return False

    async def _advance(self, state: Rebalancing, job: Job, cluster: ClusterState) -> None:
        new, placements = jobs.advance(job, cluster)
        if new == job:
            return
        state = replace(state, job=new)
        if not new.is_running:
            logger.info("job_ended %s", [new.id, new.kind, str(new.state)])
            has_balanced_all = (
                new.rules is not None and new.rules.balances and new.rules.groups is None
            )
            state = self._noting_balance(state, cluster, is_balanced=has_balanced_all)
        rows = self._survey.store.writes(state, placements)
        await self._survey.commit(rows, None if new.is_running else decision_of(new))

    async def _start(self, state: Rebalancing, cluster: ClusterState, *, may_balance: bool) -> bool:
        """Start a job if there is anything to do. Returns whether a row was written."""
        hosts = cluster.hosts
        if not (may_balance or state.leaving) or (state.is_paused and not state.leaving):
            return False
        up = {host.id for host in hosts.values() if host.is_up}
        balances = may_balance and not state.is_paused and not up <= self._balanced(state)
        rules = Rules(balances=balances)
        if moves := cluster.plan(rules):
            await self._begin(state, cluster, moves, rules)
            return True
        if balances and has_quorum(self._survey.membership.nodes.live, hosts):
            state = self._noting_balance(state, cluster, is_balanced=True)
            await self._survey.commit(self._survey.store.writes(state))
            return True
        return False

    def _balanced(self, state: Rebalancing) -> frozenset[int]:
        return frozenset(self._survey.node.founders) if state.balanced is None else state.balanced

    def _noting_balance(
        self, state: Rebalancing, cluster: ClusterState, *, is_balanced: bool
    ) -> Rebalancing:
        """Record which nodes have their share. One that lost its copies gets them back later."""
        up = frozenset(host.id for host in cluster.hosts.values() if host.is_up)
        absent = {
            host.id for host in cluster.hosts.values() if host.condition is Condition.UNAVAILABLE
        }
        return replace(state, balanced=up if is_balanced else self._balanced(state) & (up | absent))
