"""Requests that give the rarer options a value with an effect, to compare with OpenSearch."""

SOLD = {"term": {"sold": True}}


def _of(kind, field, value, **options):
    main = "query" if kind.startswith("match") else "value"
    return {kind: {field: {main: value, **options}}}


def _agg(kind, field, **options):
    return {kind: {"field": field, **options}}


def _aggs(**named):
    return {"size": 0, "aggs": named}


_FUZZY = {"fuzziness": 1, "prefix_length": 1, "max_expansions": 2, "fuzzy_transpositions": False}
_OF_MATCH = [
    ("gren tae oold", _FUZZY),
    ("Green TEA cup", {"analyzer": "whitespace"}),
    ("green tea cup", {"operator": "and"}),
    ("green leaf cup", {"minimum_should_match": 2}),
    ("...", {"zero_terms_query": "all"}),
]
_SPLIT = {"auto_generate_synonyms_phrase_query": False}
_STRINGS = {"fuzzy_prefix_length": 1, "fuzzy_max_expansions": 2, "fuzzy_transpositions": False}
_TEXT_QUERIES = [
    *(
        _of(kind, "body", text, **options)
        for kind in ("match", "match_bool_prefix")
        for text, options in _OF_MATCH[: -1 if kind == "match_bool_prefix" else None]
    ),
    *(
        {"multi_match": {"query": text, "fields": ["title", "body"], **options}}
        for text, options in _OF_MATCH
    ),
    _of("match", "n", "late", lenient=True),
    {"multi_match": {"query": "owl", "fields": ["n", "body"], "lenient": True}},
    {"multi_match": {"query": "owl", "fields": ["all", "body"], "tie_breaker": 0.4}},
    {"multi_match": {"query": "green tea", "fields": ["body"], "type": "phrase", "slop": 2}},
    *(
        {kind: {"query": "ny", "fields": ["title.long"], **_SPLIT}}
        for kind in ("multi_match", "query_string", "simple_query_string")
    ),
    *(
        _of(kind, "body", text, **options)
        for kind in ("match_phrase", "match_phrase_prefix")
        for text, options in (("An owl", {"analyzer": "whitespace"}), _OF_MATCH[-1])
    ),
    *(
        {kind: {"query": "gren~1 tae~1 oold~1", "fields": ["body"], **_STRINGS}}
        for kind in ("query_string", "simple_query_string")
    ),
    {"query_string": {"query": "grain~", "fields": ["body"], "fuzziness": 2}},
    {"query_string": {"query": '"green tea"', "fields": ["body"], "phrase_slop": 2}},
    {"query_string": {"query": '"Green" cup', "fields": ["body"], "quote_analyzer": "whitespace"}},
    _of("regexp", "tag", "f@", flags="NONE"),
    {"wildcard": {"tag": {"wildcard": "FO*", "case_insensitive": True}}},
    {"range": {"n": {"from": 1, "to": 7, "include_lower": False, "include_upper": True}}},
    {
        "bool": {
            "should": [_of("match", "all", it) for it in ("red", "owl", "new")],
            "minimum_should_match": 3,
            "boost": 2,
        }
    },
    {"function_score": {"field_value_factor": {"field": "n", "missing": 2}}},
    *(
        {"function_score": {it: {"n": {"origin": 5, "scale": 3}}}}
        for it in ("gauss", "exp", "linear")
    ),
]
_OWL = _of("match", "body", "owl")
_STYLES = [
    {"fragment_size": 30, "number_of_fragments": 2, "order": "score"},
    {"pre_tags": ["["], "post_tags": ["]"], "type": "unified", "boundary_scanner": "sentence"},
    {"highlight_query": _of("match", "all", "fox"), "require_field_match": False},
    {"highlight_query": _of("match", "body", "nothing"), "no_match_size": 12},
]
_HIT = {
    "version": True,
    "track_scores": True,
    "sort": ["n"],
    "fields": ["tag"],
    "docvalue_fields": ["n"],
    "highlight": {"fields": {"body": {}}},
    "stored_fields": [],
    "_source": {"include": ["t*"], "exclude": ["tag"]},
}
_TEXT_BODIES = [
    *({"query": it} for it in _TEXT_QUERIES),
    *({"query": _OWL, "highlight": {"fields": {"body": it}}} for it in _STYLES),
    {"query": _OWL, "highlight": {"fields": {"body": {}}, **_STYLES[1]}},
    {"query": _OWL, **_HIT},
    {"query": _of("match", "body", "owl fox"), "min_score": 1.5},
    {"query": _OWL, "aggregations": {"top": {"top_hits": _HIT}}},
    {"query": _OWL, "collapse": {"field": "n", "inner_hits": {"name": "in", "from": 0, **_HIT}}},
]
_SHOP_BODIES = [
    {"query": {"geo_bounding_box": {"at": {"top_right": "53,14", "bottom_left": "48,0"}}}},
    {"sort": [{"ip": {"order": "desc", "mode": "min"}}]},
]
_MEAN = {"mean": _agg("avg", "price")}
_PRICES = _agg("histogram", "price", interval=40)
_ZEROS = {"buckets_path": "h>mean", "gap_policy": "insert_zeros"}
_DAY = {"format": "yyyy-MM-dd"}
_CORPUS_BODIES = [
    {"fields": [{"field": "at", **_DAY}], "size": 2},
    *(
        _aggs(it=_agg(it, "stock", missing=500))
        for it in ("avg", "max", "sum", "stats", "extended_stats", "value_count")
    ),
    *(_aggs(it=_agg(it, "at", **_DAY)) for it in ("min", "max")),
    {"query": {"term": {"n": 7}}}
    | _aggs(**{it: _agg(it, "at", **_DAY) for it in ("stats", "percentiles")}),
    _aggs(it=_agg("histogram", "at", interval=1e10, **_DAY)),
    _aggs(it=_agg("extended_stats", "stock", sigma=3)),
    _aggs(it=_agg("cardinality", "tags", missing="none", precision_threshold=100)),
    {"query": {"range": {"n": {"lt": 20}}}}
    | _aggs(it=_agg("percentiles", "stock", missing=0, percents=[10, 50], keyed=False)),
    _aggs(it=_agg("terms", "tags", include=["a", "b", "z"], min_doc_count=2)),
    _aggs(it=_agg("terms", "tags", shard_size=50, show_term_doc_count_error=True)),
    _aggs(it=_agg("histogram", "stock", interval=50, order={"_count": "desc"})),
    _aggs(it=_agg("date_histogram", "at", calendar_interval="day", min_doc_count=4)),
    _aggs(it=_agg("date_histogram", "nothing", calendar_interval="day", missing="2024-01-02")),
    _aggs(it=_agg("range", "stock", ranges=[{"to": 0}, {"from": 0}], keyed=True, missing=-1)),
    _aggs(it=_agg("date_range", "at", ranges=[{"to": "2024-06-01"}], time_zone="+09:00", **_DAY)),
    _aggs(it={"filters": {"filters": {"sold": SOLD}, "other_bucket_key": "rest"}}),
    *(
        _aggs(h=_PRICES | {"aggs": _MEAN}, it={kind: _ZEROS | options})
        for kind, options in (
            ("avg_bucket", {}),
            ("extended_stats_bucket", {"sigma": 1}),
            ("percentiles_bucket", {"percents": [10, 80], "keyed": False}),
        )
    ),
    *(
        _aggs(h=_PRICES | {"aggs": _MEAN | {"it": it}})
        for it in (
            {"serial_diff": {"buckets_path": "mean", "gap_policy": "insert_zeros"}},
            {"bucket_sort": {"sort": ["mean", "_key"], "gap_policy": "insert_zeros"}},
        )
    ),
    *(
        _aggs(it={"composite": {"size": 4, "sources": [{"key": it}]}})
        for it in (
            _agg("date_histogram", "at", fixed_interval="30d", offset="+6h", order="desc"),
            _agg(
                "date_histogram",
                "at",
                calendar_interval="year",
                missing_bucket=True,
                missing_order="last",
            ),
            _agg("histogram", "stock", interval=99, missing_bucket=True, missing_order="last"),
            _agg("terms", "tags", missing_bucket=True, missing_order="last", order="desc"),
        )
    ),
]
SEARCHES = [
    *(("texts", it) for it in _TEXT_BODIES),
    *(("shops", it) for it in _SHOP_BODIES),
    *(("same", it) for it in _CORPUS_BODIES),
]
