"""Requests for the index of `kit.search.indexes.corpus`, to compare with OpenSearch."""


def aggregation(kind, **options):
    return {"size": 0, "aggs": {"it": {kind: options}}}


def monthly(**options):
    return aggregation("date_histogram", field="at", **({"calendar_interval": "month"} | options))


SOLD = {"term": {"sold": True}}
QUERIES = [
    {"match_all": {"boost": 2}},
    {"term": {"category": "c03"}},
    {"term": {"tags": "a"}},
    {"term": {"title": "oldfox"}},
    {"term": {"stock": 7}},
    {"terms": {"tags": ["a", "b"]}},
    {"range": {"price": {"gt": 20, "lte": 30}}},
    {"range": {"at": {"gt": "2024-03-01", "lte": "2024-03-09", "time_zone": "+09:00"}}},
    {"range": {"at": {"gte": "01/06/2024||-1w/w", "lt": "01/06/2024||/d", "format": "dd/MM/yyyy"}}},
    {"exists": {"field": "stock"}},
    {"ids": {"values": ["0007", "0003"]}},
    {"prefix": {"user": "u12"}},
    {"match": {"title": "oldfox Bluecat"}},
    {"match": {"title": {"query": "redcat redant redowl", "minimum_should_match": "67%"}}},
    {"match_phrase": {"title": "redfox redcat"}},
    {"multi_match": {"query": "redelk", "fields": ["title^2", "category"]}},
    {
        "bool": {
            "must": {"match": {"title": "redant"}},
            "filter": SOLD,
            "should": {"term": {"category": "c00"}},
        }
    },
    {"bool": {"must_not": SOLD}},
    {"constant_score": {"filter": SOLD, "boost": 1.5}},
]
BODIES = [
    {
        "sort": [{"stock": {"order": "desc", "missing": 150}}, "n"],
        "from": 45,
        "_source": ["n", "t*"],
    },
    {
        "sort": [{"tags": {"order": "desc"}}, {"at": "asc"}],
        "search_after": ["e", 0],
        "version": True,
    },
    {"sort": ["sold", "price"], "track_total_hits": 100, "_source": {"excludes": "title"}},
    {"post_filter": SOLD, **aggregation("terms", field="sold")},
    aggregation("terms", field="category", size=5),
    aggregation("terms", field="stock", missing=-1, order={"_key": "asc"}),
    aggregation("terms", field="at", size=2, format="yyyy-MM-dd"),
    aggregation("terms", field="tags", exclude=["a"]),
    *(
        aggregation(it, field="price")
        for it in ("avg", "min", "max", "sum", "stats", "extended_stats")
    ),
    *(
        aggregation(it, field="nothing")
        for it in ("avg", "sum", "stats", "extended_stats", "terms", "percentiles")
    ),
    *(aggregation(it, field="at") for it in ("min", "avg", "value_count")),
    aggregation("cardinality", field="category"),
    {"query": {"range": {"n": {"lt": 20}}}, **aggregation("percentiles", field="price")},
    aggregation("histogram", field="price", interval=25, offset=3),
    aggregation(
        "histogram",
        field="stock",
        interval=50,
        keyed=True,
        extended_bounds={"min": -120, "max": 300},
    ),
    aggregation("histogram", field="stock", interval=50, hard_bounds={"min": 20, "max": 100}),
    monthly(),
    monthly(time_zone="America/New_York", format="yyyy-MM", keyed=True),
    monthly(calendar_interval="day", time_zone="Europe/Berlin", offset="+6h"),
    monthly(hard_bounds={"min": "2024-03-15", "max": "2024-06-15"}),
    monthly(extended_bounds={"min": "2023-11-15", "max": "2025-02-15"}, order={"_count": "desc"}),
    aggregation("date_histogram", field="at", fixed_interval="10d", time_zone="Europe/Berlin"),
    aggregation(
        "range",
        field="price",
        ranges=[{"from": 10}, {"to": 10.5}, {"from": 5, "to": 1e10, "key": "k"}],
    ),
    aggregation(
        "date_range", field="at", keyed=True, ranges=[{"to": "2024-06-01"}, {"from": "2024-06-01"}]
    ),
    aggregation("filters", filters={"b": SOLD, "a": {"term": {"tags": "a"}}}, other_bucket=True),
    {"size": 0, "aggs": {"f": {"filter": SOLD, "meta": {"x": 1}, "aggs": monthly()["aggs"]}}},
    {"query": {"nothing": {}}},
    {"size": 10_001},
    {"sort": "title"},
]
