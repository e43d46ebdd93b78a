"""Routes for indexes, their mappings and their settings."""

from collections.abc import Callable
from dataclasses import replace

import trio

from phantomdb.server.search import values
from phantomdb.server.search.coordinator import shard_calls
from phantomdb.server.search.errors import illegal, invalid
from phantomdb.server.search.indexes import mapping, settings, templates
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.rest.calls import OF_PATTERNS, OF_WAITING, Call, Router, Services
from phantomdb.server.search.shards.executor import ShardCall
from phantomdb.server.search.values import Json

_REFRESH_S = 10.0
_DONE = {"acknowledged": True}


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    reading, changing = (*OF_PATTERNS, *OF_WAITING, "local"), (*OF_PATTERNS, *OF_WAITING)
    router.add("PUT", "/{index}", _create, *OF_WAITING)
    router.add("GET", "/{index}", _get, *reading, "flat_settings")
    router.add("DELETE", "/{index}", _delete, *changing)
    router.add("GET", "/_mapping /{index}/_mapping", _get_mapping, *reading)
    router.add("PUT POST", "/{index}/_mapping", _put_mapping, *changing)
    router.add(
        "GET",
        "/_settings /{index}/_settings /_settings/* /{index}/_settings/*",
        _get_settings,
        *reading,
        "flat_settings",
    )
    router.add(
        "PUT", "/_settings /{index}/_settings", _put_settings, *changing, "preserve_existing"
    )
    paths = "/_refresh /{index}/_refresh /_flush /{index}/_flush"
    router.add("GET POST", paths, _refresh, *OF_PATTERNS, "force", "wait_if_ongoing")
    # Replicas merge their segments by themselves.
    merging = (*OF_PATTERNS, "max_num_segments", "only_expunge_deletes", "flush")
    router.add("POST", "/_forcemerge /{index}/_forcemerge", _refresh, *merging)


async def _create(call: Call) -> Json:
    parts, services = templates.read_parts(call.json()), call.services
    call.begin_writing()
    await services.lifecycle.create(call.role, call.index, parts)
    is_ready = await wait_for_shards(services, call.index)
    return _DONE | {"shards_acknowledged": is_ready, "index": call.index}


async def wait_for_shards(services: Services, name: str) -> bool:
    """Wait for the shards of a new index, and return whether all have answered."""
    calls = shard_calls(services.catalog.get(name), {"size": 0})
    await services.executor.run(calls, trio.current_time() + _REFRESH_S)
    return all(call.reply is not None for call in calls)


async def _delete(call: Call) -> Json:
    if "*" in call.index or "_all" in call.index.split(","):
        raise illegal("Wildcard expressions or all indices are not allowed")
    indexes = await call.indexes(takes_aliases=False)
    call.begin_writing()
    await call.services.lifecycle.drop(call.role, indexes)
    return _DONE


def _mappings(index: Index) -> Json:
    return {"mappings": mapping.public_mapping(index.definition.mappings)}


def _settings(call: Call, index: Index) -> Json:
    own = {"uuid": str(index.oid), "provided_name": index.name}
    stored = index.definition.settings | own | {"number_of_shards": str(len(index.groups))}
    wanted = values.select(call.names(), [f"index.{name}" for name in stored])
    chosen = {name: value for name, value in stored.items() if f"index.{name}" in wanted}
    return {"settings": settings.public_settings(chosen, is_flat=call.flag("flat_settings"))}


async def _get(call: Call) -> Json:
    indexes = await call.indexes()
    if call.method == "HEAD" and not indexes:
        call.status = 404
    return {
        index.name: {"aliases": index.definition.aliases}
        | _mappings(index)
        | _settings(call, index)
        for index in indexes
    }


async def _get_mapping(call: Call) -> Json:
    return {index.name: _mappings(index) for index in await call.indexes()}


async def _get_settings(call: Call) -> Json:
    found = {index.name: _settings(call, index) for index in await call.indexes()}
    return {name: body for name, body in found.items() if body["settings"]}


async def _put_mapping(call: Call) -> Json:
    if not (body := call.json()):
        raise invalid("mapping source is empty")
    call.begin_writing()
    await _change(call, lambda definition: definition.with_mappings(body))
    return _DONE


async def _put_settings(call: Call) -> Json:
    body = call.json()
    given = settings.read_settings(body["settings"] if list(body) == ["settings"] else body)

    def edit(old: Definition) -> Definition:
        new = given | old.settings if call.flag("preserve_existing") else given
        if (wanted := settings.expanded_replicas(old.settings | new)) is not None:
            # The range overrides the number, as in Elasticsearch. It takes no copies away.
            new = {name: value for name, value in new.items() if name != settings.REPLICAS}
        for name in filter(settings.is_fixed, new):
            if new[name] != old.settings.get(name):
                raise illegal(f"[index.{name}] cannot be changed")
        kept = old.settings.get(settings.REPLICAS, settings.DEFAULTS[settings.REPLICAS])
        if settings.AUTO_EXPAND in given and wanted is not None and wanted > int(kept):
            new = new | {settings.REPLICAS: str(wanted)}
        changed = old.with_settings(new)
        if changed.analysis is not old.analysis:
            changed.analysis.specs(set())  # A lower limit must still allow the index's filters.
        return changed

    call.begin_writing()
    await _change(call, edit)
    return _DONE


async def _change(call: Call, edit: Callable[[Definition], Definition]) -> None:
    """Change all indexes of a request, or none."""
    names = [index.name for index in await call.indexes()]
    await call.services.lifecycle.change_all(
        call.role, lambda newest: {name: edit(newest[name]) for name in names if name in newest}
    )


def _replica_calls(services: Services, index: Index) -> list[ShardCall]:
    calls = []
    for call in shard_calls(index, {"size": 0}):
        holders = services.topology.holders(call.group)
        calls += [replace(call, node=node, history={}) for node in holders]
    return calls


async def refresh_replicas(
    services: Services, indexes: list[Index], timeout_s: float = _REFRESH_S
) -> list[ShardCall]:
    """Bring every replica's index up to date. Searches do not need it; the counts of `_cat` do."""
    calls = [replica_call for index in indexes for replica_call in _replica_calls(services, index)]
    await services.executor.run(calls, trio.current_time() + timeout_s)
    return calls


async def _refresh(call: Call) -> Json:
    services = call.services
    calls = await refresh_replicas(services, await call.indexes())
    failures = [services.executor.failure(call) for call in calls if call.reply is None]
    shards = {
        "total": len(calls),
        "successful": len(calls) - len(failures),
        "failed": len(failures),
    }
    return {"_shards": shards | {"failures": failures} if failures else shards}
