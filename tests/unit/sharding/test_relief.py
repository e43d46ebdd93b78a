"""Balancing by load, over simulated time."""

import random
from dataclasses import replace
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from phantomdb.control.cluster.usage import Usage
from phantomdb.control.sharding import store
from phantomdb.control.sharding.following import follow
from phantomdb.control.sharding.jobs import ClusterState, Rebalancing
from phantomdb.control.sharding.load import HOT, Load, NodeLoads
from phantomdb.control.sharding.placement import Condition, Host, Placement
from phantomdb.control.sharding.planner import MoveKind, Rules, apply
from phantomdb.control.sharding.policy import Policy
from phantomdb.control.sharding.rebalancing.loads import Loads, Rates, Senders
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.control.sharding.relief import HotNodes, relieve
from phantomdb.core.messages import LoadReport
from phantomdb.core.node import LeaderLoad

BUSY = 5_000


def cluster_of(nodes, *groups):
    """Make a cluster of groups that are given as their nodes, leader first, and their requests."""
    hosts = {node: Host(node, f"n{node}") for node in range(1, nodes + 1)}
    placements, loads = {}, {}
    for group, (held, requests) in enumerate(groups, 3):
        placements[group] = replace(Placement.founded(group, held, 3, len(held)), leader=held[0])
        loads[group] = Load(held[0], requests)
    return ClusterState("", hosts, placements, {}, {}, loads=loads)


def after(cluster, moves):
    placements = {
        group: apply(it, [move for move in moves if move.group == group])
        for group, it in cluster.placements.items()
    }
    loads = {it: replace(cluster.loads[it], leader=placements[it].leader) for it in placements}
    return replace(cluster, placements=placements, loads=cluster.loads | loads)


def loads_of(cluster):
    return NodeLoads(cluster.hosts, cluster.placements.values(), cluster.loads)


def simulate(cluster, seconds):
    """Let each load vary by 10 %. Return the last state, and the moves with their times."""
    drawn, hot, made = random.Random(1), HotNodes(300), []
    for now in range(0, seconds, 10):
        loads = {
            group: replace(it, requests=round(it.requests * drawn.uniform(0.9, 1.1)))
            for group, it in cluster.loads.items()
        }
        seen = replace(cluster, loads=loads)
        moves = relieve(seen, hot.observe(loads_of(seen).above(HOT), now), ())
        made += [(now, it) for it in moves]
        cluster = after(cluster, moves)
    return cluster, made


@pytest.mark.parametrize("nodes", [3, 6])
def test_three_hot_groups_spread_after_five_minutes_and_stay_for_an_hour(nodes):
    cluster, made = simulate(cluster_of(nodes, *[((1, 2, 3), BUSY)] * 3), 3_900)
    assert {it.leader for it in cluster.placements.values()} == {1, 2, 3}
    assert [(at, it.kind) for at, it in made] == [(300, MoveKind.LEAD)] * 2


