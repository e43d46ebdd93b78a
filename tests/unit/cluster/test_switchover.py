"""Switchovers that are asked for at the same time."""

from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import trio
import trio.testing
from kit.unit.status import a_group

from phantomdb.control.cluster.availability.roster import MemberView
from phantomdb.control.cluster.availability.switchover import NoSwitchover, Switcher, Switchover
from phantomdb.core import GroupStatus, messages
from phantomdb.core.messages import HandOver


class Gateway:
    """A node that leads nothing, and whose leaders do what they are asked in their term."""

    id = 9

    def __init__(self) -> None:
        self.groups = {number: a_group(number, leader=1, term=1) for number in (1, 2)}

    def status(self) -> list[GroupStatus]:
        return list(self.groups.values())

    def group(self, number: int) -> GroupStatus:
        return self.groups[number]

    def send_control(self, _leader: int, message: bytes) -> None:
        wish = messages.decode(message)
        assert isinstance(wish, HandOver)
        if self.groups[wish.group].term == wish.term:
            self.groups[wish.group] = a_group(wish.group, leader=wish.target, term=wish.term + 1)

    def stats(self) -> dict[str, int]:
        return {"support_ms": 1_000}

    def now(self) -> datetime:
        return datetime.fromtimestamp(0, UTC)

    async def read_rows(self, _group: int, _spans: object) -> list[list[object]]:
        return [[]]

    async def write_rows(self, _group: int, _writes: object) -> None:
        await trio.lowlevel.checkpoint()

    async def barrier(self, _group: int) -> None:
        await trio.lowlevel.checkpoint()


def member(number: int) -> MemberView:
    return MemberView(number, f"n{number}", "running", None)


async def test_one_of_two_switchovers_succeeds_and_the_other_does_not_undo_it(
    autojump_clock: trio.testing.MockClock,
) -> None:
    del autojump_clock
    node: Any = Gateway()
    roster: Any = SimpleNamespace(member=member)
    configured: Any = None
    done, refused = [], []

    async def switch(target: int) -> None:
        plan = Switchover(member(1), 1, member(target), {})
        try:
            await Switcher(node, roster, configured).switch_over(plan, "it was asked for")
            done.append(target)
        except NoSwitchover as error:
            refused.append(error.message)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(switch, 2)
        nursery.start_soon(switch, 3)
    [target] = done
    assert refused == [f"n{target} has become the leader meanwhile"]
    assert [(group.leader, group.term) for group in node.status()] == [(target, 2)] * 2
