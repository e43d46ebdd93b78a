"""Placement by region and zone."""

from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from kit.unit.placements import applied, hosts_of

from phantomdb.control.sharding.jobs import Rebalancing
from phantomdb.control.sharding.leaders import preferred_leader
from phantomdb.control.sharding.placement import Condition, Host, Placement
from phantomdb.control.sharding.planner import Rules, found, plan
from phantomdb.control.sharding.policy import Policy, Survive, catalog_copies, spare_voters
from phantomdb.control.sharding.safety import CannotLeave, check_drain
from phantomdb.control.sharding.store import decode, encode

ZONE, REGION = Policy(Survive.ZONE), Policy(Survive.REGION)


def located(text, **conditions):
    """Return hosts from words such as `eu/a`, or `-` for no labels."""
    hosts = {}
    for node, word in enumerate(text.split(), 1):
        labels = {} if word == "-" else dict(zip(("region", "zone"), word.split("/"), strict=False))
        condition = Condition(conditions.get(f"n{node}", "up"))
        hosts[node] = Host(node, f"n{node}", condition, condition is Condition.UP, labels=labels)
    return hosts


def on_founders(shards=12, copies=3):
    groups = range(3, 3 + shards)
    shards = [Placement.founded(it, [1, 2, 3][:copies], 3, copies) for it in groups]
    return [Placement.founded(1, [1, 2, 3], 1), *shards]


def planned(hosts, placements, policy, rules=Rules()):  # noqa: B008 - frozen
    return applied(placements, plan(hosts, placements, {}, rules, policy))


def shapes(placements, hosts):
    """Return the distinct ways in which groups' voters are spread over regions."""
    counts = (Counter(hosts[node].region for node in it.voters) for it in placements)
    return {tuple(sorted(it.values())) for it in counts}


@given(
    st.lists(st.sampled_from([f"{r}/{z}" for r in "pqrs" for z in "ab"]), min_size=3, max_size=9),
    st.sampled_from(Survive),
    st.sampled_from(["", "p"]),
    st.integers(1, 5),
)
def test_a_policy_without_obstacles_is_met_by_old_and_new_groups(words, survive, prefer, copies):
    hosts, policy = located(" ".join(words)), Policy(survive, prefer)
    if policy.obstacles(hosts):
        return
    placements = planned(hosts, on_founders(6, copies), policy)
    assert plan(hosts, placements, {}, Rules(), policy) == []
    for placement in placements + found(range(20, 26), copies, hosts, placements, policy):
        assert policy.is_met(placement, hosts)
        assert not (prefer and placement.is_shard) or hosts[placement.leader].region == prefer
        for domain in {policy.domain(it) for it in hosts.values() if policy.needs_labels}:
            left = [node for node in placement.voters if policy.domain(hosts[node]) != domain]
            assert 2 * len(left) > len(placement.voters)


@pytest.mark.parametrize(
    ("nodes", "shape"),
    [("p p q q r", (1, 2, 2)), ("p q r", (1, 1, 1)), ("p p p q r", (1, 1, 1))],
)
def test_surviving_a_region_takes_five_voters_where_they_fit_and_else_three(nodes, shape):
    hosts = located(nodes)
    placements = planned(hosts, on_founders(), REGION)
    assert shapes(placements, hosts) == {shape}
    assert shapes(planned(hosts, placements, Policy()), hosts) == {(1, 1, 1)}


def test_labels_spread_copies_without_a_policy_and_the_load_stays_even():
    hosts = located("p/a p/a p/b p/b p/c p/c")
    for placements in (planned(hosts, on_founders(), Policy()), found(range(3, 15), 3, hosts, [])):
        assert all(len({hosts[node].zone for node in it.nodes}) == 3 for it in placements)
        shares = Counter(node for it in placements if it.is_shard for node in it.nodes)
        assert set(shares.values()) == {6}


def test_only_a_policy_moves_copies_outside_of_balancing():
    hosts, rules = located("p/a p/a p/b p/c"), Rules(balances=False)
    assert plan(hosts, on_founders(), {}, rules) == []
    assert all(ZONE.is_met(it, hosts) for it in planned(hosts, on_founders(), ZONE, rules))


