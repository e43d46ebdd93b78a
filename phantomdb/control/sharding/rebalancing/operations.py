"""Operators' requests: start and stop jobs, move a copy, drain and remove nodes, set the policy.

Any node takes them. Each is checked and then written as one conditional entry of the system group,
whose leader carries it out. So a request outlives its client, and two requests that are each safe
cannot combine into an unsafe one.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace

import trio

from phantomdb.base.errors import Conflict, Refused, UsageError
from phantomdb.base.retries import retrying
from phantomdb.control.catalog.keys import DECISIONS
from phantomdb.control.cluster.journal import Journal
from phantomdb.control.cluster.nodes import NodeEntry, NodeState
from phantomdb.control.sharding import jobs, safety
from phantomdb.control.sharding.jobs import ClusterState, Job, Progress, Rebalancing
from phantomdb.control.sharding.placement import has_quorum
from phantomdb.control.sharding.planner import Move, MoveKind, Rules
from phantomdb.control.sharding.policy import Policy, Survive
from phantomdb.control.sharding.rebalancing.controller import decision_of
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core.rows import RowWrite

#: Attempts at a request that conflicts with a running job's writes.
_TRIES = 50
#: The interval between checks of a wait.
_CHECK_S = 0.02
#: How long a job with fixed moves waits for the running one.
TURN_S = 30.0


class PolicyRefused(Refused):
    """The nodes cannot meet a placement policy."""


class Operations:
    """The requests of operators. All raise as `Node.write_rows` does, and `Refused`."""

    def __init__(self, survey: Survey) -> None:
        self.survey = survey
        self._store = survey.store

    async def _attempt[T](self, act: Callable[[Rebalancing, ClusterState], Awaitable[T]]) -> T:
        """Run `act` on the latest state, and again whenever its write conflicts."""
        with suppress(Conflict):
            async for attempt in retrying(Conflict, attempts=_TRIES, pause_s=0):
                cluster = await self.survey.look()
                with attempt:
                    return await act(self._store.state, cluster)
        raise Conflict("the placements keep changing", hint="Try again.")

    async def _begin(self, state: Rebalancing) -> Job:
        assert state.job is not None, "the job has started"
        await self.survey.commit(self._store.writes(state), decision_of(state.job))
        return state.job

    async def start(self, author: str, rules: Rules) -> Job | None:
        """Start a job and resume automatic ones. Returns `None` if nothing needs to move.

        A job that is running already takes over these rules, unless its moves are fixed.
        """

        async def act(state: Rebalancing, cluster: ClusterState) -> Job | None:
            pinned = frozenset() if rules.balances else state.pinned
            resumed = replace(state, is_paused=False, pinned=pinned)
            if job := state.running:
                if job.rules and rules.balances and job.rules != rules:
                    resumed = replace(resumed, job=replace(job, rules=rules, basis=""))
            elif moves := cluster.plan(rules):
                return await self._begin(jobs.begin(resumed, cluster, moves, rules, author))
            elif not has_quorum(self.survey.membership.nodes.live, cluster.hosts):
                message = "half of the nodes are unreachable, so nothing is moved"
                raise Refused(message, hint="Start them, or remove them.")
            if resumed != state:
                await self.survey.commit(self._store.writes(resumed))
            return resumed.running

        return await self._attempt(act)

    async def run(
        self, author: str, choose: Callable[[ClusterState], list[Move]], *, pins: bool = False
    ) -> list[Move]:
        """Carry out and return the moves that `choose` returns, after any running job.

        With `pins`, balancing by load then leaves their groups where they are.
        """

        async def act(state: Rebalancing, cluster: ClusterState) -> Job | None:
            if job := state.running:
                hint = "Wait with citus_rebalance_wait(), or cancel it with citus_rebalance_stop()."
                raise Refused(f"job {job.id} is moving shards", hint=hint)
            moves = choose(cluster)
            if pins:
                state = replace(state, pinned=state.pinned | {move.group for move in moves})
            return (
                await self._begin(jobs.begin(state, cluster, moves, None, author))
                if moves
                else None
            )

        await self._store.refresh()
        with trio.move_on_after(TURN_S):
            while self._store.state.running:
                await trio.sleep(_CHECK_S)
        job = await self._attempt(act)
        if job is None:
            return []
        await self.wait_for(job)
        return [task.move for task in job.tasks]

    async def wait_for(self, job: Job) -> None:
        """Return once a job has finished. Raises `Refused` if it ends otherwise."""
        while (last := self._store.state.job) and last.id == job.id and last.is_running:
            await trio.sleep(_CHECK_S)
        if last and last.id == job.id and last.state is not Progress.FINISHED:
            raise Refused(f"job {job.id} has ended as {last.state}", detail=last.error)

    async def stop(self, author: str) -> Job | None:
        """Cancel and return the running job, end all drains' waits, and pause automatic jobs."""

        async def act(state: Rebalancing, cluster: ClusterState) -> Job | None:
            job, restored = jobs.cancel(state.running, cluster) if state.running else (None, [])
            stopped = replace(state, job=job or state.job, is_paused=True, leaving={})
            what = f"job {job.id} is cancelled" if job else "automatic rebalancing is paused"
            why = f"{author} has asked for it"
            decision = {"kind": "rebalance", "subject": "cluster", "what": what, "why": why}
            if stopped != state:
                await self.survey.commit(self._store.writes(stopped, restored), decision)
            return job

        return await self._attempt(act)

    async def set_policy(self, author: str, survive: Survive | None, prefer: str | None) -> None:
        """Change the given parts of the policy, and start the moves. Raises `PolicyRefused`."""

        async def act(state: Rebalancing, cluster: ClusterState) -> None:
            # Only the changed part is checked, so that an unmet rule never blocks relaxing another.
            if obstacles := Policy(survive or Survive.NODE, prefer or "").obstacles(cluster.hosts):
                hint = "Nodes get their location from `phantomdb start --labels region=R,zone=Z`."
                if survive is Survive.TWO_NODES and not prefer:
                    hint = "Add nodes with `phantomdb start --join`."
                raise PolicyRefused(
                    f"the nodes cannot meet this: {'; '.join(obstacles)}", hint=hint
                )
            old = state.policy
            policy = Policy(survive or old.survive, old.prefer if prefer is None else prefer)
            state, rules = replace(state, policy=policy, balanced=frozenset()), Rules()
            cluster = replace(cluster, policy=policy)
            if job := state.running:
                state = replace(state, job=replace(job, rules=job.rules and rules, basis=""))
            elif moves := cluster.plan(rules):
                state = jobs.begin(state, cluster, moves, rules, author)
            what = f"survive {policy.survive}, prefer {policy.prefer or 'no region'}"
            why = f"{author} has asked for it"
            decision = {"kind": "policy", "subject": "cluster", "what": what, "why": why}
            await self.survey.commit(self._store.writes(state), decision)

        await self._attempt(act)

    def member(self, name: str) -> NodeEntry:
        """Return the member of that name. Raises `UsageError`."""
        nodes = self.survey.membership.nodes
        if entry := nodes.named(name):
            return entry
        names = ", ".join(listed.name for listed in nodes.live.values())
        raise UsageError(f"{name} is not a member", hint=f"The members are {names}.")

    async def drain(
        self, name: str, author: str, *, removes: bool, beside: Sequence[RowWrite] = ()
    ) -> list[str]:
        """Begin to empty a node, and to remove it then if `removes`. Returns warnings.

        The rows `beside` are written in the same entry.
        """

        async def act(state: Rebalancing, cluster: ClusterState) -> list[str]:
            node = self.member(name).id
            warnings = safety.check_drain(node, cluster.hosts, cluster.needed(), cluster.policy)
            leaving = {**state.leaving, node: removes or state.leaving.get(node, False)}
            what = f"{name} is to be {'removed' if removes else 'drained'}"
            await self._set_state(
                node, NodeState.DRAINING, replace(state, leaving=leaving), what, author, beside
            )
            return warnings

        return await self._attempt(act)

    async def undrain(self, name: str, author: str) -> None:
        """Let a draining node take copies again."""

        async def act(state: Rebalancing, _cluster: ClusterState) -> None:
            entry = self.member(name)
            if entry.state != NodeState.DRAINING:
                raise Refused(f"{name} is not draining")
            leaving = {
                node: is_removal for node, is_removal in state.leaving.items() if node != entry.id
            }
            balanced = (state.balanced or frozenset()) - {entry.id}
            state = replace(state, leaving=leaving, balanced=balanced)
            await self._set_state(
                entry.id, NodeState.UP, state, f"{name} takes copies again", author
            )

        await self._attempt(act)

    async def _set_state(
        self,
        node: int,
        new: NodeState,
        state: Rebalancing,
        what: str,
        author: str,
        beside: Sequence[RowWrite] = (),
    ) -> None:
        membership = self.survey.membership
        seen, rows = membership.nodes, [*self._store.writes(state), *beside]
        why = f"{author} has asked for it"
        decision = {"kind": "drain", "subject": seen.name_of(node), "what": what, "why": why}
        rows += await Journal(self.survey.node, DECISIONS).writes(decision)
        await membership.set_state(node, new, seen=seen, writes=rows)
        await self._store.refresh()

    async def wait_for_drain(self, node: int, *, removes: bool) -> None:
        """Return once a node is drained, or removed. Raises `Refused` if that was cancelled."""
        membership = self.survey.membership
        while node in self._store.state.leaving and node in membership.nodes.live:
            await trio.sleep(_CHECK_S)
        if node not in membership.nodes.live:
            return  # It may be this node, which can no longer read rows.
        cluster = await self.survey.look()
        holds = any(node in placement.nodes for placement in cluster.needed())
        if node in membership.nodes.live and (removes or holds):
            raise Refused(f"the drain of {membership.nodes.name_of(node)} was cancelled")

    async def check_loss(self, node: int) -> None:
        """Raise `Refused` unless the cluster can do without a node's copies at once."""
        cluster = await self.survey.look()
        safety.check_removal(node, cluster, cluster.needed(), self.survey.leaders())


