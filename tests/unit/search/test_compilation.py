"""A repeated search is compiled once, unless its meaning can change."""

import json
from dataclasses import replace

import pytest

from phantomdb.server.search.aggregations.base import Round
from phantomdb.server.search.compilation import compiled_for, repeated_search
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.mapping import Definition

DEFINITION = Definition.empty({}).with_mappings({"properties": {"at": {"type": "date"}}})
INDEX = Index("logs", 1, 1, range(3, 4), DEFINITION, None)
BODY = {"query": {"term": {"n": 1}}, "from": 5}


def request(body, index=INDEX, shard_count=1, now_ms=1, **parameters):
    search = repeated_search(json.dumps(body).encode(), parameters)
    round_ = Round(shard_count, has_typed_keys=False, has_plain_total=False)
    return compiled_for(search, index, lambda: now_ms, round_).request


async def test_equal_requests_share_their_compiled_form():
    assert request(BODY) is request(BODY, replace(INDEX, name="other"), now_ms=2)


@pytest.mark.parametrize(
    ("body", "change"),
    [
        (BODY, {"size": "3"}),
        (BODY, {"shard_count": 2}),
        (BODY, {"index": replace(INDEX, filters=({"exists": {"field": "at"}},))}),
        (BODY, {"index": replace(INDEX, definition=DEFINITION.with_values({"n": 1}))}),
        ({"query": {"term": {"_index": "logs"}}}, {"index": replace(INDEX, name="other")}),
        ({"query": {"range": {"at": {"lt": "now"}}}}, {"now_ms": 2}),
        ({"query": {"function_score": {"random_score": {}}}}, {"now_ms": 2}),
    ],
)
async def test_a_change_that_matters_compiles_it_again(body, change):
    first = request(body)
    assert request(body, **change) != first
    assert request(body) == first


def test_large_searches_and_aggregations_are_not_kept():
    assert repeated_search(b"{}" + b" " * 5_000, {}) is None
    assert repeated_search(rb'{"\u0061ggs": {"it": {"max": {"field": "at"}}}}', {}) is None
