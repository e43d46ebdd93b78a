"""Routes for aliases."""

from collections.abc import Sequence
from functools import partial

from phantomdb.server.search import values
from phantomdb.server.search.errors import invalid
from phantomdb.server.search.indexes import aliases
from phantomdb.server.search.indexes.aliases import AliasAction
from phantomdb.server.search.rest.calls import OF_PATTERNS, OF_WAITING, Call, Router
from phantomdb.server.search.values import Json


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    one = "/{index}/_alias/* /{index}/_aliases/*"
    paths = f"/_alias /_aliases /_alias/* /{{index}}/_alias /{{index}}/_aliases {one}"
    router.add("GET", paths, _get, *OF_PATTERNS, *OF_WAITING, "local")
    router.add("POST", "/_aliases", _update, *OF_WAITING)
    router.add("PUT POST", one, _put, *OF_WAITING)
    router.add("DELETE", one, _delete, *OF_WAITING)


def _required(items: Sequence[str]) -> set[str]:
    """Return the names in a list that must exist. A minus excludes from the first pattern on."""
    names, has_pattern = set[str](), False
    for item in items:
        is_pattern = "*" in item or item == "_all"
        has_pattern |= is_pattern
        if has_pattern and item.startswith("-"):
            names.difference_update(values.select([item[1:]], names))
        elif not is_pattern:
            names.add(item)
    return names


async def _get(call: Call) -> Json:
    patterns, shown, found = call.names(), {}, set[str]()
    for index in await call.indexes(default_states="all"):
        own = index.definition.aliases
        chosen = {name: own[name] for name in values.select(patterns, own)}
        found.update(chosen)
        if chosen or not call.name:
            shown[index.name] = {"aliases": chosen}
    if missing := sorted(_required(patterns) - found):
        call.status = 404
        noun = "aliases" if len(missing) > 1 else "alias"
        return {"error": f"{noun} [{','.join(missing)}] missing", "status": 404, **shown}
    if call.method == "HEAD" and not found:
        call.status = 404
    return shown


async def _update(call: Call) -> Json:
    given = values.array(call.json(("actions",)).get("actions", []), "actions", aliases.ACTIONS_MAX)
    if not given:
        raise invalid("no action specified")
    return await _apply(call, [AliasAction.read(action) for action in given])


async def _put(call: Call) -> Json:
    options = aliases.read_options(call.json())
    return await _apply(call, [AliasAction("add", call.patterns(), [call.name], options)])


async def _delete(call: Call) -> Json:
    return await _apply(call, [AliasAction("remove", call.patterns(), call.names())])


async def _apply(call: Call, actions: Sequence[AliasAction]) -> Json:
    call.begin_writing()
    await call.services.lifecycle.change_all(call.role, partial(aliases.apply, actions))
    return {"acknowledged": True}
