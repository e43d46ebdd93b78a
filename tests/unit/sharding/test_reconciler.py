"""A change of a group's members is logged only if it stays refused."""

from unittest.mock import AsyncMock, Mock

import pytest
import trio

from phantomdb.base.errors import Refused
from phantomdb.control.sharding.reconciler import Reconciler
from phantomdb.control.sharding.steps import Action

PROMOTE, REMOVE = (Action.PROMOTE, 4), (Action.REMOVE, 2)


@pytest.mark.parametrize(
    ("steps", "count"),
    [
        ([PROMOTE] * 8, 0),
        ([PROMOTE] * 40, 1),
        ([PROMOTE] * 8 + [REMOVE] * 8, 0),
        ([PROMOTE] * 8 + [None] + [PROMOTE] * 8, 0),
        ([PROMOTE] * 20 + [None] + [PROMOTE] * 20, 2),
    ],
    ids=["brief", "lasting", "another step", "interrupted", "twice"],
)
async def test_a_lasting_refusal_is_logged_once(steps, count, caplog, autojump_clock):
    del autojump_clock
    node = Mock(look=AsyncMock(), change_members=AsyncMock(side_effect=Refused("it lags")))
    reconciler = Reconciler(node, AsyncMock(), Mock(), Mock(), Mock())
    for step in steps:
        reconciler._differing_groups = Mock(return_value=[(Mock(id=3), step)])
        await reconciler.step()
        await trio.sleep(1)
    line = "cannot change the members of group 3 (promote, node 4) yet: 55000: it lags"
    assert caplog.messages == [line] * count
