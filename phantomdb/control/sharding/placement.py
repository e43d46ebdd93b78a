"""A group's wanted placement, and the state of a node as a holder of copies. Pure.

Groups 1 and 2 share one placement, under the number 1. It names only their voters and their second
copy: every other node is a learner in both.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any, Self

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.consensus.elections import succession

#: The default number of copies of a shard, and of voters of groups 1 and 2.
COPIES = 3
_PAIR = 2


class Condition(StrEnum):
    """Whether a node takes, keeps or gives up copies."""

    #: Takes copies.
    UP = "up"
    #: Will take copies once it serves.
    JOINING = "joining"
    #: Keeps its copies, but is unreachable or stopping, or its disk is full or stalled.
    UNAVAILABLE = "unavailable"
    #: Has been unreachable for `phantom.repair_after`. Its copies are replaced if possible.
    LOST = "lost"
    DRAINING = "draining"
    REMOVED = "removed"


@dataclass(frozen=True, slots=True)
class Host:
    """A node, as far as placement is concerned."""

    id: int
    name: str
    condition: Condition = Condition.UP
    is_reachable: bool = True
    #: False if it is tagged `nofailover`.
    may_lead: bool = True
    labels: Mapping[str, str] = field(default_factory=dict)

    @property
    def region(self) -> str:
        """Its label `region`, or ""."""
        return self.labels.get("region", "")

    @property
    def zone(self) -> str:
        """Its label `zone`, or "". Zones of the same name in two regions are different zones."""
        zone = self.labels.get("zone", "")
        return f"{self.region}/{zone}" if zone and self.region else zone

    @property
    def is_up(self) -> bool:
        """Whether it takes copies."""
        return self.condition is Condition.UP

    @property
    def can_lead(self) -> bool:
        """Whether it takes leaderships."""
        return self.is_up and self.may_lead

    @property
    def is_leaving(self) -> bool:
        """Whether it must give up its copies, even if no other node can take them."""
        return self.condition in (Condition.DRAINING, Condition.REMOVED)


type Hosts = Mapping[int, Host]


@dataclass(frozen=True, slots=True)
class Placement:
    """The wanted voters, learners and leader of a group. Node ids are sorted."""

    group: int
    #: How many copies it should have, given enough nodes.
    copies: int
    voters: tuple[int, ...]
    learners: tuple[int, ...]
    leader: int
    #: The nodes that create the group. All later replicas begin as empty learners.
    founders: tuple[int, ...]
    #: The first of the groups that were allocated together. Each family is spread evenly.
    family: int
    #: For a group that was founded again: the count of replica additions from which its new replica
    #: ids begin.
    additions: int = 0
    #: The timestamp at which its rows were given up; 0 if they never were.
    emptied_at: int = 0
    #: Whether its tables await `rebalancing.repairs`.
    needs_repair: bool = False

    @classmethod
    def founded(cls, group: int, nodes: Iterable[int], family: int, copies: int = COPIES) -> Self:
        """Return the placement of a group that begins on `nodes`."""
        placed = cls(group, copies, (), (), 0, (), family).on(set(nodes))
        return replace(placed, founders=placed.voters)

    @property
    def nodes(self) -> frozenset[int]:
        """The nodes that hold a copy."""
        return frozenset(self.voters + self.learners)

    @property
    def is_shard(self) -> bool:
        """False for the placement of groups 1 and 2."""
        return self.group > ROWS_GROUP

    def on(self, nodes: Collection[int]) -> Self:
        """Return the placement with its copies on `nodes`.

        If there are two, and more are wanted, only one votes: two voters would stall whenever
        either is down.
        """
        voters = tuple(sorted(nodes))
        if len(voters) == _PAIR < self.copies:
            voters = (min(voters, key=lambda node: (node not in self.voters, node)),)
        learners = tuple(sorted(set(nodes) - set(voters)))
        leader = self.leader if self.leader in voters else succession(self.group, voters)[0]
        return replace(self, voters=voters, learners=learners, leader=leader)

    def to_wire(self) -> list[Any]:
        """Return the fields in order, for CBOR."""
        nodes = [self.voters, self.learners, self.leader, self.founders]
        loss = [self.additions, self.emptied_at, self.needs_repair]
        return [self.group, self.copies, *nodes, self.family, *(loss if any(loss) else ())]

    @classmethod
    def from_wire(cls, fields: list[Any]) -> Self:
        """Read the result of `to_wire`. A newer node may have appended fields."""
        group, copies, voters, learners, leader, founders, family, *loss = fields
        nodes = tuple(voters), tuple(learners), leader, tuple(founders)
        return cls(group, copies, *nodes, family, *loss[:3])


def has_quorum(nodes: Collection[int], hosts: Hosts) -> bool:
    """Whether a majority of `nodes` is reachable."""
    return 2 * sum(hosts[node].is_reachable for node in nodes) > len(nodes)
