"""Further indexes and requests for the comparison with OpenSearch."""

import base64
import json

from kit.search.indexes import MAPPINGS

TEXT, KEYWORD, LONG = {"type": "text"}, {"type": "keyword"}, {"type": "long"}
SOLD = {"term": {"sold": True}}


def _index(fields, *documents):
    return {"properties": fields}, {f"{at:02}": it for at, it in enumerate(documents)}


INDEXES = {
    "prose": _index(
        {
            "title": TEXT | {"fields": {"raw": KEYWORD}},
            "body": TEXT | {"analyzer": "simple"},
            "tag": KEYWORD,
            "year": LONG,
            "at": {"type": "date"},
        },
        {"title": "Barn Owl", "body": "owls hunt in the barn", "tag": "bird", "year": 1990},
        {"title": "Red Fox", "body": "the fox hunts mice", "tag": "Wild Dog", "year": 2001},
        {"title": "owl and fox", "body": "a fable of a red hen", "tag": "tale", "year": 2010},
        {"title": "Field Mouse", "body": "mice fear the owl", "at": "2024-05-06T23:00:00Z"},
        {"title": "wi-fi (router)", "body": "no fox here", "tag": "a:b", "at": "2024-05-07"},
        {"title": "red red barn", "tag": "barn", "year": 2001},
    ),
    "typed": _index(
        {
            "s": {"type": "date", "format": "epoch_second"},
            "d": {"type": "date", "format": "yyyyMMdd"},
            "k": KEYWORD | {"ignore_above": 3, "null_value": "-", "store": True},
            "f": {"type": "float"},
            "b": {"type": "boolean"},
            "o": {"properties": {"n": {"type": "integer", "store": True}}},
            "blob": {"type": "binary"},
            "other": {"type": "alias", "path": "o.n"},
        },
        {"s": 1_600_000_000, "d": "20240102", "k": ["b", "a", "b"], "f": 0.1, "b": "true"},
        {"s": 1_700_000_000, "d": "20240304", "k": [None, "long"], "f": 0.3, "blob": "AAEC"},
        {"o": [{"n": "7"}, {"n": 2.9}], "b": [True, False], "f": 0.7},
    ),
    "day-1": _index({"code": LONG, "rank": LONG}, {"code": 7, "rank": 5}, {"rank": -5}),
    "day-2": _index({"code": KEYWORD}, {"code": "late"}),
}
QUERIES = [
    {"terms": {"at": ["2024-05-06", "2024-07-01"]}},
    {"wildcard": {"user": "u12*"}},
    {"wildcard": {"category": {"wildcard": "c03", "boost": 2}}},
    {
        "boosting": {
            "positive": {"match": {"title": "redant"}},
            "negative": SOLD,
            "negative_boost": 0.5,
        }
    },
    {"wrapper": {"query": base64.b64encode(b'{"term": {"tags": "a"}}').decode()}},
]
_LUCENE = [
    *("owl", "owl fox", "owl AND fox", "owl OR fox AND red", "owl && fox || barn", "+red barn"),
    *("red -fox", "red NOT fox", "NOT fox", "-fox -owl", "red AND NOT fox", "red fox AND owl"),
    *("(owl OR mouse) AND NOT barn", "title:(red barn)^2 body:fox", "title:red^3 owl", "*", "*:*"),
    *(
        '"barn owl"',
        'title:"red barn" OR tag:tale',
        'tag:"Wild Dog"',
        r"tag:Wild\ Dog",
        r"tag:a\:b",
    ),
    *("title:Ba*", "tag:Wild*", "tag:wild*", "tag:*", "_exists_:year", "ti\\*:fox", "nothing:owl"),
    *(
        "year:[1990 TO 2001]",
        "year:{1990 TO *]",
        "year:>2001",
        "year:<=2001",
        "year:(>1990 AND <2010)",
    ),
    *("year:2001", "2001", "year:late", "at:2024-05-06", "at:[2024-05-07 TO now]", "_id:03"),
    *(
        "body:(hunt AND the)",
        "body:the",
        "title:(owl AND ...)",
        "wi-fi",
        "owl - fox",
        "",
        "title:[A TO C]",
    ),
    *("(owl", "owl)", "owl AND", "AND owl", '"owl', "title:", "year:[1 TO", "owl^"),
]
_SIMPLE = [
    *("owl", "owl fox", "owl + fox", "owl | fox + red", "red + (fox | barn)", "red -fox", "--fox"),
    *(
        '"barn owl" | mouse',
        "Ba*",
        "*",
        "(owl",
        "owl) +",
        '"owl fox',
        "+ | -",
        "",
        "() owl",
        "wi-fi",
    ),
    *(r"\(router\)", "owl + ...", "owl~0", 'red +-"red fox"', "-(owl fox) barn"),
]
_BOTH = [
    {"query": "red barn owl", "fields": ["title"], "minimum_should_match": 2},
    {"query": "red barn owl", "fields": ["title^3", "body"], "default_operator": "AND"},
    {"query": "hunt + 42", "fields": ["body"]},
    {"query": "Red Fox", "fields": ["title"], "analyzer": "whitespace"},
    {"query": '"Red Fox"', "fields": ["title"], "quote_field_suffix": ".raw"},
    {"query": "late", "fields": ["year"], "lenient": True},
    {"query": "late", "fields": ["year"]},
    {"query": "Mou*", "fields": ["title"], "analyze_wildcard": True, "boost": 3},
]
TEXT_QUERIES = [
    *({"query_string": {"query": it}} for it in _LUCENE),
    *(
        {"query_string": {"query": it, "default_field": "title", "default_operator": "and"}}
        for it in _LUCENE[:12]
    ),
    *({"simple_query_string": {"query": it, "fields": ["title^2", "body"]}} for it in _SIMPLE),
    *(
        {"simple_query_string": {"query": it, "fields": ["title"], "default_operator": "and"}}
        for it in _SIMPLE
    ),
    *({kind: it} for kind in ("query_string", "simple_query_string") for it in _BOTH),
    {"query_string": {"query": "owl", "fields": ["title", "body"], "type": "most_fields"}},
    {"query_string": {"query": "owl", "fields": ["title", "body"], "tie_breaker": 0.3}},
    {
        "query_string": {
            "query": "red OR barn OR owl",
            "fields": ["title", "body"],
            "minimum_should_match": 2,
        }
    },
    {
        "query_string": {
            "query": "red barn owl",
            "fields": ["title", "body"],
            "minimum_should_match": 2,
        }
    },
    {"query_string": {"query": "at:2024-05-07", "time_zone": "+09:00"}},
    {
        "simple_query_string": {
            "query": "red -fox | ba*",
            "fields": ["title"],
            "flags": "WHITESPACE|OR",
        }
    },
    {"simple_query_string": {"query": "barn 2001"}},
    {"multi_match": {"query": "owl", "fields": ["body^10", "*"]}},
    {"multi_match": {"query": "owl", "fields": ["t*^2", "title^3"]}},
    {"match": {"tag": {"query": "BIRD tale", "analyzer": "standard"}}},
    {"match": {"body": {"query": "42", "zero_terms_query": "all"}}},
    {"match": {"title": {"query": "42", "zero_terms_query": "all"}}},
]


