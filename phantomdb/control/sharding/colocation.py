"""Chooses the sets that hold a table's shards. Pure.

Colocated tables share their sets, so equal distribution values lie in the same Raft group. A
colocation exists only while tables use it. Groups are never dropped: sets that no table uses are
given to the next colocation that fits and wants the same number of copies.

Two transactions may pick the same unused sets at once. Their tables then share groups, which is
safe, since every table has its own keys within a set.
"""

from collections import Counter
from collections.abc import Collection
from dataclasses import replace

from phantomdb.base.errors import LimitExceeded
from phantomdb.control.catalog.distribution.tables import ShardRequest
from phantomdb.control.catalog.keys import FIRST_SHARD_SET
from phantomdb.control.sharding.placement import COPIES

#: The most shard groups of a cluster.
SHARDS_MAX = 1_024
#: Further schemas and databases share these groups, since each costs heartbeats and reports.
HOMES_MAX = 64


class TooManyShards(LimitExceeded):
    """The new shard groups would exceed the cluster's limit."""


def favours_homes(members: int) -> bool:
    """Whether databases should have homes, because some nodes would then be free of each."""
    return members > COPIES


def join_split(request: ShardRequest, unfit: Collection[int]) -> ShardRequest:
    """Make a request name its default colocation, if that has been split."""
    unsplit_first_set = _existing_colocation(request, unfit)
    for colocation in sorted(request.joinable):
        is_alike = (colocation.count, colocation.type_oid) == (request.count, request.type_oid)
        if (
            is_alike
            and colocation.sets()[0] not in unfit
            and (unsplit_first_set is None or colocation.first_set <= unsplit_first_set)
        ):
            return replace(request, colocate_with=colocation.first_set, splits=colocation.splits)
    return request


def choose(request: ShardRequest, unfit: Collection[int] = ()) -> range:
    """Return the sets for a request, which may not be allocated yet. Raises `TooManyShards`.

    The sets in `unfit` are chosen only if the request names them.
    """
    first = _existing_colocation(request, unfit) or _first_unused_run(request, unfit)
    return range(first, first + request.count)


def _existing_colocation(request: ShardRequest, unfit: Collection[int]) -> int | None:
    if isinstance(request.colocate_with, int):
        return request.colocate_with
    if request.colocate_with == "none":
        return None
    if request.colocate_with == "home":
        tenants = Counter(home for home in request.homes if home not in unfit)
        return min(sorted(tenants), key=tenants.__getitem__) if len(tenants) >= HOMES_MAX else None
    unfit = {*unfit, *request.homes}
    wanted = request.count, request.type_oid
    unsplit = (colocation for colocation in request.in_use if not colocation.splits)
    alike = (
        colocation.first_set
        for colocation in unsplit
        if (colocation.count, colocation.type_oid) == wanted
    )
    return min((first for first in alike if first not in unfit), default=None)


def _first_unused_run(request: ShardRequest, unfit: Collection[int]) -> int:
    """Return the start of the first run of unused sets that is long enough."""
    first = FIRST_SHARD_SET
    for taken in sorted(request.used_sets().union(unfit)):
        if first + request.count <= taken:
            break
        first = max(first, taken + 1)
    check_limit(range(first, first + request.count))
    return first


def check_limit(sets: range) -> None:
    """Raise `TooManyShards` for sets that a cluster cannot have."""
    if sets.stop > FIRST_SHARD_SET + SHARDS_MAX:
        raise TooManyShards(
            f"the cluster cannot hold {len(sets)} more shards",
            detail=f"A cluster has at most {SHARDS_MAX} shard groups; colocated tables share them.",
            hint="Colocate the table with another one, or give a smaller shard_count.",
        )
