"""An index's mapping and settings, as the table option `phantom.search_mapping` stores them. Pure.

    mappings, settings          what the API shows
    fields, objects, ignored    what the core reads (`rust_core/index/src/search/mapping.rs`)
    names                       the name of each of `fields`, such as `title.keyword`

Requests name a field by its position, so fields are only appended and never change.
"""

import copy
import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, tzinfo
from functools import cached_property

from phantomdb.server.search import values
from phantomdb.server.search.dates import DEFAULT_FORMAT, DateFormat, date_format
from phantomdb.server.search.errors import SearchError, bad_mapping, illegal
from phantomdb.server.search.values import Json, Scalar

FIELDS_MAX = 1_000
DEPTH_MAX = 20
NAME_LENGTH_MAX = 1_000
ANALYZERS = ("standard", "simple", "whitespace", "keyword", "english")

_BITS = {"long": 64, "integer": 32, "short": 16, "byte": 8}
_COMMON = ("type", "fields", "index", "doc_values", "store", "meta")
#: The further parameters of each type.
_PARAMETERS = {
    "text": ("analyzer", "search_analyzer"),
    "keyword": ("ignore_above", "null_value"),
    "date": ("format", "null_value"),
    **dict.fromkeys((*_BITS, "double", "float", "boolean"), ("null_value",)),
}
_OF_OBJECTS = ("type", "properties", "dynamic", "enabled")
_OF_ROOT = ("properties", "dynamic", "date_detection", "_meta")
_METADATA = ("_id", "_index", "_source", "_version", "_seq_no", "_routing", "_score", "_doc")
_SLASHED = "yyyy/MM/dd HH:mm:ss||yyyy/MM/dd||epoch_millis"
_DYNAMIC_TEXT = {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}}


@dataclass(frozen=True, slots=True)
class Field:
    """A mapped field. `type` is the core's, in which all integers are `long`."""

    name: str
    position: int
    type: str
    format: DateFormat = DEFAULT_FORMAT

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
        if self.type == "date":
            return (format_ or self.format).evaluate(given, now_ms, zone, rounds_up=rounds_up)
        if self.type == "boolean":
            return int(values.choice(given, self.name, ("true", "false")) == "true")
        found = values.number(given, self.name)
        if self.type == "long":
            return int(found) if found == math.floor(found) else found
        return values.single_precision(found) if self.type == "float" else float(found)


class Definition:
    """A parsed option. It is immutable: changes return a new one."""

    def __init__(self, stored: Json) -> None:
        """Raises `SearchError`, `LookupError` or `TypeError` if the option was edited wrongly."""
        self._stored = stored
        self.mappings: Json = values.members(stored["mappings"], "mappings")
        self.settings: Json = values.members(stored["settings"], "settings")
        formats = {name: it.get("format") for name, _, it in _walk(self.mappings)}
        #: By name, in the order of their positions.
        self.fields = {
            name: Field(name, at, it["type"], date_format(formats[name] or DEFAULT_FORMAT.source))
            for at, (name, it) in enumerate(zip(stored["names"], stored["fields"], strict=True))
        }

    @classmethod
    def empty(cls, settings: Json) -> "Definition":
        """Return the definition of a new index without fields."""
        return cls({"mappings": {}, "settings": settings, "fields": [], "names": []})

    @cached_property
    def text(self) -> str:
        """The option's value."""
        return values.dumps(self._stored).decode()

    def with_settings(self, settings: Json) -> "Definition":
        """Return it with some settings replaced."""
        return Definition(self._stored | {"settings": self.settings | settings})

    def with_mappings(self, given: object) -> "Definition":
        """Return it with the fields of a request added. Raises a 400 for a change of a field."""
        mappings = copy.deepcopy(self.mappings)
        try:
            root = values.members(given, "mappings", _OF_ROOT)
            if "_meta" in root:
                mappings["_meta"] = values.members(root["_meta"], "_meta")
                values.dumps(root["_meta"])
            if "date_detection" in root:
                mappings["date_detection"] = values.boolean(
                    root["date_detection"], "date_detection"
                )
            _merge_object(mappings, root, ())
        except SearchError as error:
            is_malformed = error.kind == "parsing_exception"
            raise bad_mapping(error.reason) if is_malformed else error from None
        return self._with(mappings)

    def _with(self, mappings: Json) -> "Definition":
        found = list(_walk(mappings))
        if len(found) > FIELDS_MAX:
            raise illegal(f"Limit of total fields [{FIELDS_MAX}] has been exceeded")
        fields = dict(zip(self._stored["names"], self._stored["fields"], strict=True))
        fields |= {name: _for_core(path, it) for name, path, it in found if "type" in it}
        objects = [(name, it.get("enabled", True)) for name, _, it in found if "type" not in it]
        return Definition(
            {
                "fields": list(fields.values()),
                "objects": [name for name, is_enabled in objects if is_enabled],
                "ignored": [name for name, is_enabled in objects if not is_enabled],
                "names": list(fields),
                "mappings": mappings,
                "settings": self.settings,
            }
        )

    def is_wanted(self, path: str) -> bool:
        """Whether an unmapped path gets a field. Raises a 400 if the mapping forbids the path."""
        node, dynamic, parent = self.mappings, self.mappings.get("dynamic", "true"), "_doc"
        for part in path.split("."):
            if "type" in node:
                raise bad_mapping(f"cannot add [{path}]: field [{parent}] is not an object")
            if part not in node.get("properties", ()):
                if dynamic == "strict":
                    reason = f"dynamic introduction of [{part}] within [{parent}] is not allowed"
                    kind = "strict_dynamic_mapping_exception"
                    raise SearchError(400, kind, f"mapping set to strict, {reason}")
                return bool(dynamic == "true")
            node, parent = node["properties"][part], part
            dynamic = node.get("dynamic", dynamic)
            if not node.get("enabled", True):
                break
        return False

    def with_values(self, unmapped: Mapping[str, Scalar]) -> "Definition":
        """Return it with a field for each wanted path, of the type that its value suggests."""
        detects_dates = self.mappings.get("date_detection", True)
        guessed = {
            path: _guess(value, detects_dates=detects_dates)
            for path, value in unmapped.items()
            if self.is_wanted(path)
        }
        return self.with_mappings({"properties": guessed}) if guessed else self


