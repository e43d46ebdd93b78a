"""Random requests of the search API: valid ones, with some parts replaced by edge values."""

import json
from random import Random

from kit.search.indexes import MAPPINGS

FIELDS = {
    **MAPPINGS["properties"],
    "ratio": {"type": "float"},
    "day": {"type": "date", "format": "yyyy/MM/dd||epoch_second"},
    "inner": {"properties": {"k": {"type": "keyword"}}},
}
#: Documents at the ends of their fields' ranges.
EXTREMES = {
    "low": {"n": -(2**63), "price": -1.7e308, "ratio": -3e38, "at": "0001-01-01", "category": ""},
    "high": {"n": 2**63 - 1, "price": 1.7e308, "ratio": 0.1, "at": "9999-01-01", "day": 1},
    "empty": {},
}
_NAMES = [*FIELDS, "inner.k", "absent", "_id", "_index", "_score", "_doc", "_seq_no", "*", "t*", ""]
_NUMBERS = [
    *(0, 1, -1, 2, 7, 100, 0.5, -0.0, 1e-9, 5e-324, 1e15, 1e19, 3.5e38, 1.7e308, -1.7e308),
    *(2**31 - 1, 2**31, 2**32, 2**48, 2**53 + 1, 2**63 - 1, 2**63, -(2**63), -(2**63) - 1, 10**30),
    *(253_402_300_799_999, 253_402_300_800_000, -62_135_596_800_001, 10**400),
]
_TEXTS = [
    *(
        "",
        " ",
        "a",
        "redfox",
        "c01",
        "\0",
        "é",
        "😀",
        "²",
        "٣",
        "x" * 300,
        "%",
        "'",
        '"',
        "\\",
        ".",
    ),
    *("a..b", "*", "^", "n^-1", "title^1e99", "NaN", "Infinity", "-inf", "1e999", "0x1", "1_0"),
    *("true", "asc", "desc", "_first", "_last", "_key", "_count", "m", "m.avg", "and", "english"),
    *("1s", "0s", "1ms", "1nanos", "999999999999d", "-1", "+6h", "-1d", "50%", "-999999%", "month"),
    *("long", "date", "text", "keyword", "object", "boolean", "float", "byte", "strict", "a/b"),
]
_ZONES = [
    *("UTC", "Z", "+18:00", "-18:59", "+0545", "Europe/Berlin", "Pacific/Apia", "Asia/Kathmandu"),
    *("Australia/Lord_Howe", "America/Sao_Paulo", "Europe", "../UTC", "tzdata.zi", "posixrules"),
]
_FORMAT_PARTS = [
    *("yyyy", "uuuu", "yy", "MM", "MMM", "MMMM", "dd", "EEE", "EEEE", "HH", "mm", "ss", "SSS", "Z"),
    *("XX", "X" * 3, "ZZ", "'T'", "''", "'", "-", "/", ":", " ", ".", "%", "'%:z'", "(", "\\", "é"),
    *("||", "||", "epoch_millis", "epoch_second", "strict_date_optional_time", "year", "iso", "Q"),
]
_DATES = [
    *(
        "2024-03-31T02:30:00",
        "2024-02-29",
        "2023-02-29",
        "0001-01-01",
        "0000",
        "9999-12-31",
        "2024",
    ),
    *("9999-12-31T23:59:59.999999999-18:00", "2011-12-30", "2024/05/06", "1970-01-01T00:00+99"),
    *("2024-10-27T01:00:00Z", "1e18", "-1e300", "1e308", "20240506", "23:59:60", "1893-04-01"),
]


def date_format(random: Random) -> str:
    return "".join(random.choices(_FORMAT_PARTS, k=random.randint(1, 6)))


def zone(random: Random) -> str:
    return random.choice(_ZONES)


def date(random: Random) -> str:
    """Return a date, or date math."""
    if random.random() < 0.3:
        return random.choice(_DATES)
    counts, steps = ["", "0", "1", "13", "7975", "999999999", "9" * 10], ""
    for _ in range(random.randrange(4)):
        operator = random.choice("+-/")
        steps += operator + (random.choice(counts) if operator != "/" else "")
        steps += random.choice("smhHdwMyq")
    return random.choice(["now", f"{random.choice(_DATES)}||"]) + steps


