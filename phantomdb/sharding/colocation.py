"""Chooses the sets that hold a table's shards. Pure.

Colocated tables share their sets, so equal distribution values lie in the same Raft group. A
colocation exists only while tables use it. Groups are never dropped: sets that no table uses are
given to the next colocation that fits.

Two transactions may pick the same unused sets at once. Their tables then share groups, which is
safe, since every table has its own keys within a set.
"""

from phantomdb.base.errors import LimitExceeded
from phantomdb.catalog.distribution.tables import ShardRequest
from phantomdb.catalog.keys import FIRST_SHARD_SET

#: The most shard groups of a cluster.
SHARDS_MAX = 1_024


class TooManyShards(LimitExceeded):
    """The new shard groups would exceed the cluster's limit."""


def choose(request: ShardRequest) -> range:
    """Return the sets for a request, which may not be allocated yet. Raises `TooManyShards`."""
    first = _existing(request) or _unused(request)
    return range(first, first + request.count)


def _existing(request: ShardRequest) -> int | None:
    if isinstance(request.colocate_with, int):
        return request.colocate_with
    if request.colocate_with == "none":
        return None
    wanted = request.count, request.type_oid
    alike = (it.first_set for it in request.in_use if (it.count, it.type_oid) == wanted)
    return min(alike, default=None)


def _unused(request: ShardRequest) -> int:
    """Return the start of the first run of unused sets that is long enough."""
    first = FIRST_SHARD_SET
    for used in sorted(request.in_use):
        if first + request.count <= used.first_set:
            break
        first = max(first, used.first_set + used.count)
    if first + request.count > FIRST_SHARD_SET + SHARDS_MAX:
        raise TooManyShards(
            f"the cluster cannot hold {request.count} more shards",
            detail=f"A cluster has at most {SHARDS_MAX} shard groups; colocated tables share them.",
            hint="Colocate the table with another one, or give a smaller shard_count.",
        )
    return first
