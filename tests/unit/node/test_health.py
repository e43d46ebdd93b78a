"""A node's health, from the reports of group leaders. Malformed reports are refused."""

import json
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, ClassVar

import pytest
import trio.testing
from kit.unit.status import a_group, a_report

from phantomdb.base.settings import Network
from phantomdb.base.world import Address
from phantomdb.control.cluster.availability.configuration import CachedConfiguration
from phantomdb.control.cluster.availability.roster import SILENT_S, Roster
from phantomdb.control.cluster.disks import Disks
from phantomdb.control.cluster.formation import LocalIdentity
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.reports import Reported, Reports
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core import GroupStatus
from phantomdb.core.events import DiskChanged
from phantomdb.core.messages import DiskReport, LedGroup, NodeReport
from phantomdb.core.status import Members
from phantomdb.server.admin import patroni
from phantomdb.server.admin.health import DiskSizes, MemberHealth, ReplicaHealth, SqlMemory
from phantomdb.server.node.health import NodeHealth, Starting
from phantomdb.server.node.logs.disks import DiskLog


class StubbornNode:
    """A fake core that always follows node 2 in one group."""

    id = 1
    cluster = 7
    members: ClassVar = {1: ("n1", "127.0.0.1:4"), 2: ("n2", "127.0.0.1:5")}
    stored_nodes = bootstrap_record = b""
    pending_ms = 0
    sql_held = 3

    def stats(self) -> dict[str, int]:
        sizes = {"disk_free_bytes": 9, "disk_total_bytes": 20, "disk_reserve_bytes": 5}
        memory = {"sql_memory_bytes": self.sql_held, "sql_memory_limit_bytes": 512}
        return sizes | memory | {"disk_short": 0, "disk_pending_ms": self.pending_ms}

    def group(self, _number: int) -> GroupStatus:
        return self.status()[0]

    find_group = group

    def send_control(self, _peer: int, _message: bytes) -> None:
        pass

    def status(self) -> list[GroupStatus]:
        return [a_group(2, leader=2, term=5, commit=9, applied=8)]


REPORT = NodeReport(
    "serving", "", 0, has_caught_up=False, lag_bytes=0, lag_ms=0, read_port=0, tags={}
)
OWN = LocalIdentity(
    b"", "n1", Address("127.0.0.1", 4), Address("127.0.0.1", 1), Address("127.0.0.1", 3)
)


class HealthRig:
    """A node's health, with its inputs."""

    def __init__(self, core: StubbornNode | None = None) -> None:
        node: Any = core or StubbornNode()
        self.disks = Disks(node)
        self.disk_log = DiskLog(self.disks)
        self.reports = Reports(node, self.disks)
        links: Any = SimpleNamespace(connected={2})
        self.roster = Roster(node, self.disks, links, REPORT)
        membership, configured = Membership(node, OWN), CachedConfiguration(node)
        self.health = NodeHealth(
            node,
            membership,
            Survey(node, membership, self.reports, self.roster, configured, links=links),
            self.disks,
            roster=self.roster,
            configured=configured,
            network=lambda: Network.WAN,
        )

    def members(self) -> tuple[MemberHealth, ...]:
        return self.health.cluster().members

    def replicas(self) -> tuple[ReplicaHealth, ...]:
        return self.health.cluster().groups[0].replicas

    def changed(self, disk: DiskChanged) -> None:
        self.disks.changed(disk)
        self.disk_log.changed(disk)


def group_2(term: int, commit: int, position: int) -> Reported:
    """Return group 2 as node 2 reports it."""
    led = LedGroup(2, term, commit, {})
    return Reported(2, led, Members.founding([1, 2]), frozenset(), position, 0)


async def test_a_follower_shows_the_report_of_the_current_leader() -> None:
    rig = HealthRig()
    rig.reports.heard(2, a_report([[2, 5, 10, [[1, 8], [2, 10]]]]))
    both = (ReplicaHealth("n1", 8, 2), ReplicaHealth("n2", 10, 0))
    assert rig.replicas() == both
    rig.reports.heard(2, a_report([[2, 4, 99, [[1, 99]]]]))
    assert rig.replicas() == both, "a report of an older term is none"


#: Invalid log indexes. The first has too many digits for Python to print.
OUT_OF_RANGE = [[[2, 5, 10**5_000, [[1, 8]]]], [[2, 5, 10, [[1, -1]]]]]


