"""Requests with `routing`, for the comparison with OpenSearch.

The two hash differently. So over several shards, a request reads only what its own routing wrote.
"""

import json

FIELDS = {"properties": {"n": {"type": "long"}, "parts": {"type": "nested"}}}
TENANTS = ("ann", "bob", "cy", "di")


def _lines(*objects):
    return "".join(json.dumps(it) + "\n" for it in objects)


def _create(name, shards, **mappings):
    settings = {"number_of_shards": shards, "number_of_replicas": 0}
    return "PUT", f"/{name}", {"settings": settings, "mappings": FIELDS | mappings}


def _search(path, query=None, **more):
    name, _, parameters = path.partition("?")
    body = {"query": query or {"match_all": {}}, "sort": "n", **more}
    return "POST", f"/{name}/_search?{parameters}", body


def _of(tenant):
    return {"term": {"_routing": tenant}}


def _reindex(routing, **more):
    dest = {"index": "copied", "routing": routing} | more
    return "POST", "/_reindex?refresh=true", {"source": {"index": "tenants"}, "dest": dest}


_FILL = _lines(
    *(
        part
        for n in range(12)
        for part in ({"index": {"_id": f"d{n}", "routing": TENANTS[n % 4]}}, {"n": n})
    )
)
_INNER = {"nested": {"path": "parts", "query": {"match_all": {}}, "inner_hits": {}}}

SESSIONS = {
    "routing in one shard": [
        _create("routed", 1),
        ("PUT", "/routed/_doc/1?routing=ann", {"n": 1, "parts": [{"a": 1}]}),
        ("PUT", "/routed/_doc/2?routing=", {"n": 2}),
        ("PUT", "/routed/_create/3?routing=a,b", {}),
        ("PUT", "/routed/_create/3?routing=bob", {}),
        *(("PUT", f"/routed/_doc/4{it}", {"_routing": "ann"}) for it in ("", "?routing=ann")),
        *(("GET", f"/routed/_doc/{it}") for it in ("1", "1?routing=bob", "2?routing=ann", "3")),
        ("GET", "/routed/_doc/1?_source=false"),
        ("GET", "/routed/_source/1"),
        ("POST", "/routed/_update/1", {"doc": {"n": 0}}),
        ("POST", "/routed/_update/1?routing=ann", {"doc": {"n": 0}}),
        ("POST", "/routed/_update/3?routing=bob", {"doc": {"n": 3}}),
        ("POST", "/routed/_update/5?routing=cy", {"doc": {"n": 5}, "doc_as_upsert": True}),
        ("POST", "/routed/_mget", {"ids": ["1", "2", "3", "5"]}),
        ("POST", "/routed/_refresh"),
        ("GET", "/routed/_mapping"),
        ("GET", "/routed/_field_caps?fields=_routing"),
        _search("routed"),
        *(_search("routed", _source=it) for it in (False, "_rout*")),
        *(_search("routed", stored_fields=it) for it in ("_none_", "_routing")),
        *(_search("routed", fields=it) for it in (["n"], ["_routing"])),
        _search("routed", _of("ann")),
        _search("routed", {"terms": {"_routing": ["ann", "cy"]}}),
        _search("routed", {"match": {"_routing": "cy"}}),
        _search("routed", {"exists": {"field": "_routing"}}),
        _search("routed", {"prefix": {"_routing": "an"}}),
        _search("routed", {"wildcard": {"_routing": "*y"}}),
        _search("routed", {"range": {"_routing": {"gte": "c"}}}),
        _search("routed", _INNER),
        *(("GET", f"/routed/_count?q={it}") for it in ("_routing:ann", "ann")),
        _search("routed", aggs={"it": {"terms": {"field": "_routing"}}}),
        _search("routed", sort="_routing"),
        _search("routed", size=0, aggs={"it": {"top_hits": {"sort": "n"}}}),
        ("PUT", "/routed/_doc/1", {"n": 1}),
        ("GET", "/routed/_doc/1"),
        ("DELETE", "/routed"),
    ],
    "routing over shards": [
        _create("tenants", 4, _routing={"required": True}),
        ("POST", "/tenants/_bulk?refresh=true", _FILL),
        ("PUT", "/tenants/_mapping", {"_routing": {"required": False}}),
        ("GET", "/tenants/_mapping"),
        *((it, "/tenants/_doc/d0") for it in ("GET", "HEAD", "DELETE")),
        *((it, "/tenants/_doc/d0?routing=ann") for it in ("GET", "HEAD")),
        ("POST", "/tenants/_update/d0", {"doc": {}}),
        ("POST", "/tenants/_mget?routing=ann", {"ids": ["d0", "d4"]}),
        ("POST", "/_mget", {"docs": [{"_index": "tenants", "_id": "d1", "routing": "bob"}]}),
        _search("tenants", size=20),
        _search("tenants", {"ids": {"values": ["d1", "d2", "d7"]}}),
        _search("tenants", sort="_id", search_after=["d10"], size=3),
        *(_search(f"tenants?routing={it}", _of(it)) for it in TENANTS),
        ("POST", "/tenants/_count?routing=ann,bob", {"query": _of("bob")}),
        ("POST", "/tenants/_update_by_query?routing=cy&refresh=true", {"query": _of("cy")}),
        ("POST", "/tenants/_delete_by_query?routing=di&refresh=true", {"query": _of("di")}),
        ("DELETE", "/tenants/_doc/d4?routing=ann&refresh=true"),
        _search("tenants", version=True),
        _create("copied", 1),
        *(it for mode in ("keep", "=all", "discard") for it in (_reindex(mode), _search("copied"))),
        _reindex("other"),
        ("PUT", "/tenants/_alias/anns", {"routing": "ann", "filter": _of("ann")}),
        ("PUT", "/tenants/_alias/both", {"index_routing": "bob", "search_routing": "ann,bob"}),
        ("PUT", "/tenants/_alias/bad", {"routing": "ann,bob"}),
        ("PUT", "/anns/_doc/d20?refresh=true", {"n": 20}),
        *(("PUT", f"/both/_doc/d21?refresh=true&routing={it}", {"n": 21}) for it in ("cy", "bob")),
        *(("GET", f"/anns/_doc/d20{it}") for it in ("", "?routing=ann", "?routing=bob")),
        _search("anns"),
        _search("both?routing=bob,cy", _of("bob")),
        ("DELETE", "/tenants,copied"),
    ],
}