def test_one_hot_group_does_not_circle():
    cluster = cluster_of(4, ((1, 2, 3), BUSY), ((1, 2, 3), BUSY // 20))
    assert simulate(cluster, 3_600)[1] == []


def test_a_light_load_moves_nothing():
    assert simulate(cluster_of(3, *[((1, 2, 3), 300)] * 3), 600)[1] == []


def test_the_wait_starts_again_after_a_calm_moment():
    hot = HotNodes(300)
    for now, nodes in (0, {1, 2}), (290, {2}), (300, {1, 2}):
        due = hot.observe(nodes, now)
    assert due == {2}


def test_copies_move_only_where_leaders_are_not_enough():
    cluster, made = simulate(cluster_of(4, *[((1, 2, 3), BUSY)] * 4), 3_600)
    assert {it.leader for it in cluster.placements.values()} == {1, 2, 3, 4}
    assert [it.target for _, it in made if it.copies_data] == [4]


def test_shards_make_room_for_busy_local_tables():
    cluster = cluster_of(3, ((1, 2, 3), BUSY), ((2, 1, 3), BUSY))
    cluster = replace(cluster, loads=cluster.loads | {2: Load(1, keys=400_000)})
    [move] = relieve(cluster, {1}, ())
    assert (move.group, move.target) == (3, 3)
    assert move.reason == "the load of n1 is 100% above the mean"


def test_the_moves_of_operators_are_stored_and_kept():
    state = store.decode(store.encode(Rebalancing(pinned=frozenset({3, 4}))))
    moves = relieve(cluster_of(3, *[((1, 2, 3), BUSY)] * 3), {1}, state.pinned)
    assert [it.group for it in moves] == [5]


@pytest.mark.parametrize("held", [(1,), (1, 2, 3)])
def test_evening_out_by_number_does_not_join_hot_groups_again(held):
    other = (2, 1, 3)[: len(held)]
    cluster = cluster_of(max(len(held), 2), (held, BUSY), (other, BUSY), *[(held, 0)] * 10)
    if len(held) == 3:
        cluster = replace(cluster, loads=cluster.loads | {2: Load(3, BUSY)})
    assert 3 in {it.group for it in replace(cluster, loads={}).plan(Rules())}
    moved = {it.group for it in cluster.plan(Rules())}
    assert moved
    assert not moved & {3, 4}


@given(st.randoms(use_true_random=True), st.sampled_from(["", "a"]))
def test_a_plan_lowers_the_greatest_load_and_keeps_the_policy(drawn, prefer):
    groups = [(drawn.sample(range(1, 7), 3), drawn.randrange(BUSY)) for _ in range(12)]
    hosts = {it: Host(it, f"n{it}", labels={"region": drawn.choice("abc")}) for it in range(1, 9)}
    hosts[7] = replace(hosts[7], may_lead=False)
    hosts[8] = replace(hosts[8], condition=Condition.DRAINING)
    policy = Policy(prefer=prefer)
    old = replace(cluster_of(8, *groups), hosts=hosts, policy=policy)
    moves = relieve(old, loads_of(old).above(HOT), ())
    new = after(old, moves)

    for move in moves:
        assert max(loads_of(new).by_node.values()) < max(loads_of(old).by_node.values())
        was, now = old.placements[move.group], new.placements[move.group]
        assert policy.crowding(now.nodes, hosts) <= policy.crowding(was.nodes, hosts)
        assert policy.is_preferred(hosts[now.leader]) >= policy.is_preferred(hosts[was.leader])
        assert hosts[now.leader].can_lead


def test_a_new_term_has_no_rate_until_its_second_reading():
    rates = Rates()
    assert rates.report({(3, 1): (100, 0, 0)}, 0).groups == []
    assert rates.report({(3, 1): (200, 50, 10)}, 10).groups == [[3, 1, 10, 5, 1]]
    assert rates.report({(3, 2): (0, 0, 10)}, 20).groups == []


async def test_no_node_is_hot_while_a_load_is_unknown(mock_clock):
    cluster = cluster_of(3, ((1, 2, 3), 0), ((2, 1, 3), 0))
    reports = Mock(groups={group: Mock(led=Mock(term=1)) for group in (2, 3, 4)})
    loads = Loads(Mock(), reports, 300)
    survey = Mock(loads=loads, used={3, 4}, store=cluster, hosts=lambda: cluster.hosts)

    loads.heard(1, LoadReport([[2, 1, 0, 0, 0, 0, 0], [3, 1, BUSY, 0, 0, 0, 0]]))
    assert not Survey.hot_nodes(survey)
    loads.heard(2, LoadReport([[4, 1, 0, 0, 0, 0, 0]]))
    assert Survey.hot_nodes(survey) == {1}

    reports.groups[4].led.term = 2
    assert not Survey.hot_nodes(survey)
    loads.heard(2, LoadReport([[4, 2, 0, 0, 0, 0, 0]]))
    assert Survey.hot_nodes(survey) == {1}
    mock_clock.jump(60)
    assert not Survey.hot_nodes(survey)


def test_the_load_is_reported_with_the_usage():
    assert Usage.from_wire(Usage(1, 2, 3, 4, 5).to_wire()).load == 5


def homes_with_senders(sender_of, requests=BUSY, **fields):
    """Spread 24 equal homes evenly over six nodes."""
    held = ([(first + step) % 6 + 1 for step in range(3)] for first in range(24))
    cluster = cluster_of(6, *((nodes, requests) for nodes in held))
    loads = {at: replace(it, sender=sender_of(at), **fields) for at, it in cluster.loads.items()}
    return replace(cluster, loads=loads)


def test_homes_change_places_to_reach_their_clients_and_then_stay():
    cluster = homes_with_senders(lambda group: (group - 3) // 4 + 1)
    cluster = after(cluster, follow(cluster, cluster.placements))

    assert all(it.leader == it.sender for it in cluster.loads.values())
    assert all(len(it.nodes) == 3 for it in cluster.placements.values())
    assert follow(cluster, cluster.placements) == []
    assert cluster.plan(Rules()) == []
    assert simulate(cluster, 3_600)[1] == []


def test_homes_neither_overload_nor_fill_the_node_that_has_all_clients():
    busy = homes_with_senders(lambda _: 1)
    assert follow(busy, busy.placements) == []

    light = homes_with_senders(lambda _: 1, requests=30)
    placements = after(light, follow(light, light.placements)).placements.values()
    assert sum(it.leader == 1 for it in placements) == 13
    assert sum(1 in it.nodes for it in placements) == 13


def test_no_balancing_moves_a_home_with_advisory_locks():
    cluster = homes_with_senders(lambda group: (group - 3) // 4 + 1, has_locks=True)
    assert follow(cluster, cluster.placements) == []

    grown = replace(cluster, hosts=cluster_of(12).hosts)
    assert grown.plan(Rules()) == []
    assert relieve(grown, grown.hosts, ()) == []


def test_the_main_sender_has_most_of_the_recent_requests():
    senders = Senders(1)

    def main(total, of_peer):
        return senders.main(
            [LeaderLoad(3, 1, total, 0, [], [(2, of_peer)], has_advisory_locks=False)]
        )

    assert main(1_000, 0) == {}
    assert main(1_100, 90) == {3: 2}
    assert main(1_200, 100) == {}
    assert main(1_400, 100) == {3: 1}
