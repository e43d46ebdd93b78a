"""The requests of operators and of `phantomdb scale run`. Any node takes them.

Each is one conditional write of the row, with its decision and its audit row. A request about an
action names the action's id, so a late or repeated one cannot affect its successor.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.control.cluster.journal import Entry
from phantomdb.control.cluster.nodes import NodeState
from phantomdb.control.scaling import policies
from phantomdb.control.scaling.controller import Controller
from phantomdb.control.scaling.monitor import Monitor
from phantomdb.control.scaling.policies import Policy
from phantomdb.control.scaling.state import Action, Scaling, Stage
from phantomdb.control.scaling.store import ScalingStore, decision
from phantomdb.control.sharding.rebalancing.operations import Operations as Rebalancing
from phantomdb.core.rows import RowWrite


class NotFound(PhantomError):
    """There is no such policy or action."""


@dataclass(frozen=True, slots=True)
class Author:
    """The role behind a request, and the function that commits rows with its audit row."""

    role: str
    commit: Callable[[Sequence[RowWrite]], Awaitable[None]]

    @property
    def why(self) -> str:
        """The reason in a decision row."""
        return f"{self.role} has asked for it"


class Operations:
    """The requests. All raise as `Node.write_rows` does, `NotFound` and `Refused`."""

    def __init__(self, monitor: Monitor, rebalancing: Rebalancing) -> None:
        self.monitor = monitor
        self.store = ScalingStore(monitor.survey.node)
        self.controller = Controller(monitor, self.store)
        self._rebalancing = rebalancing

    async def _write(self, author: Author, new: Scaling, version: int, entry: Entry | None) -> None:
        await author.commit(await self.store.writes(new, version, entry))
        await self.store.read()

    async def set_policy(self, policy: Policy, author: Author) -> None:
        """Create or replace a policy, which also resumes it. Raises `UsageError`."""
        state, version = await self.store.read()
        policies.check(policy, state.policies.values())
        new = _resumed(replace(state, policies=state.policies | {policy.name: policy}), policy.name)
        what = (
            f"set to {policy.mode}, {policy.metric} at {policy.metric.describe(policy.target)} "
            f"on {policy.min_nodes} to {policy.max_nodes} nodes"
        )
        entry = decision(policy.name, what, author.why)
        await self._write(author, _without_unbegun_action(new), version, entry)

    async def drop_policy(self, name: str, author: Author) -> None:
        """Drop a policy. An action that a provider has begun goes on."""
        state, version = await self._read_policy(name)
        kept = {other: policy for other, policy in state.policies.items() if other != name}
        new = _without_unbegun_action(_resumed(replace(state, policies=kept), name))
        await self._write(author, new, version, decision(name, "dropped", author.why))

    async def resume(self, name: str, author: Author) -> None:
        """Let a paused policy decide again."""
        state, version = await self._read_policy(name)
        if (new := _resumed(state, name)) != state:
            await self._write(author, new, version, decision(name, "resumed", author.why))

    async def cancel(self, author: Author) -> Action:
        """Abandon and return the action, and pause its policy. Machines and drains are left."""
        state, version = await self.store.read()
        if (action := state.action) is None:
            raise NotFound("no change of size is under way")
        why = f"{author.role} has cancelled the decision to {action}"
        new = replace(state, action=None).with_pause(action.policy, why)
        await self._write(author, new, version, decision(action.policy, "paused", why))
        return action

    async def begin(self, action_id: int, victim: str, author: Author) -> None:
        """Begin an action. For a shrink, the victim's drain begins in the same entry."""
        state, version, action = await self._read_action(action_id, Stage.DECIDED)
        monitor = self.monitor
        await monitor.survey.store.refresh()
        await monitor.survey.membership.read()
        obstacle = monitor.obstacle() or ("" if action.is_growth else monitor.risk())
        if obstacle or monitor.nodes() != action.before:
            raise Refused(f"cannot {action} now: {obstacle or 'the size has changed'}")
        if action.is_growth:
            new = replace(state, action=replace(action, stage=Stage.GROWING, waiting=None))
            await self._write(author, new, version, None)
            return
        if (entry := self._rebalancing.member(victim)).state is not NodeState.UP:
            raise Refused(f"{victim} is {entry.state} already")
        begun = replace(action, stage=Stage.DRAINING, victim=victim, waiting=None)
        rows = await self.store.writes(replace(state, action=begun), version)
        await author.commit([])
        await self._rebalancing.drain(victim, f"policy {action.policy}", removes=True, beside=rows)

    async def postpone(self, action_id: int, why: str, author: Author) -> None:
        """Note why a provider cannot begin an action."""
        state, version, action = await self._read_action(action_id, Stage.DECIDED)
        if action.waiting != why:
            new = replace(state, action=replace(action, waiting=why))
            await self._write(
                author, new, version, decision(action.policy, f"waits to {action}", why)
            )

    async def finish(self, action_id: int, author: Author) -> None:
        """End a shrink whose machine is released."""
        state, version, action = await self._read_action(action_id, Stage.REMOVED)
        new = replace(state, action=None, ended_s=self.monitor.survey.node.now().timestamp())
        what = f"shrunk to {action.after} nodes, and released {action.victim}"
        await self._write(author, new, version, decision(action.policy, what, action.why))

    async def fail(self, action_id: int, error: str, author: Author) -> None:
        """Pause the policy of an action that a provider could not carry out."""
        stages = Stage.DECIDED, Stage.GROWING, Stage.REMOVED
        state, version, action = await self._read_action(action_id, *stages)
        # A removed node's machine still has to be released, whatever the load is by then.
        is_kept = action.stage is Stage.REMOVED and action.policy in state.policies
        new = replace(state, action=replace(action, error=error) if is_kept else None)
        entry = decision(action.policy, f"paused, as it could not {action}", error)
        await self._write(author, new.with_pause(action.policy, error), version, entry)

    async def _read_policy(self, name: str) -> tuple[Scaling, int]:
        state, version = await self.store.read()
        if name not in state.policies:
            names = ", ".join(state.policies) or "none"
            raise NotFound(f"there is no policy {name[:100]!r}; the policies are: {names}")
        return state, version

    async def _read_action(self, action_id: int, *stages: Stage) -> tuple[Scaling, int, Action]:
        state, version = await self.store.read()
        if state.action is None or state.action.id != action_id:
            raise NotFound(f"action {action_id} is not under way")
        if state.action.stage not in stages:
            raise Refused(f"action {action_id} is in the state {state.action.stage}")
        return state, version, state.action


def _resumed(state: Scaling, name: str) -> Scaling:
    if state.action and state.action.policy == name:
        state = replace(state, action=replace(state.action, error=None))
    return state.with_pause(name, None)


def _without_unbegun_action(state: Scaling) -> Scaling:
    """Withdraw an action that has not begun, since it rests on the former policies."""
    is_open = state.action is not None and state.action.stage is Stage.DECIDED
    return replace(state, action=None) if is_open else state
