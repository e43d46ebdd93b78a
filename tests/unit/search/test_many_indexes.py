"""The work of a search over 90 daily indexes, with scripted answers in place of three nodes."""

from collections import Counter
from functools import partial
from random import Random

import pytest
import trio

from phantomdb.base.errors import NoLeader
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search.coordinator import Coordinator
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.shards.executor import QueryExecutor

DAYS, LINES = 90, 1_000
NEWEST = {"size": 500, "sort": {"at": "desc"}, "track_total_hits": True}


def index_of(day):
    definition = Definition.empty({"creation_date": str(day)})
    definition = definition.with_mappings({"properties": {"at": {"type": "date"}}})
    return Index(f"day-{day:02}", day, 1, range(day, day + 1), definition, None)


class Days:
    """Each day is a group, whose lines have consecutive times. They are sent newest first."""

    own = 0
    #: A day that answers probes, and then fails.
    failing = None
    silent_node = None
    name_of = str

    def __init__(self):
        self.counts = Counter()

    def holders(self, group):
        return [1 + group % 3]

    def is_reachable(self, _node):
        return True

    has_quorum = is_reachable

    async def call(self, node, topic, body):
        self.counts["requests"] += 1
        if node == self.silent_node:
            await trio.sleep_forever()
        if topic == "search":
            return self.reply(body["group"], body["request"])
        return [(it["groups"], self.reply(it["group"], it["request"])) for it in body["indexes"]]

    def start_here(self, body):
        return partial(self.call, self.own, "search", body)

    def reply(self, day, request):
        if request["source"] and day == self.failing:
            raise NoLeader("no leader")
        count = 0 if request["query"]["type"] == "none" else LINES
        times = range(day * LINES, day * LINES + count)[::-1][: request["size"]]
        self.counts["documents"] += len(times) * request["source"]
        hits = [[str(it), None, [it], 1, 1, "{}" if request["source"] else None] for it in times]
        return {"total": count, "max_score": None, "hits": hits, "aggs": []}

    async def search(self, body):
        coordinator = Coordinator(QueryExecutor(self, SearchMetrics()), SearchMetrics(), int)
        indexes = [index_of(it) for it in range(DAYS)]
        return await coordinator.search(Search.read(body, {}), indexes, trio.current_time())


class ScoredDays(Days):
    """The lines have drawn scores, which are `bonus` higher than those of the day before."""

    def __init__(self, bonus):
        super().__init__()
        draw = Random(1)
        self.scores = [
            sorted((day * bonus + draw.random() for _ in range(LINES)), reverse=True)
            for day in range(DAYS)
        ]

    def reply(self, day, request):
        scores = self.scores[day][: request["size"]]
        self.counts["documents"] += len(scores) * request["source"]
        hits = [
            [str(it), it, [it], 1, 1, f'{{"score": {it}}}' if request["source"] else None]
            for it in scores
        ]
        return {"total": LINES, "max_score": scores[0], "hits": hits, "aggs": []}


def assert_has_best(days, result):
    best = sorted((it for own in days.scores for it in own), reverse=True)[100:500]
    assert [(it.score, it.source) for it in result.hits] == [
        (it, f'{{"score": {it}}}') for it in best
    ]


@pytest.mark.parametrize(("bonus", "requests"), [(0, 3 + 3), (0.02, 12 + 3), (1, 4 + 1)])
async def test_the_best_lines_take_only_their_own_documents(bonus, requests):
    days = ScoredDays(bonus)
    assert_has_best(days, await days.search({"from": 100, "size": 400}))
    assert days.counts <= Counter(requests=requests, documents=500)


@pytest.mark.parametrize("bonus", [0, 0.02, 1])
@pytest.mark.parametrize("shift", [-5, 0.001, 5])
async def test_an_index_that_changes_before_its_fetch_is_searched_again(bonus, shift):
    days = ScoredDays(bonus)
    reply, changed = days.reply, [it + shift for it in days.scores[-1]]

    def changing(day, request):
        if request["source"]:
            days.scores[-1] = changed
        return reply(day, request)

    days.reply = changing
    assert_has_best(days, await days.search({"from": 100, "size": 400}))


@pytest.mark.parametrize("has_failed", [False, True])
async def test_hits_that_move_up_into_the_page_get_their_documents(has_failed, autojump_clock):
    del autojump_clock
    days = ScoredDays(0)
    # Days 1 and 2 are searched in one wave, and day 1 pushes day 2 off the page.
    days.scores[0][:20] = [9 - it / LINES for it in range(20)]
    days.scores[1] = [8 - it / LINES for it in range(LINES)]
    days.scores[2] = [7 - it / LINES for it in range(LINES)]
    reply, lowered = days.reply, [it - 10 for it in days.scores[1]]

    def changing(day, request):
        if request["source"] and day == 1:
            days.scores[1] = lowered
            if has_failed:
                raise NoLeader("no leader")
        return reply(day, request)

    days.reply = changing
    assert_has_best(days, await days.search({"from": 100, "size": 400}))


async def test_a_node_with_a_copy_of_every_index_asks_itself_once(autojump_clock):
    del autojump_clock
    days = Days()
    days.own = 1
    days.holders = lambda _group: [1, 2, 3]
    await days.search(NEWEST)
    assert days.counts["requests"] == 1 + 1

    days.silent_node = days.own
    assert (await days.search(NEWEST)).body["_shards"]["successful"] == DAYS


async def test_the_newest_lines_take_one_compilation_and_one_page_of_documents(monkeypatch):
    days, compile_ = Days(), Compiler.compile

    def counted(compiler, query):
        days.counts["compilations"] += 1
        return compile_(compiler, query)

    monkeypatch.setattr(Compiler, "compile", counted)
    result = await days.search(NEWEST)
    assert [it.keys[0] for it in result.hits] == list(range(DAYS * LINES)[:-501:-1])
    assert result.body["hits"]["total"]["value"] == DAYS * LINES
    assert days.counts == {"compilations": 1, "requests": 3 + 1, "documents": 500}


async def test_a_query_of_names_is_compiled_for_each_index():
    result = await Days().search(NEWEST | {"query": {"prefix": {"_index": "day-1"}}})
    assert result.body["hits"]["total"]["value"] == 10 * LINES


async def test_the_next_index_fills_the_page_if_one_fails_after_its_probe(autojump_clock):
    del autojump_clock
    days = Days()
    days.failing = DAYS - 1
    result = await days.search(NEWEST)
    assert [it.index_name for it in result.hits] == ["day-88"] * 500
    assert result.body["_shards"]["failed"] == 1
    assert result.body["hits"]["total"]["value"] == (DAYS - 1) * LINES


async def test_a_silent_node_leaves_time_for_the_hits_of_the_others(autojump_clock):
    del autojump_clock
    days = Days()
    days.silent_node = 1
    result = await days.search(NEWEST)
    assert [it.index_name for it in result.hits] == ["day-89"] * 500
    assert (result.body["timed_out"], result.body["_shards"]["failed"]) == (True, DAYS // 3)
