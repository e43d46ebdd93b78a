"""Snapshots of the status of the core's Raft groups, and of lock waits.

The core encodes the status (`encode_status` in `rust_core/node/src/control.rs`). The fields have
the same names and order there, here, and in the report that an operator requests with a signal.
"""

from dataclasses import dataclass
from typing import Any

import cbor2

from phantomdb.core.members import NO_MEMBERS, Members


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """A replica's progress as its leader sees it: the last matched and applied log indexes."""

    node: int
    matched: int
    applied: int
    #: Whether the replica needs entries that the log no longer holds.
    too_far_behind: bool
    is_voter: bool = True
    #: Whether it has answered within an election timeout.
    is_heard: bool = True
    #: Whether it is close enough to the commit index to be promoted.
    is_caught_up: bool = True
    #: The progress of a snapshot that this node sends it. The total is an estimate.
    sent_bytes: int = 0
    snapshot_bytes: int = 0


@dataclass(frozen=True, slots=True)
class GroupStatus:
    """A group's replica on this node."""

    id: int
    #: The leader's node id; 0 if no leader is known.
    leader: int
    term: int
    role: str
    commit: int
    applied: int
    #: A hash of all applied entries; equal on replicas that applied the same entries.
    hash: int
    too_far_behind: bool
    #: All replicas if this node leads. Empty otherwise, because only the leader tracks them.
    members: tuple[MemberStatus, ...]
    #: Bytes of all entries that were applied.
    position: int = 0
    #: The member list in force, which is the newest in the log.
    membership: Members = NO_MEMBERS
    #: The newest list that is known to be committed. Only this one may be passed to other nodes.
    committed: Members = NO_MEMBERS
    #: The id of this replica.
    replica: int = 0
    #: Whether this node leads and is free to change the member list.
    can_change: bool = False
    #: Whether this replica is installing a snapshot, and how far. The total is an estimate.
    is_installing: bool = False
    installed_bytes: int = 0
    snapshot_bytes: int = 0

    @property
    def voters(self) -> tuple[int, ...]:
        """The nodes that vote in the list in force."""
        return self.membership.voters


@dataclass(frozen=True, slots=True)
class LockWait:
    """A request that waits for locks of other sessions."""

    group: int
    #: The request's number at the group's leader.
    request: int
    #: The id of its transaction; younger ones have greater ids.
    transaction: bytes
    #: The pid of its session.
    pid: int
    #: Whether it waits to change or lock a whole table.
    wants_table: bool
    #: The pids of the sessions that it waits for.
    blockers: frozenset[int]


def decode_status(encoded: bytes) -> list[GroupStatus]:
    """Decode the status of all groups from the core's CBOR."""
    return [_group(group) for group in cbor2.loads(encoded)]


def _group(fields: dict[str, Any]) -> GroupStatus:
    fields["members"] = tuple(MemberStatus(**member) for member in fields["members"])
    for name in ("membership", "committed"):
        index, additions, voters, learners = fields[name]
        fields[name] = Members(index, additions, tuple(voters), tuple(learners))
    return GroupStatus(**fields)
