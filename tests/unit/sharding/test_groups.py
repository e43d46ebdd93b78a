"""Allocating shard groups and adding them, over a node whose system rows are a dictionary."""

import cbor2
import pytest
import trio
from kit.status import a_group

from phantomdb.base.errors import Conflict, NoLeader, UnknownOutcome
from phantomdb.catalog.distribution.tables import Colocation, ShardRequest
from phantomdb.core.rows import Row
from phantomdb.sharding.groups import ShardGroups
from phantomdb.sharding.leaders import Candidate

pytestmark = pytest.mark.usefixtures("autojump_clock")


class FakeNode:
    id = 1

    def __init__(self):
        self.ranges = {}
        self.leaders = {1: 1, 2: 1}
        self.campaigns = []
        #: What the next writes meet: a range that is stored first, and the error.
        self.troubles = []

    def status(self):
        return [a_group(group, leader=leader) for group, leader in self.leaders.items()]

    async def read_rows(self, _group, _spans):
        await trio.lowlevel.checkpoint()
        return [[Row(cbor2.dumps(it), 1) for it in sorted(self.ranges.items())]]

    async def write_rows(self, _group, writes):
        [write] = writes
        assert write.seen == 0
        if self.troubles:
            stored, error = self.troubles.pop()
            self.ranges |= stored
            raise error
        self.ranges |= [cbor2.loads(write.value)]

    def add_group(self, group):
        assert group == len(self.leaders) + 1
        self.leaders[group] = 0

    async def look(self):
        await trio.lowlevel.checkpoint()

    def campaign(self, groups):
        self.campaigns.append(groups)
        # The peers have added the groups by the second attempt.
        if len(self.campaigns) > 1:
            self.leaders |= dict.fromkeys(groups, self.id)


def groups_of(node, count=1):
    members = [Candidate(n, is_eligible=True, has_caught_up=True) for n in range(1, count + 1)]
    return ShardGroups(node, lambda: members)


async def placed(node, request):
    groups = groups_of(node)

    async def follow():
        await trio.sleep(1)
        await groups.add_missing()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(follow)
        first_set = await groups.place(request)
        assert all(node.leaders[first_set + 1 + at] for at in range(request.count))
    return first_set


async def test_ranges_are_contiguous_and_reused():
    node = FakeNode()
    assert await placed(node, ShardRequest(4, 23, "default")) == 2
    assert await placed(node, ShardRequest(3, 25, "default", (Colocation(2, 4, 23),))) == 6
    assert await placed(node, ShardRequest(7, 23, "none")) == 2
    assert node.ranges == {2: 4, 6: 3}


@pytest.mark.parametrize(
    ("trouble", "ranges"),
    [
        (({2: 3}, Conflict("")), {2: 3, 5: 5}),
        (({2: 8}, UnknownOutcome("")), {2: 8}),
        (({}, UnknownOutcome("")), {2: 8}),
    ],
)
async def test_an_allocation_follows_what_was_stored_meanwhile(trouble, ranges):
    node = FakeNode()
    node.troubles.append(trouble)
    assert await placed(node, ShardRequest(8, 23, "default")) == 2
    assert node.ranges == ranges


async def test_a_node_campaigns_for_its_share_until_it_leads():
    node = FakeNode()
    node.ranges = {2: 6}
    await groups_of(node, 3).add_missing()
    assert node.campaigns == [[3, 6], [3, 6]]
    assert list(node.leaders) == [1, 2, 3, 4, 5, 6, 7, 8]


async def test_shards_without_leaders_fail_the_statement():
    with pytest.raises(NoLeader):
        await groups_of(FakeNode()).place(ShardRequest(2, 23, "default"))
