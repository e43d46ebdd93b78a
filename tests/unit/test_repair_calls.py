"""The calls of verification and repair, over a link that loses messages."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from unittest.mock import Mock

import pytest
import trio
from trio.testing import MockClock

from phantomdb.base.errors import Refused
from phantomdb.control.repair.peers import Peers
from phantomdb.core import messages


class Link:
    """Node 1 calls node 2, whose procedures take as many seconds as their argument says."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self.nursery = nursery
        self.is_up = True
        #: How many of its next messages are lost, by sender.
        self.losses = {1: 0, 2: 0}
        self.runs = 0
        self.peers = {it: self._start(it) for it in (1, 2)}
        self.peers[2].procedures = {"files": self._work, "claim": self._work}
        self.call = partial(self.peers[1].call, 2)

    def _start(self, own: int) -> Peers:
        node = Mock(id=own, incarnation=1, members={2: ("n2", "")})
        node.send_control = node.send_bulk = partial(self._send, own)
        return Peers(node, lambda: [3 - own] if self.is_up else [])

    def _send(self, sender: int, receiver: int, data: bytes) -> None:
        if self.losses[sender]:
            self.losses[sender] -= 1
        elif self.is_up:
            self.peers[receiver].on_message(self.nursery, sender, messages.decode(data))

    async def _work(self, length_s: int) -> list[object]:
        self.runs += 1
        await trio.sleep(length_s)
        return [self.runs]

    def change(self, *, is_up: bool) -> None:
        self.is_up = is_up
        for own, peers in self.peers.items():
            peers.on_link_changed(3 - own)

    def later(self, delay_s: float, action: Callable[[], None]) -> None:
        async def act() -> None:
            await trio.sleep(delay_s)
            action()

        self.nursery.start_soon(act)


@asynccontextmanager
async def linked(clock: MockClock) -> AsyncIterator[Link]:
    assert trio.lowlevel.current_clock() is clock, "a test would wait for minutes"
    async with trio.open_nursery() as nursery:
        yield Link(nursery)
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("gap_s", [0.01, 2])
async def test_a_call_outlasts_the_replacement_of_its_link_and_runs_once(
    gap_s: float, autojump_clock: MockClock
) -> None:
    async with linked(autojump_clock) as link:
        link.later(0.5, partial(link.change, is_up=False))
        link.later(0.5 + gap_s, partial(link.change, is_up=True))
        assert await link.call("files", 1) == [1]
        assert trio.current_time() < 1.5 + gap_s


async def test_a_series_of_calls_outlasts_a_gap_between_two_of_them(
    autojump_clock: MockClock,
) -> None:
    async with linked(autojump_clock) as link:
        assert await link.call("files", 1) == [1]
        link.change(is_up=False)
        link.later(1, partial(link.change, is_up=True))
        assert await link.call("files", 1) == [2]


@pytest.mark.parametrize("sender", [1, 2])
async def test_a_message_that_a_full_queue_drops_is_sent_again(
    sender: int, autojump_clock: MockClock
) -> None:
    async with linked(autojump_clock) as link:
        link.losses[sender] = 2
        assert await link.call("claim", 0) == [1]


async def test_a_large_file_may_take_minutes(autojump_clock: MockClock) -> None:
    async with linked(autojump_clock) as link:
        assert await link.call("files", 600) == [1]


@pytest.mark.parametrize(("name", "limit_s"), [("claim", 60), ("files", 900)])
async def test_a_procedure_that_hangs_fails_its_call(
    name: str, limit_s: int, autojump_clock: MockClock
) -> None:
    async with linked(autojump_clock) as link:
        with pytest.raises(Refused, match=f"n2: no result within {limit_s} s"):
            await link.call(name, 86_400)
        assert trio.current_time() == pytest.approx(limit_s, abs=1)


async def test_a_silent_peer_fails_even_a_long_call_after_a_minute(
    autojump_clock: MockClock,
) -> None:
    async with linked(autojump_clock) as link:
        link.losses[2] = 1_000
        with pytest.raises(Refused, match="n2: no answer for 60 s"):
            await link.call("files", 1)
        assert trio.current_time() == pytest.approx(60, abs=1)


async def test_a_lost_peer_fails_its_call_soon_and_later_ones_at_once(
    autojump_clock: MockClock,
) -> None:
    async with linked(autojump_clock) as link:
        link.later(1, partial(link.change, is_up=False))
        with pytest.raises(Refused, match="n2 became unreachable before it answered"):
            await link.call("files", 10)
        failed_at = trio.current_time()
        with pytest.raises(Refused, match="n2 is unreachable"):
            await link.call("files", 10)
        assert trio.current_time() == failed_at < 5
