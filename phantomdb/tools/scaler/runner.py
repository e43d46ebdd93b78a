"""Carries out the action in the cluster's plan with a provider.

The cluster records each stage of an action, and every call of a provider is safe to repeat. So this
program keeps no state that matters, and may be killed at any point. A machine is released only
once the cluster reports that its node has been drained and removed.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import NoReturn

import msgspec

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.base.retries import UNAVAILABLE
from phantomdb.base.world import Clock
from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.client.transport import NotANode
from phantomdb.tools.processes import Deadline
from phantomdb.tools.scaler.provider import Members, Provider, ProviderFailed

#: The interval between requests for the plan.
POLL_S = 1.0
#: How long new machines may take to join by default.
JOIN_S = 600.0
#: The interval between attempts at a shrink that has no victim, or whose victim cannot leave.
RETRY_S = 10.0
_PLAN, _ACTION = "/v1/scale/plan", "/v1/scale/action"


class _Member(msgspec.Struct):
    name: str
    peer: str
    #: `joining`, `up` or `draining`.
    membership: str


class _Policy(msgspec.Struct):
    name: str
    #: Why it is paused, if it is.
    paused: str | None


class _Action(msgspec.Struct, rename={"before": "from", "after": "to"}):
    """A change from `before` to `after` nodes."""

    id: int
    policy: str
    before: int
    after: int
    why: str
    state: str
    #: The node that leaves.
    victim: str | None
    error: str | None


class _ScalePlan(msgspec.Struct):
    cluster: str
    nodes: int
    members: list[_Member]
    policies: list[_Policy]
    action: _Action | None


class Runner:
    """One provider at work for one cluster."""

    def __init__(
        self,
        admin: Admin,
        provider: Provider,
        clock: Clock,
        say: Callable[[str], None],
        *,
        join_s: float = JOIN_S,
    ) -> None:
        self._provider = provider
        self._clock = clock
        self._say = say
        self._join_s = join_s
        #: The given address comes first. The other members take over if it fails or is removed.
        self._given = self._admin = admin
        self._others: list[Admin] = []
        self._members: Members | None = None
        #: The id and stage of the action that is waiting, and the end of that wait.
        self._wait: tuple[tuple[int, str], Deadline] | None = None
        #: The last line on each topic, so that none is repeated.
        self._announced: dict[str, str] = {}

    def run(self, sleep: Callable[[float], None]) -> NoReturn:
        """Work until interrupted. Raises only at the start, for a wrong login or address."""
        while True:
            try:
                self.step()
                self._announce("trouble", "")
            except PhantomError as error:
                may_pass = error.sqlstate in UNAVAILABLE
                if self._members is None and (isinstance(error, NotANode) or not may_pass):
                    raise
                self._announce("trouble", f"Waiting: {error.message}")
                self._try_next_node()
            sleep(POLL_S)

    def step(self) -> None:
        """Read the plan, and take its action one stage further. Raises as `Admin.ask` does."""
        plan = self._admin.decode(_PLAN, self._admin.ask("GET", _PLAN), _ScalePlan)
        members = self._note_members(plan)
        for policy in plan.policies:
            name, why = policy.name, policy.paused
            text = f"Policy {name} is paused: {why}. Run `phantomdb scale policy resume {name}`."
            self._announce(f"policy {name}", text if why else "")
        action = plan.action
        if action is None:
            self._announce("stage", "")
            self._announce("action", f"Nodes in the cluster: {plan.nodes}.")
            return
        if action.error:
            return
        change = f"from {action.before} to {action.after} nodes"
        self._announce("action", f"Policy {action.policy} scales {change}: {action.why}.")
        try:
            self._advance(action, plan, members)
        except ProviderFailed as error:
            self._say(f"The provider has failed: {error.message}")
            self._report(action, "failed", message=error.message)

    def _advance(self, action: _Action, plan: _ScalePlan, members: Members) -> None:
        up = [member.name for member in plan.members if member.membership == "up"]
        match action.state:
            case "decided" if action.after > action.before:
                self._report(action, "begun")
            case "decided":
                self._begin_shrink(action, up, members)
            case "growing":
                self._grow(action, plan, members)
            case "draining":
                self._announce("stage", f"Draining {action.victim}.")
            case "removed" if action.victim in members.peers:
                raise ProviderFailed(f"a new node is named {action.victim}; run `scale cancel`")
            case "removed" if action.victim:
                self._provider.release(action.victim, members)
                self._say(f"Released {action.victim}.")
                self._report(action, "released")

    def _begin_shrink(self, action: _Action, up: list[str], members: Members) -> None:
        if (wait := self._wait_of(action)) and wait.left_s:
            return
        victim = self._provider.victim(up, members)
        why = "the provider cannot release any of the nodes"
        if victim is not None and victim not in up:
            raise ProviderFailed(f"its victim {victim[:100]!r} is not one of {', '.join(up)}")
        if victim is not None:
            try:
                self._report(action, "begun", victim=victim)
            except Refused as refusal:
                why = refusal.message
            else:
                return
        self._announce("stage", f"Waiting: {why}.")
        self._report(action, "waiting", message=why)
        self._begin_wait(action, RETRY_S)

    def _grow(self, action: _Action, plan: _ScalePlan, members: Members) -> None:
        if wait := self._wait_of(action):
            if not wait.left_s:
                have = f"{plan.nodes} of {action.after} nodes"
                raise ProviderFailed(f"the cluster has only {have} after {self._join_s:g} s")
            return
        # An absolute count, since an earlier run may have added some of the machines.
        own = set(self._provider.nodes(members))
        foreign = [member for member in plan.members if member.name not in own]
        drained = {member.name for member in plan.members if member.membership == "draining"}
        count = (
            action.after
            - sum(member.name not in drained for member in foreign)
            + len(own & drained)
        )
        self._say(f"Asking the provider for machines, {count} in all.")
        self._provider.grow(count, members)
        self._begin_wait(action, self._join_s)

    def _wait_of(self, action: _Action) -> Deadline | None:
        is_current = self._wait and self._wait[0] == (action.id, action.state)
        return self._wait[1] if self._wait and is_current else None

    def _begin_wait(self, action: _Action, seconds: float) -> None:
        self._wait = (action.id, action.state), Deadline(self._clock, seconds)

    def _report(self, action: _Action, event: str, **fields: str) -> None:
        self._admin.ask("POST", _ACTION, {"id": action.id, "event": event, **fields})

    def _note_members(self, plan: _ScalePlan) -> Members:
        """Return the plan's members, and learn their admin addresses if they have changed."""
        members = Members(plan.cluster, {member.name: member.peer for member in plan.members})
        known = self._members
        if known and known.cluster != members.cluster:
            raise NotANode(f"{self._admin.address} now belongs to another cluster")
        if known != members or len(self._others) != len(members.peers):
            cluster = view.read(self._admin.ask("GET", "/cluster").encode(), self._admin.address)
            self._others = [
                replace(self._given, address=member.admin)
                for member in cluster.members
                if member.api_url
            ]
        self._members = members
        if known is None:
            try:
                self._provider.restore(members)
            except ProviderFailed as error:
                self._say(f"The provider has failed: {error.message}")
        return members

    def _try_next_node(self) -> None:
        admins = [self._given, *(other for other in self._others if other != self._given)]
        at = 0
        with suppress(ValueError):
            at = admins.index(self._admin) + 1
        self._admin = admins[at % len(admins)]

    def _announce(self, topic: str, text: str) -> None:
        if text and self._announced.get(topic) != text:
            self._say(text)
        self._announced[topic] = text
