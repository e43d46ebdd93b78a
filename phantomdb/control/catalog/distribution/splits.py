"""The descriptors after the split of a shard.

The tables keep their storage ids, so only the parent's keys are copied. The core has checked the
call (`rust_core/sql/statement/src/schema/distribution/split.rs`).
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from phantomdb.base.errors import Notice
from phantomdb.control.catalog.decisions import SUCCESS, Decision, updated
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.distribution.tables import ShardRequest
from phantomdb.control.catalog.sharding import Sharding

_ROUNDED = Notice(
    SUCCESS,
    "split points were rounded, because shards begin at multiples of 65536",
    hint="See pg_dist_shard.",
)


@dataclass(frozen=True, slots=True)
class SplitRequest:
    """The set of the shard to split, and the hash bits at which each later child begins."""

    parent: int
    points: tuple[int, ...]
    #: The node that is to lead each child, if the call names them.
    leaders: tuple[int, ...] = ()
    is_rounded: bool = False


@dataclass(frozen=True, slots=True)
class SplitShard:
    """Splits a shard of colocated tables. It needs the children's `first_set` before `decide`."""

    existing: tuple[Table, ...]
    request: ShardRequest
    split: SplitRequest
    first_set: int | None = None

    @property
    def oids_needed(self) -> int:
        """No OIDs are needed."""
        return 0

    def left_sets(self) -> set[int]:
        """Return the parents of earlier splits, which may still hold old rows of the tables."""
        return {parent for parent, _, _ in _sharding(self.existing[0]).splits}

    def decide(self, numbers: Sequence[int]) -> Decision:  # noqa: ARG002 - as in all changes
        """Return the new descriptors."""
        assert self.first_set is not None, "shards are placed before the change is decided"
        new = self.split.parent, self.first_set, self.split.points
        splits = *_sharding(self.existing[0]).splits, new
        tables = (
            replace(table, distribution=replace(_sharding(table), splits=splits))
            for table in self.existing
        )
        return Decision(updated(*tables).objects, (_ROUNDED,) if self.split.is_rounded else ())


def _sharding(table: Table) -> Sharding:
    assert table.sharding is not None, "only distributed tables are split"
    return table.sharding
