"""`/cluster` describes damage, which names tables, only to a caller who may see names."""

import json
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
import trio

from phantomdb.base.settings import Network
from phantomdb.base.world import Address
from phantomdb.server.admin.login import Caller, Power
from phantomdb.server.admin.patroni import VIEWS
from phantomdb.server.node.health import Starting


def damage_shown(damage, identify):
    whole = Starting("n1", Address("h", 1), Address("h", 2), Network.LAN, missing=dict).cluster()
    damaged = replace(whole, members=(replace(whole.members[0], damage=damage),))
    response = trio.run(VIEWS["/cluster"], Mock(cluster=lambda: damaged), Mock(), identify)
    return json.loads(response.body)["members"][0]["damage"]


@pytest.mark.parametrize("power", [Power.NONE, Power.MONITOR])
def test_anyone_sees_that_there_is_damage_but_not_where(power):
    async def identify():
        return Caller(power=power)

    [line] = damage_shown(("rows of salaries in group 2 differ",), identify)
    assert ("salaries" in line) == (power == Power.MONITOR)


def test_without_damage_no_login_is_checked():
    identify = AsyncMock()
    assert damage_shown((), identify) == []
    identify.assert_not_called()
