"""An index's mapping and settings, as the table option `phantom.search_mapping` stores them. Pure.

    mappings, settings          what the API shows
    settings.aliases            the aliases; an older release keeps only this key's unknown members
    fields, objects, ignored    what the core reads (`rust_core/index/src/search/mapping.rs`)
    names                       the name of each of `fields`, such as `title.keyword`

Requests name a field by its position, so fields are only appended and never change.
"""

import copy
import math
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, tzinfo
from functools import cached_property

from phantomdb.server.search import values
from phantomdb.server.search.dates import DEFAULT_FORMAT, DateFormat, date_format
from phantomdb.server.search.errors import SearchError, bad_mapping, illegal, misfit, unsupported
from phantomdb.server.search.indexes import dynamic
from phantomdb.server.search.values import Json, Scalar

FIELDS_MAX = 1_000
DEPTH_MAX = 20
NAME_LENGTH_MAX = 1_000
ANALYZERS = ("standard", "simple", "whitespace", "keyword", "english")

_BITS = {"long": 64, "integer": 32, "short": 16, "byte": 8}
_COMMON = ("type", "meta")
#: Parameters that are accepted only with the value that describes the core's behaviour.
_FIXED = {"coerce": True, "ignore_malformed": False, "fielddata": False}
_OF_INDEXED = ("fields", "index", "doc_values", "store", "eager_global_ordinals", *_FIXED)
#: The further parameters of each type that the core indexes.
_PARAMETERS = {
    "text": ("analyzer", "search_analyzer"),
    "keyword": ("ignore_above", "null_value"),
    "date": ("format", "null_value"),
    **dict.fromkeys((*_BITS, "double", "float", "boolean"), ("null_value",)),
}
INDEXED_TYPES = tuple(_PARAMETERS)
#: The parameters of the types that it does not.
_UNINDEXED = {"binary": ("store",), "alias": ("path",)}
_OF_OBJECTS = ("type", "properties", "dynamic", "enabled")
_OF_ROOT = (
    *("properties", "dynamic", "date_detection", "numeric_detection", "dynamic_templates"),
    *("_meta", "_source", "_routing"),
)
_METADATA = ("_id", "_index", "_source", "_version", "_seq_no", "_routing", "_score", "_doc")


@dataclass(frozen=True, slots=True)
class Field:
    """A mapped field. `type` is the core's, in which all integers are `long`."""

    name: str
    position: int
    type: str
    format: DateFormat = DEFAULT_FORMAT
    #: Where documents have its values.
    path: str = ""
    mapping: Json = field(default_factory=dict, compare=False)

    @property
    def is_string(self) -> bool:
        """Whether its values are strings."""
        return self.type in ("text", "keyword")

    @property
    def is_real(self) -> bool:
        """Whether its values are floats."""
        return self.type in ("double", "float")

    def convert(
        self,
        value: object,
        now_ms: Callable[[], int],
        zone: tzinfo = UTC,
        format_: DateFormat | None = None,
        *,
        rounds_up: bool = False,
    ) -> str | int | float:
        """Return a request's value in the field's terms. For `long`, it may have a fraction."""
        given = values.scalar(value, self.name)
        if self.is_string:
            return values.text(given, self.name)
        try:
            if self.type == "date":
                return (format_ or self.format).evaluate(given, now_ms, zone, rounds_up=rounds_up)
            if self.type == "boolean":
                return int(values.choice(given, self.name, ("true", "false")) == "true")
            found = values.number(given, self.name)
        except SearchError as error:
            raise misfit(error.reason, error.kind) from None
        if self.type == "long":
            return int(found) if found == math.floor(found) else found
        return values.single_precision(found) if self.type == "float" else float(found)


