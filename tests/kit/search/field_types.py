"""Indexes with analyzers and with the rarer types, and requests to compare with OpenSearch."""

import json

from kit.search.indexes import ok

TEXT, KEYWORD, LONG = {"type": "text"}, {"type": "keyword"}, {"type": "long"}
ANALYSIS = {
    "filter": {
        "starts": {"type": "edge_ngram", "min_gram": 2, "max_gram": 6},
        "syn_words": {"type": "synonym", "synonyms": ["sofa, couch", "telly => television"]},
        "syn_long": {"type": "synonym_graph", "synonyms": ["ny, new york"]},
    },
    "tokenizer": {
        "three": {"type": "ngram", "min_gram": 3, "max_gram": 4, "token_chars": ["letter"]}
    },
    "char_filter": {"and": {"type": "mapping", "mappings": ["& => and", "ß => ss"]}},
    "analyzer": {
        "typed": {"tokenizer": "standard", "filter": ["asciifolding", "lowercase", "starts"]},
        "parts": {"tokenizer": "three", "filter": ["lowercase"]},
        "syn_words": {"tokenizer": "standard", "filter": ["lowercase", "syn_words"]},
        "syn_long": {"tokenizer": "standard", "filter": ["lowercase", "syn_long"]},
        "page": {
            "tokenizer": "standard",
            "char_filter": ["html_strip", "and"],
            "filter": ["lowercase", "stop", "snowball"],
        },
        "short": {"type": "standard", "max_token_length": 4, "stopwords": ["the"]},
        "commas": {"type": "pattern", "pattern": r",\s*"},
    },
    "normalizer": {"folded": {"filter": ["lowercase", "asciifolding"]}},
}
_STORY = (
    "The barn stood at the end of a long lane, where nobody had driven since the old miller "
    "sold his last horse and moved to the town beyond the hills with an owl. Rain fell. "
    "An owl lived there! It hunted at night, e.g. mice and voles, and slept by day. Was the fox "
    "afraid of the owl? It was not. Café owners in the village, 3.5 miles away, told tales of both."
)
_TITLE = TEXT | {
    "copy_to": "all",
    "fields": {
        "typed": TEXT | {"analyzer": "typed", "search_analyzer": "standard"},
        "stacked": TEXT | {"analyzer": "typed"},
        "parts": TEXT | {"analyzer": "parts"},
        "alike": TEXT | {"analyzer": "syn_words"},
        "long": TEXT | {"analyzer": "standard", "search_analyzer": "syn_long"},
        "raw": KEYWORD | {"normalizer": "folded"},
    },
}
_TEXTS = [
    {"title": "Café Crème", "body": "the company\u2019s <b>reports</b> & analogies", "tag": "Food"},
    {"title": "A red sofa in New York", "body": _STORY, "tag": "Home", "n": 3},
    {"title": "red couch, NY", "body": ["owl and fox", "very very good owls"], "n": 10},
    {"title": ["Ida Stone", "Omar Field"], "body": "a very good fox", "tag": "food", "n": 0},
    {"title": "Stone and Omar on the telly", "body": "green leaf of tea", "tag": "fold", "n": 7},
    {"title": "york is new", "body": "cup of green tea", "tag": "a.b*c", "n": 4},
    '{"title": "cafe", "tag": [9400111899223197428490, 1.50, 1e3], "body": 2.10, "n": 1}',
]
_REVIEWS = {
    "type": "nested",
    "properties": {
        "by": KEYWORD,
        "stars": LONG,
        "text": TEXT | {"copy_to": "all"},
        "votes": {"type": "nested", "properties": {"up": LONG}},
    },
}
_SHOPS = [
    {
        "at": {"lat": 52.52, "lon": 13.4},
        "ip": "10.0.0.7",
        "price": 1.005,
        "reviews": [
            {"by": "ann", "stars": 5, "text": "good tea", "votes": [{"up": 1}, {"up": 9}]},
            {"by": "bob", "stars": 1, "text": "cold tea and cold cake"},
        ],
        "until": "9999-12-31T23:59:59Z",
    },
    {
        "at": "48.85,2.35",
        "ip": ["192.168.1.20", "2001:db8::1"],
        "price": 19.999,
        "reviews": [
            {"by": "ann", "stars": 1, "text": "no tea"},
            {"by": "bob", "stars": 5, "text": "good cake", "votes": {"up": 4}},
            {"by": "cy", "stars": 4, "votes": [{"up": 9}]},
        ],
        "until": "2024-05-06",
    },
    {
        "at": [[179.5, -17.0], [-0.12, 51.5]],
        "ip": "10.0.1.1",
        "price": "20",
        "reviews": {"by": "cy"},
    },
    {"at": "POINT (-179.5 -16.5)", "ip": "::1", "price": -3.14159, "until": "2024-05-01"},
    {"at": "u33dc0", "reviews": [], "count": "many"},
    {"count": 2},
]
INDEXES = {
    "texts": (
        {"analysis": ANALYSIS},
        {
            "title": _TITLE,
            "body": TEXT | {"copy_to": ["all"], "fields": {"en": TEXT | {"analyzer": "english"}}},
            "all": TEXT,
            "tag": KEYWORD,
            "n": LONG,
        },
        _TEXTS,
    ),
    "shops": (
        {},
        {
            "at": {"type": "geo_point"},
            "ip": {"type": "ip"},
            "price": {"type": "scaled_float", "scaling_factor": 100},
            "reviews": _REVIEWS,
            "all": TEXT,
            "until": {"type": "date"},
            "count": LONG | {"ignore_malformed": True},
        },
        _SHOPS,
    ),
    "unindexed": (
        {},
        {
            "title": TEXT,
            "note": TEXT | {"index": False},
            "code": KEYWORD | {"index": False, "doc_values": False},
            "size": LONG | {"index": False},
            "rank": LONG | {"doc_values": False},
        },
        [{"note": "tea", "code": "tea", "size": 1, "rank": 2}, {"title": "tea", "size": 3}],
    ),
}


