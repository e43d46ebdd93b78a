"""Records the policies' decisions, and follows each action. Acts only on the system group's leader.

An action that no provider has begun is withdrawn once its reason is gone. A provider that starts
late therefore never acts on old load.
"""

import logging
import math
from contextlib import suppress
from dataclasses import replace
from datetime import datetime

import trio

from phantomdb.base.errors import Conflict
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import DECISIONS
from phantomdb.control.cluster.journal import Entry, Journal
from phantomdb.control.cluster.nodes import NodeState
from phantomdb.control.scaling.monitor import Monitor
from phantomdb.control.scaling.planner import Plan, Situation, decide
from phantomdb.control.scaling.policies import NODES_MIN, Mode
from phantomdb.control.scaling.state import Action, Scaling, Stage, describe_change
from phantomdb.control.scaling.store import ScalingStore, decision

logger = logging.getLogger("phantomdb.cluster.scaling.controller")

#: A decision stands at least this long, so that load near a high or low mark does not flood the
#: journal.
STANDS_S = 10.0

#: The next state, and the decision row that explains it.
type _Change = tuple[Scaling, Entry | None]


class Controller:
    """Takes the cluster's next decision about its size."""

    def __init__(self, monitor: Monitor, store: ScalingStore) -> None:
        self._monitor = monitor
        self._survey = monitor.survey
        self._store = store
        #: Each policy's last recorded recommendation, or `None` once it has lapsed, and its time.
        self._recommended: dict[str, tuple[str | None, float]] = {}

    async def plan(self, state: Scaling) -> Plan:
        """Return what the policies ask for now. Raises as `Node.read_rows` does."""
        monitor, action = self._monitor, state.action
        copies = await self._copies()
        obstacle = monitor.obstacle()
        if action and action.stage is Stage.REMOVED:
            obstacle = f"the machine of {action.victim} is not released yet"
        elif action and action.stage is not Stage.DECIDED:
            obstacle = obstacle or f"the provider is asked to {action}"
        rested_s = math.inf if state.ended_s is None else self._now_s() - state.ended_s
        situation = Situation(monitor.nodes(), obstacle, monitor.risk(), copies, rested_s)
        return decide(monitor.samples, list(state.policies.values()), situation)

    async def _copies(self) -> int:
        """Return the most copies that a shard in use should have."""
        placements = self._survey.store.placements.values()
        copies_by_group = {
            placement.group: placement.copies
            for placement in placements
            if placement.copies > NODES_MIN
        }
        sizes = await self._survey.node.shard_sizes() if copies_by_group else []
        return max(
            (copies_by_group.get(group, NODES_MIN) for _, group, _ in sizes), default=NODES_MIN
        )

    async def step(self) -> None:
        """Decide once, if this node leads. Raises as `Node.write_rows` does."""
        node, store = self._survey.node, self._store
        await store.follow()
        state, version = store.state, store.version
        if node.group(SYSTEM_GROUP).leader != node.id or not (state.policies or state.action):
            return
        plan = await self.plan(state)
        if state.action and state.action.stage is not Stage.DECIDED:
            change = await self._follow(state, state.action)
        else:
            change = self._revise(state, plan)
        with suppress(Conflict):
            if change:
                new, entry = change
                await store.commit(await store.writes(new, version, entry))
                if entry:
                    logger.info("%s: %s", entry["what"], entry["why"])
            await self._recommend(plan)

    def _revise(self, state: Scaling, plan: Plan) -> _Change | None:
        """Decide on an action, or replace or withdraw one that has not begun."""
        nodes, action = self._monitor.nodes(), state.action
        if action:
            age_s = self._now_s() - datetime.fromisoformat(action.time).timestamp()
            is_called_for = (plan.wanted - nodes) * (action.after - nodes) > 0
            if action.before != nodes or (not is_called_for and age_s >= STANDS_S):
                entry = decision(action.policy, f"no longer {action}", plan.why)
                return replace(state, action=None), entry
            stands_s = max(STANDS_S, state.policies[action.policy].cooldown_s)
            if plan.wanted == action.after or age_s < stands_s:
                return None
        if plan.policy is None:
            return None
        time = self._survey.node.now().isoformat(timespec="milliseconds")
        action = Action(state.actions + 1, plan.policy, nodes, plan.wanted, plan.why, time)
        entry = decision(plan.policy, str(action), plan.why)
        return replace(state, action=action, actions=action.id), entry

    async def _follow(self, state: Scaling, action: Action) -> _Change | None:
        """Note that an action's nodes are up, or that its victim is removed or stays."""
        ended = replace(state, action=None, ended_s=self._now_s())
        if action.stage is Stage.GROWING and (nodes := self._monitor.nodes()) >= action.after:
            return ended, decision(action.policy, f"grown to {nodes} nodes", action.why)
        if action.stage is not Stage.DRAINING:
            return None
        # The removal ends the drain in the same entry, so the drain must be read first.
        await self._survey.store.refresh()
        leaving = self._survey.store.state.leaving
        victim = (await self._survey.membership.read()).named(action.victim or "")
        if victim is None:
            return replace(state, action=replace(action, stage=Stage.REMOVED)), None
        if victim.state is NodeState.DRAINING and victim.id in leaving:
            return None
        why = f"the drain of {victim.name} was cancelled"
        return ended.with_pause(action.policy, why), decision(action.policy, "paused", why)

    async def _recommend(self, plan: Plan) -> None:
        """Record each new recommendation, at most once in its policy's cooldown."""
        nodes, now_s = self._monitor.nodes(), trio.current_time()
        advising = {
            advice.policy.name: advice
            for advice in plan.advice
            if advice.policy.mode is Mode.RECOMMEND
        }
        self._recommended = {
            n: recommendation for n, recommendation in self._recommended.items() if n in advising
        }
        for name, advice in advising.items():
            last, at_s = self._recommended.get(name, (None, -math.inf))
            change = describe_change(nodes, advice.wanted)
            if advice.wanted == nodes:
                self._recommended[name] = None, at_s
            elif change != last and now_s - at_s >= max(STANDS_S, advice.policy.cooldown_s):
                entry = decision(name, f"recommendation to {change}", advice.why)
                await Journal(self._survey.node, DECISIONS).append(entry)
                self._recommended[name] = change, now_s

    def _now_s(self) -> float:
        return self._survey.node.now().timestamp()
