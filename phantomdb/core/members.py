"""A Raft group's member list, and the steps by which it changes."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

#: A replica id is `additions << 16 | node`.
_NODE_BITS = 16
_NODE_MAX = (1 << _NODE_BITS) - 1
_REPLICA_MAX = (1 << 32) - 1
_INDEX_MAX = 1 << 62
#: The limits of the core (`rust_core/raft/src/members.rs`).
_VOTERS_MAX = 6
_MEMBERS_MAX = 64


class Step(StrEnum):
    """One change of a member list. `REMOVE` takes a learner or a voter."""

    ADD_LEARNER = "add_learner"
    PROMOTE = "promote"
    DEMOTE = "demote"
    REMOVE = "remove"


def node_of(replica: int) -> int:
    """Return the node that a replica id names."""
    return replica & _NODE_MAX


@dataclass(frozen=True, slots=True)
class Members:
    """The replicas of a group. A learner receives committed entries, and counts for nothing."""

    #: The index of the log entry that holds the list; 0 for the founders.
    index: int
    #: How many replicas have been added since the group was founded.
    additions: int
    voter_replicas: tuple[int, ...]
    learner_replicas: tuple[int, ...]

    @staticmethod
    def founding(voters: Iterable[int], learners: Iterable[int] = ()) -> "Members":
        """Return the list with which a group begins on these nodes."""
        return Members(0, 0, tuple(sorted(voters)), tuple(sorted(learners)))

    @property
    def voters(self) -> tuple[int, ...]:
        """The nodes that vote, sorted."""
        return tuple(sorted(map(node_of, self.voter_replicas)))

    @property
    def learners(self) -> tuple[int, ...]:
        """The nodes of the learners, sorted."""
        return tuple(sorted(map(node_of, self.learner_replicas)))

    @property
    def nodes(self) -> tuple[int, ...]:
        """The nodes of all members, sorted."""
        return tuple(sorted(map(node_of, self.voter_replicas + self.learner_replicas)))

    def replica_of(self, node: int) -> int:
        """Return the id of a node's replica; 0 if it has none."""
        replicas = self.voter_replicas + self.learner_replicas
        return next((replica for replica in replicas if node_of(replica) == node), 0)

    def to_wire(self) -> list[Any]:
        """Return the form for CBOR messages and rows."""
        return [self.index, self.additions, list(self.voter_replicas), list(self.learner_replicas)]

    @staticmethod
    def from_wire(value: Any) -> "Members":
        """Read the form of `to_wire`. Raises `TypeError` or `ValueError` if it is invalid."""
        index, additions, voters, learners = value
        replicas = [*voters, *learners]
        if not all(type(number) is int for number in [index, additions, *replicas]):
            raise TypeError("a member list must contain only integers")
        is_in_range = 0 <= index <= _INDEX_MAX and 0 <= additions <= _NODE_MAX
        if not is_in_range or not all(0 < it <= _REPLICA_MAX and node_of(it) for it in replicas):
            raise ValueError("a member list has a number out of range")
        if not 0 < len(voters) <= _VOTERS_MAX or len(replicas) > _MEMBERS_MAX:
            raise ValueError(f"a member list has {len(voters)} voters of {len(replicas)} members")
        if len(set(map(node_of, replicas))) < len(replicas):
            raise ValueError("a member list has two replicas on one node")
        return Members(index, additions, tuple(voters), tuple(learners))


#: The list of a status that was not read from the core.
NO_MEMBERS = Members(0, 0, (), ())
