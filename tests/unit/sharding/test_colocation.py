"""Which sets a table's shards get."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from phantomdb.control.catalog.distribution.tables import Colocation, ShardRequest
from phantomdb.control.sharding.colocation import HOMES_MAX, SHARDS_MAX, TooManyShards, choose

INT, TEXT = 23, 25
IN_USE = (Colocation(42, 8, INT), Colocation(2, 32, TEXT), Colocation(50, 8, INT))


@pytest.mark.parametrize(
    ("count", "type_oid", "colocate_with", "first_set"),
    [
        (8, INT, "default", 42),
        (32, TEXT, "default", 2),
        (8, INT, 50, 50),
        (8, INT, "none", 34),
        (8, TEXT, "default", 34),
        (9, INT, "default", 58),
        (32, INT, "default", 58),
    ],
)
def test_a_table_joins_its_colocation_or_takes_unused_sets(
    count, type_oid, colocate_with, first_set
):
    sets = choose(ShardRequest(count, type_oid, colocate_with, IN_USE))
    assert sets == range(first_set, first_set + count)


def test_a_cluster_has_a_limited_number_of_shards():
    full = tuple(Colocation(2 + 256 * n, 256, INT) for n in range(SHARDS_MAX // 256))
    assert choose(ShardRequest(256, INT, "none", full[:-1])).stop == 2 + SHARDS_MAX
    assert choose(ShardRequest(256, INT, "default", full)).start == 2
    with pytest.raises(TooManyShards) as refused:
        choose(ShardRequest(1, INT, "none", full))
    assert refused.value.sqlstate == "54000"


@given(st.lists(st.tuples(st.integers(2, 300), st.integers(1, 64))), st.integers(1, 256))
def test_a_new_colocation_shares_no_set_with_another(used, count):
    in_use = tuple(Colocation(first, size, INT) for first, size in used)
    sets = choose(ShardRequest(count, INT, "none", in_use))
    taken = {number for first, size in used for number in range(first, first + size)}
    assert taken.isdisjoint(sets)
    assert sets.start == 2 or sets.start - 1 in taken


def test_units_get_homes_of_their_own_and_then_share_the_emptiest():
    homes = []
    for _ in range(2 * HOMES_MAX):
        homes += choose(ShardRequest(1, 0, "home", IN_USE, homes=tuple(homes)))
    assert set(Counter(homes).values()) == {2}
    assert homes[:9] == [*range(34, 42), 58]
    assert choose(ShardRequest(1, 0, "default", IN_USE, homes=tuple(homes))).start not in homes
