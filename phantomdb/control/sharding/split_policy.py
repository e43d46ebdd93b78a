"""Chooses the shards that are split for their size or their load, and where. Pure."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.distribution.tables import hash_family
from phantomdb.control.catalog.sharding import HASH_BITS_END, Shard, Sharding, shards_of
from phantomdb.control.sharding.jobs import ClusterState
from phantomdb.control.sharding.load import NodeLoads
from phantomdb.control.sharding.relief import relieve

_TABLE_SHARDS_MAX = 256
#: A shard with a greater share of its parent's bytes probably has one large tenant.
_PARENT_SHARE_MAX = 0.9
#: The least share of its node's load for which a shard is split.
_NODE_SHARE_MIN = 0.25
#: The fewest samples of a group, and the least share of them that each child must get.
_SAMPLES_MIN = 32
_CHILD_SHARE_MIN = 0.2
#: The free space that each holder needs, as a multiple of the shard: for its copy and the log.
_ROOM = 2


@dataclass(frozen=True, slots=True)
class Family:
    """Tables whose shards split together."""

    database: str
    sharding: Sharding
    tables: Sequence[Table]
    #: The bytes of all of them in each shard.
    sizes: Mapping[Shard, int]


@dataclass(frozen=True, slots=True)
class Proposal:
    """A shard to split in two. `point` is the first hash bits of its second child."""

    family: Family
    shard: Shard
    point: int
    reason: str

    @property
    def id(self) -> int:
        """The shard's id in `pg_dist_shard`."""
        return self.family.tables[0].shard_ids()[self.shard.group]

    @property
    def last_hash(self) -> int:
        """The last hash value of the first child, as `pg_dist_shard` shows them."""
        return (self.point - HASH_BITS_END // 2) * HASH_BITS_END - 1

    @property
    def size_bytes(self) -> int:
        """The bytes to copy."""
        return self.family.sizes[self.shard]

    def fits(self, spare_bytes: Iterable[int]) -> bool:
        """Whether the shard's holders, each with so much spare disk, all have room for the copy."""
        return min(spare_bytes) >= _ROOM * self.size_bytes


def families_of(
    tables: Iterable[tuple[str, Table]], sizes: Mapping[tuple[int, int], int]
) -> list[Family]:
    """Group the tables that can gain a shard.

    `tables` pairs each database's name with a table, and `sizes` are by OID and group.
    """
    colocations: dict[tuple[str, Sharding, frozenset[int]], list[Table]] = defaultdict(list)
    for database, table in tables:
        if table.sharding and not table.sharding.is_home and table.search_mapping is None:
            types = hash_family(table.columns[table.sharding.column - 1].type_oid)
            colocations[database, replace(table.sharding, column=0), types].append(table)

    families = []
    for (database, sharding, _), members in colocations.items():
        by_shard = {
            shard: sum(sizes.get((member.oid, shard.group), 0) for member in members)
            for shard in sharding.shards
        }
        if len(by_shard) < _TABLE_SHARDS_MAX:
            families.append(Family(database, sharding, members, by_shard))
    return families


def large_shards(families: Iterable[Family], limit_bytes: int) -> list[Proposal]:
    """Return the shards over a size that halving would shrink, the largest first."""
    reason = f"it has over {limit_bytes:,} bytes"
    proposals = [
        Proposal(family, shard, shard.bits[len(shard.bits) // 2], reason)
        for family in families
        for shard, size_bytes in family.sizes.items()
        if size_bytes > limit_bytes and _is_divisible(shard, family.sharding, family.sizes)
    ]
    return sorted(proposals, key=lambda proposal: -proposal.size_bytes)


def _is_divisible(shard: Shard, sharding: Sharding, sizes: Mapping[Shard, int]) -> bool:
    """Whether a shard can be halved, unless halving its parent has left nearly all bytes in it."""
    if len(shard.bits) == 1:
        return False
    for at, (parent_set, first_set, points) in enumerate(sharding.splits):
        if first_set <= shard.group - 1 <= first_set + len(points):
            before = shards_of(sharding.first_set, sharding.count, sharding.splits[:at])
            [bits] = (former.bits for former in before if former.group - 1 == parent_set)
            parent_bytes = sum(size for part, size in sizes.items() if part.bits.start in bits)
            is_wide = 2 * len(shard.bits) > len(bits) + 1
            return is_wide or sizes[shard] <= _PARENT_SHARE_MAX * parent_bytes
    return True


def unplaceable_groups(
    cluster: ClusterState, hot: Collection[int], pinned: Collection[int]
) -> list[int]:
    """Return the main groups of `hot` nodes, unless moves could relieve those. Busiest first."""
    if relieve(cluster, hot, pinned):
        return []
    by_node = NodeLoads(cluster.hosts, cluster.placements.values(), cluster.loads).by_node
    groups = [
        group
        for group, load in cluster.loads.items()
        if load.leader in hot and load.leader in by_node and group not in pinned
        if load.of_leader >= _NODE_SHARE_MIN * by_node[load.leader]
    ]
    return sorted(groups, key=lambda number: -cluster.loads[number].of_leader)


def hot_shards(families: Iterable[Family], group: int, samples: Collection[int]) -> list[Proposal]:
    """Return the shards of a group whose sampled requests a split point can divide.

    The requests of a single tenant cannot be divided.
    """
    if len(samples) < _SAMPLES_MIN:
        return []
    sampled, proposals = [divmod(sample, HASH_BITS_END) for sample in samples], []
    for family in families:
        for shard in (shard for shard in family.sizes if shard.group == group):
            oids = {table.oid for table in family.tables}
            oids |= {index.oid for table in family.tables for index in table.indexes}
            used = sorted(bits for oid, bits in sampled if oid in oids and bits in shard.bits)
            below = {point: bisect_left(used, point) for point in used}
            sides = ((min(count, len(used) - count), point) for point, count in below.items())
            smaller, point = max(sides, default=(0, 0))
            if smaller >= _CHILD_SHARE_MIN * len(samples):
                proposals.append(Proposal(family, shard, point, "it is too busy for any one node"))
    return proposals