def _aggs(**named):
    return {"size": 0, "aggs": named}


def _of(kind, field, **options):
    return {kind: {"field": field, **options}}


def _path(kind, path, **options):
    return {kind: {"buckets_path": path, **options}}


_TOP = {"top": {"top_hits": {"size": 2, "sort": [{"n": "desc"}], "_source": ["n"]}}}
_MEAN = {"mean": _of("avg", "price")}
#: It has empty buckets.
_PRICES = _of("histogram", "price", interval=40)
_MONTHS = _of("date_histogram", "at", calendar_interval="month")
_KINDS = ("avg", "min", "max", "sum", "stats", "extended_stats", "percentiles")
BODIES = [
    {"fields": ["t*", "at", {"field": "price"}], "_source": False},
    {"docvalue_fields": ["tags", "sold", {"field": "at", "format": "yyyy-MM"}], "size": 3},
    {"docvalue_fields": ["title"]},
    {"stored_fields": [], "_source": True, "size": 1},
    {"stored_fields": [], "size": 1},
    {"stored_fields": "_none_", "size": 1},
    {"indices_boost": [{"sa*": 3}], "size": 1},
    {"collapse": {"field": "category"}, "sort": "price", "from": 25, "_source": False},
    {"collapse": {"field": "stock"}, "sort": [{"n": "desc"}], "size": 30, "_source": False},
    {
        "query": {"match": {"title": "oldfox"}},
        "collapse": {"field": "category", "inner_hits": {"name": "in", "sort": ["n"], "size": 2}},
        "size": 3,
    },
    {"collapse": {"field": "title"}},
    _aggs(it=_of("missing", "stock") | {"aggs": _MEAN | _TOP}),
    {"query": SOLD, **_aggs(all={"global": {}, "aggs": _MEAN | _TOP}, **_MEAN)},
    {
        "query": {"match": {"title": "oldfox"}},
        **_aggs(top={"top_hits": {"from": 1, "version": True}}),
    },
    *(
        _aggs(it=parent | {"aggs": _TOP})
        for parent in (
            _of("terms", "tags", missing="none"),
            _of("terms", "sold"),
            _of("terms", "at", size=2),
            _of("terms", "nothing", missing="x"),
            _of("histogram", "stock", interval=33.3, missing=0),
            _PRICES,
            _of("date_histogram", "at", calendar_interval="quarter", time_zone="Asia/Tokyo"),
            _of("range", "price", ranges=[{"to": 10}, {"from": 5}]),
            {"filters": {"filters": {"sold": SOLD}, "other_bucket": True}},
            {
                "composite": {
                    "sources": [{"c": _of("terms", "category")}, {"s": _of("terms", "sold")}]
                }
            },
        )
    ),
    *(_aggs(h=_PRICES | {"aggs": _MEAN}, it=_path(f"{kind}_bucket", "h>mean")) for kind in _KINDS),
    *(_aggs(h=_of("terms", "nothing"), it=_path(f"{kind}_bucket", "h>_count")) for kind in _KINDS),
    _aggs(h=_PRICES | {"aggs": _MEAN}, it=_path("min_bucket", "h>mean", gap_policy="insert_zeros")),
    _aggs(h=_MONTHS | {"aggs": {"s": _of("stats", "stock")}}, it=_path("max_bucket", "h>s.sum")),
    _aggs(h=_MONTHS | {"aggs": {"f": {"filter": SOLD}}}, it=_path("sum_bucket", "h>f>_count")),
    _aggs(h=_PRICES, it=_path("sum_bucket", "h>nothing")),
    _aggs(it=_path("derivative", "_count")),
    *(
        _aggs(h=parent | {"aggs": _MEAN | more})
        for parent in (_PRICES, _MONTHS)
        for more in (
            {"dd": _path("derivative", "d"), "d": _path("derivative", "mean")},
            {"d": _path("derivative", "_count", gap_policy="insert_zeros")},
            {"c": _path("cumulative_sum", "mean"), "s": _path("serial_diff", "mean", lag=2)},
            {"b": {"bucket_sort": {"sort": [{"mean": "desc"}], "from": 1, "size": 3}}},
            {"b": {"bucket_sort": {"size": 2}}},
        )
    ),
    _aggs(h=_MONTHS | {"aggs": {"d": _path("derivative", "_count", unit="day")}}),
    _aggs(h=_of("terms", "tags") | {"aggs": {"b": {"bucket_sort": {"sort": [{"_key": "desc"}]}}}}),
]
COMPOSITES = [
    [{"c": _of("terms", "category")}],
    [{"s": _of("terms", "sold", order="desc")}, {"c": _of("terms", "category")}],
    [{"t": _of("terms", "tags", missing_bucket=True)}, {"u": _of("terms", "tags", order="desc")}],
    [
        {"m": _of("date_histogram", "at", calendar_interval="quarter", format="yyyy-MM-dd")},
        {"s": _of("histogram", "stock", interval=50, order="desc", missing_bucket=True)},
    ],
    [
        {"m": _of("date_histogram", "at", calendar_interval="month", time_zone="Europe/Berlin")},
        {"x": _of("terms", "nothing", missing_bucket=True)},
    ],
]
_RANK = {"rank": {"unmapped_type": "long", "missing": 0}}
READS = [
    ("/typed/_search", _aggs(r=_of("date_range", "s", ranges=[{"from": 1_650_000_000}]))),
    ("/typed/_search", _aggs(r=_of("date_range", "d", ranges=[{"to": 20240201}]))),
    ("/typed/_search", _aggs(r=_of("range", "s", ranges=[{"from": 1_650_000_000}]))),
    ("/typed/_search", _aggs(r=_of("min", "s", missing=1_500_000_000))),
    ("/typed/_search", {"query": {"range": {"s": {"gt": 1_650_000_000}}}}),
    ("/typed/_search", {"query": {"terms": {"d": [20240102]}}}),
    (
        "/typed/_search",
        _aggs(
            h=_of("histogram", "f", interval=0.1, min_doc_count=1)
            | {"aggs": {"t": {"top_hits": {}}}}
        ),
    ),
    ("/typed/_search", {"fields": ["s", "d", "k", "f", "b", "o.*", "other"], "_source": False}),
    ("/typed/_search", {"docvalue_fields": ["s", "k", "f", "b", "other"], "_source": False}),
    ("/typed/_search?stored_fields=k,o.n,f", None),
    ("/typed/_search", {"query": {"term": {"other": 7}}, "sort": "other"}),
    ("/typed/_mapping", None),
    ("/typed/_mapping/field/k,o.*", None),
    ("/typed,prose/_field_caps?fields=o*,k,t*,blob", None),
    ("/day-*/_field_caps?fields=code,rank&include_unmapped=true", None),
    ("/day-*/_search", {"query": {"match": {"code": "late"}}}),
    ("/day-1/_search", {"query": {"match": {"code": "late"}}}),
    ("/day-*/_search", {"sort": [_RANK]}),
    ("/day-*/_search", {"sort": [_RANK], "search_after": [-5]}),
    ("/day-*/_search", {"sort": [_RANK], "search_after": [0]}),
    ("/day-*/_search", {"sort": [{"rank": {"unmapped_type": "long", "order": "desc"}}]}),
    ("/day-*/_search", {"sort": "rank"}),
    ("/day-*/_mapping?expand_wildcards=closed", None),
    ("/day-*/_count?expand_wildcards=open,hidden", None),
    ("/prose/_search?q=owl+fox&df=title&default_operator=AND", None),
    ("/prose/_count?q=year:>2000", None),
    ("/prose/_validate/query?q=year:2000", None),
]