class Definition:
    """A parsed option. It is immutable: changes return a new one."""

    def __init__(self, stored: Json) -> None:
        """Raises `SearchError`, `LookupError` or `TypeError` if the option was edited wrongly."""
        self._stored = stored
        self.mappings: Json = values.members(stored["mappings"], "mappings")
        self.settings: Json = dict(values.members(stored["settings"], "settings"))
        #: The options of each alias.
        self.aliases: dict[str, Json] = {
            name: values.members(it, name) for name, it in self.settings.pop("aliases", {}).items()
        }
        #: The path in documents and the mapping of every field and object, by name.
        self.properties = {name: (path, it) for name, path, it in _walk(self.mappings)}
        #: By name, in the order of their positions. An alias gives a field a further name.
        self.fields: dict[str, Field] = {}
        for at, (name, it) in enumerate(zip(stored["names"], stored["fields"], strict=True)):
            path, own = self.properties[name]
            format_ = date_format(own.get("format", DEFAULT_FORMAT.source))
            self.fields[name] = Field(name, at, it["type"], format_, path, own)
        indexed = dict(self.fields)
        for name, (_, it) in self.properties.items():
            if it.get("type") == "alias":
                if it["path"] not in indexed:
                    raise bad_mapping(
                        f"the [path] of the alias [{name}] must name an indexed field"
                    )
                self.fields[name] = indexed[it["path"]]

    @classmethod
    def empty(cls, settings: Json) -> "Definition":
        """Return the definition of a new index without fields."""
        return cls({"mappings": {}, "settings": settings, "fields": [], "names": []})

    @cached_property
    def text(self) -> str:
        """The option's value."""
        return values.dumps(self._stored).decode()

    def with_settings(self, settings: Json) -> "Definition":
        """Return it with some settings replaced, or removed if they are `None`."""
        merged = self._stored["settings"] | settings
        kept = {name: it for name, it in merged.items() if it is not None}
        return Definition(self._stored | {"settings": kept})

    def with_aliases(self, aliases: Mapping[str, Json]) -> "Definition":
        """Return it with other aliases."""
        return self.with_settings({"aliases": dict(sorted(aliases.items())) or None})

    def is_set(self, setting: str) -> bool:
        """Whether a boolean setting is true."""
        return self.settings.get(setting) == "true"

    @property
    def default_fields(self) -> list[str]:
        """The fields that a text query searches if it names none."""
        given = self.settings.get("query.default_field", "*")
        return given if isinstance(given, list) else given.split(",")

    @property
    def requires_routing(self) -> bool:
        """Whether a request for one document must have `routing`."""
        return bool(self.mappings.get("_routing", {}).get("required"))

    def with_mappings(self, given: object) -> "Definition":
        """Return it with the fields of a request added. Raises a 400 for a change of a field."""
        mappings = copy.deepcopy(self.mappings)
        try:
            root = values.members(given, "mappings", _OF_ROOT)
            _merge_root(mappings, root)
            _merge_object(mappings, root, ())
        except SearchError as error:
            is_malformed = error.kind == "parsing_exception"
            raise bad_mapping(error.reason) if is_malformed else error from None
        return self._with(mappings)

    def _with(self, mappings: Json) -> "Definition":
        found = list(_walk(mappings))
        most = min(int(self.settings.get("mapping.total_fields.limit", FIELDS_MAX)), FIELDS_MAX)
        if len(found) > most:
            raise illegal(f"Limit of total fields [{most}] has been exceeded")
        fields = dict(zip(self._stored["names"], self._stored["fields"], strict=True))
        fields |= {n: _for_core(path, it) for n, path, it in found if it.get("type") in _PARAMETERS}
        objects = [(name, it.get("enabled", True)) for name, _, it in found if "type" not in it]
        objects += [(name, False) for name, _, it in found if it.get("type") == "binary"]
        return Definition(
            {
                "fields": list(fields.values()),
                "objects": [name for name, is_enabled in objects if is_enabled],
                "ignored": [name for name, is_enabled in objects if not is_enabled],
                "names": list(fields),
                "mappings": mappings,
                "settings": self._stored["settings"],
            }
        )

    def is_wanted(self, path: str) -> bool:
        """Whether an unmapped path gets a field. Raises a 400 if the mapping forbids the path."""
        node, mode, parent = self.mappings, self.mappings.get("dynamic", "true"), "_doc"
        for part in path.split("."):
            if "type" in node:
                raise bad_mapping(f"cannot add [{path}]: field [{parent}] is not an object")
            if part not in node.get("properties", ()):
                if mode == "strict":
                    reason = f"dynamic introduction of [{part}] within [{parent}] is not allowed"
                    kind = "strict_dynamic_mapping_exception"
                    raise SearchError(400, kind, f"mapping set to strict, {reason}")
                return bool(mode == "true")
            node, parent = node["properties"][part], part
            mode = node.get("dynamic", mode)
            if node.get("type") == "alias":
                raise bad_mapping(f"Cannot write to a field alias [{path}].")
            if not node.get("enabled", True):
                break
        return False

    def with_values(self, unmapped: Mapping[str, Scalar]) -> "Definition":
        """Return it with a field for each wanted path."""
        extended = self
        for path in unmapped if self.mappings.get("dynamic_templates") else ():
            extended = extended._with_parents(path)
        guessed = {
            path: dynamic.of_value(self.mappings, path, value)
            for path, value in unmapped.items()
            if extended.is_wanted(path)
        }
        return extended.with_mappings({"properties": guessed}) if guessed else extended

    def _with_parents(self, path: str) -> "Definition":
        """Add the objects above a path for which there is a dynamic template."""
        extended, parts = self, path.split(".")[:DEPTH_MAX]
        for parent in (".".join(parts[:count]) for count in range(1, len(parts))):
            if extended.is_wanted(parent) and (found := dynamic.of_object(self.mappings, parent)):
                extended = extended.with_mappings({"properties": {parent: found}})
        return extended