def _guess(value: Scalar, *, detects_dates: bool) -> Json:
    if not isinstance(value, str):
        return {"type": {bool: "boolean", int: "long", float: "float"}[type(value)]}
    if detects_dates and value[:4].isdigit() and value[4:5] in ("-", "/"):
        with suppress(SearchError):
            if value[4] == "-":
                DEFAULT_FORMAT.parse(value)
                return {"type": "date"}
            date_format(_SLASHED).parse(value)
            return {"type": "date", "format": _SLASHED}
    return _DYNAMIC_TEXT


def _walk(node: Json, prefix: str = "") -> Iterator[tuple[str, str, Json]]:
    """Yield the name, the path in documents, and the mapping of every field and object."""
    for name, child in node.get("properties", {}).items():
        path = prefix + name
        yield path, path, child
        yield from _walk(child, f"{path}.")
        for suffix, other in child.get("fields", {}).items():
            yield f"{path}.{suffix}", path, other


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
    if kind not in _PARAMETERS:
        raise bad_mapping(f"No handler for type [{values.shown(kind)}] declared on field [{name}]")
    values.members(given, name, (*_COMMON, *_PARAMETERS[kind]))
    new = {key: _parameter(key, value) for key, value in given.items() if key != "fields"}
    if new.get("null_value") is not None:
        format_ = date_format(new.get("format", DEFAULT_FORMAT.source))
        Field(name, 0, _core_type(kind), format_).convert(new["null_value"], int)
    for key in ("type", *_PARAMETERS[kind]) if old else ():
        if old and key != "search_analyzer" and old.get(key) != new.get(key):
            raise illegal(f"Mapper for [{name}] conflicts: cannot update parameter [{key}]")
    others = dict((old or {}).get("fields", {}))
    for suffix, other in values.members(given.get("fields", {}), "fields").items():
        if "." in suffix or not suffix.strip() or "fields" in values.members(other, suffix):
            raise bad_mapping(f"invalid multi-field [{values.shown(suffix)}] of [{name}]")
        others[suffix] = _merged_field(others.get(suffix), other, f"{name}.{suffix}")
    return new | ({"fields": others} if others else {})


def _parameter(key: str, value: object) -> object:
    match key:
        case "analyzer" | "search_analyzer":
            return values.choice(value, key, ANALYZERS)
        case "index" | "doc_values" | "store":
            return values.boolean(value, key)
        case "ignore_above":
            return values.integer(value, key)
        case "format":
            return date_format(values.text(value, key)).source
        case "meta":
            return {name: values.text(it, name) for name, it in values.members(value, key).items()}
        case _:
            return value


def _core_type(kind: str) -> str:
    return "long" if kind in _BITS else kind


def _for_core(path: str, mapping: Json) -> Json:
    kind = mapping["type"]
    field = {key: mapping[key] for key in _PARAMETERS[kind] if key in mapping}
    if "format" in field:
        field["formats"] = date_format(field.pop("format")).for_core()
    if kind in _BITS:
        field |= {"min": -(1 << _BITS[kind] - 1), "max": (1 << _BITS[kind] - 1) - 1}
    return {"path": path, "type": _core_type(kind), **field}


def shown(node: Json) -> Json:
    """Return a mapping as the API shows it, where an object without fields names its type."""
    if "properties" not in node:
        return node
    children = {
        name: shown(it) if "type" in it or "properties" in it else {"type": "object", **it}
        for name, it in node["properties"].items()
    }
    return node | {"properties": children}
