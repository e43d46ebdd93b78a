"""When the stand-in of a damaged voter gets a vote."""

from unittest.mock import AsyncMock, MagicMock, Mock

import pytest
import trio

from phantomdb.control.consensus.members import Actual
from phantomdb.control.sharding.placement import Condition, Host
from phantomdb.control.sharding.stand_ins import with_stand_in
from phantomdb.control.sharding.steps import TargetMembers
from phantomdb.server.node.sharding import IDLE_S, ShardServices

ONE, BOTH = frozenset({1}), frozenset({1, 2})


@pytest.mark.parametrize(
    ("voters", "may_vote", "wanted"), [(ONE, True, BOTH), (ONE, False, ONE), (BOTH, False, BOTH)]
)
def test_a_vote_can_be_withheld_but_not_taken_back(voters, may_vote, wanted):
    hosts = {it: Host(it, f"n{it}", Condition.UP) for it in BOTH}
    actual = Actual(1, voters, frozenset(), voters)
    members = with_stand_in(3, TargetMembers(ONE), actual, hosts, {1: [3]}, may_vote=may_vote)
    assert members == TargetMembers(wanted, BOTH - wanted)


async def test_damage_wakes_the_reconciler(autojump_clock, nursery):
    del autojump_clock
    services = ShardServices(MagicMock(), Mock(), Mock())
    step = services._reconciler.step = AsyncMock(return_value=False)
    nursery.start_soon(services._reconcile)
    await trio.sleep(IDLE_S / 4)
    services.on_damage(())
    await trio.sleep(IDLE_S / 4)
    assert step.await_count == 2
