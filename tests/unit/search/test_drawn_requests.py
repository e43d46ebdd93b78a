"""Drawn texts and damaged requests are compiled or refused, and never raise another error."""

import copy
from contextlib import suppress
from random import Random

import pytest
from kit.search import field_types as search_types
from kit.search import options as search_options
from kit.search import requests as search_requests
from kit.search import vectors as search_vectors
from kit.search.indexes import MAPPINGS

from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Round, compile_all, reduce_all
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes import aliases, templates
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.fusion import Fusion
from phantomdb.server.search.query.request import Search

DEFINITION = Definition.empty({}).with_mappings(MAPPINGS)
PIECES = [*'()[]{}"\\:^~*?/+-|!<>= ', " AND ", " OR ", "NOT ", " TO ", "title", "n", "at", "1", "é"]
STRANGE = [
    None,
    True,
    -1,
    0,
    1e308,
    10**30,
    "",
    "*",
    "x",
    "_key",
    "_count",
    [],
    [[]],
    [1],
    {},
    {"": {}},
]


def compiled(query):
    return Compiler("index", DEFINITION, int).compile(query)


def damaged(random, value):
    """Return a copy of a value with one part replaced."""
    top = parent = [copy.deepcopy(value)]
    key = 0
    while (
        isinstance(inner := parent[key], dict | list)
        and inner
        and (parent is top or random.random() < 0.85)
    ):
        parent, key = (
            inner,
            random.choice(list(inner) if isinstance(inner, dict) else range(len(inner))),
        )
    parent[key] = copy.deepcopy(random.choice(STRANGE))
    return top[0]


def test_any_text_is_a_simple_query_and_at_worst_a_malformed_query_string():
    random, accepted = Random(1), 0
    for _ in range(3_000):
        text = "".join(random.choices(PIECES, k=random.randrange(9)))
        assert compiled({"simple_query_string": {"query": text.replace("~", "")}})
        with suppress(SearchError):
            accepted += bool(compiled({"query_string": {"query": text}}))
    assert 300 < accepted < 2_700


@pytest.mark.parametrize("kind", ["query_string", "simple_query_string"])
@pytest.mark.parametrize(
    "text",
    ["(" * 9_000 + "a" + ")" * 9_000, "a+|b AND " * 7_000, "a" * 70_000],
    ids=["deep", "wide", "long"],
)
def test_a_text_beyond_the_limits_is_refused(kind, text):
    with pytest.raises(SearchError, match=r"at most|more than"):
        compiled({kind: {"query": text}})


async def test_a_damaged_search_is_answered_or_refused():
    random, answered = Random(2), 0
    queries = [
        {"query": it} for it in (*search_requests.QUERIES, *search_requests.TEXT_QUERIES[-30:])
    ]
    paged = [
        {"aggs": {"it": {"composite": {"sources": it, "after": {k: 1 for own in it for k in own}}}}}
        for it in search_requests.COMPOSITES
    ]
    for body in random.choices([*search_requests.BODIES, *queries, *paged * 5], k=3_000):
        with suppress(SearchError):
            search = Search.read(damaged(random, body), {})
            compiler, round_ = Compiler("index", DEFINITION, int), Round(1)
            values.dumps(
                [compiler.compile(search.query), compile_all(search.aggregations, compiler, round_)]
            )
            search.fetch.columns(DEFINITION)
            answered += bool(values.dumps(await reduce_all(search.aggregations, [], round_)))
    assert 100 < answered < 2_900


def typed_indexes():
    """Return the bodies that create the indexes with analyzers, vectors and the rarer types."""
    indexes = (search_types.INDEXES | search_vectors.INDEXES).items()
    return {name: {"settings": it[0], "mappings": {"properties": it[1]}} for name, it in indexes}


async def test_a_damaged_search_of_the_rarer_types_is_compiled_or_refused():
    random, compiled_count = Random(4), 0
    definitions = {
        name: templates.Templates().define(name, templates.read_parts(body))
        for name, body in typed_indexes().items()
    }
    searches = [*search_types.SEARCHES, *search_vectors.SEARCHES, *search_options.SEARCHES]
    for index, body in random.choices(values.loads(values.dumps(searches)), k=2_000):
        with suppress(SearchError):
            search = Search.read(damaged(random, body), {})
            compiler = Compiler(index, definitions.get(index, DEFINITION), int)
            if search.pipeline is not None:
                Fusion.of_pipeline(search.pipeline)
            query, order = (
                compiler.compile(search.query),
                search.order.compile(compiler, search.after),
            )
            values.dumps([query, order[0], compile_all(search.aggregations, compiler, Round(1))])
            compiled_count += 1
    assert 100 < compiled_count < 1_900


def test_damaged_analyzers_and_types_are_applied_or_refused():
    random, applied = Random(5), 0
    for body in random.choices([*typed_indexes().values()], k=300):
        with suppress(SearchError):
            parts = templates.read_parts(damaged(random, body))
            applied += bool(templates.Templates().define("index", parts).text)
    assert 10 < applied < 290


def test_a_damaged_definition_is_applied_or_refused():
    random, applied = Random(3), 0
    requests = [
        it for own in search_requests.SESSIONS.values() for it in own if isinstance(it[-1], dict)
    ]
    requests += [("PUT", "/typed", {"mappings": search_requests.INDEXES["typed"][0]})] * 5
    base = templates.Templates().with_template(
        templates.COMPONENT, "base", {"template": {"mappings": MAPPINGS}}
    )
    for _, path, given in random.choices(requests, k=2_000):
        body, kind = damaged(random, given), path.split("/")[1][1:]
        with suppress(SearchError):
            if kind == "aliases":
                listed = values.array(body["actions"], "actions", 9)
                aliases.apply(
                    [aliases.AliasAction.read(it) for it in listed],
                    dict.fromkeys(("v1", "v2"), DEFINITION),
                )
            elif kind in base.by_kind:
                base.with_template(kind, "new", templates.read_template(kind, body)).define(
                    "t-1", {}
                )
            else:
                base.define("x", templates.read_parts(body)).with_values(
                    {"a.b": 1, "raw.x_id": "x", "k": 1.5}
                )
            applied += 1
    assert 100 < applied < 1_900
