"""The reply of a shard, or of several merged ones (`rust_core/search/index/src/search/run.rs`)."""

from dataclasses import dataclass
from typing import Any, NamedTuple, Self

from phantomdb.server.search import values


class ShardHit(NamedTuple):
    """One of the best documents."""

    #: The primary key of its row.
    key: str
    score: float | None
    sort_values: list[Any]
    #: SQL can store a row without these two.
    version: int | None
    seq_no: int | None
    source: str | None
    #: For each of the request's `inner`, the offsets and the score of each matching object.
    inner: tuple[Any, ...] = ()


@dataclass(slots=True)
class ShardReply:
    """Its fields are named as in its JSON."""

    total: int
    max_score: float | None
    hits: list[ShardHit]
    #: The state of each aggregation; `None` for a shard that is counted in another's reply.
    aggs: list[Any] | None
    #: How many of the shards had no segment within the query's ranges.
    skipped: int = 0

    @classmethod
    def of(cls, given: object) -> Self:
        """Read its JSON, as text or parsed."""
        return values.typed(given, cls)
