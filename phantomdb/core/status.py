"""Snapshots of the status of the core's Raft groups, and of lock waits.

The core encodes the status (`encode_status` in `rust_core/node/src/control.rs`). The fields have
the same names and order there, here, and in the report that an operator requests with a signal.
"""

from dataclasses import dataclass

import cbor2


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """A replica's progress as its leader sees it: the last matched and applied log indexes."""

    node: int
    matched: int
    applied: int
    #: Whether the replica needs entries that the log no longer holds.
    too_far_behind: bool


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
    return [
        GroupStatus(**group | {"members": tuple(MemberStatus(**m) for m in group["members"])})
        for group in cbor2.loads(encoded)
    ]