def _walk(node: Json, prefix: str = "") -> Iterator[tuple[str, str, Json]]:
    """Yield the name, the path in documents, and the mapping of every field and object."""
    for name, child in node.get("properties", {}).items():
        path = prefix + name
        yield path, path, child
        yield from _walk(child, f"{path}.")
        for suffix, other in child.get("fields", {}).items():
            yield f"{path}.{suffix}", path, other


def _merge_root(into: Json, given: Json) -> None:
    if "_meta" in given:
        into["_meta"] = values.members(given["_meta"], "_meta")
        values.dumps(given["_meta"])
    for key in given.keys() & ("date_detection", "numeric_detection"):
        into[key] = values.boolean(given[key], key)
    if "dynamic_templates" in given:
        into["dynamic_templates"] = dynamic.read_templates(given["dynamic_templates"])
        for name, it in (pair for named in into["dynamic_templates"] for pair in named.items()):
            if it["mapping"].get("type", "{dynamic_type}") != "{dynamic_type}":
                _merge_property({}, it["mapping"], (name,))
    source = values.members(given.get("_source", {}), "_source", ("enabled",))
    if not values.boolean(source.get("enabled", True), "enabled"):
        raise unsupported("disabling [_source]", "the index is derived from it")
    routing = values.members(given.get("_routing", {}), "_routing", ("required",))
    if values.boolean(routing.get("required", False), "required"):
        into["_routing"] = {"required": True}


def _merge_object(into: Json, given: Json, path: tuple[str, ...]) -> None:
    if "dynamic" in given:
        into["dynamic"] = values.choice(given["dynamic"], "dynamic", ("true", "false", "strict"))
    properties = values.members(given.get("properties", {}), "properties")
    if len(properties) > FIELDS_MAX:
        raise illegal(f"Limit of total fields [{FIELDS_MAX}] has been exceeded")
    for dotted, mapping in properties.items():
        name, is_dotted, rest = dotted.partition(".")
        child = {"properties": {rest: mapping}} if is_dotted else mapping
        _merge_property(into.setdefault("properties", {}), child, (*path, name))
    if "properties" in into:
        into["properties"] = dict(sorted(into["properties"].items()))


