"""An index with vectors, and `knn` and `hybrid` requests to compare with OpenSearch."""

import random

from kit.search.field_types import KEYWORD, LONG, TEXT
from kit.search.indexes import WORDS

SPACES = ("l2", "cosinesimil", "innerproduct")


def _field(space):
    graph = {"m": 24, "ef_construction": 128}
    method = {"name": "hnsw", "engine": "lucene", "space_type": space, "parameters": graph}
    return {"type": "knn_vector", "dimension": 3, "method": method}


def _documents():
    """All texts differ in length, so that no two scores are equal."""
    draw = random.Random(1)
    for n in range(10):
        vectors = dict.fromkeys(SPACES, [round(draw.gauss(0, 1), 3) for _ in range(3)])  # noqa: RUF024
        text = " ".join(draw.choices(WORDS[:12], k=n + 2))
        yield {"n": n, "kind": "abc"[n % 3], "t": text} | (vectors if n != 4 else {})


INDEXES = {
    "near": (
        {"knn": True},
        {"n": LONG, "kind": KEYWORD, "t": TEXT} | {it: _field(it) for it in SPACES},
        list(_documents()),
    )
}


def _knn(field="l2", **options):
    return {"knn": {field: {"vector": [1, 0.5, -1], "k": 4, **options}}}


def _pipeline(name, **options):
    return {"phase_results_processors": [{f"{name}-processor": options}]}


def _normalized(scaling, mean, **parameters):
    combination = {"technique": mean, "parameters": parameters}
    return _pipeline("normalization", normalization={"technique": scaling}, combination=combination)


def _hybrid(pipeline, *queries, **options):
    named = {"search_pipeline": pipeline} if pipeline else {}
    return {"query": {"hybrid": {"queries": queries or [_knn(), _WORDS], **options}}, **named}


_WORDS, _LATE = {"match": {"t": " ".join(WORDS[:3])}}, {"range": {"n": {"gte": 5}}}
_MEAN = _pipeline("normalization")
_BODIES = [
    *({"query": _knn(it)} for it in SPACES),
    {"query": _knn(filter=_LATE, boost=2)},
    {"query": _knn(method_parameters={"ef_search": 4})},
    {"query": {"bool": {"must": _knn(), "filter": _LATE}}},
    {"query": {"bool": {"should": [_knn(), _WORDS]}}},
    {"query": _knn(), "sort": ["n"], "aggs": {"kinds": {"terms": {"field": "kind"}}}},
    {"query": {"exists": {"field": "l2"}}},
    *({"query": it} for it in (_knn(k=0), _knn("t"), _knn(vector=[1]))),
    {"query": _knn("cosinesimil", vector=[0, 0, 0])},
    *(
        _hybrid(_normalized(scaling, f"{mean}_mean", weights=[0.3, 0.7]))
        for scaling in ("min_max", "l2")
        for mean in ("arithmetic", "geometric", "harmonic")
    ),
    _hybrid(_MEAN, _knn(), {"term": {"n": 4}}, {"match_none": {}}),
    _hybrid(_MEAN) | {"size": 2},
    _hybrid(_MEAN, pagination_depth=5) | {"from": 1, "size": 2},
    _hybrid(_MEAN) | {"post_filter": _LATE, "aggs": {"sum": {"sum": {"field": "n"}}}},
    _hybrid(
        _pipeline(
            "score-ranker", combination={"technique": "rrf", "parameters": {"rank_constant": 3}}
        )
    ),
    _hybrid(_MEAN, *[_WORDS] * 6),
]
SEARCHES = [("near", it) for it in _BODIES]
SESSIONS = {
    "search pipelines": [
        ("PUT", "/_search/pipeline/mean", _MEAN | {"description": "equal weights"}),
        ("PUT", "/_search/pipeline/bad", _normalized("min_max", "arithmetic_mean", weights=[2.0])),
        *(("GET", f"/_search/pipeline/{it}") for it in ("mean", "m*", "bad")),
        *(("POST", f"/near/_search?search_pipeline={it}", _hybrid(None)) for it in ("mean", "bad")),
        ("PUT", "/near/_settings", {"search.default_pipeline": "mean"}),
        ("POST", "/near/_search", _hybrid(None)),
        ("PUT", "/near/_settings", {"search.default_pipeline": None}),
        *[("DELETE", "/_search/pipeline/mean")] * 2,
    ],
    "vector fields": [
        ("GET", "/near/_mapping"),
        ("PUT", "/near/_doc/bad", {"l2": [1, 2]}),
        ("PUT", "/near/_doc/bad", {"cosinesimil": [0, 0, 0]}),
        ("PUT", "/graphs", {"settings": {"knn": True, "knn.algo_param.ef_search": 512}}),
        ("GET", "/graphs/_settings/index.knn*"),
        ("PUT", "/graphs/_mapping", {"properties": {"v": {"type": "knn_vector"}}}),
    ],
}