def create(server, prefix="", indexes=INDEXES):
    """Create and fill the indexes. The ids of their documents are "0", "1" and so on."""
    for name, (settings, fields, documents) in indexes.items():
        ok(
            server,
            "PUT",
            f"/{prefix}{name}",
            {"settings": settings, "mappings": {"properties": fields}},
        )
        lines = (it if isinstance(it, str) else json.dumps(it) for it in documents)
        body = "".join(f'{{"index": {{"_id": "{at}"}}}}\n{it}\n' for at, it in enumerate(lines))
        assert not ok(server, "POST", f"/{prefix}{name}/_bulk?refresh=true", body)["errors"]


_MIXED = (
    "The O'Neil's 2 QUICK Brown-Foxes\u2019 e.g. 3.14, x_y İß 東京 ภาษาไทย 🦉 a@b.org 1\u00a02 ½"
)
_BUILT_IN = (
    "standard",
    "simple",
    "whitespace",
    "keyword",
    "english",
    "stop",
    "pattern",
    "snowball",
)
_FILTERS = [
    *(
        "lowercase",
        "uppercase",
        "asciifolding",
        "stop",
        "porter_stem",
        "reverse",
        "unique",
        "ngram",
    ),
    {"type": "asciifolding", "preserve_original": True},
    {"type": "stop", "stopwords": ["THE", "_french_"], "ignore_case": True},
    {"type": "edge_ngram", "min_gram": 3, "max_gram": 4, "preserve_original": True},
    {"type": "length", "min": 3, "max": 5},
    {"type": "truncate", "length": 3},
    {"type": "elision", "articles": ["l"]},
    *({"type": "stemmer", "language": it} for it in ("possessive_english", "porter2", "swedish")),
]
_TOKENIZERS = [
    *("letter", "lowercase", "path_hierarchy", "ngram", "three"),
    {"type": "edge_ngram", "min_gram": 2, "max_gram": 5, "token_chars": ["letter", "digit"]},
    {"type": "pattern", "pattern": r"(\d+)", "group": 1},
    {"type": "char_group", "tokenize_on_chars": ["whitespace", "/", "-"]},
]
ANALYZED = [
    *({"analyzer": it, "text": _MIXED} for it in (*_BUILT_IN, "typed", "parts", "short", "commas")),
    {
        "analyzer": "page",
        "text": "<p>Fish &amp; <b>chips</b></p><!-- no --> caf&#233;s<br/>x < 5 y",
    },
    {"analyzer": "syn_words", "text": "A Couch and a telly"},
    {"analyzer": "swedish", "text": "Flickorna och pojkarna springer"},
    {"analyzer": "russian", "text": "Кошки и собаки бегали"},
    {"analyzer": "standard", "text": ["a b", "c"]},
    *(
        {"tokenizer": "standard", "filter": [it], "text": "The l'été Runner's the running la the"}
        for it in _FILTERS
    ),
    *({"tokenizer": it, "text": "/usr/Lo-cal 12/é"} for it in _TOKENIZERS),
    {
        "tokenizer": "whitespace",
        "char_filter": [
            {"type": "pattern_replace", "pattern": r"(\d+)-(\d+)", "replacement": "$2_$1"}
        ],
        "text": "call 12-34 now",
    },
    {"normalizer": "folded", "text": "Crème Brûlée"},
    *({"field": it, "text": "Café au lait"} for it in ("title.typed", "title.raw", "tag", "n")),
    {"analyzer": "nothing", "text": "a"},
    {"tokenizer": {"type": "ngram", "min_gram": 1, "max_gram": 9}, "text": "a"},
]


