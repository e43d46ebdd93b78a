"""Splits shards for `--split-above` and `--split-hot`, one at a time.

Only the leader of the system group acts. It makes the call that an operator would make, so a split
that is interrupted leaves nothing behind, and the next leader finds the same shard.
"""

from collections.abc import Callable

import trio

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.sharding.rebalancing.repairs import STATEMENT_S
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.control.sharding.relief import HotNodes
from phantomdb.control.sharding.split_policy import (
    Proposal,
    families_of,
    hot_shards,
    large_shards,
    unplaceable_groups,
)
from phantomdb.core.messages import DiskReport

#: The interval between checks of the shards.
CHECK_S = 10.0
#: The pause before a shard whose split has failed is copied again.
RETRY_S = 600.0
_SPLIT = "SELECT pg_catalog.citus_split_shard_by_split_points($1::int8, ARRAY[$2::text])"
#: The switch keeps trying while a transaction stays open, and writers wait during each attempt.
_LIMIT_WAITS = "SET lock_timeout = '30s'"


class Splitter:
    """Splits large and hot shards."""

    def __init__(
        self,
        survey: Survey,
        disk_of: Callable[[int], DiskReport],
        limit_bytes: int,
        *,
        splits_hot: bool,
    ) -> None:
        """A `limit_bytes` of 0 allows any size."""
        self._survey = survey
        self._disk_of = disk_of
        self._limit_bytes = limit_bytes
        self._splits_hot = splits_hot and survey.loads.balance_after_s > 0
        # Moves get their turn first.
        self._hot = HotNodes(2 * survey.loads.balance_after_s)
        #: The time of the next attempt, by shard id.
        self._retry_at: dict[int, float] = {}

    async def step(self) -> None:
        """Split one shard, if any is due. Raises `PhantomError`."""
        now, may_split = trio.current_time(), self._may_split()
        hot = self._survey.hot_nodes() if may_split and self._splits_hot else ()
        due = self._hot.observe(hot, now)
        if not may_split or not (due or self._limit_bytes):
            return

        self._retry_at = {shard: at for shard, at in self._retry_at.items() if now < at}
        for proposal in await self._proposals(due):
            if proposal.id not in self._retry_at and self._has_room(proposal):
                self._hot.observe((), now)  # The loads are about to change.
                await self._split(proposal)
                return

    async def _proposals(self, hot: set[int]) -> list[Proposal]:
        survey, tables = self._survey, []
        for database, descriptor in await survey.node.distributed_tables():
            tables.append((database, Table.decode(descriptor)))
            await trio.lowlevel.checkpoint()
        sizes = {(oid, group): size for oid, group, size in await survey.node.shard_sizes()}
        families = families_of(tables, sizes)

        proposals = large_shards(families, self._limit_bytes) if self._limit_bytes else []
        if hot:
            for group in unplaceable_groups(await survey.look(), hot, survey.store.state.pinned):
                proposals += hot_shards(families, group, survey.loads.samples.get(group, ()))
        return proposals

    def _may_split(self) -> bool:
        survey, state = self._survey, self._survey.store.state
        return survey.node.group(SYSTEM_GROUP).leader == survey.node.id and not (
            state.running or state.is_paused or survey.configured.known.is_paused
        )

    def _has_room(self, proposal: Proposal) -> bool:
        hosts, holders = self._survey.hosts(), self._survey.holders(proposal.shard.group)
        spare_bytes = [report.free - report.reserve for report in map(self._disk_of, holders)]
        are_up = all(holder in hosts and hosts[holder].is_up for holder in holders)
        return are_up and proposal.fits(spare_bytes)

    async def _split(self, proposal: Proposal) -> None:
        database, table = proposal.family.database, proposal.family.tables[0]
        try:
            with await self._survey.node.connect("", STATEMENT_S, database=database) as db:
                await db.execute(_LIMIT_WAITS)
                await db.execute(_SPLIT, proposal.id, str(proposal.last_hash))
        finally:
            self._retry_at[proposal.id] = trio.current_time() + RETRY_S
        what = f"shard {proposal.id} of {table.name} in {database} is split"
        decision = {"kind": "split", "subject": "cluster", "what": what, "why": proposal.reason}
        await self._survey.commit([], decision)
