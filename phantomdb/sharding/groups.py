"""Allocates the Raft groups of shards, and adds them on this node.

Allocated ranges of sets are rows of the system group, contiguous from `FIRST_SHARD_SET`. A new row
is keyed by its first set and written on condition that it is absent, so two nodes never allocate
overlapping ranges. Every node follows the rows and adds its replicas in ascending order.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

import cbor2
import trio

from phantomdb.base.errors import Conflict, NoLeader, UnknownOutcome
from phantomdb.catalog.distribution.tables import ShardRequest
from phantomdb.catalog.keys import FIRST_SHARD_SET, SHARD_RANGES, SYSTEM_GROUP
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite
from phantomdb.sharding import colocation
from phantomdb.sharding.leaders import Candidate, preferred_leader

#: How often an allocation is tried while other nodes allocate first.
ALLOCATE_TRIES = 20
#: The interval between campaigns in a new group. Peers drop its messages until they have added it.
CAMPAIGN_AGAIN_S = 0.02
#: How long the preferred node keeps campaigning. After that, election timers take over.
CAMPAIGN_S = 1.0
#: How long a statement waits for the leaders of its shards, and the interval between checks.
LEADERS_WAIT_S = 10.0
LEADERS_CHECK_S = 0.01


class ShardGroups:
    """The shard groups of the cluster, as one node allocates and follows them."""

    def __init__(self, node: Node, members: Callable[[], Sequence[Candidate]]) -> None:
        """`members` returns the current state of all members."""
        self._node = node
        self._members = members
        self._allocated = trio.Event()

    async def place(self, request: ShardRequest) -> int:
        """Return the first set of a table's shards, once their groups have leaders.

        Raises `TooManyShards`, `NoLeader` or `Conflict`. Sets that were allocated before an error
        or a cancellation remain for later tables.
        """
        sets = colocation.choose(request)
        groups = {number + 1 for number in sets}
        if self._leaderless(groups):
            await self._allocate(sets.stop)
        with trio.move_on_after(LEADERS_WAIT_S):
            while self._leaderless(groups):
                await trio.sleep(LEADERS_CHECK_S)
            return sets.start
        raise NoLeader(f"the table's shards have no leaders after {LEADERS_WAIT_S:g} s")

    async def _allocate(self, end: int) -> None:
        """Make sure that all sets below `end` are allocated."""
        for _ in range(ALLOCATE_TRIES):
            first = await self._allocated_end()
            if first >= end:
                return
            row = RowWrite(SHARD_RANGES, [first], cbor2.dumps([first, end - first]), seen=0)
            # The next read tells whether a write with an unknown outcome has happened.
            with suppress(Conflict, UnknownOutcome):
                await self._node.write_rows(SYSTEM_GROUP, [row])
                return
        raise Conflict("too many nodes allocate shards at once")

    async def _allocated_end(self) -> int:
        """Return the first set that is not allocated."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(SHARD_RANGES)])
        return sum(cbor2.loads(rows[-1].value)[:2]) if rows else FIRST_SHARD_SET

    def on_allocated(self) -> None:
        """Note that this node has applied a new range."""
        self._allocated.set()

    async def wait_for_allocation(self) -> None:
        """Return once a range has been applied since the last return."""
        await self._allocated.wait()
        self._allocated = trio.Event()

    async def add_missing(self) -> None:
        """Add the allocated groups that this node lacks, and campaign in those it should lead.

        Raises `NoLeader` if the system group cannot be read.
        """
        node = self._node
        last_group = await self._allocated_end()
        missing = range(len(node.status()) + 1, last_group + 1)
        if not missing:
            return
        for group in missing:
            node.add_group(group)
        await node.look()
        members = self._members()
        own = {group for group in missing if preferred_leader(group, members) == node.id}
        with trio.move_on_after(CAMPAIGN_S):
            while waiting := self._leaderless(own):
                node.campaign(waiting)
                await trio.sleep(CAMPAIGN_AGAIN_S)

    def _leaderless(self, groups: set[int]) -> list[int]:
        """Return those of `groups` that have no known leader, or no replica here yet."""
        return sorted(groups - {group.id for group in self._node.status() if group.leader})
