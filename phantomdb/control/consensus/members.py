"""The members that a group has now, as opposed to those in its placement. Pure."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Actual:
    """A group's committed members, as its leader sees them."""

    leader: int
    voters: frozenset[int]
    learners: frozenset[int]
    #: The members that have caught up, the leader included.
    ready: frozenset[int]

    @property
    def nodes(self) -> frozenset[int]:
        """Voters and learners."""
        return self.voters | self.learners
