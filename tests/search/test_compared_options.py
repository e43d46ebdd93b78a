"""Each option that a search accepts occurs in a request that is compared with OpenSearch."""

from collections import defaultdict
from contextlib import suppress

import pytest
from kit.search import corpus as search_corpus
from kit.search import extras as search_extras
from kit.search import field_types as search_types
from kit.search import options as search_options
from kit.search import requests as search_requests
from kit.search import vectors as search_vectors
from kit.search.indexes import MAPPINGS

from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Round, compile_all
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.settings import read_settings
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.request import Search

EXEMPT = {
    # The guide lists these as without effect.
    *("collect_mode", "execution_hint", "force_source", "max_determinized_states"),
    *("max_concurrent_group_searches", "tdigest", "compression"),
    "number_of_significant_value_digits",
    # These are refused, unless they have their default values.
    *("adjust_pure_negative", "explain", "profile", "rewrite", "script_score"),
    # OpenSearch has other results, or lacks them, so other tests check them.
    *("knn", "retriever", "pit", "random_score", "seq_no_primary_term", "timeout", "hdr"),
    # One line applies it to every query.
    "boost",
}
#: The same for single readers. `wildcard` takes either of two keys. OpenSearch has no `format` in a
#: sort or in the terms of `composite`, and it formats variances as dates.
EXEMPT_OF = {"wildcard": {"value"}} | {it: {"format"} for it in ("sort", "terms", "extended_stats")}


def definitions():
    for settings, fields, _ in (search_types.INDEXES | search_vectors.INDEXES).values():
        yield Definition.empty(read_settings(settings)).with_mappings({"properties": fields})
    for mappings in (MAPPINGS, *(it for it, _ in search_requests.INDEXES.values())):
        yield Definition.empty({}).with_mappings(mappings)
    settings = read_settings(search_extras.SETTINGS)
    yield Definition.empty(settings).with_mappings(search_extras.MAPPINGS)


def bodies():
    queries = *search_corpus.QUERIES, *search_requests.QUERIES, *search_requests.TEXT_QUERIES
    yield from ({"query": it} for it in queries)
    yield from (*search_corpus.BODIES, *search_requests.BODIES, *search_extras.BODIES)
    pairs = *search_requests.READS, *search_types.SEARCHES, *search_vectors.SEARCHES
    pairs += (*search_options.SEARCHES,)
    yield from (body for _, body in pairs if body)
    yield from (
        {"aggs": {"it": {"composite": {"sources": it}}}} for it in search_requests.COMPOSITES
    )


@pytest.mark.slow
async def test_each_accepted_option_is_compared(monkeypatch):
    used, names, members, indexes = defaultdict(set), {}, values.members, list(definitions())

    def noting(value, what, known=None):
        found = members(value, what, known)
        if known is not None:
            used[frozenset(known)] |= found.keys()
            names[frozenset(known)] = what
        return found

    monkeypatch.setattr(values, "members", noting)
    for body in bodies():
        for definition in indexes:
            with suppress(SearchError):
                search, compiler = (
                    Search.read(values.loads(values.dumps(body)), {}),
                    Compiler("index", definition, int),
                )
                compiler.compile(search.query)
                compile_all(search.aggregations, compiler, Round(1))
    missing = [
        (names[known], sorted(known - keys - EXEMPT - EXEMPT_OF.get(names[known], set())))
        for known, keys in used.items()
    ]
    assert [it for it in missing if it[1]] == []
