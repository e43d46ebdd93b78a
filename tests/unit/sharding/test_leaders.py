"""Where shard leaders belong, and when they move."""

from collections import Counter
from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio

from phantomdb.control.consensus import elections
from phantomdb.control.sharding import leaders
from phantomdb.control.sharding.jobs import Rebalancing
from phantomdb.control.sharding.leaders import (
    CALM_S,
    SETTLE_S,
    Backoff,
    Candidate,
    LeaderBalancer,
)
from phantomdb.control.sharding.placement import Placement
from phantomdb.control.sharding.transfers import PATIENCE_S, PAUSE_S, PAUSE_S_MAX

GROUPS = range(3, 123)


def members(count=3, *, ineligible=(), lagging=()):
    return [Candidate(n, n not in ineligible, n not in lagging) for n in range(1, count + 1)]


def preferred_leader(group, candidates):
    eligible = {it.node for it in candidates if it.is_eligible}
    return leaders.preferred_leader(
        Placement.founded(group, [it.node for it in candidates], 3), eligible
    )


def plan(led, node, candidates, primary):
    return leaders.plan(
        led, node, candidates, primary, {it: Placement.founded(it, [1, 2, 3], 3) for it in GROUPS}
    )


def test_the_placement_names_the_leader_and_only_voters_stand_in():
    placement = replace(Placement.founded(3, [2, 4, 5], 3), leader=5)
    assert leaders.preferred_leader(placement, {1, 2, 3, 4, 5}) == 5
    assert leaders.preferred_leader(placement, {1, 3, 4}) == 4
    assert leaders.preferred_leader(placement, {1, 3}) is None


@pytest.mark.parametrize(("count", "away"), [(1, ()), (3, ()), (3, (2,)), (5, ()), (5, (1,))])
def test_eligible_members_lead_equal_shares(count, away):
    led = Counter(preferred_leader(it, members(count, ineligible=away)) for it in GROUPS)
    share = len(GROUPS) // (count - len(away))
    assert led == {n: share for n in range(1, count + 1) if n not in away}


def test_only_the_groups_of_a_lost_member_move():
    for group in GROUPS:
        before = preferred_leader(group, members(5))
        assert (preferred_leader(group, members(5, ineligible=[4])) == before) == (before != 4)


@pytest.mark.parametrize("away", [(), (1,), (2,), (3,)])
def test_the_first_campaigner_is_the_preferred_leader(away):
    def first(group):
        alive = [n for n in (1, 2, 3) if n not in away]
        return min(alive, key=lambda n: elections.plan([group], n, [1, 2, 3], float)[0].delay_s)

    assert first(1) == first(2)
    assert all(first(it) == preferred_leader(it, members(ineligible=away)) for it in GROUPS)


def test_a_node_gives_up_what_others_should_lead():
    assert plan([1, 2, 3, 4, 5, 7], 1, members(), primary=1) == {2: [4, 7], 3: [5]}
    assert plan([2, 3], 1, members(), primary=3) == {3: [2]}
    assert plan([2], 1, members(), primary=0) == {}
    assert plan([2], 1, members(ineligible=[3]), primary=3) == {}
    assert plan([3, 4], 1, members(ineligible=[1, 2, 3]), primary=1) == {}


def test_lag_delays_a_move_and_causes_none():
    assert plan([3, 4, 5], 1, members(lagging=[1, 2]), primary=1) == {3: [5]}


def test_a_move_must_stay_due_for_a_while():
    backoff = Backoff()
    assert backoff.admit([2], 0) == []
    assert backoff.admit([], 1) == []
    assert backoff.admit([2], SETTLE_S) == []
    assert backoff.admit([2, 3], 2 * SETTLE_S) == [2]


def test_groups_that_keep_coming_back_move_ever_more_rarely():
    backoff = Backoff()
    moves = [now for now in range(100) if backoff.admit([2], now)]
    assert moves == [2, 7, 16, 33, 66]
    later = int(200 + CALM_S)
    assert next(now for now in range(later, 2 * later) if backoff.admit([2], now)) <= later + 2


@pytest.mark.parametrize(
    ("groups", "open_intents", "expected"), [(3, 0, [(2, 3)]), (2, 0, []), (3, 1, [])]
)
async def test_group_2_follows_the_primary_only_with_shards_and_no_large_transaction(
    mock_clock, groups, open_intents, expected
):
    moved = []

    async def leave_when_idle(group, target, _pause_s):
        moved.append((group, target))
        return True

    node = SimpleNamespace(
        id=1,
        led=lambda: [2],
        group=lambda _: SimpleNamespace(leader=3),
        stats=lambda: {"open_intents": open_intents},
        leave_when_idle=leave_when_idle,
    )
    store = SimpleNamespace(placements=dict.fromkeys({1, groups} - {2}), state=Rebalancing())
    balancer = LeaderBalancer(node, store, members, lambda: False)
    for _ in range(4):
        await balancer.step()
        mock_clock.jump(1)
    assert moved == expected


async def test_a_move_pauses_ever_longer_for_open_transactions_and_then_happens_anyway(mock_clock):
    pauses, forced_at = [], []

    async def leave_when_idle(_group, _target, pause_s):
        pauses.append(pause_s)
        return False

    async def leave(_group, _target):
        forced_at.append(trio.current_time())
        return True

    node = SimpleNamespace(
        id=1,
        led=lambda: [] if forced_at else [2],
        group=lambda _: SimpleNamespace(leader=3),
        stats=lambda: {"open_intents": 0},
        leave_when_idle=leave_when_idle,
        leave=leave,
    )
    store = SimpleNamespace(placements=dict.fromkeys({1, 3}), state=Rebalancing())
    balancer = LeaderBalancer(node, store, members, lambda: False)
    for _ in range(60):
        await balancer.step()
        mock_clock.jump(1)
    assert forced_at == [SETTLE_S + PATIENCE_S]
    assert len(pauses) == PATIENCE_S
    assert pauses == sorted(set(pauses))
    assert (pauses[0], max(*pauses, PAUSE_S_MAX)) == (PAUSE_S, PAUSE_S_MAX)
