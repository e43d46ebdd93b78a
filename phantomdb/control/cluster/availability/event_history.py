"""Records cluster events as decision rows: new primaries, members' states and lost quorums.

The primary records its own election and changes in members' states. Every node records its own
periods without a leader. Rows queue in memory until they can be written; if the process dies first,
only the log has them. The rows are for operators, and no code depends on them.
"""

import logging
from collections import deque

import trio

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import DECISIONS, HISTORY
from phantomdb.control.cluster.availability.roster import Roster
from phantomdb.control.cluster.journal import Entry, Journal
from phantomdb.core import Node

logger = logging.getLogger("phantomdb.cluster.availability.event_history")

#: After this many lease promises without a leader, the quorum counts as lost.
QUORUM_SUPPORTS = 4
#: The most rows that can be queued.
_WAITING_MAX = 256
#: How many of the latest rows are searched for duplicates and causes.
_RECENT = 16
#: The explanation of each member state.
_STATE_REASONS = {
    "running": "it is serving, and its disk is healthy",
    "starting": "it was started",
    "stopping": "it was asked to stop",
    "stopped": "it was asked to stop",
    "unreachable": "its link broke: it has crashed, or is cut off",
    "silent": "it sends no reports: it is paused, or cut off",
    "stalled": "its disk is not responding",
    "degraded": "its disk is full",
    "damaged": "it has found corrupt data",
}


def why_elected(former: str, state: str, *, was_left: bool) -> str:
    """Explain an election from the former primary's state, and whether it stepped down."""
    if state not in ("running", "starting"):
        return f"{former} is {state}: {_STATE_REASONS.get(state, 'it reported this state')}"
    if was_left:
        return f"{former} stepped down, for example over a slow or full disk; its log says why"
    return f"{former} was silent until its lease expired: it was paused, or cut off"


class EventHistory:
    """Detects transitions and writes their decision rows."""

    def __init__(self, node: Node, roster: Roster) -> None:
        self._node = node
        self._roster = roster
        self._waiting: deque[Entry] = deque(maxlen=_WAITING_MAX)
        self._states: dict[str, str] = {}
        #: The members at the last check that found a leader.
        self._members = node.members
        #: The last leader that was known, its term, and when.
        self._leader, self._term, self._led_at = 0, 0, trio.current_time()
        self._is_quorum_lost = False
        #: The number of elections that followed a leadership transfer, as of the last check.
        self._transfers = 0

    def look(self) -> None:
        """Queue a row for each change since the last call."""
        if (system := self._node.find_group(SYSTEM_GROUP)) is None:
            return
        own, stats = self._roster.own, self._node.stats()

        # Record the loss and the return of the quorum.
        leaderless_s = trio.current_time() - self._led_at
        if not system.leader:
            has_timed_out = leaderless_s > QUORUM_SUPPORTS * stats["support_ms"] / 1_000
            if has_timed_out and self._leader and not self._is_quorum_lost:
                self._is_quorum_lost = True
                self._note(
                    "quorum",
                    own.name,
                    "has lost the quorum",
                    "no majority is available to elect a leader",
                )
            return
        if self._is_quorum_lost:
            why = f"there is a leader after {leaderless_s:.0f} s without one"
            self._note("quorum", own.name, "has a quorum again", why)

        # A new primary records why it was elected.
        transfers = stats["elections_by_handover"] + stats["elections_by_farewell"]
        if is_new := system.leader == own.node and system.term != self._term:
            why = "it has won the first election since its start"
            if self._leader == own.node:
                why = "it had lost its majority, and was elected again"
            elif self._leader:
                former = self._roster.member(self._leader)
                why = why_elected(former.name, former.state, was_left=transfers > self._transfers)
            self._note("primary", own.name, "is the primary", why)
        self._leader, self._term, self._led_at = system.leader, system.term, trio.current_time()
        self._is_quorum_lost, self._transfers = False, transfers

        # Every node tracks the members' states, but only the primary records their changes.
        self._note_membership(is_primary=system.leader == own.node)
        for member in self._roster.members():
            if member.state == "starting" or member.report is None:
                continue
            before = self._states.get(member.name, "running")
            self._states[member.name] = member.state
            # A new primary also records existing faults, because no primary could record the former
            # primary's failure.
            has_changed = member.state != before or (is_new and member.state != "running")
            if system.leader == own.node and has_changed:
                why = _STATE_REASONS.get(member.state, "it reported this state")
                self._note("member", member.name, f"is {member.state}", why)

    def _note_membership(self, *, is_primary: bool) -> None:
        before, now = self._members, self._node.members
        self._members = now
        for number in sorted(before.keys() - now.keys()):
            name, _ = before[number]
            self._states.pop(name, None)
            is_replaced = any(other == name for other, _ in now.values())
            if is_primary:
                why = "a new node has replaced it" if is_replaced else "an operator asked for it"
                self._note("member", name, "was removed", why)
        for number in sorted(now.keys() - before.keys()) if is_primary else ():
            name, address = now[number]
            self._note("member", name, "has joined", f"it was started at {address} with --join")

    def _note(self, kind: str, subject: str, what: str, why: str) -> None:
        logger.info("%s %s", subject, what, extra={"fields": {"event": kind}})
        self._waiting.append(
            {
                "time": self._node.now().isoformat(timespec="milliseconds"),
                "kind": kind,
                "subject": subject,
                "what": f"{subject} {what}",
                "why": why,
                "term": self._node.group(SYSTEM_GROUP).term,
                "position": sum(group.position for group in self._node.status()),
                "members": {member.name: member.state for member in self._roster.members()},
            }
        )

    async def write(self) -> None:
        """Write each queued row once. Raises `PhantomError`, leaving the rest queued."""
        decisions, history = Journal(self._node, DECISIONS), Journal(self._node, HISTORY)
        while self._waiting:
            entry = self._waiting[0]
            recent = await decisions.read(_RECENT)
            # The outcome of the last try may have been unknown.
            if not any(
                (recorded["time"], recorded["what"]) == (entry["time"], entry["what"])
                for recorded in recent
            ):
                is_primary = entry["kind"] == "primary"
                entry |= _switchover_reason(entry, recent) if is_primary else {}
                await decisions.append(entry, await history.writes(entry) if is_primary else ())
            self._waiting.popleft()


def _switchover_reason(elected: Entry, recent: list[Entry]) -> Entry:
    """Return the reason of the switchover that has led to an election, if one has."""
    term = elected["term"]
    assert isinstance(term, int), "an election entry has an integer term"
    for entry in reversed(recent):
        if (entry["kind"], entry["subject"], entry.get("term")) == (
            "switchover",
            elected["subject"],
            term - 1,
        ):
            return {"why": f"switchover: {entry['why']}"}
    return {}
