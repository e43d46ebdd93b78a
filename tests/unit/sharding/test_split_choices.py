"""The shard that is split, and the groups of its children."""

from dataclasses import replace

import pytest

from phantomdb.base.errors import PhantomError
from phantomdb.control.catalog.descriptors import Column, Table
from phantomdb.control.catalog.distribution.splits import SplitRequest
from phantomdb.control.catalog.sharding import Sharding
from phantomdb.control.sharding.colocation import SHARDS_MAX, TooManyShards
from phantomdb.control.sharding.placement import Host, Placement
from phantomdb.control.sharding.split_policy import families_of, hot_shards, large_shards
from phantomdb.control.sharding.splits import place_children

HOSTS = {it: Host(it, f"n{it}") for it in range(1, 6)}
HALVES = SplitRequest(2, (32_768,))
PARENT = Placement.founded(3, (1, 2, 3), 3)


def table(oid, sharding):
    columns = (Column("k", 23, -1, not_null=True),)
    return Table(oid, 1, oid, 1, "public", "t", columns, (1,), "", distribution=sharding)


def test_children_reuse_only_free_groups_on_their_parents_nodes():
    nodes = {4: (1, 2, 4), 5: (1, 2, 3), 6: (1, 2, 3)}
    placements = {3: PARENT} | {it: Placement.founded(it, on, 3) for it, on in nodes.items()}
    for taken, groups in ({2}, [5, 6]), ({2, 4}, [6, 7]), ({2, 5}, [7, 8]):
        children = place_children(HALVES, placements, taken, HOSTS)
        assert [(it.group, it.voters) for it in children] == [(it, (1, 2, 3)) for it in groups]
    with pytest.raises(TooManyShards):
        place_children(HALVES, placements, range(SHARDS_MAX + 1), HOSTS)


def test_a_shard_that_awaits_its_repair_is_not_split():
    with pytest.raises(PhantomError, match="before it is repaired"):
        place_children(HALVES, {3: replace(PARENT, needs_repair=True)}, {2}, HOSTS)


def test_a_named_leader_gets_a_copy():
    kept, moved = place_children(replace(HALVES, leaders=(2, 5)), {3: PARENT}, {2}, HOSTS)
    assert (kept.leader, kept.nodes) == (2, PARENT.nodes)
    assert (moved.leader, moved.nodes) == (5, PARENT.nodes - {PARENT.leader} | {5})


def test_the_size_of_a_shard_sums_the_tables_that_split_together():
    even = Sharding(1, 2, 2)
    tables = [("a", table(1, even)), ("a", table(2, even)), ("b", table(3, even))]
    tables += [("a", table(4, Sharding(0, 2, 1)))]
    tables += [("a", replace(table(5, even), search_mapping="{}"))]
    sizes = {(1, 3): 6, (2, 3): 6, (1, 4): 20, (3, 3): 9, (4, 3): 99, (5, 3): 99}
    found = [
        (it.id, it.size_bytes, it.last_hash) for it in large_shards(families_of(tables, sizes), 10)
    ]
    assert found == [(1_001, 20, 2**30 - 1), (1_000, 12, -(2**30) - 1)]


@pytest.mark.parametrize(
    ("point", "other_bytes", "is_due"),
    [(32_768, 40, True), (32_768, 1, False), (65_000, 1, True), (1, 40, False)],
)
def test_a_shard_that_one_tenant_fills_is_not_halved_again(point, other_bytes, is_due):
    tables = [("a", table(1, Sharding(1, 2, 1, ((2, 3, (point,)),))))]
    assert bool(large_shards(families_of(tables, {(1, 4): 100, (1, 5): other_bytes}), 50)) == is_due


@pytest.mark.parametrize(
    ("oid", "bits", "points"),
    [
        (1, range(100), [50]),
        (1, [7] * 70 + [9] * 30, [9]),
        (1, [7] * 90 + [9] * 10, []),
        (1, range(10), []),
        (2, range(100), []),
    ],
)
def test_a_hot_shard_is_split_only_where_its_own_samples_divide(oid, bits, points):
    families = families_of([("a", table(1, Sharding(1, 2, 2)))], {})
    assert [it.point for it in hot_shards(families, 3, [oid << 16 | it for it in bits])] == points


def test_a_split_needs_twice_its_shard_on_the_disk_of_every_holder():
    families = families_of([("a", table(1, Sharding(1, 2, 2)))], {(1, 3): 100})
    [proposal] = large_shards(families, 50)
    assert proposal.fits([200, 200, 900])
    assert not proposal.fits([900, 199, 900])
