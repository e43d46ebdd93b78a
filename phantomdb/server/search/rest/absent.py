"""Routes of Elasticsearch's features that are absent here. Each says so by name."""

from functools import partial

from phantomdb.server.search.errors import no_index, unsupported
from phantomdb.server.search.rest.calls import Call, Router
from phantomdb.server.search.values import Json

_PATHS = {
    "an ingest pipeline": "/_ingest/pipeline /_ingest/pipeline/*",
    "a script": "/_scripts/* /_search/template /{index}/_search/template",
    "a background task": "/_tasks /_tasks/*",
    "closing an index": "/{index}/_close /{index}/_open",
    "a data stream": "/_data_stream/*",
}


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    for feature, paths in _PATHS.items():
        router.add("GET POST PUT DELETE", paths, partial(_refuse, feature))
    router.add("GET", "/_data_stream /_data_stream/*", _data_streams, "expand_wildcards")


async def _refuse(feature: str, _call: Call) -> Json:
    raise unsupported(feature)


async def _data_streams(call: Call) -> Json:
    """List none. Clients ask whether a name is a data stream before they write to it."""
    for name in call.names():
        if "*" not in name and name != "_all":
            raise no_index(name)
    return {"data_streams": []}