def _merge_property(siblings: Json, mapping: object, path: tuple[str, ...]) -> None:
    name, old = ".".join(path), siblings.get(path[-1])
    if len(path) > DEPTH_MAX:
        raise illegal(f"Limit of mapping depth [{DEPTH_MAX}] has been exceeded")
    if not path[-1].strip() or len(name) > NAME_LENGTH_MAX:
        raise bad_mapping(f"the field name [{values.shown(name)}] is too long or has an empty part")
    if name in _METADATA:
        raise bad_mapping(f"Field [{name}] is a metadata field and cannot be added")
    given = values.members(mapping, name)
    kind = values.text(given.get("type", "object"), "type")
    if old is not None and (was := old.get("type", "object")) != kind:
        raise illegal(f"mapper [{name}] cannot be changed from type [{was}] to [{kind}]")
    if kind != "object":
        siblings[path[-1]] = _merged_field(old, given, name)
        return
    values.members(given, name, _OF_OBJECTS)
    is_enabled = values.boolean(given.get("enabled", (old or {}).get("enabled", True)), "enabled")
    if old is not None and old.get("enabled", True) != is_enabled:
        raise illegal(f"the [enabled] parameter of [{name}] cannot be changed")
    node = siblings.setdefault(path[-1], {} if is_enabled else {"enabled": False})
    _merge_object(node, given, path)


def _merged_field(old: Json | None, given: Json, name: str) -> Json:
    kind = values.text(given.get("type"), f"{name}.type")
    if kind in _UNINDEXED:
        values.members(given, name, (*_COMMON, *_UNINDEXED[kind]))
        if kind == "alias":
            values.text(given.get("path"), f"{name}.path")
        return {key: _parameter(key, value) for key, value in given.items()}
    if kind not in _PARAMETERS:
        raise bad_mapping(f"unknown or unsupported type [{values.shown(kind)}] of field [{name}]")
    values.members(given, name, (*_COMMON, *_OF_INDEXED, *_PARAMETERS[kind]))
    new = {key: _parameter(key, value) for key, value in given.items() if key != "fields"}
    if new.get("null_value") is not None:
        format_ = date_format(new.get("format", DEFAULT_FORMAT.source))
        Field(name, 0, core_type(kind), format_).convert(new["null_value"], int)
    for key in ("type", *_PARAMETERS[kind]) if old else ():
        if old and key != "search_analyzer" and old.get(key) != new.get(key):
            raise illegal(f"Mapper for [{name}] conflicts: cannot update parameter [{key}]")
    others = dict((old or {}).get("fields", {}))
    for suffix, other in values.members(given.get("fields", {}), "fields").items():
        is_plain = "fields" not in values.members(other, suffix)
        if (
            "." in suffix
            or not suffix.strip()
            or not is_plain
            or other.get("type") in [*_UNINDEXED]
        ):
            raise bad_mapping(f"invalid multi-field [{values.shown(suffix)}] of [{name}]")
        others[suffix] = _merged_field(others.get(suffix), other, f"{name}.{suffix}")
    return new | ({"fields": others} if others else {})


def _parameter(key: str, value: object) -> object:
    match key:
        case "analyzer" | "search_analyzer":
            return values.choice(value, key, ANALYZERS)
        case "index" | "doc_values" | "store" | "eager_global_ordinals":
            return values.boolean(value, key)
        case _ if key in _FIXED:
            return values.choice(value, key, [str(_FIXED[key]).lower()]) == "true"
        case "ignore_above":
            return values.integer(value, key)
        case "format":
            return date_format(values.text(value, key)).source
        case "meta":
            return {name: values.text(it, name) for name, it in values.members(value, key).items()}
        case _:
            return value


def core_type(kind: str) -> str:
    """Return the core's name for a type."""
    return "long" if kind in _BITS else kind


def _for_core(path: str, mapping: Json) -> Json:
    kind = mapping["type"]
    own = {key: mapping[key] for key in _PARAMETERS[kind] if key in mapping}
    if "format" in own:
        own["formats"] = date_format(own.pop("format")).for_core()
    if kind in _BITS:
        own |= {"min": -(1 << _BITS[kind] - 1), "max": (1 << _BITS[kind] - 1) - 1}
    return {"path": path, "type": core_type(kind), **own}


def shown(node: Json) -> Json:
    """Return a mapping as the API shows it, where an object without fields names its type."""
    if "properties" not in node:
        return node
    children = {
        name: shown(it) if "type" in it or "properties" in it else {"type": "object", **it}
        for name, it in node["properties"].items()
    }
    return node | {"properties": children}
