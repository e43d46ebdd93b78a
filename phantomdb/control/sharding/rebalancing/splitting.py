"""Halves the shards that exceed `--split-above`, one at a time.

Only the leader of the system group acts. It makes the call that an operator would make, so a split
that is interrupted leaves nothing behind, and the next leader finds the same shard.
"""

from collections.abc import Callable

import trio

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.sharding.rebalancing.repairs import STATEMENT_S
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.control.sharding.splits import LargeShard, large_shards
from phantomdb.core import messages
from phantomdb.core.messages import DiskReport

#: The interval between looks at the sizes.
CHECK_S = 10.0
#: The pause before a shard whose split has failed is copied again.
RETRY_S = 600.0
#: The free space that each holder needs, as a multiple of the shard: for its copy and the log.
_ROOM = 2
_SPLIT = "SELECT pg_catalog.citus_split_shard_by_split_points($1::int8, ARRAY[$2::text])"
#: The switch keeps trying while a transaction stays open, and writers wait during each attempt.
_LIMIT_WAITS = "SET lock_timeout = '30s'"


class Splitter:
    """Splits large shards."""

    def __init__(
        self, survey: Survey, disk_of: Callable[[int], DiskReport], limit_bytes: int
    ) -> None:
        """A `limit_bytes` of 0 splits nothing."""
        self._survey = survey
        self._disk_of = disk_of
        self._limit_bytes = limit_bytes
        #: The time of the next attempt, by shard id.
        self._retry_at: dict[int, float] = {}

    async def step(self) -> None:
        """Split the largest shard that is due, if any. Raises `PhantomError`."""
        if not self._may_split():
            return
        node, tables = self._survey.node, []
        for database, descriptor in await node.distributed_tables():
            tables.append((database, Table.decode(descriptor)))
            await trio.lowlevel.checkpoint()
        sizes = {(oid, group): size for oid, group, size in await node.shard_sizes()}

        now = trio.current_time()
        self._retry_at = {shard: at for shard, at in self._retry_at.items() if now < at}
        for large in large_shards(tables, sizes, self._limit_bytes):
            if large.id not in self._retry_at and self._has_room(large):
                await self._split(large)
                return

    def _may_split(self) -> bool:
        survey, state = self._survey, self._survey.store.state
        return (
            self._limit_bytes > 0
            and survey.node.group(SYSTEM_GROUP).leader == survey.node.id
            and survey.membership.has_feature(messages.LEVEL_1)
            and not (state.running or state.is_paused or survey.configured.known.is_paused)
        )

    def _has_room(self, large: LargeShard) -> bool:
        hosts, holders = self._survey.hosts(), self._survey.holders(large.shard.group)
        spare_bytes = min(it.free - it.reserve for it in map(self._disk_of, holders))
        are_up = all(it in hosts and hosts[it].is_up for it in holders)
        return are_up and spare_bytes >= _ROOM * large.size_bytes

    async def _split(self, large: LargeShard) -> None:
        try:
            with await self._survey.node.connect("", STATEMENT_S, database=large.database) as db:
                await db.execute(_LIMIT_WAITS)
                await db.execute(_SPLIT, large.id, str(large.middle))
        finally:
            self._retry_at[large.id] = trio.current_time() + RETRY_S
        what = f"shard {large.id} of {large.table.name} in {large.database} is split"
        why = f"it had {large.size_bytes:,} bytes, and the limit is {self._limit_bytes:,}"
        decision = {"kind": "split", "subject": "cluster", "what": what, "why": why}
        await self._survey.commit([], decision)
