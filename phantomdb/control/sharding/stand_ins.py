"""Gives a group a second voter while its only one is damaged. Pure.

A replica is repaired from a leader, so another node must lead meanwhile. That is the group's
learner, or else a new replica, whose snapshot succeeds unless the group has the damaged block. The
placement does not change, so the group returns to it after the repair.
"""

from collections.abc import Collection, Mapping

from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.control.consensus.members import Actual
from phantomdb.control.sharding.placement import Hosts
from phantomdb.control.sharding.steps import TargetMembers

#: The groups of which each node reports a damaged copy.
type Damage = Mapping[int, Collection[int]]


def with_stand_in(
    group: int,
    wanted: TargetMembers,
    actual: Actual,
    hosts: Hosts,
    damage: Damage,
    *,
    may_vote: bool,
) -> TargetMembers:
    """Return the members that a group needs, given those of its placement.

    Without `may_vote`, a stand-in stays a learner. One that has a vote keeps it, since the damaged
    replica may be emptied at any moment.
    """
    voter, *others = wanted.voters
    if others or voter not in actual.voters:
        return wanted
    damaged = damage.get(voter, ())
    # A node leads no group while its catalog is replaced.
    loses_catalog = SYSTEM_GROUP in damaged or ROWS_GROUP in damaged
    if not (group in damaged or (loses_catalog and wanted.learners)):
        return wanted

    def rank(node: int) -> tuple[int, ...]:
        is_far = hosts[node].region != hosts[voter].region
        is_new = node not in actual.nodes
        return node not in actual.voters, is_new, is_far, (node + group) % len(hosts)

    usable = {host.id for host in hosts.values() if host.can_lead or host.id in actual.voters} - {
        voter
    }
    if not usable:
        return wanted
    stand_in = min(usable, key=rank)
    if not may_vote and stand_in not in actual.voters:
        return TargetMembers(wanted.voters, wanted.learners | {stand_in})
    return TargetMembers(wanted.voters | {stand_in}, wanted.learners - {stand_in})