def _of(kind, field, value, **options):
    main = "query" if kind.startswith("match") else "value"
    return {kind: {field: {main: value, **options}}}


def _scored(*functions, query=None, **options):
    return {
        "function_score": {"query": query or {"match_all": {}}, "functions": functions, **options}
    }


def _nested(query, path="reviews", **options):
    return {"nested": {"path": path, "query": query, **options}}


def _marked(query, *fields, **options):
    return {"query": query, "highlight": {"fields": dict.fromkeys(fields, {}), **options}}  # noqa: RUF024


def _aggs(**named):
    return {"size": 0, "aggs": named}


_OWL, _RED = _of("match", "body", "owl"), _of("match", "title", "red stone")
_BY_N = {"field_value_factor": {"field": "n", "missing": 2}}
_HEAVY = {"filter": {"term": {"tag": "Home"}}, "weight": 3}
_TEXT_QUERIES = [
    *(_of("match", "title.typed", it) for it in ("caf", "Cr sto", "s")),
    *(_of("match", f"title.{it}", "cafes stony") for it in ("stacked", "parts")),
    *(_of("match", "title.alike", it) for it in ("couch", "television", "red sofa")),
    _of("match_phrase", "title.alike", "red couch"),
    *(_of("match", "title.long", it, operator="and") for it in ("ny", "red new york")),
    _of("match", "title.long", "ny", auto_generate_synonyms_phrase_query=False),
    *(_of("match", "body.en", it) for it in ("company", "analogy report", "the")),
    *(_of(it, "title.raw", "CAFÉ") for it in ("term", "match", "prefix")),
    {"terms": {"title.raw": ["CAFE"]}},
    _of("wildcard", "title.raw", "*CRÈ?E"),
    _of("match", "all", "owl cafe"),
    *(_of("term", "tag", it) for it in ("9400111899223197428490", "1.50", "1e3", "1.5")),
    _of("match", "body", "2.10"),
    *(_of("match_phrase", "title", "stone omar", slop=it) for it in (2, 99, 100)),
    *(_of("match_phrase", "body", it, slop=5) for it in ("very very", "green tea", "tea green")),
    *(_of("match_phrase_prefix", "body", it) for it in ("very g", "o", "green z", "the o")),
    _of("match_phrase_prefix", "body", "green t", slop=2, max_expansions=2),
    _of("match_phrase_prefix", "tag", "f"),
    _of("match_bool_prefix", "body", "fox gre"),
    *(
        {"multi_match": {"query": "red so", "fields": ["title^2", "body"], "type": it}}
        for it in ("phrase_prefix", "bool_prefix")
    ),
    *(_of("wildcard", "tag", it) for it in ("*o?d", "F*d", "?", r"a.b\*?", "*")),
    *(
        _of(it, "tag", "FOOD", case_insensitive=True)
        for it in ("wildcard", "term", "prefix", "regexp")
    ),
    *(
        _of("regexp", "tag", it)
        for it in (
            "[Ff]o+d",
            "fo(o|l)d",
            "[^f].*",
            r"\d{4,}",
            '"a.b*"c',
            "f@",
            "o",
            "(",
            "[a-f]o{1,2}?.d",
        )
    ),
    _of("regexp", "n", "1"),
    *(
        _of("fuzzy", "tag", "fodo", **it)
        for it in ({}, {"transpositions": False}, {"fuzziness": 2})
    ),
    _of("fuzzy", "tag", "food", prefix_length=1),
    _of("fuzzy", "body", "oll", fuzziness=2, max_expansions=3),
    *(_of("match", "body", "gren tae owls", fuzziness=it) for it in ("AUTO", 1, "AUTO:4,5", 0)),
    {"multi_match": {"query": "stoen", "fields": ["title", "body"], "fuzziness": "AUTO"}},
    *(
        {"query_string": {"query": it, "fields": ["title", "body"]}}
        for it in ("Stoen~", "grean~1 AND cup", "/[gG]re+n/", "*ORK", "s?fa", "title.typed:CAFÉ*")
    ),
    {"query_string": {"query": "*ork", "allow_leading_wildcard": False}},
    {"query_string": {"query": "Reports*", "fields": ["body.en"], "analyze_wildcard": True}},
    {"simple_query_string": {"query": "stoen~1 | grn~", "fields": ["title", "body"]}},
    *(
        _scored(_BY_N, _HEAVY, query=_RED, score_mode=it)
        for it in ("multiply", "sum", "avg", "first", "max", "min")
    ),
    *(
        _scored(_BY_N, query=_RED, boost_mode=it, boost=2, max_boost=8)
        for it in ("multiply", "replace", "sum", "avg", "max", "min")
    ),
    *(
        _scored({"field_value_factor": {"field": "n", "missing": 1, "factor": 1.2, "modifier": it}})
        for it in ("log1p", "log2p", "ln1p", "ln2p", "square", "sqrt")
    ),
    _scored(_BY_N | {"weight": 2}, score_mode="avg"),
    _scored(_HEAVY, score_mode="sum"),
    _scored(query=_RED, boost_mode="replace"),
    {"bool": {"filter": _scored(_BY_N, min_score=4)}},
    *(
        _scored({it: {"n": {"origin": 5, "scale": 3, "offset": 1}}})
        for it in ("gauss", "exp", "linear")
    ),
    {"function_score": {"weight": 4, "query": _OWL}},
]
_HIGHLIGHTS = [
    *(_marked(_OWL, "body", fragment_size=it) for it in (0, 20, 60, 100, 250)),
    *(_marked(_OWL, "body", number_of_fragments=it, fragment_size=30) for it in (0, 1, 2)),
    _marked(_of("match", "body", "owl fox miles"), "body", order="score", fragment_size=40),
    _marked(_of("match", "all", "owl café red"), "t*", "b*", require_field_match=False),
    _marked(_RED, "body", "title", no_match_size=10, pre_tags=["["], post_tags=["]"]),
    _marked(_of("match", "body.en", "reporting"), "body.en", encoder="html", tags_schema="styled"),
    _marked(_of("match_phrase", "body", "the owl"), "body"),
    _marked(_of("match_phrase", "body", "green tea", slop=2), "body"),
    _marked(_of("match", "title.typed", "cr"), "title.typed"),
    _marked(_of("match", "title.parts", "ston"), "title.parts"),
    _marked(_of("term", "tag", "Home"), "tag"),
    *(_marked(_of(it, "title", "ston"), "title") for it in ("prefix", "fuzzy")),
    _marked(_of("wildcard", "title", "*o?k"), "title"),
    _marked({"bool": {"filter": _OWL, "must_not": _of("match", "body", "very")}}, "body"),
    _marked(_RED, "body", highlight_query=_of("match", "body", "fox")),
]
_ANN, _FIVE, _TEA = (
    {"term": {"reviews.by": "ann"}},
    {"term": {"reviews.stars": 5}},
    _of("match", "reviews.text", "tea cake"),
)
_NINE = {"term": {"reviews.votes.up": 9}}
_BERLIN = {"lat": 52.5, "lon": 13.3}
_SHOP_QUERIES = [
    _nested({"bool": {"filter": [_ANN, _FIVE]}}),
    _ANN,
    *(_nested(_TEA, score_mode=it) for it in ("avg", "sum", "max", "min", "none")),
    _nested({"bool": {"must_not": _ANN}}),
    {"bool": {"must_not": _nested({"exists": {"field": "reviews.stars"}})}},
    _nested(_NINE, "reviews.votes"),
    _nested({"bool": {"filter": [_ANN, _nested(_NINE, "reviews.votes")]}}),
    *(_nested(_ANN, "nothing", ignore_unmapped=it) for it in (True, False)),
    _nested(_TEA, inner_hits={"highlight": {"fields": {"reviews.text": {}}}}),
    _nested(
        {"exists": {"field": "reviews.stars"}},
        inner_hits={"name": "r", "from": 1, "_source": ["reviews.by"]},
    ),
    _nested(_NINE, "reviews.votes", inner_hits={}),
    _of("match", "all", "cake"),
    *(
        {"term": {"ip": it}}
        for it in ("10.0.0.7", "10.0.0.0/16", "2001:db8::/32", "::ffff:10.0.1.1", "x")
    ),
    {"terms": {"ip": ["::1", "192.168.0.0/16"]}},
    {"range": {"ip": {"gt": "10.0.0.7", "lte": "200.0.0.0"}}},
    {"prefix": {"ip": "10"}},
    *({"term": {"price": it}} for it in (20, 20.004, 1, 1.01)),
    {"range": {"price": {"gt": -3.14, "lte": 20}}},
    {"range": {"until": {"gt": "9999-12-31T00:00:00Z"}}},
    *({"geo_distance": {"distance": it, "at": _BERLIN}} for it in ("7.5km", "560mi", 1_000_000)),
    {"geo_distance": {"distance": "100km", "at": [180, -17]}},
    {"geo_distance": {"distance": "1km", "ip": _BERLIN}},
    {"geo_bounding_box": {"at": {"top_left": "53,0", "bottom_right": [14, 48]}}},
    {"geo_bounding_box": {"at": {"top": 0, "left": 170, "bottom": -20, "right": -170}}},
    {"exists": {"field": "at"}},
    _scored({"gauss": {"at": {"origin": _BERLIN, "scale": "900km"}}}),
    _scored({"exp": {"until": {"origin": "2024-05-07", "scale": "2d", "decay": 0.3}}}),
]
_STARS = {"stars": {"avg": {"field": "reviews.stars"}}}
_BACK = {"reverse_nested": {}, "aggs": {"price": {"max": {"field": "price"}}}}
_SHOP_BODIES = [
    {"sort": [{"ip": "desc"}], "docvalue_fields": ["ip"], "fields": ["price"]},
    {"sort": ["ip"], "search_after": ["10.0.0.7"]},
    *(
        {"sort": [{"_geo_distance": {"at": _BERLIN, "unit": "km", "order": it}}]}
        for it in ("asc", "desc")
    ),
    _aggs(ips={"terms": {"field": "ip"}}, sum={"sum": {"field": "price"}}),
    _aggs(
        ips={"composite": {"sources": [{"ip": {"terms": {"field": "ip"}}}], "after": {"ip": "::1"}}}
    ),
    _aggs(
        r={
            "nested": {"path": "reviews"},
            "aggs": {
                "by": {"terms": {"field": "reviews.by"}, "aggs": _STARS | {"shops": _BACK}},
                "good": {"filter": _FIVE, "aggs": {"votes": {"nested": {"path": "reviews.votes"}}}},
                "shops": _BACK,
            },
        }
    ),
    _aggs(
        v={
            "nested": {"path": "reviews.votes"},
            "aggs": {"r": {"reverse_nested": {"path": "reviews"}, "aggs": _STARS}},
        }
    ),
    _aggs(
        ips={
            "terms": {"field": "ip"},
            "aggs": {"r": {"nested": {"path": "reviews"}, "aggs": _STARS}},
        }
    ),
    _aggs(r={"nested": {"path": "nothing"}, "aggs": _STARS}),
    _aggs(r={"reverse_nested": {}}),
]
_UNINDEXED_QUERIES = [
    *({kind: {name: "tea"}} for kind in ("match", "term", "prefix") for name in ("note", "code")),
    *({"exists": {"field": name}} for name in ("note", "code", "size", "rank")),
    *({"range": {name: {"gte": 2}}} for name in ("size", "rank")),
    *({kind: {"query": "tea"}} for kind in ("query_string", "simple_query_string", "multi_match")),
    {"query_string": {"query": "te*"}},
    {"query_string": {"query": "tee~"}},
    {"query_string": {"query": "[a TO z]"}},
    {"multi_match": {"query": "tea", "fields": ["title", "no*"]}},
    _scored({"field_value_factor": {"field": "rank", "missing": 1}}),
]
SEARCHES = [
    *(("unindexed", {"query": it}) for it in _UNINDEXED_QUERIES),
    *(("unindexed", {"sort": name}) for name in ("size", "rank")),
    *(("unindexed", _aggs(it={"terms": {"field": name}})) for name in ("size", "code")),
    *(("texts", {"query": it}) for it in _TEXT_QUERIES),
    *(("texts", it) for it in _HIGHLIGHTS),
    ("texts", {"sort": "title.raw", **_aggs(titles={"terms": {"field": "title.raw"}}), "size": 9}),
    *(("shops", {"query": it}) for it in _SHOP_QUERIES),
    *(("shops", it) for it in _SHOP_BODIES),
]


