"""Chooses the target of a switchover, as a pure function.

No choice can lose a write, because the core transfers leadership only to a member that has caught
up. A poor choice only delays writes while the target catches up.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from phantomdb.control.cluster.availability.roster import MemberView

#: A member with more lag than this has lost contact with its leaders.
LAG_MS_MAX = 5_000


@dataclass(frozen=True, slots=True)
class Choice:
    """The chosen member, if any, and the reason for rejecting each other member, by name."""

    chosen: MemberView | None
    rejected: dict[str, str]


@dataclass(frozen=True, slots=True)
class Candidate:
    """A member as a possible leader."""

    node: int
    #: The member is serving, is neither stopping nor tagged `nofailover`, and its disk responds and
    #: has space.
    is_eligible: bool
    #: Lag only delays a move to this member. Otherwise every burst of writes would move leaders.
    has_caught_up: bool
    #: Whether it is in the preferred region.
    is_preferred: bool = False


def choose(
    members: Sequence[MemberView], former: int, *, wanted: str, lag_bytes_max: int
) -> Choice:
    """Choose the eligible voter with the least lag. If `wanted` names one, only that counts."""
    others = [member for member in members if member.node != former]
    objections = {
        member.name: _objection(member, wanted, lag_bytes_max)
        if member.is_voter
        else "it does not vote"
        for member in others
    }
    eligible = [member for member in others if not objections[member.name]]
    chosen = min(eligible, key=lambda member: (member.lag, member.node), default=None)
    rest = [member.name for member in others if member is not chosen]
    return Choice(
        chosen,
        {name: objections[name] or "it has no less lag than the chosen member" for name in rest},
    )


def as_leader(member: MemberView, lag_bytes_max: int) -> Candidate:
    """Return what the spreading of shard leaders needs to know about a member."""
    is_eligible = member.state == "running" and not member.is_nofailover
    return Candidate(member.node, is_eligible, not _objection(member, "", lag_bytes_max))


def _objection(member: MemberView, wanted: str, lag_bytes_max: int) -> str:
    if wanted not in ("", member.name):
        return f"{wanted} was asked for"
    if member.state != "running":
        return f"it is {member.state}"
    if member.is_nofailover:
        return "it is tagged nofailover"
    if member.lag is None or member.lag.ms > LAG_MS_MAX:
        return "it has not caught up"
    if member.lag.size_bytes > lag_bytes_max:
        return f"it lags by {member.lag.size_bytes} bytes"
    return ""
