"""Scatter and reduce, with scripted answers in place of the nodes and a clock that jumps."""

from collections import Counter

import pytest
import trio

from phantomdb.base.errors import NoLeader, by_sqlstate
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search.coordinator import Coordinator
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.shards.executor import RETRY_S, QueryExecutor
from phantomdb.server.search.shards.merging import merge_replies
from phantomdb.server.search.shards.peers import Disconnected
from phantomdb.server.search.shards.replies import ShardReply

FIRST_GROUP = 3
DEFINITION = Definition.empty({}).with_mappings({"properties": {"n": {"type": "long"}}})


class Scripted:
    """Shard s holds the values `shards[s]` on the nodes `placed[s]`, and answers sorted by them."""

    own = 0
    #: The shards are divided evenly among so many indexes.
    index_count = 1

    def __init__(self, shards, placed):
        self.shards, self.placed = shards, placed
        self.linked = {node for nodes in placed for node in nodes}
        self.errors, self.delays_s, self.asked = {}, {}, []
        #: The groups that a node leaves out of a merged reply.
        self.left_out = []
        self.metrics = SearchMetrics()
        self.coordinator = Coordinator(QueryExecutor(self, self.metrics), self.metrics, int)

    def holders(self, group):
        return self.placed[group - FIRST_GROUP]

    def is_reachable(self, node):
        return node in self.linked

    def has_quorum(self, _group):
        return True

    def name_of(self, node):
        return f"n{node}"

    async def call(self, node, topic, body):
        self.asked.append(node)
        await trio.sleep(self.delays_s.get(node, 0.001))
        if error := self.errors.get(node) or self.errors.get(topic):
            raise error
        if topic == "search":
            return self.reply(body["group"], body["request"])
        if topic == "search_many":
            return [await self.merged(it) for it in body["indexes"]]
        return await self.merged(body)

    def start_here(self, body):
        self.asked.append(self.own)
        ends_at = trio.current_time() + self.delays_s.get(self.own, 0.001)

        async def result():
            await trio.sleep_until(ends_at)
            if error := self.errors.get(self.own):
                raise error
            return self.reply(body["group"], body["request"])

        return result

    async def merged(self, body):
        groups = [it for it in body["groups"] if it not in self.left_out]
        replies = [ShardReply.of(self.reply(it, body["request"])) for it in groups]
        return groups, await merge_replies(body["request"], replies)

    def reply(self, group, request):
        values = sorted(self.shards[group - FIRST_GROUP])
        hits = [[str(n), None, [n], 1, 1, "{}"] for n in values][request["skip"] :]
        states = [terms_state(values, it.get("size")) for it in request["aggs"]]
        return {
            "total": len(values),
            "max_score": None,
            "hits": hits[: request["size"]],
            "aggs": states,
        }

    async def search(self, parameters=None, **body):
        count = len(self.shards) // self.index_count
        firsts = range(FIRST_GROUP, FIRST_GROUP + len(self.shards), count)
        indexes = [
            Index(f"logs{at or ''}", at + 1, 1, range(first, first + count), DEFINITION, None)
            for at, first in enumerate(firsts)
        ]
        search = Search.read({"sort": "n", **body}, parameters or {})
        return (await self.coordinator.search(search, indexes, trio.current_time())).body


def terms_state(values, size):
    ranked = sorted(Counter(values).items(), key=lambda it: (-it[1], it[0]))
    left_out = [count for _, count in ranked[size:]] if size else []
    buckets = [[key, count, []] for key, count in ranked[:size]]
    return {"buckets": buckets, "other": sum(left_out), "cutoff": max(left_out, default=0)}


def found(reply):
    return [int(hit["_id"]) for hit in reply["hits"]["hits"]]


@pytest.mark.parametrize(
    ("delays_s", "errors", "asked", "took_s"),
    [
        ({}, {}, [1], 0.001),
        ({}, {1: NoLeader("no leader")}, [1, 2], 0.002),
        ({1: 5}, {}, [1, 2], 0.101),
        ({1: 0.15, 2: 5}, {}, [1, 2], 0.15),
    ],
)
async def test_a_local_search_starts_once_and_is_hedged_only_if_slow(
    autojump_clock, delays_s, errors, asked, took_s
):
    cluster = Scripted([[7]], [[1, 2]])
    cluster.own, cluster.delays_s, cluster.errors = 1, delays_s, errors
    assert (found(await cluster.search()), cluster.asked) == ([7], asked)
    assert autojump_clock.current_time() == pytest.approx(took_s)


