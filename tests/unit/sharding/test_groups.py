"""Allocating shard groups and founding them, over a node whose system rows are a dictionary."""

from itertools import count

import cbor2
import pytest
import trio
from kit.unit.placements import hosts_of

from phantomdb.base.errors import Conflict, NoLeader, UnknownOutcome
from phantomdb.control.catalog.distribution.tables import Colocation, ShardRequest
from phantomdb.control.catalog.keys import SHARD_RANGES
from phantomdb.control.sharding.groups import ShardGroups
from phantomdb.control.sharding.store import PlacementStore
from phantomdb.core.rows import Row


class FakeNode:
    """Node 1, and its view of the cluster."""

    id = 1

    def __init__(self, nodes=1):
        self.founders = tuple(range(1, min(nodes, 3) + 1))
        self.nodes = nodes
        self.rows, self.versions = {}, count(1)
        self.founded, self.led, self.campaigns = {}, {}, []
        #: What the next writes meet: ranges that are stored first, and the error.
        self.troubles = []
        self.store = PlacementStore(self)
        self.groups = ShardGroups(self, self.store, self)

    def hosts(self):
        return hosts_of(self.nodes)

    def leaders(self):
        return self.led

    def allocate(self, ranges):
        for first, size in ranges.items():
            self.rows[SHARD_RANGES, first] = Row(cbor2.dumps([first, size]), next(self.versions))

    def ranges(self):
        return dict(
            cbor2.loads(row.value) for key, row in self.rows.items() if key[0] == SHARD_RANGES
        )

    async def read_rows(self, _group, spans):
        await trio.lowlevel.checkpoint()
        return [
            [row for key, row in sorted(self.rows.items()) if key[0] == it.relation] for it in spans
        ]

    async def write_rows(self, _group, writes):
        if self.troubles:
            stored, error = self.troubles.pop()
            self.allocate(stored)
            raise error
        for write in writes:
            key = write.relation, *write.key
            assert write.seen in (None, self.rows.get(key, Row(b"", 0)).version)
            self.rows[key] = Row(write.value, next(self.versions))

    async def found_group(self, group, founders, _additions):
        return self.founded.setdefault(group, founders) is founders

    def campaign(self, groups):
        self.campaigns.append(groups)
        # The peers have added the groups by the second attempt.
        if len(self.campaigns) > 1:
            self.led |= dict.fromkeys(groups, self.id)

    async def place(self, request):
        async def follow():
            await trio.sleep(0.01)
            await self.groups.found_missing()
            self.led |= {it.group: it.leader for it in self.store.placements.values()}

        async with trio.open_nursery() as nursery:
            nursery.start_soon(follow)
            return await self.groups.place(request)


async def test_ranges_are_contiguous_and_reused(autojump_clock):
    del autojump_clock
    node = FakeNode()
    assert await node.place(ShardRequest(4, 23, "default")) == (2, 3)
    assert await node.place(ShardRequest(3, 25, "default", (Colocation(2, 4, 23),))) == (6, 3)
    assert await node.place(ShardRequest(7, 23, "none")) == (2, 3)
    assert node.ranges() == {2: 4, 6: 3}


async def test_groups_with_other_copies_are_shared_only_on_request(autojump_clock):
    del autojump_clock
    node, used = FakeNode(), (Colocation(2, 4, 23),)
    assert await node.place(ShardRequest(4, 23, "default", copies=1)) == (2, 1)
    assert await node.place(ShardRequest(4, 23, "default", used)) == (6, 3)
    assert await node.place(ShardRequest(4, 23, "default")) == (6, 3)
    assert await node.place(ShardRequest(4, 23, 2, used)) == (2, 1)


@pytest.mark.parametrize(
    ("trouble", "ranges"),
    [
        (({2: 3}, Conflict("")), {2: 3, 5: 5}),
        (({2: 8}, UnknownOutcome("")), {2: 8}),
        (({}, UnknownOutcome("")), {2: 8}),
    ],
)
async def test_an_allocation_follows_what_was_stored_meanwhile(trouble, ranges, autojump_clock):
    del autojump_clock
    node = FakeNode()
    node.troubles.append(trouble)
    assert await node.place(ShardRequest(8, 23, "default")) == (2, 3)
    assert node.ranges() == ranges


async def test_groups_of_an_older_release_are_on_all_founders_and_each_campaigns_for_its_share(
    autojump_clock,
):
    del autojump_clock
    node = FakeNode(5)
    node.allocate({2: 6})
    await node.store.refresh()
    await node.groups.found_missing()
    assert node.campaigns == [[3, 6], [3, 6]]
    assert node.founded == dict.fromkeys(range(3, 9), (1, 2, 3))


async def test_a_node_founds_only_its_own_groups(autojump_clock):
    del autojump_clock
    node = FakeNode(5)
    await node.place(ShardRequest(10, 23, "default"))
    assert len(node.founded) == 6
    assert all(1 in founders and len(founders) == 3 for founders in node.founded.values())


async def test_shards_without_leaders_fail_the_statement(monkeypatch, autojump_clock):
    del autojump_clock
    monkeypatch.setattr("phantomdb.control.sharding.groups.LEADERS_WAIT_S", 0.01)
    with pytest.raises(NoLeader):
        await FakeNode().groups.place(ShardRequest(2, 23, "default"))


@pytest.mark.parametrize(("elected", "expected"), [(5, (True, 30)), (2, (False, 22))])
async def test_the_wait_for_leaders_lasts_while_groups_get_theirs(
    autojump_clock, elected, expected
):
    del autojump_clock
    node = FakeNode()

    async def elect():
        for group in range(elected):
            await trio.sleep(6)
            node.led[group] = node.id

    async with trio.open_nursery() as nursery:
        nursery.start_soon(elect)
        have_leaders = await node.groups.wait_for_leaders(range(5), 10)
        assert (have_leaders, round(trio.current_time())) == expected


async def test_campaigns_slow_down_so_that_a_slow_election_can_end(autojump_clock):
    del autojump_clock
    node, times = FakeNode(), []
    node.campaign = lambda _groups: times.append(trio.current_time())
    node.allocate({2: 6})
    await node.store.refresh()
    await node.groups.found_missing()
    assert times[1] - times[0] < 0.05
    assert times[-1] - times[-2] > 0.2
