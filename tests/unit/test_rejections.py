"""A replica that may be rejected keeps its rows until a whole copy can replace them."""

from dataclasses import astuple, replace
from functools import partial
from unittest.mock import AsyncMock, Mock

import pytest
import trio

from phantomdb.base.errors import Refused
from phantomdb.control.consensus.snapshots import Snapshots
from phantomdb.control.repair.claims import CLAIM_S
from phantomdb.control.repair.faults import Faults
from phantomdb.control.repair.files import Step
from phantomdb.control.repair.healer import Healer
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.record import Record, RecordFile
from phantomdb.control.repair.rejections import has_copy
from phantomdb.core import GroupStatus

DAMAGED = astuple(Step([], damage=["a block"]))


class Follower(Peers):
    """Node 1, whose replicas of groups 3 and 4 await snapshots from node 2."""

    def __init__(self):
        self.groups = {
            it: Mock(
                id=it, leader=2, voters=(2,), is_installing=False, membership=Mock(nodes=(1, 2))
            )
            for it in (3, 4)
        }
        node = AsyncMock(id=1, incarnation=1, members={2: ("n2", "")})
        node.status, node.find_group = self.groups.values, self.groups.get
        node.stats = lambda: {"damaged_files_found": 1}
        node.prepare_install = self._purge
        super().__init__(node, lambda: [2])
        self.core = AsyncMock(empty=self._empty)
        self.roster = Mock(member=lambda _: Mock(damaged_groups=()))
        self.stuck = None
        self.answers = {
            "ended_at": [9],
            "was_disputed": [True],
            "hindrance": [""],
            "dispute": [""],
            "files": astuple(Step([])),
            "claim": [],
        }

    async def _empty(self, group):
        self.groups[group].is_installing = True

    async def _purge(self, group):
        await self._empty(group)
        await trio.sleep_forever()

    async def call(self, _node, name, *arguments):
        if name == "files" and self.stuck in arguments[1]:
            await trio.sleep_forever()
        if self.answers[name] is None:
            raise Refused("no")
        if callable(self.answers[name]):
            return await self.answers[name](*arguments)
        return self.answers[name]

    def healer(self, record):
        stored = RecordFile(self.core, record)
        faults = Faults(self.node, None, stored)
        return Healer(self, self.roster, faults, stored, Mock(random=lambda: 0.5))

    async def purged(self, record):
        snapshots = Snapshots(self.node, lambda: [2], 1)
        snapshots.before_purge = self.healer(record).before_purge
        with trio.move_on_after(2 * CLAIM_S):
            await snapshots.run()
        return [it.id for it in self.groups.values() if it.is_installing]


@pytest.fixture
def follower(monkeypatch):
    follower = Follower()
    for module in ("healer", "faults"):
        monkeypatch.setattr(f"phantomdb.control.repair.{module}.Integrity", lambda _: follower.core)
    return follower


async def grant_late(*_arguments):
    """Answer after half of a claim's time, as if the first answer had been lost."""
    await trio.sleep(CLAIM_S * 0.6)
    return []


def disputed():
    return Record(disputed={"3": "differs", "4": "differs"})


@pytest.mark.parametrize(
    ("record", "name", "answer"),
    [
        (disputed, "files", DAMAGED),
        (disputed, "ended_at", [0]),
        (disputed, "dispute", ["differs again"]),
        (disputed, "hindrance", ["maintenance mode is on"]),
        (disputed, "claim", None),
        (disputed, "claim", grant_late),
        (Record, "files", DAMAGED),
        (Record, "was_disputed", None),
    ],
)
async def test_a_replica_stays_while_its_leader_objects(
    follower, record, name, answer, autojump_clock
):
    del autojump_clock
    consent = follower.answers
    follower.answers = consent | {name: answer}
    assert await follower.purged(record()) == []
    follower.answers = consent
    assert await follower.purged(record()) == [3, 4]


async def test_a_suspicion_outlasts_a_verdict_and_a_restart(follower, autojump_clock):
    del autojump_clock
    record = disputed()
    follower.healer(record)
    record.end_dispute(3)
    record = Record.decode(record.encode())
    assert follower.healer(record).disputed.suspects() == {3, 4}
    follower.answers |= {"files": DAMAGED, "was_disputed": [False]}
    assert await follower.purged(record) == []


async def test_no_files_are_verified_in_a_group_that_never_had_a_dispute(follower, autojump_clock):
    del autojump_clock
    follower.answers = {"was_disputed": [False]}
    assert await follower.purged(Record()) == [3, 4]


