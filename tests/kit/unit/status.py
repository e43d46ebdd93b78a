"""Builds group statuses as the core reports them, for unit tests."""

import cbor2

from phantomdb.core import GroupStatus, MemberStatus
from phantomdb.core.messages import GroupReport
from phantomdb.core.status import Members


def a_group(
    number: int,
    *,
    leader: int,
    term: int = 1,
    commit: int = 0,
    applied: int = 0,
    members: tuple[MemberStatus, ...] = (),
) -> GroupStatus:
    """Return the status of a group that this node follows, or leads if `members` are given."""
    return GroupStatus(
        number,
        leader,
        term,
        "leader" if members else "follower",
        commit,
        applied,
        hash=0,
        too_far_behind=False,
        members=members,
        membership=Members.founding([1, 2]),
        committed=Members.founding([1, 2]),
    )


def a_report(groups: list[object]) -> GroupReport:
    """Return a leader's report of groups that nodes 1 and 2 have founded."""
    details = [Members.founding([1, 2]).to_wire(), [1, 2], 0, 0]
    return GroupReport(groups, cbor2.dumps([details] * len(groups)))
