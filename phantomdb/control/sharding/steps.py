"""Chooses a group's next step toward its wanted members and leader. Pure.

A replica joins as a learner and is promoted once it has caught up. Only then is a voter removed, so
a move never lowers the number of current copies. The core checks each step again.
"""

from dataclasses import dataclass
from enum import StrEnum

from phantomdb.control.consensus.members import Actual
from phantomdb.control.sharding.placement import COPIES


class Action(StrEnum):
    """A change of one replica, or a leadership transfer."""

    ADD_LEARNER = "add_learner"
    PROMOTE = "promote"
    DEMOTE = "demote"
    REMOVE = "remove"
    TRANSFER = "transfer"


@dataclass(frozen=True, slots=True)
class TargetMembers:
    """The nodes that a group should have. A `leader` of 0 accepts any voter."""

    voters: frozenset[int]
    learners: frozenset[int] = frozenset()
    leader: int = 0


def next_step(wanted: TargetMembers, actual: Actual) -> tuple[Action, int] | None:
    """Return the next action and its node; `None` if the group matches, or must wait."""
    nodes = wanted.voters | wanted.learners
    if surplus := actual.learners - nodes:
        return Action.REMOVE, min(surplus)
    if missing := nodes - actual.nodes:
        return Action.ADD_LEARNER, min(missing)
    incoming, outgoing = wanted.voters - actual.voters, actual.voters - wanted.voters
    # Promotions alternate with removals, so there is at most one voter too many.
    if incoming and not (outgoing and len(actual.voters) > max(len(wanted.voters), COPIES)):
        return _promotion(incoming, actual)
    if outgoing:
        node = min(
            outgoing, key=lambda voter: (voter in actual.ready, voter == actual.leader, voter)
        )
        if node == actual.leader:
            return _transfer(wanted, actual)
        return Action.DEMOTE if node in wanted.learners else Action.REMOVE, node
    if wanted.leader != actual.leader and wanted.leader in actual.ready & actual.voters:
        return Action.TRANSFER, wanted.leader
    return None


def awaited(wanted: TargetMembers, actual: Actual) -> frozenset[int]:
    """Return the nodes that must catch up before a group can take its next step."""
    if next_step(wanted, actual) is not None:
        return frozenset()
    return (wanted.voters | wanted.learners) - actual.ready


def _promotion(incoming: frozenset[int], actual: Actual) -> tuple[Action, int] | None:
    ready = incoming & actual.ready
    # Two voters tolerate no failure, so a sole voter waits until all can follow at once.
    if not ready or (len(actual.voters) == 1 and ready != incoming):
        return None
    return Action.PROMOTE, min(ready)


def _transfer(wanted: TargetMembers, actual: Actual) -> tuple[Action, int] | None:
    targets = actual.voters & actual.ready & wanted.voters
    if not targets:
        return None
    return Action.TRANSFER, wanted.leader if wanted.leader in targets else min(targets)
