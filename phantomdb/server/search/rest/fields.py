"""Routes that describe fields: `_field_caps` and `_mapping/field`."""

from collections import defaultdict

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Pacer
from phantomdb.server.search import values
from phantomdb.server.search.errors import invalid
from phantomdb.server.search.indexes.mapping import Definition, is_object
from phantomdb.server.search.rest.calls import OF_PATTERNS, PATTERNS_MAX, Call, Router
from phantomdb.server.search.values import Json

#: The type of a field, and whether it can be searched and aggregated.
_Capability = tuple[str, bool, bool]
_METADATA: dict[str, _Capability] = {
    "_id": ("_id", True, False),
    "_index": ("_index", True, False),
    "_routing": ("_routing", True, False),
    "_source": ("_source", False, False),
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
            found[name] = field.mapping["type"], True, field.has_column
        else:
            found[name] = _METADATA.get(name) or (
                properties[name][1].get("type", "object"),
                False,
                False,
            )
        while name := name.rpartition(".")[0]:
            if is_object(properties[name][1]):
                found[name] = properties[name][1].get("type", "object"), False, False
    return found


async def _field_caps(call: Call) -> Json:
    given = call.json(("fields",)).get("fields") or call.parameters.get("fields")
    if not given:
        raise invalid("no fields specified")
    listed = given.split(",") if isinstance(given, str) else given
    patterns = [values.text(it, "fields") for it in values.array(listed, "fields", PATTERNS_MAX)]
    indexes, pacer = await call.indexes(), Pacer()
    holders: defaultdict[str, dict[_Capability, list[str]]] = defaultdict(dict)
    for index in indexes:
        for name, capability in _capabilities(index.definition, patterns).items():
            charge(0 if name in holders else _ENTRY_BYTES)
            holders[name].setdefault(capability, []).append(index.name)
        await pacer.pause()
    names, shown = [it.name for it in indexes], {}
    for name, own in sorted(holders.items()):
        if call.flag("include_unmapped") and (lacking := set(names).difference(*own.values())):
            own["unmapped", False, False] = sorted(lacking)
        shown[name] = {
            kind: {"type": kind, "searchable": is_searchable, "aggregatable": is_aggregatable}
            | ({"indices": of} if len(own) > 1 else {})
            for (kind, is_searchable, is_aggregatable), of in own.items()
        }
        await pacer.pause()
    return {"indices": names, "fields": shown}


async def _field_mappings(call: Call) -> Json:
    shown, pacer = {}, Pacer()
    for index in await call.indexes():
        properties = index.definition.properties.items()
        fields = {name: it for name, (_, it) in properties if not is_object(it)}
        own = {
            name: {"full_name": name, "mapping": {name.rpartition(".")[2]: fields[name]}}
            for name in values.select(call.names(), fields)
        }
        charge(_ENTRY_BYTES * len(own))
        shown[index.name] = {"mappings": own}
        await pacer.pause()
    return shown
