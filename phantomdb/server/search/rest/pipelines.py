"""Routes for search pipelines, which say how a `hybrid` query combines scores."""

from dataclasses import replace

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.indexes.templates import PIPELINE
from phantomdb.server.search.query.fusion import Fusion
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.rest.calls import OF_WAITING, Call, Router
from phantomdb.server.search.values import Json

_NONE = "_none"


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    router.add("GET", "/_search/pipeline /_search/pipeline/*", _get, *OF_WAITING)
    router.add("PUT", "/_search/pipeline/*", _put, *OF_WAITING)
    router.add("DELETE", "/_search/pipeline/*", _delete, *OF_WAITING)


async def _get(call: Call) -> Json:
    stored = (await call.services.lifecycle.templates.load()).by_kind[PIPELINE]
    found = {name: stored[name] for name in values.select(call.names(), stored)}
    call.status = 200 if found else 404
    return found


async def _put(call: Call) -> Json:
    Fusion.of_pipeline(body := call.json())
    call.begin_writing()
    store = call.services.lifecycle.templates
    await store.change(call.role, lambda old: old.with_entry(PIPELINE, call.name, body))
    return {"acknowledged": True}


async def _delete(call: Call) -> Json:
    call.begin_writing()
    store = call.services.lifecycle.templates
    await store.change(call.role, lambda old: old.without(PIPELINE, call.names()))
    return {"acknowledged": True}


async def resolve(call: Call, search: Search) -> Search:
    """Return a search with the `fusion` of the pipeline that it or its indexes name."""
    given = search.pipeline
    if given is None and search.is_hybrid:
        named = {
            index.definition.settings.get("search.default_pipeline")
            for index in await call.indexes()
        }
        given = named.pop() if len(named) == 1 else None
    if given in (None, _NONE):
        return search
    if isinstance(name := given, str):
        given = await call.services.lifecycle.templates.find(PIPELINE, name)
        if given is None:
            raise illegal(f"the search pipeline [{values.shown(name)}] is not defined")
    return replace(search, fusion=Fusion.of_pipeline(given))