def edge(random: Random):
    """Return any JSON value."""
    kinds = [
        lambda: random.choice(_NUMBERS),
        lambda: str(random.choice(_NUMBERS)),
        lambda: random.choice(_TEXTS),
        lambda: random.choice(_NAMES),
        lambda: random.choice([date, date_format, zone])(random),
        lambda: random.choice([None, True, False, [], {}, [[]], [None], {"": {}}]),
        lambda: random.choice([[edge(random)], {random.choice(_NAMES): edge(random)}]),
    ]
    return random.choices(kinds, [6, 1, 3, 2, 2, 2, 1])[0]()


def _some(random: Random, **options) -> dict:
    return {key: value for key, value in options.items() if random.random() < 0.3}


def _field_and_value(random: Random):
    """Return a field, and a function that draws values which mostly suit it."""
    name = random.choice([*FIELDS, "absent"])
    if name in ("at", "day"):
        return name, lambda: date(random) if random.random() < 0.7 else random.choice(_NUMBERS)
    return name, lambda: random.choice([True, "false"] if name == "sold" else _NUMBERS)


def query(random: Random, depth: int = 2) -> dict:
    name, value = _field_and_value(random)
    dated = _some(random, format=date_format(random), time_zone=zone(random))
    text = {"query": random.choice(["redfox oldcat", "", "7", "redfox redfox"])}
    text |= _some(random, analyzer="english", boost=2)
    matching = _some(random, operator="and", minimum_should_match="-50%", lenient=True)
    leaves = [
        {"match_all": _some(random, boost=1e30)},
        {"ids": {"values": ["1", "low"]}},
        {"exists": {"field": random.choice(_NAMES)}},
        {"prefix": {random.choice(["title", "category", name]): "c"}},
        {"term": {name: {"value": value(), "boost": 0}}},
        {"terms": {name: [value(), value()]}},
        {"range": {name: _some(random, gt=value(), gte=value(), lte=value(), to=value()) | dated}},
        {"match": {random.choice(["title", name]): text | matching}},
        {"match_phrase": {"title": text | {"slop": random.choice([0, 2, 2**31 - 1])}}},
        {"multi_match": text | {"fields": ["title^2", name], "type": "most_fields"} | matching},
    ]
    if not depth or random.random() < 0.6:
        return random.choice(leaves)
    a, b, c = (query(random, depth - 1) for _ in range(3))
    return random.choice(
        [
            {"bool": _some(random, must=a, filter=[b], must_not=c) | {"should": [a, c]}},
            {"dis_max": {"queries": [a, b], "tie_breaker": 0.5, "boost": 1e30}},
            {"constant_score": {"filter": a, "boost": 1e30}},
        ]
    )


def aggregation(random: Random, depth: int = 2) -> dict:
    name, value = _field_and_value(random)
    field = {"field": name} | _some(random, missing=value())
    dated = _some(random, format=date_format(random), time_zone=zone(random))
    if not depth or random.random() < 0.3:
        metrics = {
            **dict.fromkeys(["avg", "min", "max", "sum", "stats", "value_count"], field),
            "extended_stats": field | _some(random, sigma=1e308),
            "percentiles": field | _some(random, percents=[0, 99.9, 100], keyed=False),
            "cardinality": field | _some(random, precision_threshold=1),
        }
        return dict([random.choice(list(metrics.items()))])
    orders = [{"_key": "desc"}, [{"_count": "asc"}], {"m": "desc"}, {"m.avg": "asc"}]
    ordered = _some(random, order=random.choice(orders), min_doc_count=1)
    bounds = {"min": value(), "max": value()}
    spaced = ordered | _some(random, keyed=True, extended_bounds=bounds, hard_bounds=bounds)
    interval = random.choice(
        [{"calendar_interval": it} for it in ("1w", "quarter", "year")]
        + [{"fixed_interval": "900d"}]
    )
    ranges = {"ranges": [{"from": value()}, {"from": value(), "to": value(), "key": "k"}]}
    buckets = {
        "terms": field | ordered | _some(random, size=2, include=[value()], exclude=[value()]),
        "histogram": field | spaced | {"interval": random.choice([1e307, 1e18, 3e12, 500])},
        "date_histogram": field | spaced | dated | interval | _some(random, offset="-6h"),
        "range": field | ranges | _some(random, keyed=True),
        "date_range": field | ranges | dated,
        "filters": {"filters": {"a": query(random, 0)}} | _some(random, other_bucket=True),
        "filter": query(random, 0),
    }
    children = {"aggs": {"m": aggregation(random, depth - 1)}} | _some(random, meta={"a": 1})
    return dict([random.choice(list(buckets.items()))]) | children


