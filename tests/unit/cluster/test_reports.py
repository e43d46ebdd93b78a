"""Reports between nodes arrive unchanged, and malformed ones are only logged."""

from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import cbor2
import pytest
import trio
import trio.testing
from kit.unit.status import a_group, a_report

from phantomdb.control.cluster.control import Control
from phantomdb.control.cluster.disks import Disks
from phantomdb.control.cluster.reports import REPORT_S, STALE_S, Reports
from phantomdb.core import GroupStatus, MemberStatus, messages
from phantomdb.core.events import ControlReceived
from phantomdb.core.messages import DiskReport, Probe

REPLICAS = (
    MemberStatus(1, 9, 9, too_far_behind=False),
    MemberStatus(2, 8, 7, too_far_behind=False),
)


class Core:
    """A node that is in groups 1 and 2 and may lead them."""

    def __init__(self, node: int, *groups: GroupStatus) -> None:
        self.id = node
        self.groups = groups
        self.sent: list[tuple[int, bytes]] = []

    def status(self) -> list[GroupStatus]:
        return list(self.groups)

    def find_group(self, number: int) -> GroupStatus | None:
        return next((group for group in self.groups if group.id == number), None)

    async def look(self) -> None:
        await trio.lowlevel.checkpoint()

    def stats(self) -> dict[str, int]:
        disk = {"short": 0, "free_bytes": 9, "total_bytes": 20, "reserve_bytes": 5, "pending_ms": 3}
        sizes = {f"disk_{name}": size for name, size in disk.items()}
        return sizes | {"sql_memory_bytes": 1, "sql_memory_limit_bytes": 2}

    def send_control(self, peer: int, message: bytes) -> None:
        self.sent.append((peer, message))


class Hearing:
    """Stores the reports that a node receives."""

    def __init__(self, core: Core) -> None:
        node: Any = core
        self.disks = Disks(node)
        self.reports = Reports(node, self.disks)
        self.control = Control(self.reports, self.disks, Mock(), Mock(), Mock(), snapshots=Mock())


FOLLOWED = a_group(2, leader=1, term=5, commit=8, applied=7)


async def test_a_leader_reports_its_groups_to_all_linked_nodes(
    autojump_clock: trio.testing.MockClock,
) -> None:
    del autojump_clock
    led = a_group(2, leader=1, term=5, commit=9, applied=9, members=REPLICAS)
    core = Core(1, a_group(1, leader=2, term=5, commit=4, applied=4), led)
    with trio.move_on_after(1.5 * REPORT_S):
        await Hearing(core).reports.run(lambda: frozenset({2}))
    assert [peer for peer, _ in core.sent] == [2, 2], "of its disk and of its groups, once"
    other = Hearing(Core(2, FOLLOWED))
    for _, message in core.sent:
        other.control.received(ControlReceived(1, message))
    assert other.reports.replicas(2) == (5, 9, {1: 9, 2: 7})
    assert other.reports.groups[2].members == led.committed
    disk = DiskReport(
        is_short=False, free=9, total=20, reserve=5, pending_ms=3, sql_held=1, sql_limit=2
    )
    assert other.disks.of(1) == disk


async def test_a_node_that_leads_nothing_reports_only_its_disk(
    autojump_clock: trio.testing.MockClock,
) -> None:
    del autojump_clock
    core = Core(2, FOLLOWED)
    with trio.move_on_after(1.5 * REPORT_S):
        await Hearing(core).reports.run(lambda: frozenset({1, 3}))
    assert sorted(peer for peer, _ in core.sent) == [1, 3]
    assert all(isinstance(messages.decode(message), DiskReport) for _, message in core.sent)


async def test_a_group_without_a_local_replica_follows_its_newest_leader(mock_clock) -> None:
    reports, everyone = Hearing(Core(2, FOLLOWED)).reports, frozenset({1, 3})
    reports.heard(3, a_report([[99, 6, 9, [[3, 9]]]]))
    reports.heard(1, a_report([[99, 5, 8, [[1, 8]]]]))
    assert reports.replicas(99) == (6, 9, {3: 9})
    assert reports.leaders(everyone) == {2: 1, 99: 3}
    assert reports.leaders(frozenset({1})) == {2: 1}
    mock_clock.jump(STALE_S)
    assert reports.leaders(everyone) == {2: 1}


def many_led(count: int) -> list[GroupStatus]:
    return [a_group(n, leader=1, term=5, commit=9, members=REPLICAS) for n in range(3, 3 + count)]


@pytest.mark.parametrize(("groups", "least", "most"), [(32, 50, 100), (1_024, 2, 4)])
async def test_changes_of_many_groups_are_gathered_into_few_reports(
    autojump_clock, groups, least, most
) -> None:
    del autojump_clock
    core = Core(1, *many_led(groups))
    reports = Hearing(core).reports
    async with trio.open_nursery() as nursery:
        nursery.start_soon(reports.run, lambda: frozenset({2}))
        for _ in range(1_000):
            reports.send_soon()
            await trio.sleep(0.001)
        nursery.cancel_scope.cancel()
    assert least <= len(core.sent) / 2 <= most


async def test_only_the_groups_that_changed_are_parsed_again(autojump_clock) -> None:
    del autojump_clock
    busy, *idle = many_led(5)
    core, other = Core(1, busy, *idle), Hearing(Core(2, FOLLOWED))
    own, seen = Hearing(core).reports, []
    for commit in (9, 10):
        core.groups = (replace(busy, commit=commit), *idle)
        with trio.move_on_after(1.5 * REPORT_S):
            await own.run(lambda: frozenset({2}))
        other.control.received(ControlReceived(1, core.sent[-1][1]))
        seen.append(list(other.reports.groups.values()))
        assert other.reports.groups[busy.id].led.commit == commit
    assert [old is new for old, new in zip(*seen, strict=True)] == [False, True, True, True, True]


@pytest.mark.parametrize(
    "message",
    [
        b"",
        b"\x83",
        cbor2.dumps([8, [[2, 5]]]),
        cbor2.dumps([8, [[2, 5, "x", []]]]),
        cbor2.dumps([8, [[2, 5, -1, []]]]),
        cbor2.dumps([8, [[2, 5, 9, []]], b"\x83"]),
        cbor2.dumps([8, [[2, 5, 9, []]], cbor2.dumps([])]),
        cbor2.dumps([8, [[2, 5, 9, []]], cbor2.dumps([[[0, 0, [], []], [], 0, 0]])]),
        cbor2.dumps([8, [[2, 5, 9, []]], cbor2.dumps([[[0, 0, [1], []], [], -1, 0]])]),
    ],
)
def test_a_malformed_message_is_logged_and_changes_nothing(
    message: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    hearing = Hearing(Core(2, FOLLOWED))
    hearing.control.received(ControlReceived(3, message))
    assert [record.getMessage()[:8] for record in caplog.records] == ["peer 3: "]
    assert hearing.reports.replicas(2) == (5, 8, {2: 7})


def test_a_message_of_another_listener_is_passed_over(caplog: pytest.LogCaptureFixture) -> None:
    probe = messages.encode(Probe(b"", b"", 1, 1))
    Hearing(Core(2, FOLLOWED)).control.received(ControlReceived(3, probe))
    assert not caplog.records
