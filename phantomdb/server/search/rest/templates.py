"""Routes for index templates, component templates and legacy templates."""

from functools import partial

from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, illegal
from phantomdb.server.search.indexes import mapping, settings
from phantomdb.server.search.indexes.templates import (
    COMPONENT,
    INDEX,
    LEGACY,
    PARTS,
    Templates,
    read_template,
)
from phantomdb.server.search.rest.calls import OF_WAITING, Call, Router
from phantomdb.server.search.values import Json


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    for kind in (INDEX, COMPONENT, LEGACY):
        reading = (*OF_WAITING, "local", "flat_settings")
        router.add("GET", f"/_{kind} /_{kind}/*", partial(_get, kind), *reading)
        writing = (*OF_WAITING, "create", "cause", *["order"] * (kind == LEGACY))
        router.add("PUT POST", f"/_{kind}/*", partial(_put, kind), *writing)
        router.add("DELETE", f"/_{kind}/*", partial(_delete, kind), *OF_WAITING)
    router.add("POST", f"/_{INDEX}/_simulate_index/*", _simulate, *OF_WAITING)


def _public_template(call: Call, kind: str, template: Json) -> Json:
    shown = dict(template)
    if "settings" in (parts := template.get("template", {})):
        is_flat = call.flag("flat_settings")
        shown["template"] = parts | {
            "settings": settings.public_settings(parts["settings"], is_flat=is_flat)
        }
    if kind != LEGACY:
        return shown
    parts = shown.pop("template")
    return shown | {key: parts.get(key, {}) for key in PARTS}


async def _get(kind: str, call: Call) -> Json:
    stored = (await call.services.lifecycle.templates.load()).by_kind[kind]
    found = {
        name: _public_template(call, kind, stored[name])
        for name in values.select(call.names(), stored)
    }
    if call.name and not found:
        if kind != LEGACY and "*" not in call.name:
            reason = f"{kind.replace('_', ' ')} matching [{values.shown(call.name)}] not found"
            raise SearchError(404, "resource_not_found_exception", reason)
        call.status = 404
    if kind == LEGACY:
        return found
    return {f"{kind}s": [{"name": name, kind: template} for name, template in found.items()]}


async def _put(kind: str, call: Call) -> Json:
    order = {"order": call.parameters["order"]} if "order" in call.parameters else {}
    template = read_template(kind, order | call.json())

    def edit(old: Templates) -> Templates:
        if call.flag("create") and call.name in old.by_kind[kind]:
            raise illegal(f"{kind} [{call.name}] already exists")
        return old.with_template(kind, call.name, template)

    call.begin_writing()
    await call.services.lifecycle.templates.change(call.role, edit)
    return {"acknowledged": True}


async def _delete(kind: str, call: Call) -> Json:
    call.begin_writing()
    store = call.services.lifecycle.templates
    await store.change(call.role, lambda old: old.without(kind, call.names()))
    return {"acknowledged": True}


async def _simulate(call: Call) -> Json:
    call.json(())
    templates = await call.services.lifecycle.templates.load()
    definition = templates.define(call.name, {})
    parts = {
        "settings": settings.public_settings(definition.settings, is_flat=False),
        "mappings": mapping.public_mapping(definition.mappings),
        "aliases": definition.aliases,
    }
    overlapping = await templates.overlapping(call.name)
    others = [{"name": name, "index_patterns": patterns} for name, patterns in overlapping]
    return {"template": parts, "overlapping": others}
