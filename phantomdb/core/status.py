"""The member lists and the status of the core's Raft groups, and lock waits.

The core encodes the status (`rust_core/server/node/src/control/status.rs`). The fields have the
same names and order there, here, and in the report that an operator requests with a signal.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache
from typing import Any

import cbor2
import msgspec

#: A replica id is `additions << 16 | node`.
_NODE_BITS = 16
_NODE_MAX = (1 << _NODE_BITS) - 1
_REPLICA_MAX = (1 << 32) - 1
_INDEX_MAX = 1 << 62
#: The limits of the core (`rust_core/replication/raft/src/members.rs`).
_VOTERS_MAX = 6
_MEMBERS_MAX = 64

_SentMembers = tuple[int, int, tuple[int, ...], tuple[int, ...]]


class Step(StrEnum):
    """One change of a member list. `REMOVE` takes a learner or a voter."""

    ADD_LEARNER = "add_learner"
    PROMOTE = "promote"
    DEMOTE = "demote"
    REMOVE = "remove"
    #: Keeps the list, but lets the replica pass this change only by a snapshot.
    REJECT = "reject"


def node_of(replica: int) -> int:
    """Return the node that a replica id names."""
    return replica & _NODE_MAX


@lru_cache(maxsize=4_096)
def _nodes_of(replicas: tuple[int, ...]) -> tuple[int, ...]:
    """Return the nodes of replicas, sorted. Many groups have the same replicas."""
    return tuple(sorted(map(node_of, replicas)))


@dataclass(frozen=True, slots=True)
class Members:
    """The replicas of a group. A learner receives committed entries, but does not vote."""

    #: The index of the log entry that holds the list; 0 for the founders.
    index: int
    #: How many replicas have been added since the group was founded.
    additions: int
    voter_replicas: tuple[int, ...]
    learner_replicas: tuple[int, ...]

    @staticmethod
    def founding(
        voters: Iterable[int], learners: Iterable[int] = (), additions: int = 0
    ) -> Members:
        """Return the list with which a group begins on these nodes.

        A group that is founded again begins with more `additions` than it ever had.
        """
        base = additions << _NODE_BITS
        replicas = (tuple(base | node for node in sorted(of)) for of in (voters, learners))
        return Members(0, additions, *replicas)

    def is_before(self, other: Members) -> bool:
        """Whether this list is the older one, also across a new founding of the group."""
        return (self.additions, self.index) < (other.additions, other.index)

    @property
    def voters(self) -> tuple[int, ...]:
        """The nodes that vote, sorted."""
        return _nodes_of(self.voter_replicas)

    @property
    def learners(self) -> tuple[int, ...]:
        """The nodes of the learners, sorted."""
        return _nodes_of(self.learner_replicas)

    @property
    def nodes(self) -> tuple[int, ...]:
        """The nodes of all members, sorted."""
        return _nodes_of(self.voter_replicas + self.learner_replicas)

    def replica_of(self, node: int) -> int:
        """Return the id of a node's replica; 0 if it has none."""
        replicas = self.voter_replicas + self.learner_replicas
        return next((replica for replica in replicas if node_of(replica) == node), 0)

    def to_wire(self) -> list[Any]:
        """Return the form for CBOR messages and rows."""
        return [self.index, self.additions, list(self.voter_replicas), list(self.learner_replicas)]

    @staticmethod
    def from_wire(value: Any) -> Members:
        """Read the form of `to_wire`. Raises `ValueError` if it is invalid."""
        index, additions, voters, learners = msgspec.convert(value, _SentMembers)
        replicas = voters + learners
        is_in_range = 0 <= index <= _INDEX_MAX and 0 <= additions <= _NODE_MAX
        if not is_in_range or not all(0 < it <= _REPLICA_MAX and node_of(it) for it in replicas):
            raise ValueError("a member list has a number out of range")
        if not 0 < len(voters) <= _VOTERS_MAX or len(replicas) > _MEMBERS_MAX:
            raise ValueError(f"a member list has {len(voters)} voters of {len(replicas)} members")
        if len(set(map(node_of, replicas))) < len(replicas):
            raise ValueError("a member list has two replicas on one node")
        return Members(index, additions, voters, learners)


#: The list of a status that was not read from the core.
NO_MEMBERS = Members(0, 0, (), ())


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


class LockWait(msgspec.Struct, frozen=True, array_like=True):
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


class StatusCache:
    """The status of all groups. Each is built when it is first read after a change."""

    def __init__(self, changes_since: Callable[[int], bytes]) -> None:
        self._changes_since = changes_since
        self._version = 0
        self._last_changes = b""
        self._groups: dict[int, GroupStatus] = {}
        #: The fields of the groups that have changed since they were last read.
        self._unread: dict[int, dict[str, Any]] = {}

    def groups(self) -> Mapping[int, GroupStatus]:
        """Return the groups by id, in ascending order. The next call may change the mapping."""
        self._take_changes()
        self._build_all()
        return self._groups

    def find(self, number: int) -> GroupStatus | None:
        """Return one group, if this node has a replica of it."""
        self._take_changes()
        if fields := self._unread.pop(number, None):
            self._groups[number] = msgspec.convert(fields, GroupStatus)
        return self._groups.get(number)

    def _take_changes(self) -> None:
        changes = self._changes_since(self._version)
        if changes == self._last_changes:
            return  # It names the same version, so it lists no group.
        self._last_changes = changes
        self._version, changed, dropped = cbor2.loads(changes)
        for group in dropped:
            self._groups.pop(group, None)
            self._unread.pop(group, None)
        self._unread.update((fields["id"], fields) for fields in changed)
        if any(fields["id"] not in self._groups for fields in changed):
            self._build_all()
            self._groups = dict(sorted(self._groups.items()))

    def _build_all(self) -> None:
        for number, fields in self._unread.items():
            self._groups[number] = msgspec.convert(fields, GroupStatus)
        self._unread.clear()