async def test_a_sender_that_dies_is_not_trusted(follower):
    replicas = follower.healer(Record()).disputed

    async def die(*_):
        raise Refused("the link is down")

    follower.call = die
    with pytest.raises(Refused, match="link is down"):
        await replicas.verify_sender(follower.groups[3], 2)


async def test_a_node_without_a_copy_is_no_substitute_for_a_damaged_leader(
    follower, autojump_clock
):
    del autojump_clock
    record, consent = Record(), follower.answers
    follower.answers = consent | {"files": DAMAGED}
    assert await follower.purged(record) == []
    for group in follower.groups.values():
        group.leader, group.membership = 3, Mock(nodes=(1, 2, 3), voters=(1, 2, 3), learners=())
    follower.answers = consent | {"was_disputed": [False], "has_copy": [False]}
    assert await follower.purged(record) == []
    follower.answers["has_copy"] = [True]
    assert await follower.purged(record) == [3, 4]


async def test_maintenance_does_not_delay_a_replica_that_the_majority_needs(
    follower, autojump_clock
):
    del autojump_clock
    follower.groups[3].voters = (1, 2, 3)
    follower.answers["hindrance"] = ["maintenance mode is on"]
    assert await follower.purged(disputed()) == [3]


async def test_a_leader_that_is_only_suspect_fills_its_follower(follower, autojump_clock):
    del autojump_clock
    follower.roster.member = lambda _: Mock(damaged_groups={3, 4}, suspect_groups={3})
    assert await follower.purged(Record()) == [3]


async def test_a_long_verification_holds_up_no_other_group(follower, autojump_clock):
    del autojump_clock
    follower.stuck = 3
    assert await follower.purged(disputed()) == [4]


async def test_a_lost_list_of_tables_is_reported_until_its_replica_is_gone(follower):
    line = "group 3 has lost its list of tables"
    follower.core.take_incidents.return_value = [(None, f"{line}: a block")]
    healer = follower.healer(Record())
    await healer.look()
    follower.roster.set_damage.assert_called_with([line], set(), set())
    del follower.groups[3]
    await healer.look()
    follower.roster.set_damage.assert_called_with([], set(), set())


async def test_a_verification_holds_only_until_its_leader_reports_damage(follower):
    replicas = follower.healer(disputed()).disputed
    assert await replicas.verify_sender(follower.groups[3], 2)
    follower.answers["files"] = DAMAGED
    assert await replicas.verify_sender(follower.groups[3], 2)
    follower.roster.member = lambda _: Mock(damaged_groups={3}, suspect_groups={3})
    with pytest.raises(Refused):
        await replicas.verify_sender(follower.groups[3], 2)


def sender_with(**changes):
    """Return a node whose replica of group 3 has applied entry 7, unless `changes` differ."""
    whole = GroupStatus(3, 0, 1, "follower", 7, 7, 0, too_far_behind=False, members=())
    status = replace(whole, **changes)
    return AsyncMock(find_group={status.id: status}.get)


@pytest.mark.parametrize(
    ("changes", "commit", "expected"),
    [
        pytest.param({"id": 4}, 0, False, id="absent"),
        pytest.param({"applied": 0}, 0, False, id="empty"),
        pytest.param({"too_far_behind": True}, 7, False, id="behind"),
        pytest.param({"is_installing": True}, 7, False, id="installing"),
        pytest.param({"applied": 6}, 7, False, id="older than the receiver"),
        pytest.param({}, 7, True, id="whole"),
        pytest.param({}, 6, True, id="newer than the receiver"),
    ],
)
async def test_only_a_replica_that_can_send_a_snapshot_is_a_copy(changes, commit, expected):
    assert await has_copy(sender_with(**changes), 3, commit) == [expected]


@pytest.mark.parametrize(("applied", "leader"), [(7, 0), (6, 2)], ids=["caught up", "elected"])
async def test_a_replica_waits_until_an_older_sender_catches_up_or_leads(
    follower, applied, leader, nursery, autojump_clock
):
    del autojump_clock
    group = follower.groups[3]
    group.configure_mock(leader=0, commit=7, applied=5)
    group.membership = Mock(nodes=(1, 2), voters=(1, 2), learners=())
    follower.answers["has_copy"] = partial(has_copy, sender_with(applied=6))
    snapshots = Snapshots(follower.node, lambda: [2], 1)
    snapshots.before_purge = follower.healer(Record()).before_purge
    nursery.start_soon(snapshots.run)
    await trio.sleep(30)
    assert not group.is_installing

    group.leader = leader
    follower.answers["has_copy"] = partial(has_copy, sender_with(applied=applied))
    await trio.sleep(5)
    assert group.is_installing
