# ruff: noqa: ARG001 - asking for `autojump_clock` makes waits pass at once
"""When a link is routed, through which node, and when it becomes direct again."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import trio

from phantomdb.base.settings import Network
from phantomdb.control.cluster.detours.policy import LinkState, choose, relays_between
from phantomdb.control.cluster.detours.service import Detours, ImpairedLink
from phantomdb.core.messages.detours import DIRECT, LinkReport

SILENT = LinkState(is_lower_end=True, is_open=True, broken_s=1, reachable_s=None)
ROUTED = replace(SILENT, broken_s=None)


@pytest.mark.parametrize(
    ("link", "route"),
    [
        (SILENT, 3),
        (replace(SILENT, attempts=1), 4),
        (replace(SILENT, broken_s=0.9), None),
        (replace(SILENT, is_lower_end=False), None),
        (replace(SILENT, is_lower_end=False, broken_s=2), 3),
        (replace(SILENT, reachable_s=0), None),
        (replace(SILENT, reachable_s=1), DIRECT),
        (replace(SILENT, reachable_s=1, relapses=1), 3),
        (replace(SILENT, is_open=False, reachable_s=1), None),
        (replace(SILENT, is_open=False, reachable_s=6, broken_s=6), 3),
        (ROUTED, None),
        (replace(ROUTED, reachable_s=10), DIRECT),
        (replace(ROUTED, reachable_s=39, relapses=2), None),
        (replace(ROUTED, reachable_s=600, relapses=5_000), DIRECT),
    ],
)
def test_the_route_follows_from_the_state_of_the_link(link, route):
    assert choose(link, [3, 4]) == route


def test_a_relay_has_direct_links_to_both_ends():
    routes = {
        1: {3: DIRECT, 4: DIRECT, 5: 3, 6: DIRECT, 7: DIRECT},
        3: {1: DIRECT, 2: DIRECT},
        4: {1: DIRECT, 2: 3},
        5: {1: 3, 2: DIRECT},
        6: {2: DIRECT},
        7: {1: DIRECT},
    }
    assert relays_between(1, 2, routes) == [3]
    assert choose(SILENT, []) is None


class Ends:
    """Node 1 of three, with a path to node 2 that a test cuts. Stands in for links and dialler."""

    connected = frozenset({2, 3})

    def __init__(self):
        self.is_cut, self.via, self.dials = False, DIRECT, []
        #: Whether node 3 hangs, and whether the open connection to node 2 carries nothing.
        self.is_third_silent = self.is_stale = False
        node = SimpleNamespace(
            id=1, cluster=7, members=dict.fromkeys([1, 2, 3]), send_control=Mock()
        )
        self.detours = Detours(node, self, self, lambda: Network.LAN)
        self.detours.on_report(3, LinkReport({1: DIRECT, 2: DIRECT}, []))

    def routes(self, _silent_s):
        is_silent = self.is_stale or (self.is_cut if self.via == DIRECT else self.is_third_silent)
        return ({} if self.is_third_silent else {3: DIRECT}) | ({} if is_silent else {2: self.via})

    def addresses(self, peer):
        return [peer]

    async def ask(self, address, probe):
        is_silent = self.is_cut if address == 2 else self.is_third_silent
        return await trio.sleep_forever() if is_silent else probe

    async def connect(self, _peer, via):
        self.dials.append(via)
        self.via, self.is_stale = via, False

    async def stay(self, seconds, *, is_cut):
        self.is_cut = is_cut
        await trio.sleep(seconds)


@pytest.fixture
async def ends(nursery):
    made = Ends()
    nursery.start_soon(made.detours.run)
    return made


async def test_a_flapping_path_is_not_used_until_it_is_stable(ends, autojump_clock):
    for _ in range(20):
        await ends.stay(4, is_cut=True)
        await ends.stay(15, is_cut=False)
    assert ends.dials == [3, DIRECT, 3]
    assert ends.detours.impaired() == [ImpairedLink((1, 2), 3)]
    await ends.stay(10, is_cut=False)
    assert (ends.dials[3:], ends.detours.impaired()) == ([DIRECT], [])


@pytest.mark.parametrize(
    ("third", "shown"), [({1: DIRECT}, []), ({2: DIRECT}, [ImpairedLink((1, 2), None)])]
)
async def test_without_a_relay_the_link_is_kept_and_shown_if_its_peer_lives(
    ends, third, shown, autojump_clock
):
    ends.detours.on_report(3, LinkReport(third, []))
    await ends.stay(60, is_cut=True)
    assert (ends.dials, ends.detours.impaired()) == ([], shown)


@pytest.mark.parametrize("healed_s", [0, 4], ids=["healed later", "healed before"])
async def test_a_detour_ends_once_its_relay_hangs_and_the_direct_path_works(
    ends, healed_s, autojump_clock
):
    await ends.stay(5, is_cut=True)
    await ends.stay(healed_s, is_cut=False)
    ends.is_third_silent = True
    if not healed_s:
        await ends.stay(60, is_cut=True)
        assert ends.dials == [3]
    await ends.stay(4, is_cut=False)
    assert ends.dials == [3, DIRECT]


async def test_a_dead_connection_is_replaced_although_no_member_hears_its_peer(
    ends, autojump_clock
):
    ends.is_third_silent = ends.is_stale = True
    await ends.stay(60, is_cut=False)
    assert (ends.dials, ends.detours.impaired()) == ([DIRECT], [])
