"""An index with shingles, languages, `half_float`, `date_nanos` and nested offers, and requests."""

import json

from kit.search.indexes import new_name, ok

LANGUAGES = ("german", "french", "spanish", "italian", "portuguese")
SHINGLES = {
    "pairs": {"type": "shingle"},
    "joined": {"type": "shingle", "token_separator": ""},
    "only": {"type": "shingle", "output_unigrams": False},
    "long": {"type": "shingle", "min_shingle_size": 3, "max_shingle_size": 4, "filler_token": ""},
    "few": {
        "type": "shingle",
        "max_shingle_size": 3,
        "output_unigrams": False,
        "output_unigrams_if_no_shingles": True,
    },
}
TEXTS = ("dish washer", "the dish of the day is", "dishwasher", "a red dish washer soap", "of the")
_ANALYZERS = {it: {"tokenizer": "standard", "filter": ["stop", it]} for it in SHINGLES}
_PARTS = {"type": "nested", "properties": {"weight": {"type": "double"}}}
_OFFER = {"price": {"type": "long"}, "shop": {"type": "keyword"}, "place": {"type": "geo_point"}}
_FIELDS = {
    "text": {"type": "text", "fields": {it: {"type": "text", "analyzer": it} for it in SHINGLES}},
    "title": {"type": "text", "analyzer": "german"},
    "at": {"type": "date_nanos"},
    "load": {"type": "half_float"},
    "share": {"type": "float"},
    "sizes": {"type": "long"},
    "offers": {"type": "nested", "properties": _OFFER | {"parts": _PARTS}},
}
NOON = "2024-01-01T12:00:00"
_COLUMNS = {
    "text": TEXTS,
    "title": ("Die Häuser", "das Haus", "Haeuser und Straßen", "Strasse", None),
    "at": (f"{NOON}.123456789Z", f"{NOON}.123456701Z", "1704110400999.5", "2024-01-02", None),
    "load": (0.1, [0.5, 2049], -65504, "1e-7", None),
    "share": (0.1, 0.1, 0.5, 0.7, None),
    "sizes": ([1, 2], [-1, -2], [9, 0, 1], [4, 1, 7, 100], None),
    "offers": (
        [{"price": 5, "shop": "a", "place": [1, 1], "parts": [{"weight": 1.5}, {"weight": 8}]}],
        [{"price": 9, "shop": "a", "place": [0, 3]}, {"price": 2, "parts": {"weight": 0.5}}],
        [{"price": [7, 1], "shop": "b"}, {"price": 30, "shop": "a", "parts": {"weight": 3}}],
        [{"shop": "c", "place": [0, 0.5]}],
        [],
    ),
}
SETTINGS = {"analysis": {"filter": SHINGLES, "analyzer": _ANALYZERS}}
MAPPINGS = {"properties": _FIELDS}
OFFERS = {"path": "offers"}
IN_SHOP = OFFERS | {"filter": {"term": {"offers.shop": "a"}}}
_HEAVY = {"path": "offers.parts", "filter": {"range": {"offers.parts.weight": {"gt": 2}}}}
_INSTANTS = (
    *(f"{NOON}{it}Z" for it in ("", ".123", ".123456789", ".12345675")),
    *(f"{NOON}.123456789Z||{it}" for it in ("+0s", "/s")),
    *(1704110400123, "1704110400999.5", "2024-01-01"),
)
_ENDS = ("gt", "gte", "lt", "lte")
_VALUES = [*(("at", it) for it in _INSTANTS), *(("load", it) for it in (0.1, 0.5, 2049, 2047.9))]
_QUERIES = [
    *({"term": {name: it}} for name, it in _VALUES),
    *({"terms": {name: [it]}} for name, it in _VALUES),
    *({"range": {name: {end: it}}} for name, it in _VALUES for end in _ENDS),
    *({"match": {"title": it}} for it in ("Haus", "die Straße")),
    {"query_string": {"query": "title:Häu*"}},
    {"function_score": {"field_value_factor": {"field": "at", "missing": 1}}},
    *(
        query
        for name in SHINGLES
        for text in TEXTS
        for query in (
            {"match": {f"text.{name}": text}},
            {"match": {f"text.{name}": {"query": text, "operator": "and"}}},
            {"match_phrase": {f"text.{name}": text}},
            {"query_string": {"query": text, "default_field": f"text.{name}"}},
            {"match": {f"text.{name}": {"query": text, "fuzziness": 1}}},
        )
    ),
]
_SORTS = [
    *({name: order} for name in ("at", "load") for order in ("asc", "desc")),
    *({name: {"mode": it}} for name in ("sizes", "load") for it in ("sum", "avg", "median")),
    *(
        {"offers.price": {"nested": nested, "mode": mode, "order": order}}
        for nested in (OFFERS, IN_SHOP)
        for mode in ("min", "max", "sum", "avg")
        for order in ("asc", "desc")
    ),
    {"offers.price": {"nested_path": "offers", "nested_filter": IN_SHOP["filter"], "missing": 6}},
    {"offers.shop": {"nested": OFFERS, "order": "desc", "missing": "_first"}},
    {"offers.parts.weight": {"nested": {"path": "offers.parts"}}},
    {"offers.parts.weight": {"nested": IN_SHOP | {"nested": _HEAVY}}},
    {"_geo_distance": {"offers.place": [0, 0], "nested": IN_SHOP}},
    {"offers.shop": {"nested": OFFERS, "mode": "avg"}},
    {"offers.price": {"nested": {"path": "sizes"}}},
    {"offers.price": {"nested": OFFERS, "mode": "median"}},
    {"offers.parts.weight": {"nested": OFFERS}},
    {"_geo_distance": {"offers.place": [0, 0], "nested": OFFERS, "mode": "avg"}},
    {"sizes": {"nested": OFFERS}},
    {"at": {"missing": 5}},
    {"load": {"missing": 0.1}},
    "offers.price",
]
_HITS = {"aggs": {"top": {"top_hits": {"_source": False}}}}
_AGGREGATIONS = [
    *({it: {"field": name}} for it in ("stats", "cardinality") for name in ("at", "load")),
    *({"terms": {"field": name}} | _HITS for name in ("at", "load")),
    {"date_histogram": {"field": "at", "calendar_interval": "day", "missing": NOON}} | _HITS,
    {"date_range": {"field": "at", "ranges": [{"to": f"{NOON}.999Z"}, {"from": NOON}]}} | _HITS,
    {"range": {"field": "load", "ranges": [{"to": 0.1}, {"from": 0.1}]}},
    *(
        {kind: {"field": "load", "missing": 0.7, **options}} | _HITS
        for kind, options in (
            ("terms", {}),
            ("terms", {"exclude": [0.7, 0.1]}),
            ("histogram", {"interval": 0.7, "min_doc_count": 1}),
            ("range", {"ranges": [{"to": 0.7}, {"from": 0.7}]}),
        )
    ),
    *({"terms": {"field": "share", "missing": 0.1, **it}} for it in ({}, {"include": [0.1, 0.5]})),
    {"range": {"field": "share", "missing": 0.1, "ranges": [{"to": 0.1}, {"from": 0.1}]}},
    {"composite": {"sources": [{"at": {"terms": {"field": "at"}}}]}},
]
_FORMATS = ("strict_date_optional_time_nanos", "epoch_millis", "epoch_second", "HH:mm:ss.SSSSSS")
BODIES = [
    *({"query": it} for it in _QUERIES),
    *({"sort": it} for it in _SORTS),
    *({"size": 0, "aggs": {"it": it}} for it in _AGGREGATIONS),
    *(
        {key: [it]}
        for key in ("fields", "docvalue_fields")
        for it in ("at", "load", *({"field": "at", "format": own} for own in _FORMATS))
    ),
    {"query": {"match": {"text.pairs": "dish washer"}}, "highlight": {"fields": {"text.*": {}}}},
    {"sort": "at", "search_after": [1704110400123456701]},
    {"query": {"match": {"title": "Haus"}}, "highlight": {"fields": {"title": {}}}},
]


def create(server, name=None, shards=1):
    """Create and fill the index, and return its name."""
    name = name or new_name()
    settings = {"number_of_shards": shards, **SETTINGS}
    ok(server, "PUT", f"/{name}", {"settings": settings, "mappings": MAPPINGS})
    lines = []
    for at in range(len(TEXTS)):
        lines += [{"index": {"_id": str(at)}}, {key: it[at] for key, it in _COLUMNS.items()}]
    body = "".join(f"{json.dumps(it)}\n" for it in lines)
    assert not ok(server, "POST", f"/{name}/_bulk?refresh=true", body)["errors"]
    return name
