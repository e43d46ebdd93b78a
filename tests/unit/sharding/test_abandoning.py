"""Abandoning a group or replacing a node removes a member, which other groups must not need."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from phantomdb.base.errors import NoLeader, Refused
from phantomdb.control.consensus.members import Actual
from phantomdb.control.sharding.jobs import ClusterState
from phantomdb.control.sharding.placement import Host, Placement
from phantomdb.control.sharding.rebalancing.abandoning import assess
from phantomdb.control.sharding.rebalancing.operations import Operations

DOWN, USED, UNUSED = 1, 3, 4
REMOVED = 9


def survey_with(voters_in_use, reported=None, unused=(DOWN, 2)):
    """Return a survey of the moment after a node has gone: the used group still has a leader.

    `reported` has the voters that groups have now, where they differ from the wanted ones.
    """
    hosts = {node: Host(node, f"n{node}") for node in (1, 2, 3)}
    hosts[DOWN] = replace(hosts[DOWN], is_reachable=False)
    voters = {USED: voters_in_use, UNUSED: unused}
    placements = {
        group: Placement.founded(group, it, USED, len(it)) for group, it in voters.items()
    }
    actual = {
        group: Actual(it[0], frozenset(it), frozenset(), frozenset(it))
        for group, it in (reported or {}).items()
    }
    survey = Mock(
        node=AsyncMock(distributed_tables=AsyncMock(return_value=[])),
        look=AsyncMock(return_value=ClusterState("", hosts, placements, actual, {USED: 1})),
        leaders=lambda: {USED: voters_in_use[-1]},
        holders=(voters | (reported or {})).get,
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


async def abandon_the_unused_group(survey):
    await assess(survey, [UNUSED])


async def replace_the_node(survey):
    await Operations.check_loss(Mock(survey=survey), DOWN)


@pytest.mark.parametrize("remove", [abandon_the_unused_group, replace_the_node])
@pytest.mark.parametrize(
    ("wanted", "reported"),
    [
        pytest.param([2], [DOWN], id="the only copy is moving away"),
        pytest.param([2, 3], [DOWN, 3], id="one of two copies is moving away"),
        pytest.param([2], [2, DOWN], id="a stand-in votes"),
        pytest.param([DOWN, 2, 3], [DOWN, 2, REMOVED], id="a removed node still votes"),
    ],
)
async def test_a_node_stays_if_a_used_group_needs_its_present_vote(remove, wanted, reported):
    with pytest.raises(Refused, match="group 3 would have no quorum without its vote"):
        await remove(survey_with(wanted, {USED: reported}))


async def test_a_node_goes_if_the_other_present_voters_are_a_majority():
    loss = await assess(survey_with([2, 3], {USED: [DOWN, 2, 3]}), [UNUSED])
    assert loss.nodes == [DOWN]


async def test_an_unused_group_is_abandoned_if_its_present_voters_have_no_quorum():
    survey = survey_with([DOWN, 2, 3], {UNUSED: [2, DOWN]}, unused=[2])
    await replace_the_node(survey)
    loss = await assess(survey, [UNUSED])
    assert (loss.tables, loss.nodes) == ({UNUSED: []}, [DOWN])


@pytest.mark.parametrize("remove", [abandon_the_unused_group, replace_the_node])
@pytest.mark.parametrize(
    "reported",
    [
        pytest.param({}, id="this node has started since the last report"),
        pytest.param({USED: [2]}, id="a promotion is in the log, but not committed"),
    ],
)
async def test_a_node_stays_while_a_used_group_that_should_elect_has_no_leader(remove, reported):
    survey = survey_with([2], reported)
    await remove(survey)
    survey.leaders = dict
    with pytest.raises(NoLeader, match="group 3 has no leader, and may need the vote of n1"):
        await remove(survey)


async def test_a_group_that_waits_for_another_node_delays_no_replacement():
    survey = survey_with([3], {USED: [3]})
    survey.leaders = dict
    with pytest.raises(NoLeader):
        await replace_the_node(survey)
    hosts = (await survey.look()).hosts
    hosts[3] = replace(hosts[3], is_reachable=False)
    await replace_the_node(survey)


async def test_a_refusal_during_a_move_says_to_wait():
    survey = survey_with([2], {USED: [DOWN]})
    survey.leaders = dict
    survey.store.state.running = Mock(previous={USED: Placement.founded(USED, [DOWN], USED, 1)})
    with pytest.raises(Refused, match="has a copy of group 3") as refusal:
        await abandon_the_unused_group(survey)
    assert "Try again when" in refusal.value.hint
