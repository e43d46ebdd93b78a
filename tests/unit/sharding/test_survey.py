"""The survey lists the groups that still count a removed node as a voter."""

from unittest.mock import Mock

from phantomdb.control.sharding.rebalancing.survey import Survey

REMOVED = 3


def test_a_removed_voter_counts_in_every_group_that_a_table_has_or_may_get():
    voters = {1: [1, 2, 4], 2: [1, 2, 4], 3: [1, REMOVED], 4: [1, 2, REMOVED], 5: [REMOVED]}
    survey = Mock(used={3}, leaders=lambda: {1: 1, 2: 1, 4: 2})
    survey.store.placements = dict.fromkeys([1, 3, 4, 5])
    survey.reports.groups = {group: Mock(members=Mock(voters=it)) for group, it in voters.items()}
    survey.membership.nodes.is_removed = lambda node: node == REMOVED

    assert Survey.groups_with_removed_voters(survey) == [3, 4]