def test_the_copies_of_a_lost_region_are_repaired_elsewhere_and_return_with_it():
    nodes = "p q r p q r p q r"
    hosts, without = located(nodes), located(nodes, n3="lost", n6="lost", n9="lost")
    repaired = planned(without, planned(hosts, on_founders(), REGION), REGION)
    assert shapes(repaired, hosts) == {(2, 3)}
    assert shapes(planned(hosts, repaired, REGION), hosts) == {(1, 2, 2)}


def test_a_group_does_not_grow_to_four_voters_while_the_fifth_is_down():
    hosts = located("p q r p q", n5="unavailable")
    assert shapes(planned(hosts, on_founders(), REGION), hosts) == {(1, 1, 1)}


def test_a_node_without_labels_gets_no_copy_under_a_policy():
    hosts = located("p q r -")
    assert plan(hosts, on_founders(), {}, Rules(), REGION) == []
    assert REGION.obstacles(hosts) == ["the label region is missing on n4"]


@pytest.mark.parametrize(
    ("nodes", "policy", "words"),
    [
        ("p p q", REGION, "3 regions, not 2 (p, q)"),
        ("p/a p/a q/a", ZONE, "3 zones, not 2 (p/a, q/a)"),
        ("p q r", ZONE, "the label zone is missing on n1, n2, n3"),
        ("p q r", Policy(prefer="s"), "no node has the label region=s"),
        ("p q", Policy(prefer="q"), "only one votes"),
    ],
)
def test_a_policy_names_what_the_nodes_lack(nodes, policy, words):
    assert words in policy.obstacles(located(nodes))[0]


def test_a_drain_may_not_break_the_policy():
    hosts = located("p p q q r -")
    placements = planned(hosts, on_founders(), REGION)
    with pytest.raises(CannotLeave, match="3 regions, not 2"):
        check_drain(5, hosts, placements, REGION)
    check_drain(1, hosts, placements, REGION)
    hosts[1] = replace(hosts[1], condition=Condition.DRAINING)
    assert shapes(planned(hosts, placements, REGION), hosts) == {(1, 1, 1)}


def test_a_failed_leader_is_replaced_in_the_preferred_region():
    placement = replace(Placement.founded(3, range(1, 6), 3, 5), leader=1)
    assert {preferred_leader(placement, {2, 3, 4, 5}, {1, n}) for n in (2, 3, 4, 5)} == {2, 3, 4, 5}


def test_the_policy_is_stored_and_an_older_row_has_none():
    state = Rebalancing(policy=Policy(Survive.REGION, "eu"))
    assert decode(encode(state)) == state
    assert decode(bytes.fromhex("84f6f4f6a0")) == Rebalancing()


def test_surviving_two_nodes_takes_five_voters_in_every_group_and_keeps_five_nodes():
    policy, hosts = Policy(Survive.TWO_NODES), hosts_of(5)
    placements = planned(hosts, on_founders(copies=1), policy)
    assert {len(it.voters) for it in placements} == {5}
    [new] = found(range(20, 21), 3, hosts_of(5, n2="unavailable"), placements, policy)
    assert len(new.voters) == 5
    with pytest.raises(CannotLeave, match="takes five nodes, not 4"):
        check_drain(5, hosts, placements, policy)
    assert check_drain(5, hosts_of(6), placements, policy) == []


@pytest.mark.parametrize(
    ("copies", "hosts", "voters"),
    [
        (5, hosts_of(5), 5),
        (5, hosts_of(5, n1="lost"), 5),
        (5, hosts_of(5, n1="draining"), 3),
        (4, hosts_of(9), 3),
    ],
)
def test_the_catalog_has_five_voters_only_where_that_saves_a_table(copies, hosts, voters):
    assert catalog_copies(on_founders(copies=copies)[1:], hosts) == voters


def test_only_working_voters_beyond_a_majority_are_spare():
    assert [spare_voters(range(count), range(9)) for count in range(1, 6)] == [0, 0, 1, 1, 2]
    assert [spare_voters(range(5), range(down, 9)) for down in range(4)] == [2, 1, 0, -1]
