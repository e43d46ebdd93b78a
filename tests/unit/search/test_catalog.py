"""When a node's view of the indexes asks the catalog's leader, and when it may be outdated."""

from types import SimpleNamespace

import pytest
import trio

from phantomdb.base.errors import NoLeader
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes.catalog import Catalog
from phantomdb.server.search.indexes.expressions import IndicesOptions


class FakeNode:
    """A node without indexes, which counts the reads of its status."""

    def __init__(self):
        self.has_leader, self.status_reads = True, 0

    def group(self, _number):
        self.status_reads += 1
        return SimpleNamespace(leader=self.has_leader)

    async def barrier(self, _group):
        if not self.has_leader:
            await trio.sleep(3)
            raise NoLeader("no leader")

    def stats(self):
        return {"catalog_version": 1}

    async def distributed_tables(self):
        return []


async def test_a_name_that_may_be_an_alias_waits_for_the_leader(autojump_clock):
    node = FakeNode()
    catalog, node.has_leader = Catalog(node), False
    assert await catalog.resolve(["logs-*"], IndicesOptions()) == []
    assert (
        await catalog.resolve(["live"], IndicesOptions(skips_missing=True), may_be_stale=True) == []
    )
    assert autojump_clock.current_time() == 0
    with pytest.raises(SearchError) as refused:
        await catalog.resolve(["live"], IndicesOptions(skips_missing=True))
    assert (refused.value.status, autojump_clock.current_time()) == (503, 10)


async def test_the_status_is_read_only_while_no_barrier_has_just_passed(autojump_clock):
    node = FakeNode()
    catalog = Catalog(node)
    for _ in range(5):
        await catalog.refresh()
    assert node.status_reads == 1
    node.has_leader = False
    for _ in range(5):
        await catalog.refresh()
    assert (node.status_reads, autojump_clock.current_time()) == (5, 1)
