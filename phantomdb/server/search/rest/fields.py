"""Routes that describe fields: `_field_caps` and `_mapping/field`."""

from collections import defaultdict
from typing import NamedTuple

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Pacer
from phantomdb.server.search import values
from phantomdb.server.search.errors import invalid
from phantomdb.server.search.indexes.mapping import Definition, is_object
from phantomdb.server.search.rest.calls import OF_PATTERNS, PATTERNS_MAX, Call, Router
from phantomdb.server.search.values import Json


class _Capability(NamedTuple):
    """A field of one index."""

    type: str
    is_searchable: bool = False
    is_aggregatable: bool = False
    meta: tuple[tuple[str, str], ...] = ()


_METADATA = {
    name: _Capability(name, is_searchable=name != "_source")
    for name in ("_id", "_index", "_routing", "_source")
}
_ENTRY_BYTES = 300


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    paths = "/_field_caps /{index}/_field_caps"
    router.add("GET POST", paths, _field_caps, *OF_PATTERNS, "fields", "include_unmapped")
    paths = "/_mapping/field/* /{index}/_mapping/field/*"
    router.add("GET", paths, _field_mappings, *OF_PATTERNS, "local")


def _capabilities(definition: Definition, patterns: list[str]) -> dict[str, _Capability]:
    """Describe the fields that the patterns select, and the objects above them."""
    found, properties = {}, definition.properties
    for name in values.select(patterns, properties.keys() | _METADATA.keys()):
        if field := definition.fields.get(name):
            own = field.mapping
            is_aggregatable = field.has_column and own.get("doc_values", True)
            meta = tuple(own.get("meta", {}).items())
            found[name] = _Capability(own["type"], field.is_searchable, is_aggregatable, meta)
        elif name in _METADATA:
            found[name] = _METADATA[name]
        else:
            found[name] = _Capability(properties[name][1].get("type", "object"))
        while name := name.rpartition(".")[0]:
            if is_object(properties[name][1]):
                found[name] = _Capability(properties[name][1].get("type", "object"))
    return found


def _merged(kind: str, holders: dict[_Capability, list[str]]) -> Json:
    """Describe a field across the indexes in which it has one type."""
    own = {
        index: capability
        for capability, indexes in holders.items()
        if capability.type == kind
        for index in indexes
    }
    shown: Json = {"type": kind}
    if any(holder.type != kind for holder in holders):
        shown["indices"] = sorted(own)

    for ability, unable in (
        (
            "searchable",
            [index for index, capability in own.items() if not capability.is_searchable],
        ),
        (
            "aggregatable",
            [index for index, capability in own.items() if not capability.is_aggregatable],
        ),
    ):
        shown[ability] = not unable
        if 0 < len(unable) < len(own):
            shown[f"non_{ability}_indices"] = sorted(unable)

    for key, value in sorted({pair for capability in own.values() for pair in capability.meta}):
        shown.setdefault("meta", {}).setdefault(key, []).append(value)
    return shown


async def _field_caps(call: Call) -> Json:
    given = call.json(("fields",)).get("fields") or call.parameters.get("fields")
    if not given:
        raise invalid("no fields specified")
    listed = given.split(",") if isinstance(given, str) else given
    patterns = [
        values.text(pattern, "fields") for pattern in values.array(listed, "fields", PATTERNS_MAX)
    ]
    indexes, pacer = await call.indexes(), Pacer()
    holders: defaultdict[str, dict[_Capability, list[str]]] = defaultdict(dict)
    for index in indexes:
        for name, capability in _capabilities(index.definition, patterns).items():
            charge(0 if name in holders else _ENTRY_BYTES)
            holders[name].setdefault(capability, []).append(index.name)
        await pacer.pause()
    names, shown = [index.name for index in indexes], {}
    for name, own in sorted(holders.items()):
        if call.flag("include_unmapped") and (lacking := set(names).difference(*own.values())):
            own[_Capability("unmapped")] = sorted(lacking)
        shown[name] = {
            kind: _merged(kind, own) for kind in sorted({capability.type for capability in own})
        }
        await pacer.pause()
    return {"indices": names, "fields": shown}


async def _field_mappings(call: Call) -> Json:
    shown, pacer = {}, Pacer()
    for index in await call.indexes():
        properties = index.definition.properties.items()
        fields = {name: mapping for name, (_, mapping) in properties if not is_object(mapping)}
        own = {
            name: {"full_name": name, "mapping": {name.rpartition(".")[2]: fields[name]}}
            for name in values.select(call.names(), fields)
        }
        charge(_ENTRY_BYTES * len(own))
        shown[index.name] = {"mappings": own}
        await pacer.pause()
    return shown
