"""Founding, repairing and balancing, and the refusals of drains."""

from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from kit.unit.placements import applied, founded, hosts_of

from phantomdb.control.consensus.elections import succession
from phantomdb.control.sharding.placement import Condition, Host, Placement
from phantomdb.control.sharding.planner import BASE_BYTES, MoveKind, Rules, found, plan
from phantomdb.control.sharding.safety import CannotLeave, check_drain, check_loss


def planned(hosts, placements, sizes=None):
    return applied(placements, plan(hosts, placements, sizes or {}, Rules()))


def shares(placements):
    return Counter(node for it in placements if it.is_shard for node in it.nodes)


def spread(counts):
    return max(counts.values()) - min(counts.values())


@st.composite
def clusters(draw):
    count = draw(st.integers(1, 7))
    hosts = {}
    for node in range(1, count + 1):
        condition = draw(st.sampled_from([Condition.UP] * 5 + list(Condition)))
        is_gone = condition in (Condition.LOST, Condition.REMOVED)
        is_reachable = condition is Condition.UP or (not is_gone and draw(st.booleans()))
        hosts[node] = Host(node, f"n{node}", condition, is_reachable, draw(st.integers(0, 5)) > 0)
    placements, sizes = [], {}
    for group in (1, *range(3, draw(st.integers(3, 20)))):
        copies = draw(st.sampled_from([1, 2, 3, 3, 3, 5])) if group > 1 else 3
        nodes = draw(st.sets(st.integers(1, count), min_size=1, max_size=copies))
        placements.append(Placement.founded(group, nodes, group // 8, copies))
        sizes[group] = draw(st.sampled_from([0, 0, 1, 9])) * BASE_BYTES + group
    return hosts, placements, sizes


@given(clusters())
def test_a_plan_keeps_the_live_copies_and_uses_only_nodes_that_are_up(cluster):
    hosts, placements, sizes = cluster
    for before, after in zip(placements, planned(*cluster), strict=True):
        lasting = {n for n in hosts if hosts[n].is_reachable and not hosts[n].is_leaving}
        assert len(after.nodes & lasting) >= len(before.nodes & lasting)
        assert 1 <= len(after.nodes) <= after.copies
        assert all(hosts[node].is_up for node in after.nodes - before.nodes)
        assert after.leader in after.voters
    assert all(move.reason for move in plan(hosts, placements, sizes, Rules()))


@given(clusters())
def test_a_plan_plans_nothing_for_its_own_result(cluster):
    hosts, _, sizes = cluster
    assert plan(hosts, planned(*cluster), sizes, Rules()) == []


@pytest.mark.parametrize("count", [1, 3, 4, 5, 8, 32])
def test_new_shards_are_spread_evenly_and_need_no_move(count):
    placements = founded(count)
    assert {len(it.founders) for it in placements} == {min(count, 3)}
    assert spread(shares(placements)) <= 1
    assert plan(hosts_of(count), placements, {}, Rules()) == []


def test_on_three_nodes_the_first_campaigner_is_the_wanted_leader():
    first = founded(3, 4)
    second = found(range(7, 20), 3, hosts_of(3), first)
    assert all(it.leader == succession(it.group, it.voters)[0] for it in first[1:] + second)


@pytest.mark.parametrize(("count", "voters"), [(3, {1, 2, 3}), (4, {1, 2, 4})])
def test_an_unavailable_node_founds_only_if_it_is_needed(count, voters):
    assert {it.nodes for it in found(range(3, 9), 3, hosts_of(count, n3="unavailable"), [])} == {
        frozenset(voters)
    }


def test_a_cluster_grows_from_one_node_to_five_and_shrinks_to_three():
    placements = planned(hosts_of(2), founded(1))
    assert {(it.voters, it.learners) for it in placements} == {((1,), (2,))}
    placements = planned(hosts_of(3), placements)
    assert {(it.voters, it.learners) for it in placements} == {((1, 2, 3), ())}
    moves = plan(hosts_of(5), placements, {}, Rules())
    assert sum(move.copies_data for move in moves) == 38
    placements = applied(placements, moves)
    assert sorted(shares(placements).values()) == [19, 19, 19, 19, 20]
    assert spread(Counter(it.leader for it in placements[1:])) <= 1
    placements = planned(hosts_of(5, n1="draining", n2="draining"), placements)
    assert {it.voters for it in placements} == {(3, 4, 5)}


def test_each_table_is_spread_and_not_only_their_sum():
    placements = founded(3)
    placements += found(range(35, 67), 3, hosts_of(3), placements)
    placements = planned(hosts_of(5), placements)
    for family in (placements[1:33], placements[33:]):
        assert 17 <= min(shares(family).values()) <= max(shares(family).values()) <= 22


def test_a_node_with_a_large_shard_gets_fewer_others():
    placements = planned(hosts_of(3), founded(1, 21, copies=1), {3: 9 * BASE_BYTES})
    assert sorted(shares(placements).values()) == [1, 10, 10]


def test_a_small_difference_starts_no_balancing():
    assert plan(hosts_of(4), founded(4), {3: BASE_BYTES}, Rules()) == []


def test_only_a_lost_node_is_replaced_and_only_if_another_is_free():
    assert plan(hosts_of(4, n1="unavailable"), founded(4), {}, Rules()) == []
    assert plan(hosts_of(3, n1="lost"), founded(3), {}, Rules()) == []
    moves = plan(hosts_of(4, n1="lost"), founded(4), {}, Rules(balances=False))
    assert {(it.source, it.reason) for it in moves if it.kind is MoveKind.MOVE} == {
        (1, "n1 is lost")
    }
    assert {it.voters for it in applied(founded(4), moves)} == {(2, 3, 4)}


def test_nothing_is_repaired_while_half_the_nodes_are_unreachable():
    hosts = hosts_of(6, n3="lost", n5="lost", n6="lost")
    assert plan(hosts, founded(3), {}, Rules()) == []


def test_the_copies_of_a_replaced_node_wait_for_its_successor():
    assert plan(hosts_of(4, n3="removed", n4="joining"), founded(3), {}, Rules()) == []
    assert {it.voters for it in planned(hosts_of(4, n3="removed"), founded(3))} == {(1, 2, 4)}


@pytest.mark.parametrize(
    ("hosts", "placements", "words"),
    [
        (hosts_of(1), founded(1), "the last copy of the catalog"),
        (hosts_of(3, n2="draining", n3="draining"), founded(3), "the last copy"),
        (hosts_of(3, n3="lost"), founded(3), "no quorum without n3"),
        (
            hosts_of(3, n1="lost"),
            founded(3, copies=1),
            "unreachable, and has the last copy of group",
        ),
        (hosts_of(4, n4="unavailable"), founded(3), "needs n4, which is unavailable"),
        (hosts_of(5, n1="lost", n2="lost"), founded(5), "no quorum without n1, n2"),
    ],
)
def test_an_unsafe_drain_is_refused_with_its_reason(hosts, placements, words):
    with pytest.raises(CannotLeave, match=words):
        check_drain(1, hosts, placements)


def test_a_drain_that_leaves_fewer_copies_warns():
    assert check_drain(1, hosts_of(4), founded(4, copies=1)) == []
    [warning] = check_drain(3, hosts_of(3, n3="lost"), founded(3))
    assert warning.endswith("only 2 copies")


def test_a_node_is_replaced_only_if_the_others_have_a_quorum():
    hosts = hosts_of(3)
    check_loss(1, hosts, founded(3))
    with pytest.raises(CannotLeave, match="no quorum"):
        check_loss(1, hosts | {2: replace(hosts[2], is_reachable=False)}, founded(3))
    with pytest.raises(CannotLeave, match="last copy"):
        check_loss(1, hosts, founded(3, copies=1))
