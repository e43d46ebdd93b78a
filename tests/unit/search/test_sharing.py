"""The groups of many indexes, and the ids of points in time on them."""

import base64
import json
from collections import Counter

import pytest

from phantomdb.server.search.coordinator import Pin, SearchResult, shard_calls
from phantomdb.server.search.cursors import PointInTime
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.sharing import OWN_GROUPS_MAX, choose_neighbour


def defined(shards, replicas=2):
    return Definition.empty({"number_of_shards": str(shards), "number_of_replicas": str(replicas)})


@pytest.mark.parametrize("shards", [1, 5])
def test_a_year_of_daily_indexes_spreads_evenly_over_few_groups(shards):
    indexes, definition = [], defined(shards)
    for day in range(365):
        neighbour = choose_neighbour(definition, indexes, lambda _: True)
        groups = neighbour.groups if neighbour else range(day * shards, (day + 1) * shards)
        indexes.append(Index(str(day), day, 1, groups, definition, None))
    counts = Counter(group for it in indexes for group in it.groups)
    assert OWN_GROUPS_MAX <= len(counts) < OWN_GROUPS_MAX + shards
    assert max(counts.values()) - min(counts.values()) <= 1

    for other in (defined(shards + 1), defined(shards, replicas=0)):
        assert choose_neighbour(other, indexes, lambda _: True) is None
    assert choose_neighbour(definition, indexes, lambda group: group != 0) is None


@pytest.mark.parametrize("group", [3, 4])
def test_an_id_keeps_the_node_of_each_shard(group):
    nodes = {(3, 7): 1, (group, 8): 2}
    indexes = [Index(str(oid), oid, 1, range(it, it + 1), defined(1), None) for it, oid in nodes]
    text = PointInTime.opened(Pin("pin", 1), indexes, SearchResult({}, [], nodes)).encode()
    pin = PointInTime.decode(text).pin
    assert [call.node for it in indexes for call in shard_calls(it, {}, pin=pin)] == [1, 2]


def test_an_id_of_the_previous_release_may_name_only_groups():
    fields = ["pin", 1, [[3, 2]], [["logs", 7]]]
    pin = PointInTime.decode(base64.urlsafe_b64encode(json.dumps(fields).encode()).decode()).pin
    index = Index("logs", 7, 1, range(3, 4), defined(1), None)
    assert [call.node for call in shard_calls(index, {}, pin=pin)] == [2]
