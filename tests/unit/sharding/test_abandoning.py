"""Abandoning a group removes its unreachable nodes, which other groups must not need."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from phantomdb.base.errors import Refused
from phantomdb.control.sharding.jobs import ClusterState
from phantomdb.control.sharding.placement import Host, Placement
from phantomdb.control.sharding.rebalancing.abandoning import assess

DOWN, USED, UNUSED = 1, 3, 4


def survey_with(voters_in_use):
    """Return a survey of the moment after a node has gone: the used group still has a leader."""
    hosts = {node: Host(node, f"n{node}") for node in (1, 2, 3)}
    hosts[DOWN] = replace(hosts[DOWN], is_reachable=False)
    voters = {USED: voters_in_use, UNUSED: [DOWN, 2]}
    placements = {
        group: Placement.founded(group, it, USED, len(it)) for group, it in voters.items()
    }
    survey = Mock(
        node=AsyncMock(distributed_tables=AsyncMock(return_value=[])),
        look=AsyncMock(return_value=ClusterState("", hosts, placements, {}, {USED: 1})),
        leaders=lambda: {USED: voters_in_use[-1]},
        holders=voters.get,
        is_heard=lambda node: node != DOWN,
    )
    survey.store.state.running = None
    survey.membership.nodes.live = hosts
    return survey


async def test_an_unused_group_is_abandoned_although_a_copy_survives():
    loss = await assess(survey_with([DOWN, 2, 3]), [UNUSED])
    assert (loss.tables, loss.nodes) == ({UNUSED: []}, [DOWN])


@pytest.mark.parametrize(
    ("voters", "reason"),
    [([DOWN, 3], "group 3 would have no quorum without n1"), ([DOWN], "the last copy of group 3")],
)
async def test_a_node_stays_if_a_used_group_needs_it(voters, reason):
    with pytest.raises(Refused, match=reason):
        await assess(survey_with(voters), [UNUSED])