def _lines(*lines):
    return "".join(json.dumps(it) + "\n" for it in lines)


def _actions(*actions):
    return "POST", "/_aliases", {"actions": [{kind: it} for kind, it in actions]}


def _reindex(source, dest, **more):
    body = {"source": {"index": "same"} | source, "dest": {"index": "copy"} | dest, **more}
    return "POST", "/_reindex?refresh=true", body


def _fields(**fields):
    return {"mappings": {"properties": fields}}


_ODD = {"term": {"odd": True}}
SESSIONS = {
    "aliases": [
        (
            "PUT",
            "/v1",
            {"aliases": {"live": {}, "odd": {"filter": _ODD}}, **_fields(odd={"type": "boolean"})},
        ),
        ("PUT", "/v2"),
        ("PUT", "/live/_doc/1?refresh=true", {"odd": True}),
        ("PUT", "/live/_doc/2?refresh=true&require_alias=true", {"odd": False}),
        ("PUT", "/v1/_doc/2?require_alias=true", {}),
        ("GET", "/live/_doc/1"),
        ("POST", "/live/_mget", {"ids": ["1", "9"]}),
        *(("GET", f"/{it}/_count") for it in ("odd", "odd,v1", "odd,live", "od*")),
        ("POST", "/odd/_search", _aggs(all={"global": {}})),
        ("PUT", "/live"),
        ("DELETE", "/live"),
        *(("PUT", f"/v2/_alias/{it}") for it in ("v1", "_x", "live")),
        ("PUT", "/live/_doc/3", {}),
        ("GET", "/live/_doc/1"),
        ("PUT", "/v2/_alias/live", {"is_write_index": True, "routing": "r"}),
        (
            "POST",
            "/live/_bulk",
            _lines({"index": {"_id": "3", "pipeline": None}, "attempts": 0}, {}),
        ),
        *(("GET", it) for it in ("/v*/_alias", "/_alias/l*", "/v1/_alias/odd", "/_alias/live,no")),
        *(("HEAD", it) for it in ("/_alias/odd", "/v2/_alias/odd", "/odd")),
        ("GET", "/_cat/aliases/odd?format=json"),
        _actions(
            ("remove", {"index": "v1", "alias": "odd"}), ("add", {"index": "v9", "alias": "odd"})
        ),
        _actions(("remove", {"index": "v2", "alias": "odd"})),
        _actions(
            ("remove", {"index": "v*", "alias": "live"}),
            ("add", {"index": "v2", "aliases": ["a", "b"]}),
        ),
        ("GET", "/v*/_alias"),
        _actions(("add", {"index": "v2", "alias": "v1"}), ("remove_index", {"index": "v1"})),
        ("DELETE", "/v2/_alias/a"),
        ("DELETE", "/v2/_alias/a"),
        ("GET", "/v*/_alias"),
        ("DELETE", "/v2"),
        ("GET", "/_alias/b"),
    ],
    "templates": [
        (
            "PUT",
            "/_template/old",
            {"index_patterns": ["t-*", "u-*"], "order": 1, **_fields(a=LONG)},
        ),
        (
            "PUT",
            "/_template/older",
            {
                "index_patterns": "u-*",
                "settings": {"number_of_shards": 2},
                **_fields(a=TEXT, b=TEXT),
            },
        ),
        (
            "PUT",
            "/_component_template/base",
            {"template": _fields(a=TEXT, o={"properties": {"x": LONG}}), "version": 3},
        ),
        ("PUT", "/_index_template/new", {"index_patterns": ["t-*"], "composed_of": ["none"]}),
        (
            "PUT",
            "/_index_template/new",
            {
                "index_patterns": ["t-*"],
                "composed_of": ["base"],
                "priority": 5,
                "_meta": {"by": "us"},
                "template": {
                    "settings": {"index": {"refresh_interval": "5s"}},
                    "aliases": {"of-{index}": {}},
                    **_fields(a=KEYWORD, o={"properties": {"y": LONG}}),
                },
            },
        ),
        ("PUT", "/_index_template/new?create=true", {"index_patterns": ["x"]}),
        ("PUT", "/_index_template/rival", {"index_patterns": ["*-1"], "priority": 5}),
        (
            "PUT",
            "/_index_template/bad",
            {"index_patterns": ["x"], "template": _fields(a={"type": "no"})},
        ),
        *(
            ("GET", it)
            for it in ("/_template/old*", "/_index_template/new", "/_component_template/b*")
        ),
        *(("GET", f"/_{it}/no") for it in ("template", "index_template", "component_template")),
        ("HEAD", "/_index_template/new"),
        ("PUT", "/t-1/_doc/1", {"a": "x"}),
        ("PUT", "/t-2", _fields(a=LONG)),
        ("PUT", "/u-1"),
        ("GET", "/t-*,u-*/_mapping"),
        ("GET", "/t-*/_alias"),
        ("GET", "/t-*,u-*/_settings/index.number_of_shards,*interval"),
        ("DELETE", "/_component_template/base"),
        *(
            ("DELETE", it)
            for it in ("/_index_template/new", "/_component_template/base", "/_template/old*")
            for _ in range(2)
        ),
    ],
    "writes by query": [
        (
            "PUT",
            "/copy",
            {
                "aliases": {"cheap": {"filter": {"range": {"price": {"lt": 10}}}}},
                "mappings": MAPPINGS,
            },
        ),
        _reindex({"query": SOLD, "size": 40}, {}),
        _reindex({}, {"op_type": "create"}, conflicts="proceed"),
        _reindex({"query": {"term": {"n": 3}}, "_source": ["n"]}, {}),
        _reindex({}, {}, max_docs=7),
        _reindex({"index": "copy"}, {}),
        _reindex({"index": "absent"}, {}),
        ("POST", "/copy/_update_by_query?refresh=true&q=tags:a&scroll_size=50"),
        ("POST", "/copy/_update_by_query?refresh=true", {"query": {"term": {"n": -1}}}),
        ("POST", "/cheap/_delete_by_query?refresh=true", {"query": SOLD}),
        ("POST", "/copy/_delete_by_query?refresh=true&q=*&sort=n:desc&max_docs=30"),
        ("POST", "/copy/_delete_by_query"),
        ("POST", "/copy/_search", {"sort": [{"n": "desc"}], "size": 500, "version": True}),
    ],
    "dynamic": [
        (
            "PUT",
            "/dynamic",
            {
                "mappings": {
                    "numeric_detection": True,
                    "dynamic_templates": [
                        {
                            "off": {
                                "match_mapping_type": "object",
                                "match": "raw",
                                "mapping": {"enabled": False},
                            }
                        },
                        {"ids": {"match": "*_id", "unmatch": "no*", "mapping": KEYWORD}},
                        {
                            "deep": {
                                "path_match": "a.*",
                                "match_mapping_type": "long",
                                "mapping": {"type": "short"},
                            }
                        },
                        {
                            "kept": {
                                "match": "k*",
                                "mapping": {"type": "{dynamic_type}", "store": True},
                            }
                        },
                    ],
                }
            },
        ),
        (
            "PUT",
            "/dynamic/_doc/1",
            {"x_id": 1, "no_id": 1, "a": {"b": 1, "c": 1.5}, "raw": {"y": 1}, "k": True, "n": "12"},
        ),
        (
            "POST",
            "/dynamic/_bulk",
            _lines(
                {"update": {"_id": "x"}},
                {"doc": {"room": "B2"}, "doc_as_upsert": True},
                {"index": {"_id": "y"}},
                {"room": 5},
            ),
        ),
        ("GET", "/dynamic/_mapping"),
    ],
    "settings": [
        (
            "PUT",
            "/set-1",
            {"settings": {"max_result_window": 5, "mapping": {"total_fields.limit": 2}}},
        ),
        (
            "PUT",
            "/set-2",
            {"settings": {"hidden": True}, "mappings": {"_routing": {"required": True}}},
        ),
        *(("GET", f"/set-*/_mapping?expand_wildcards={it}") for it in ("open", "all", "closed")),
        *(("GET", f"/set-1/_search?size={it}") for it in (5, 6)),
        ("PUT", "/set-1/_doc/1", {"a": 1, "b": 2, "c": 3}),
        ("PUT", "/set-1/_settings", {"index.blocks.write": True, "max_result_window": None}),
        ("PUT", "/set-1/_doc/1", {"a": 1}),
        ("GET", "/set-1/_settings/index.m*,index.b*"),
        ("PUT", "/set-2/_doc/1", {}),
        ("PUT", "/set-2/_doc/1?routing=r", {}),
        ("GET", "/set-2/_doc/1"),
        ("GET", "/set-2/_source/1?routing=r"),
    ],
}
