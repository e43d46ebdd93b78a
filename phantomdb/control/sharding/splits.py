"""Chooses the shard to split, and the groups of its children. Pure.

Children begin on their parent's nodes, so a split changes no node's share of the rows. Balancing
moves them afterwards.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from phantomdb.base.errors import UsageError, by_sqlstate
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.distribution.splits import SplitRequest
from phantomdb.control.catalog.distribution.tables import hash_family
from phantomdb.control.catalog.keys import FIRST_SHARD_SET
from phantomdb.control.catalog.sharding import HASH_BITS_END, Shard, Sharding, shards_of
from phantomdb.control.sharding.colocation import check_limit
from phantomdb.control.sharding.placement import Condition, Hosts, Placement

_TABLE_SHARDS_MAX = 256
#: A shard with a greater share of its parent's bytes probably has one large tenant.
_PARENT_SHARE_MAX = 0.9


def place_children(
    split: SplitRequest, placements: Mapping[int, Placement], taken: Collection[int], hosts: Hosts
) -> list[Placement]:
    """Return consecutive groups for the children: unused ones that match, or else new ones.

    `taken` are the sets that they must not get. Raises `PhantomError`.
    """
    for leader in split.leaders:
        if leader not in hosts or not hosts[leader].can_lead:
            raise UsageError(f"node {leader} cannot lead a shard", hint="See pg_dist_node.")
    parent = placements[split.parent + 1]
    if parent.needs_repair:
        # The repair finds its tables by their group.
        raise by_sqlstate("55000", f"group {parent.group} cannot be split before it is repaired")
    leaders = split.leaders or [0] * (len(split.points) + 1)

    def is_free(child: Placement) -> bool:
        old = placements.get(child.group, child)
        is_alike = (old.nodes, old.copies, old.needs_repair) == (child.nodes, child.copies, False)
        has_leader = not split.leaders or old.leader == child.leader
        return child.group - 1 not in taken and is_alike and has_leader

    first = FIRST_SHARD_SET
    while True:
        check_limit(range(first, first + len(leaders)))
        children = [_child(parent, *it, hosts) for it in enumerate(leaders, first + 1)]
        if all(map(is_free, children)):
            return children
        first += 1


def _child(parent: Placement, group: int, leader: int, hosts: Hosts) -> Placement:
    """Place a child like its parent. A `leader` without a copy takes that of the parent's."""
    nodes = {it for it in parent.nodes if hosts[it].condition is not Condition.REMOVED}
    if leader and leader not in nodes:
        nodes = nodes - {parent.leader} | {leader}
    preferred = (leader,) if leader else parent.voters
    child = Placement(group, parent.copies, preferred, (), leader, (), parent.family)
    child = child.on(nodes or parent.nodes)
    return replace(child, founders=child.voters)


@dataclass(frozen=True, slots=True)
class LargeShard:
    """A shard of `table`, with the bytes of all tables that split together with it."""

    database: str
    table: Table
    shard: Shard
    size_bytes: int

    @property
    def id(self) -> int:
        """Its id in `pg_dist_shard`."""
        return self.table.shard_ids()[self.shard.group]

    @property
    def middle(self) -> int:
        """The last hash value of its lower half, as `pg_dist_shard` shows them."""
        bits = self.shard.bits
        return (bits[len(bits) // 2] - HASH_BITS_END // 2) * HASH_BITS_END - 1


def large_shards(
    tables: Iterable[tuple[str, Table]], sizes: Mapping[tuple[int, int], int], limit_bytes: int
) -> list[LargeShard]:
    """Return the shards over a size that halving would shrink, the largest first.

    `tables` come after their databases, and `sizes` are by OID and group.
    """
    colocations: dict[tuple[str, Sharding, frozenset[int]], list[Table]] = defaultdict(list)
    for database, table in tables:
        if table.sharding and not table.sharding.is_home and table.search_mapping is None:
            types = hash_family(table.columns[table.sharding.column - 1].type_oid)
            colocations[database, replace(table.sharding, column=0), types].append(table)

    found = []
    for (database, sharding, _), members in colocations.items():
        by_shard = {
            shard: sum(sizes.get((it.oid, shard.group), 0) for it in members)
            for shard in sharding.shards
        }
        found += [
            LargeShard(database, members[0], shard, size_bytes)
            for shard, size_bytes in by_shard.items()
            if size_bytes > limit_bytes and _is_divisible(shard, sharding, by_shard)
        ]
    return sorted(found, key=lambda it: -it.size_bytes)


def _is_divisible(shard: Shard, sharding: Sharding, sizes: Mapping[Shard, int]) -> bool:
    """Whether a shard can be halved, unless halving its parent has left nearly all bytes in it."""
    if len(shard.bits) == 1 or len(sizes) >= _TABLE_SHARDS_MAX:
        return False
    for at, (parent_set, first_set, points) in enumerate(sharding.splits):
        if first_set <= shard.group - 1 <= first_set + len(points):
            before = shards_of(sharding.first_set, sharding.count, sharding.splits[:at])
            [bits] = (it.bits for it in before if it.group - 1 == parent_set)
            parent_bytes = sum(size for it, size in sizes.items() if it.bits.start in bits)
            is_wide = 2 * len(shard.bits) > len(bits) + 1
            return is_wide or sizes[shard] <= _PARENT_SHARE_MAX * parent_bytes
    return True
