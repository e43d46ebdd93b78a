"""Drawn lists of names, alias actions and queries of `_index` work as in a real OpenSearch."""

import random

import pytest
from kit.search import drawn_names
from kit.search.drawn_names import INDEXES, NAMES, PATTERNS, found, loaded
from kit.search.indexes import ok, send

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.fixture
def servers(search_node, plain_opensearch):
    with loaded(search_node), loaded(plain_opensearch):
        yield search_node, plain_opensearch


def test_drawn_lists_select_the_same_documents_or_are_refused_by_name(servers):
    draw, wrong, refused = random.Random(1), [], 0
    for _ in range(1_500):
        path = f"/{','.join(drawn_names.expression(draw))}/_search?{drawn_names.parameters(draw)}"
        ours, theirs = (found(it, path) for it in servers)
        refused += ours == "unsupported"
        if ours not in (theirs, "unsupported"):
            wrong.append((path, ours, theirs))
    assert wrong == []
    assert refused < 75


@pytest.mark.parametrize("route", ["", "_mapping", "_settings", "_alias"])
def test_drawn_lists_describe_the_same_indexes(servers, route):
    draw, wrong = random.Random(route), []
    for _ in range(300):
        path = f"/{','.join(drawn_names.expression(draw))}/{route}?{drawn_names.parameters(draw)}"
        (status, ours), (wanted, theirs) = (send(it.search, "GET", path) for it in servers)
        if (status, ours.keys()) != (wanted, theirs.keys()) and "an exclusion" not in str(ours):
            wrong.append((path, status, list(ours), wanted, list(theirs)))
    assert wrong == []


def queries_of(field, text):
    for kind in ("term", "prefix", "wildcard"):
        yield {kind: {field: text}}
        yield {kind: {field: {"value": text.upper(), "case_insensitive": True}}}
    for kind in ("match", "match_phrase", "match_phrase_prefix", "regexp", "fuzzy"):
        yield {kind: {field: text}}
    yield {"terms": {field: [text, "n-shop"]}}
    yield {"multi_match": {"query": text, "fields": [field, "owner"]}}
    yield {"simple_query_string": {"query": text, "fields": [field]}}
    for form in ("{}:{}", "NOT {}:{}", '{}:"{}" AND owner:ann', "{}:({} OR n-shop)"):
        yield {"query_string": {"query": form.format(field, text)}}


def test_queries_of_the_index_field_find_the_same_documents(servers):
    wrong = []
    for text in (*NAMES, *PATTERNS[2:], "n-l", "n-log?", "*", "n-log1,n-log2"):
        for query in queries_of("_index", text):
            ours, theirs = (found(it, f"/{','.join(INDEXES)}/_search", query) for it in servers)
            is_refused = "query_string" in query and not {"*", "?"}.isdisjoint(text.rstrip("*"))
            if ours != theirs and not (is_refused and ours == "unsupported"):
                wrong.append((query, ours, theirs))
    assert wrong == []


def aliases_of(server):
    return ok(server, "GET", f"/{','.join(INDEXES)}/_alias?ignore_unavailable=true")


def restore(server, state):
    """Return from a state to the first indexes and aliases."""
    actions = [{"remove": {"index": it, "alias": "*"}} for it in state if state[it]["aliases"]]
    for index in state:
        actions += [{"add": {"index": index, "alias": k} | it} for k, it in INDEXES[index].items()]
    ok(server, "POST", "/_aliases", {"actions": actions})
    for index in INDEXES.keys() - state.keys():
        drawn_names.create(server, index)


def test_drawn_alias_actions_leave_the_same_aliases(servers):
    draw, wrong, first = random.Random(1), [], aliases_of(servers[1])
    for _ in range(300):
        actions, outcomes = [drawn_names.action(draw) for _ in range(draw.randint(1, 3))], []
        for server in servers:
            status, _ = send(server.search, "POST", "/_aliases", {"actions": actions})
            # OpenSearch reports a second write index as a 500, and any one of several errors.
            is_other_error = status == 500 or (status == 404 and len(actions) > 1)
            outcomes.append((400 if is_other_error else status, state := aliases_of(server)))
            if state != first:
                restore(server, state)
        if outcomes[0] != outcomes[1]:
            wrong.append((actions, *(it[0] for it in outcomes)))
    assert wrong == []