def _refused(at, settings=None, **fields):
    return "PUT", f"/refused-{at}", {"settings": settings or {}, "mappings": {"properties": fields}}


SESSIONS = {
    "types": [
        *(("GET", f"/{it}/_mapping") for it in INDEXES),
        ("GET", "/texts/_settings/index.analysis*"),
        ("GET", "/shops/_field_caps?fields=reviews.*,ip,price"),
        *(
            ("PUT", "/shops/_doc/bad", it)
            for it in ({"ip": "10.0.0"}, {"at": "91,0"}, {"at": {"lat": 1}}, {"reviews": 1})
        ),
        ("PUT", "/texts/_settings", {"analysis": {"analyzer": {"late": {"type": "simple"}}}}),
        ("PUT", "/shops/_mapping", {"properties": {"reviews": {"type": "object"}}}),
        _refused(1, a=TEXT | {"analyzer": "nothing"}),
        _refused(2, a=KEYWORD | {"normalizer": "nothing"}),
        _refused(3, {"analysis": {"analyzer": {"a": {"tokenizer": "standard", "filter": ["no"]}}}}),
        _refused(4, {"analysis": {"normalizer": {"a": {"filter": ["stop"]}}}}),
        _refused(5, a={"type": "scaled_float"}),
        _refused(6, a=TEXT | {"copy_to": "b.c"}, b={"type": "nested"}),
    ],
    "default analyzer": [
        (
            "PUT",
            "/defaulted",
            {
                "settings": {"analysis": {"analyzer": {"default": {"type": "english"}}}},
                "mappings": {"properties": {"a": TEXT | {"copy_to": "b"}}},
            },
        ),
        ("PUT", "/defaulted/_doc/1?refresh=true", {"a": "running", "c": "owls"}),
        *(("GET", f"/defaulted/_search?q={it}") for it in ("a:runs", "b:run", "c:owl")),
    ],
}