@pytest.mark.parametrize(
    "report", [[[2, 5, "x", []]], [[2, 5, 1, [[1, None]]]], [5], [[2, 5]], *OUT_OF_RANGE]
)
async def test_a_malformed_report_is_refused_and_not_shown(report: list[Any]) -> None:
    rig = HealthRig()
    with pytest.raises((TypeError, ValueError)):
        rig.reports.heard(2, a_report(report))
    assert rig.replicas() == (ReplicaHealth("n1", 8, 1),)


async def test_a_lag_is_unknown_until_a_node_has_caught_up_and_grows_while_it_does_not(
    mock_clock: trio.testing.MockClock,
) -> None:
    rig = HealthRig()

    def lag_after(term: int, commit: int, position: int = 0) -> tuple[int | None, int | None]:
        rig.roster.on_group_reports([group_2(term, commit, position)])
        mock_clock.jump(1)
        rig.roster.send_report("serving")
        return rig.members()[0].lag, rig.members()[0].lag_ms

    rig.roster.heard(2, replace(REPORT, position=700))
    assert lag_after(4, 8) == (None, None), "a deposed leader knows nothing"
    assert lag_after(5, 8) == (0, 1_000)
    assert lag_after(5, 9, position=30) == (30, 2_000)
    assert lag_after(5, 9, position=40) == (40, 3_000), "only the groups of this node count"
    mock_clock.jump(SILENT_S)
    assert rig.members()[1].state == "silent"


async def test_a_full_disk_degrades_its_node_and_is_shown_for_peers_too(
    caplog: pytest.LogCaptureFixture,
) -> None:
    rig = HealthRig()
    members = rig.members()
    assert [m.state for m in members] == ["running", "running"]
    assert [m.disk for m in members] == [DiskSizes(9, 20, 5), None]
    rig.disks.heard(2, DiskReport(is_short=True, free=3, total=20, reserve=5))
    member = rig.members()[1]
    assert (member.state, member.disk) == ("degraded", DiskSizes(3, 20, 5))
    with caplog.at_level("INFO"):
        rig.changed(DiskChanged("short", 4, 20, 5))
        rig.changed(DiskChanged("enough", 9, 20, 5))
    begins, ends = (record.getMessage() for record in caplog.records)
    assert "4 of 20 bytes are free" in begins
    assert "writes are accepted" in ends


async def test_a_stalled_disk_makes_its_node_unfit_and_is_shown_for_peers_too(
    caplog: pytest.LogCaptureFixture,
) -> None:
    node = StubbornNode()
    rig = HealthRig(node)
    for pending_ms, state in [(999, "serving"), (1_500, "stalled"), (61_000, "stalled"), (0, "")]:
        node.pending_ms = pending_ms
        rig.disk_log.look()
        assert rig.disks.is_fit() == (state != "stalled")
    assert [record.getMessage() for record in caplog.records] == [
        "the disk has not responded for 1.5 s: this node is not ready, and others lead",
        "the disk is responding again",
    ]
    rig.disks.heard(2, DiskReport(is_short=True, free=3, total=20, reserve=5, pending_ms=1_001))
    assert [m.state for m in rig.members()] == ["running", "stalled"]


async def test_statement_memory_is_shown_for_each_node_that_has_reported_it() -> None:
    rig = HealthRig()
    own, other = rig.members()
    assert (own.sql_memory, other.sql_memory) == (SqlMemory(3, 512), None)
    report = DiskReport(is_short=False, free=3, total=20, reserve=5, sql_held=7, sql_limit=16 << 20)
    rig.disks.heard(2, report)
    assert rig.members()[1].sql_memory == SqlMemory(7, 16 << 20)


async def test_a_node_that_starts_shows_itself_alone() -> None:
    rig = Starting("n1", OWN.pg, OWN.admin, Network.LAN, missing=dict)
    shown = json.loads(patroni.cluster(rig).body)
    [own] = shown["members"]
    assert (own["name"], own["state"], own["lag"]) == ("n1", "starting", "unknown")
    assert list(shown) == ["members", "groups", "scope", "answered_by", "network", "cluster"]


async def test_a_new_group_does_not_make_a_node_lag() -> None:
    core = StubbornNode()
    roster = HealthRig(core).roster
    roster.on_group_reports([group_2(5, 8, 0)])
    roster.send_report("serving")
    assert roster.own.lag is not None
    groups = [*core.status(), a_group(3, leader=0, term=0, commit=0, applied=0)]
    core.status = lambda: groups
    roster.send_report("serving")
    assert roster.own.lag is not None
