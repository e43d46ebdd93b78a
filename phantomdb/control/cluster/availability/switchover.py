"""Moves the primary to another member: on request, on schedule, or because of `nofailover`.

Any node can coordinate a switchover. It records the reason, then asks the leaders of groups 1
and 2 to transfer until the target leads both, so that the primary serves local tables without an
extra hop. Shard groups stay where they are. If the coordinator dies, every group still has a leader
and nothing needs cleaning up.
"""

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime

import trio

from phantomdb.base.errors import NoLeader, Refused, UnknownOutcome
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.control.catalog.keys import DECISIONS
from phantomdb.control.cluster.availability.candidates import Choice, choose
from phantomdb.control.cluster.availability.configuration import CachedConfiguration
from phantomdb.control.cluster.availability.roster import MemberView, Roster
from phantomdb.control.cluster.journal import Journal
from phantomdb.core import Node, messages
from phantomdb.core.messages import HandOver

#: The interval between repeated transfer requests.
ASK_AGAIN_S = 0.02
#: The time limit of a switchover, in lease promises. One attempt blocks writes for at most one.
PATIENCE_SUPPORTS = 3
#: How long a group's open transactions may take to end before it is transferred.
PAUSE_S = 0.25
#: The most transfer requests that can be queued. Dropped ones are sent again.
_REQUESTS_MAX = 64


class NoSwitchover(Refused):
    """The request does not match the cluster's state, or no member can take over."""


@dataclass(frozen=True, slots=True)
class Switchover:
    """A switchover that is currently possible."""

    former: MemberView
    term: int
    candidate: MemberView
    rejected: Mapping[str, str]


class Switcher:
    """Plans and runs switchovers, and handles other nodes' transfer requests."""

    def __init__(self, node: Node, roster: Roster, configured: CachedConfiguration) -> None:
        self._node = node
        self._roster = roster
        self._configured = configured
        self._decisions = Journal(node, DECISIONS)
        self._send, self._requests = trio.open_memory_channel[HandOver](_REQUESTS_MAX)

    def plan(self, *, leader: str, candidate: str) -> Switchover:
        """Plan a switchover. An empty name matches any. Raises `NoSwitchover` or `NoLeader`."""
        system = self._node.group(SYSTEM_GROUP)
        if not system.leader:
            hint = "An election needs a majority of the nodes. Start the missing ones."
            raise NoLeader("the cluster has no leader", hint=hint)
        former = self._roster.member(system.leader)
        if leader not in ("", former.name):
            raise NoSwitchover("leader name does not match", hint=f"{former.name} leads.")
        if candidate == former.name:
            raise NoSwitchover(f"{candidate} is the leader already")
        choice = self._choose(former.node, candidate)
        if choice.chosen is not None:
            return Switchover(former, system.term, choice.chosen, choice.rejected)
        if candidate:
            why = choice.rejected.get(candidate, "it is not a member")
            raise NoSwitchover(f"{candidate} cannot take over: {why}")
        hint = " ".join(f"{name}: {why}." for name, why in choice.rejected.items())
        raise NoSwitchover("no member can take over", hint=hint)

    def _choose(self, former: int, wanted: str) -> Choice:
        lag_bytes_max = self._configured.known.lag_bytes_max
        return choose(self._roster.members(), former, wanted=wanted, lag_bytes_max=lag_bytes_max)

    def transfer_target(self) -> int:
        """Return the member that should get this node's groups, or 0 if any will do."""
        any_will_do = not any(
            member.is_nofailover or member.damaged_groups for member in self._roster.members()
        )
        chosen = None if any_will_do else self._choose(self._node.id, "").chosen
        return chosen.node if chosen else 0

    async def switch_over(self, plan: Switchover, why: str) -> None:
        """Return once the target leads groups 1 and 2. If cancelled, it may lead either.

        Raises `NoSwitchover` if another member is elected first, `UnknownOutcome` on a timeout, and
        any error of `Journal.append`.
        """
        node, target = self._node, plan.candidate
        await self._decisions.append(
            {
                "kind": "switchover",
                "subject": target.name,
                "what": f"{plan.former.name} is to hand over to {target.name}",
                "why": why,
                "term": plan.term,
                "rejected": plan.rejected,
            }
        )
        with trio.move_on_after(PATIENCE_SUPPORTS * node.stats()["support_ms"] / 1_000):
            while remaining := [
                group
                for group in node.status()
                if group.id <= ROWS_GROUP and group.leader != target.node
            ]:
                self._check_no_rival(plan)
                for group in remaining:
                    request = HandOver(group.id, group.term, target.node)
                    if group.leader == node.id:
                        self.heard(request)
                    elif group.leader:
                        node.send_control(group.leader, messages.encode(request))
                await trio.sleep(ASK_AGAIN_S)
            await node.barrier(SYSTEM_GROUP)
            return
        hint = "`phantomdb ha list` shows the current primary."
        raise UnknownOutcome(f"{target.name} has not taken over in time, and still may", hint=hint)

    def _check_no_rival(self, plan: Switchover) -> None:
        """Give up if a later term has another primary. Otherwise two switchovers could loop."""
        system = self._node.group(SYSTEM_GROUP)
        if system.term != plan.term and system.leader not in (0, plan.candidate.node):
            rival = self._roster.member(system.leader)
            raise NoSwitchover(f"{rival.name} has become the leader meanwhile")

    def heard(self, request: HandOver) -> None:
        """Queue a request to transfer a group's leadership."""
        with contextlib.suppress(trio.WouldBlock):
            self._send.send_nowait(request)

    async def run(self) -> None:
        """Handle queued transfer requests until cancelled."""
        async for request in self._requests:
            terms = {group.id: group.term for group in self._node.status()}
            if terms.get(request.group) == request.term and request.target in self._node.members:
                await self._node.leave(request.group, request.target, pause_s=PAUSE_S)

    async def look(self) -> None:
        """Run a switchover that is due by schedule or by `nofailover`. Raises `PhantomError`."""
        configuration, own = self._configured.known, self._roster.own
        led = [group for group in self._node.led() if group <= ROWS_GROUP]
        if configuration.is_paused or self._roster.is_stopping():
            return
        if SYSTEM_GROUP in led and self._is_due(configuration.scheduled):
            await self._run_scheduled()
        elif led and own.is_nofailover and (target := self.transfer_target()):
            if SYSTEM_GROUP in led:
                plan = self.plan(leader=own.name, candidate="")
                await self.switch_over(plan, f"{own.name} is tagged nofailover")
            else:
                await self._node.leave(led[0], target, pause_s=PAUSE_S)

    def _is_due(self, scheduled: Mapping[str, str]) -> bool:
        return bool(scheduled) and datetime.fromisoformat(scheduled["at"]) <= self._node.now()

    async def _run_scheduled(self) -> None:
        """Unschedule the due switchover before running it, so that it runs at most once."""
        configuration, version = await self._configured.read()
        due = configuration.scheduled
        if configuration.is_paused or not self._is_due(due):
            return
        unschedule = replace(configuration, scheduled={}).write(version)
        try:
            plan = self.plan(leader=due["from"], candidate=due.get("to", ""))
        except NoSwitchover as error:
            what = f"the switchover of {due['at']} was cancelled"
            entry = {"kind": "schedule", "subject": due["from"], "what": what, "why": error.message}
            await self._decisions.append(entry, [unschedule])
        else:
            await self._node.write_rows(SYSTEM_GROUP, [unschedule])
            await self.switch_over(plan, f"it was scheduled for {due['at']}")