class TestQueryExecutor:
    async def test_registration(self):
        nodes = Scripted([[1]], [[1]])
        await nodes.search()
        nodes.placed, nodes.linked = [[1, 2]], {2}
        assert found(await nodes.search()) == [1]
        assert nodes.asked == [1, 2]

    async def test_two_shards(self):
        reply = await Scripted([[1, 4, 5], [2, 3, 6]], [[1], [2]]).search()
        assert found(reply) == [1, 2, 3, 4, 5, 6]
        assert reply["hits"]["total"] == {"value": 6, "relation": "eq"}

    async def test_global_pagination(self):
        nodes = Scripted([range(0, 900, 3), range(1, 900, 3), range(2, 30, 3)], [[1], [2], [3]])
        everything = sorted(n for shard in nodes.shards for n in shard)
        for skip in (0, 25, 300, 605):
            assert (
                found(await nodes.search(size=10, **{"from": skip})) == everything[skip : skip + 10]
            )

    async def test_partial_shard_failure(self):
        nodes = Scripted([[1], [2]], [[1], [2]])
        nodes.errors[2] = Disconnected("gone")
        reply = await nodes.search()
        assert found(reply) == [1]
        reason = {"type": "node_disconnected_exception", "reason": "[logs][1]: [n2] gone"}
        assert reply["_shards"]["failures"] == [
            {"shard": 1, "index": "logs", "node": "n2", "reason": reason}
        ]
        with pytest.raises(SearchError, match=r"missing shards \[\[logs\]\[1\]\]"):
            await nodes.search({"allow_partial_search_results": "false"})

    async def test_no_data_nodes(self):
        with pytest.raises(SearchError, match="all shards failed") as raised:
            await Scripted([[1], [2]], [[], []]).search()
        assert raised.value.status == 503

    async def test_master_client_failure(self, autojump_clock):
        nodes = Scripted([[1]], [[1, 2]])
        nodes.errors = dict.fromkeys((1, 2), NoLeader("no leader"))
        with pytest.raises(SearchError) as raised:
            await nodes.search()
        assert raised.value.status == 503
        assert nodes.asked[:4] == [1, 2, 1, 2]
        assert RETRY_S < autojump_clock.current_time() < 2 * RETRY_S

    async def test_has_node(self):
        nodes = Scripted([[1], [2]], [[1, 3], [2]])
        nodes.linked = {3}
        reply = await nodes.search()
        assert nodes.asked == [3]
        assert [it["node"] for it in reply["_shards"]["failures"]] == ["n2"]

    async def test_a_slow_replica_is_hedged_and_then_asked_last(self, autojump_clock):
        nodes = Scripted([[1]], [[1, 2, 3]])
        nodes.delays_s[1] = 0.5
        await nodes.search()
        assert autojump_clock.current_time() < 0.2
        await nodes.search()
        assert (nodes.asked, nodes.metrics.counts["hedges"]) == ([1, 2, 2], 1)

    async def test_the_timeout_is_a_deadline(self, autojump_clock):
        nodes = Scripted([[1], [2]], [[1], [2, 3]])
        nodes.delays_s = {2: 60, 3: 60}
        reply = await nodes.search(timeout="200ms")
        assert (autojump_clock.current_time(), reply["timed_out"], found(reply)) == (0.2, True, [1])

    async def test_a_term_that_no_shard_sends_at_first_still_wins(self):
        shards = [[*range(start, start + 1_200)] * 3 + [-1] * 2 for start in (0, 2_000, 4_000)]
        nodes = Scripted(shards, [[1], [2], [3]])
        reply = await nodes.search(size=0, aggs={"top": {"terms": {"field": "n", "size": 2}}})
        assert reply["aggregations"]["top"]["buckets"] == [
            {"key": -1, "doc_count": 6},
            {"key": 0, "doc_count": 3},
        ]
        assert len(nodes.asked) == 6


class TestOneRequestForEachNode:
    SHARDS = ([1, 5], [2, 6], [3, 7], [4, 8])
    ALL = (1, 2, 3, 4, 5, 6, 7, 8)

    @pytest.fixture(autouse=True, params=[1, 2])
    def indexes(self, request, monkeypatch):
        monkeypatch.setattr(Scripted, "index_count", request.param)

    async def check(self, nodes):
        reply = await nodes.search()
        assert (tuple(found(reply)), reply["hits"]["total"]["value"]) == (self.ALL, 8)
        assert reply["_shards"]["successful"] == 4

    async def test_a_node_is_asked_once_for_all_its_shards(self):
        nodes = Scripted(self.SHARDS, [[1, 2], [2, 1], [1, 2], [2, 1]])
        await self.check(nodes)
        assert sorted(nodes.asked) == [1, 2]

    async def test_a_shard_that_the_node_left_out_is_asked_alone(self):
        nodes = Scripted(self.SHARDS, [[1]] * 4)
        nodes.left_out = [FIRST_GROUP + 2]
        await self.check(nodes)
        assert nodes.asked == [1, 1]

    async def test_the_shards_of_a_failed_node_go_to_their_other_replicas(self):
        nodes = Scripted(self.SHARDS, [[1, 2], [1, 3], [1, 2], [1, 3]])
        nodes.errors[1] = Disconnected("gone")
        await self.check(nodes)

    async def test_a_node_that_cannot_merge_is_asked_for_each_shard_from_then_on(self):
        nodes = Scripted(self.SHARDS, [[1]] * 4)
        for topic in ("search_all", "search_many"):
            nodes.errors[topic] = by_sqlstate("0A000", f"nothing serves {topic}")
        for count in (5, 9):
            await self.check(nodes)
            assert len(nodes.asked) == count

    async def test_shards_without_another_replica_do_not_delay_a_hedge(self, autojump_clock):
        nodes = Scripted(self.SHARDS, [[1], [1], [1, 2], [1, 2]])
        nodes.delays_s[1] = 60
        assert found(await nodes.search(timeout="500ms")) == [3, 4, 7, 8]
        assert (sorted(nodes.asked), autojump_clock.current_time()) == ([1, 1, 2, 2], 0.5)

    async def test_a_late_merged_reply_counts_no_shard_twice(self, autojump_clock):
        nodes = Scripted(self.SHARDS, [[1, 2], [1, 3], [1, 2], [1, 3]])
        nodes.delays_s = {1: 0.15, 3: 0.09}
        await self.check(nodes)
        assert 0.15 < autojump_clock.current_time() < 0.2

    async def test_a_term_that_no_shard_sends_at_first_still_wins(self):
        shards = [[*range(start, start + 1_200)] * 3 + [-1] * 2 for start in (0, 2_000, 4_000)]
        nodes = Scripted([*shards, []], [[1]] * 4)
        reply = await nodes.search(size=0, aggs={"top": {"terms": {"field": "n", "size": 1}}})
        assert reply["aggregations"]["top"]["buckets"] == [{"key": -1, "doc_count": 6}]
        assert nodes.asked == [1, 1]