def search(random: Random) -> dict:
    if random.random() < 0.5:
        return {"size": 0, "aggs": {"a": aggregation(random)}}
    name, value = _field_and_value(random)
    key = _some(random, order="desc", mode="min", missing=value(), format=date_format(random))
    sort = {"sort": [{name: key | {"unmapped_type": "long"}}, random.choice(["_id", "_doc"])]}
    return (
        {"query": query(random)}
        | random.choice([{}, sort, sort | {"search_after": [value(), "a/1"]}])
        | _some(random, post_filter=query(random, 0), min_score=0.1, track_total_hits=3, size=3)
        | _some(random, _source={"includes": ["t*", name], "excludes": "tags"}, track_scores=True)
    )


def _property(random: Random, depth: int) -> dict:
    if depth and random.random() < 0.3:
        inner = {random.choice(["p", "q.r"]): _property(random, depth - 1)}
        return {"properties": inner} | _some(random, dynamic="strict", enabled=False)
    options = {
        "text": _some(random, analyzer="simple", fields={"raw": {"type": "keyword"}}),
        "keyword": _some(random, ignore_above=3, null_value=edge(random)),
        "date": _some(random, format=date_format(random), null_value=date(random)),
        **{
            it: _some(random, null_value=edge(random))
            for it in ("byte", "long", "float", "boolean")
        },
    }
    kind = random.choice(list(options))
    return {"type": kind} | options[kind] | _some(random, index=False, meta={"unit": "s"})


def mappings(random: Random) -> dict:
    names = [f"f{random.randrange(100)}" for _ in range(2)]
    properties = {"properties": {name: _property(random, 2) for name in names}}
    return properties | _some(random, _meta={"a": [1]}, date_detection=False)


def _document(random: Random) -> dict:
    name, value = _field_and_value(random)
    return {name: value(), f"f{random.randrange(100)}": edge(random), "title": "redfox"}


def bulk(random: Random) -> list[dict]:
    """Return the lines of a bulk request."""
    lines = []
    for _ in range(random.randint(1, 4)):
        action = random.choice(["index", "create", "update", "delete"])
        condition = {"if_seq_no": 1, "if_primary_term": 1} if random.random() < 0.1 else {}
        lines.append({action: {"_id": str(random.randrange(9))} | condition})
        if action == "update":
            lines.append({"doc": _document(random)} | _some(random, doc_as_upsert=True, upsert={}))
        elif action != "delete":
            lines.append(_document(random))
    return lines


def mutated(random: Random, value):
    """Return a copy with up to two members or elements replaced, renamed or removed."""
    value = json.loads(json.dumps(value))
    for _ in range(random.choice([0, 1, 1, 2])):
        places = list(_places(value))
        if not places:
            break
        parent, key = random.choice(places)
        old, choice = parent[key], random.random()
        if choice < 0.75:
            parent[key] = edge(random)
        elif choice < 0.85:
            parent[key] = [old, json.loads(json.dumps(old))]
        else:
            del parent[key]
            if choice < 0.95 and isinstance(parent, dict):
                parent[random.choice(_NAMES + _TEXTS)] = old
    return value


def _places(value):
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield value, key
            yield from _places(value[key])


def as_text(random: Random, value) -> bytes:
    """Encode JSON, and sometimes damage it."""
    text = json.dumps(value, ensure_ascii=random.random() < 0.5).encode()
    if random.random() < 0.04:
        at = random.choice([at for at in range(len(text)) if text[at] == ord('"')] or [0]) + 1
        damage = [b"\xff", b"\\ud800", b"\\u0000", b'":' + b"[" * 2_000, b'"', b"\n", b"\\"]
        return text[:at] + random.choice(damage) + text[at:]
    return text
