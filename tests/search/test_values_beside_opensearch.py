"""Drawn dates and malformed values are indexed and found as in a real OpenSearch."""

import json
import random
from contextlib import contextmanager

import pytest
from kit.search.drawn_names import found
from kit.search.indexes import ok, send

from phantomdb.server.search.dates import date_format, zone_of

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

NAMED = [
    *("date_optional_time", "date_time", "date_time_no_millis", "date_hour_minute_second"),
    *("date", "year_month_day", "year_month", "year"),
]
FORMATS = [
    *NAMED,
    *(f"strict_{it}" for it in NAMED),
    *("strict_date_optional_time_nanos", "basic_date", "epoch_millis", "epoch_second"),
    *("yyyyMMdd", "yyMMdd", "yyyyMM", "yyyy", "yyyyMMddHHmmss", "yyyyMMddHHmmssSSS", "yyyy.MM"),
    *("dd/MM/yy", "dd/MM/yyyy", "MM/dd/yyyy", "yy-MM-dd", "uuuu-MM-dd", "HH:mm", "MMM dd HH:mm:ss"),
    *("yyyy-MM-dd[ HH:mm]", "yyyy[-MM[-dd]]", f"yyyy-MM-dd['T'HH:mm[:ss[.SSS]]][{'X' * 3}]"),
    *("'['dd/MMM/yyyy:HH:mm:ss Z']'", "EEE, dd MMM yy HH:mm XX", "dd MMMM ''yy, HH 'o''clock'"),
]
_draw = random.Random(1)
LISTS = [
    "strict_date_optional_time||epoch_millis",
    *("yyyyMMdd||epoch_millis", "dd/MM/yyyy||dd/MM/yy", "date_time||epoch_second"),
    *("||".join(_draw.sample(FORMATS, 3)) for _ in range(12)),
]


def drawn_dates(source):
    """Return texts and numbers in a format, in other formats, and with a slip in them."""
    draw, dates = random.Random(source), [2024, 20240506, 1715000000.1239]
    # OpenSearch misreads these: as half a second before 1970, and as the first of March.
    dates += [-1.5] * ("epoch_second" not in source)
    dates += ["2024-02-30"] * ("strict_date" not in source.split("||"))
    for _ in range(50):
        written = date_format(draw.choice(source.split("||") if draw.random() < 0.8 else FORMATS))
        zone = zone_of(draw.choice(["UTC", "+05:30", "-08:00"]))
        text = written.show(draw.randrange(4_000_000_000_000), zone)
        cut, paris = text[: draw.randint(2, len(text))], text.replace("Z", "Europe/Paris")
        text = draw.choice([text, text, cut, cut, text.replace("0", "", 1), paris])
        dates.append(int(text) if text.isdigit() and draw.random() < 0.5 else text)
    return dates


@pytest.fixture
def servers(search_node, plain_opensearch):
    return search_node, plain_opensearch


@contextmanager
def indexed(servers, fields, documents):
    lines = (it for at, one in enumerate(documents) for it in ({"index": {"_id": str(at)}}, one))
    bulk = "".join(json.dumps(it) + "\n" for it in lines)
    body = {"settings": {"number_of_shards": 1}, "mappings": {"properties": fields}}
    try:
        for server in servers:
            ok(server, "PUT", "/values", body)
            ok(server, "POST", "/values/_bulk?refresh=true", bulk)
        yield
    finally:
        for server in servers:
            send(server.search, "DELETE", "/values")


def ignored(server):
    hits = ok(server, "GET", "/values/_search?size=1000")["hits"]["hits"]
    return {it["_id"]: sorted(it["_ignored"]) for it in hits if "_ignored" in it}


def instants(server, field):
    """Return the value in the index of each document that has one."""
    body = {"query": {"exists": {"field": field}}, "sort": field, "size": 200}
    hits = ok(server, "POST", "/values/_search", body)["hits"]["hits"]
    return {it["_source"][field]: it["sort"][0] for it in hits}


@pytest.mark.parametrize("source", [*FORMATS, *LISTS])
def test_drawn_dates_are_the_same_instants(servers, source):
    dates, field = drawn_dates(source), {"type": "date", "format": source}
    fields = {"exact": field | {"ignore_malformed": True}, "loose": field}
    if source == LISTS[0]:
        del fields["exact"]["format"], fields["loose"]["format"]
    with indexed(servers, fields, [{name: it} for it in dates for name in fields]):
        ours, theirs = (instants(it, "exact") for it in servers)
        assert ours.items() ^ theirs.items() == set()
        # Without `ignore_malformed`, loose spellings are accepted too, and some rare ones refused.
        loose = instants(servers[0], "loose")
        assert {date: it for date, it in loose.items() if theirs.get(date, it) != it} == {}
        assert loose.keys() >= theirs.keys() or source == LISTS[0]

        assert ignored(servers[0]) == ignored(servers[1])
        queries = [{"exists": {"field": "_ignored"}}]
        # OpenSearch turns a query's float into Java's notation, which it then cannot read.
        for date in [it for it in theirs if not isinstance(it, float)][::4]:
            queries += [{"range": {"exact": {end: date}}} for end in ("gt", "gte")]
        for query in queries:
            assert found(servers[0], "/values/_search", query) == found(
                servers[1], "/values/_search", query
            ), query


@pytest.mark.parametrize("source", LISTS[:2])
@pytest.mark.parametrize("number", [2024, 20240506])
def test_a_number_means_the_same_in_sorts_and_aggregations(servers, source, number):
    aggs = {
        "least": {"min": {"field": "at", "missing": number}},
        "since": {"date_range": {"field": "at", "ranges": [{"from": number}]}},
    }
    body = {"sort": {"at": {"missing": number}}, "aggs": aggs}
    with indexed(servers, {"at": {"type": "date", "format": source}}, [{}]):
        ours, theirs = (ok(it, "POST", "/values/_search", body) for it in servers)
    assert (ours["hits"], ours["aggregations"]) == (theirs["hits"], theirs["aggregations"])


def test_the_same_malformed_values_are_found(servers):
    kinds = ("long", "byte", "float", "double", "ip", "date", "geo_point", "scaled_float")
    fields = {it: {"type": it, "ignore_malformed": True} for it in kinds}
    fields["scaled_float"]["scaling_factor"] = 10
    fields["word"] = {"type": "keyword", "ignore_above": 2, "fields": {"n": fields["long"]}}
    given = ["all", "", "7", 300, True, [1, "all"], 1e40, "1e2", None, "10.0.0.1", "100,200"]
    documents = [{name: it} for name in fields for it in given] + [{"part": [{"n": "all"}]}]
    fields["part"] = {"type": "nested", "properties": {"n": fields["long"]}}
    names = [*fields, "word.n", "part.n"]
    queries = [
        *({"term": {"_ignored": it}} for it in names),
        *({"exists": {"field": it}} for it in (*kinds, "_ignored", "_seq_no", "_index")),
        *(
            {"query_string": {"query": it}}
            for it in ("_ignored:*", "NOT _ignored:d*", "_ignored:ip")
        ),
        {"terms": {"_ignored": ["ip", "byte"]}},
        {"geo_distance": {"distance": "1km", "geo_point": "80,20"}},
    ]
    with indexed(servers, fields, documents):
        assert ignored(servers[0]) == ignored(servers[1])
        for query in queries:
            ours, theirs = (found(it, "/values/_search", query) for it in servers)
            assert ours == theirs, query