def single_move(cluster: ClusterState, group: int, source: int, target: int) -> list[Move]:
    """Return the move of one copy between two members. Raises `Refused` if it cannot be done."""
    placement, old, new = cluster.placements[group], cluster.hosts[source], cluster.hosts[target]
    if source not in placement.nodes:
        raise UsageError(f"{old.name} has no copy of the shard", hint="See citus_shards.")
    if target in placement.nodes:
        raise UsageError(f"{new.name} has a copy of the shard already", hint="See citus_shards.")
    if not new.is_up:
        raise Refused(f"{new.name} cannot take a copy: it is {new.condition}")
    if not has_quorum(placement.voters, cluster.hosts):
        raise Refused("the shard cannot move: its group has no quorum")
    policy, nodes = cluster.policy, placement.nodes
    before, after = (
        policy.crowding(holders, cluster.hosts) for holders in (nodes, nodes - {source} | {target})
    )
    if not policy.ignores_location and after > before:
        message = f"the copy cannot move to {new.name}: the placement rules would move it back"
        raise Refused(
            message, hint="Choose a node in the same zone. See `phantomdb region status`."
        )
    reason = "it was asked for"
    moves = [Move(group, MoveKind.MOVE, source, target, reason, cluster.sizes.get(group, 0))]
    # The new copy takes the old one's place, so the leaders stay spread.
    is_leader = placement.leader == source and not placement.learners
    return moves + [Move(group, MoveKind.LEAD, source, target, reason)] * is_leader
