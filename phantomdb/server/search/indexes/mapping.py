"""An index's mapping and settings, as the table option `phantom.search_mapping` stores them. Pure.

    mappings, settings          what the API shows
    settings.aliases            the aliases
    format                      2, as the first member; older mappings may lack it
    fields, objects, ignored,   what the core reads (`rust_core/search/index/src/search/mapping`)
    nested, analyzers
    names                       the name of each of `fields`, such as `title.keyword`; those of
                                `routing` are in no other part

Requests name a field by its position, so fields are only appended and never change. The same
holds for the paths in `nested`.
"""

import copy
import hashlib
import ipaddress
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, tzinfo
from functools import cached_property
from typing import Any

from phantomdb.server.search import geo, values
from phantomdb.server.search.analysis.analyzers import Analyzer, analysis_of
from phantomdb.server.search.dates import DEFAULT_FORMAT, NS_PER_MS, DateFormat, date_format
from phantomdb.server.search.errors import SearchError, bad_mapping, illegal, misfit, unsupported
from phantomdb.server.search.indexes import dynamic, field_types, routing
from phantomdb.server.search.indexes.field_types import (
    PARAMETERS,
    UNINDEXED,
    awaits_dimensions,
    core_type,
    read_parameter,
)
from phantomdb.server.search.indexes.settings import CREATED, ORIGINATED, ROLLED_OVER
from phantomdb.server.search.values import Json, Scalar

FIELDS_MAX = 1_000
DEPTH_MAX = 20
NAME_LENGTH_MAX = 1_000
NESTED_MAX = 50

_COMMON = ("type", "meta")
_OF_OBJECTS = ("type", "properties", "dynamic", "enabled")
_OF_ROOT = (
    *("properties", "dynamic", "date_detection", "numeric_detection", "dynamic_templates"),
    *("_meta", "_source", "_routing"),
)
_METADATA = ("_id", "_index", "_source", "_version", "_seq_no", "_routing", "_score", "_doc")
_OF_ROUTING = (routing.FIELD, routing.ID_FIELD)
_KEYWORD: Json = {"type": "keyword"}


@dataclass(frozen=True, slots=True)
class Field:
    """A mapped field. `type` is the core's, where integers are `long`, and `ip` is `keyword`."""

    name: str
    position: int
    type: str
    format: DateFormat = DEFAULT_FORMAT
    #: Where documents have its values.
    path: str = ""
    mapping: Json = field(default_factory=dict, compare=False)
    normalizer: Analyzer | None = None
    #: `path`, and the paths of the fields that are copied to it.
    sources: tuple[str, ...] = ()

    @property
    def is_address(self) -> bool:
        """Whether it is of type `ip`. The core has the 32 hex digits of each IPv6 form."""
        return self.mapping.get("type") == "ip"

    @property
    def has_nanos(self) -> bool:
        """Whether queries and sorts of its dates use nanoseconds. Aggregations never do."""
        return self.mapping.get("type") == "date_nanos"

    @property
    def has_terms(self) -> bool:
        """Whether queries of text apply to it."""
        return self.is_string and not self.is_address

    @property
    def has_scores(self) -> bool:
        """Whether its terms are scored by BM25, rather than with 1."""
        return self.mapping.get("type") not in field_types.UNSCORED

    @property
    def has_column(self) -> bool:
        """Whether it can be sorted and aggregated."""
        return self.type not in ("text", "geo_point", "vector", "binary")

    @property
    def is_searchable(self) -> bool:
        """Whether its mapping allows queries. Without an index, they use its doc values."""
        has_doc_values = self.type != "text" and self.mapping.get("doc_values", True)
        return bool(self.mapping.get("index", True) or has_doc_values)

    @property
    def reports_malformed(self) -> bool:
        """Whether `_ignored` may list it. OpenSearch lists no `scaled_float`."""
        return bool(self.mapping.get("ignore_malformed")) and self.mapping["type"] != "scaled_float"

    def rounded(self, value: Any) -> Any:
        """Return a converted value as a `scaled_float` or `half_float` stores it. Others stay."""
        if self.mapping.get("type") == "half_float":
            return values.half_precision(value)
        factor = self.mapping.get("scaling_factor")
        return (
            (value * factor + 0.5) // 1 / factor
            if factor and abs(value * factor) < 1 << 63
            else value
        )

    def show(self, value: Any) -> Any:
        """Return a value of the core as replies have it, if that is an address."""
        if not self.is_address:
            return value
        address = ipaddress.IPv6Address(int(value, 16))
        return str(address.ipv4_mapped or address)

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
        if self.is_address:
            return address_span(values.text(given, self.name), takes_network=False)[0]
        if self.is_string:
            text = values.text(given, self.name)
            return self.normalizer.normalize(text) if self.normalizer else text
        if not self.has_column:
            raise misfit(
                f"the {self.mapping['type']} field [{self.name}] cannot be compared with a value"
            )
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

    def operand(
        self,
        value: object,
        now_ms: Callable[[], int],
        zone: tzinfo = UTC,
        format_: DateFormat | None = None,
        *,
        rounds_up: bool = False,
    ) -> str | int | float:
        """Like `convert`, but in the unit that the core stores."""
        found = self.convert(value, now_ms, zone, format_, rounds_up=rounds_up)
        if not self.has_nanos:
            return found
        given = values.scalar(value, self.name)
        return int(found) * NS_PER_MS + (format_ or self.format).finer_ns(
            given, rounds_up=rounds_up
        )

    def show_date(self, stored: int, format_: DateFormat) -> str:
        """Format a date that is in the unit that the core stores."""
        ms, finer_ns = divmod(stored, NS_PER_MS if self.has_nanos else 1)
        return format_.show(ms, finer_ns=finer_ns)


def address_span(text: str, *, takes_network: bool) -> tuple[str, str]:
    """Return the first and last of the addresses that a text names, in the core's terms."""
    try:
        network = ipaddress.ip_network(
            text if takes_network else ipaddress.ip_address(text), strict=False
        )
    except ValueError:
        raise misfit(f"[{values.shown(text)}] is not an IP address") from None
    base = 0xFFFF << 32 if isinstance(network, ipaddress.IPv4Network) else 0
    return f"{base + int(network[0]):032x}", f"{base + int(network[-1]):032x}"


def is_object(mapping: Json) -> bool:
    """Whether a property of a stored mapping has properties, rather than values."""
    return mapping.get("type") in (None, "nested")


class Definition:
    """A parsed option. It is immutable: changes return a new one."""

    def __init__(self, stored: Json) -> None:
        """Raises `SearchError`, `LookupError` or `TypeError` if the option was edited wrongly."""
        self._stored = stored
        self.mappings: Json = values.members(stored["mappings"], "mappings")
        self.settings: Json = dict(values.members(stored["settings"], "settings"))
        #: The options of each alias.
        self.aliases: dict[str, Json] = {
            name: values.members(options, name)
            for name, options in self.settings.pop("aliases", {}).items()
        }
        #: The path in documents and the mapping of every field and object, by name.
        self.properties = {name: (path, mapping) for name, path, mapping in _walk(self.mappings)}
        self.analysis = analysis_of(self.settings)
        #: The analyzers that the core compiles once with the mapping, and knows by their names.
        self.stored_analyzers: Json = stored.get("analyzers", {})
        #: The number of each nested object's level, from 1.
        self.levels = {path: at for at, path in enumerate(stored.get("nested", ()), 1)}
        copies: dict[str, list[str]] = {}
        for path, node in self.properties.values():
            for target in node.get("copy_to", ()):
                copies.setdefault(target, []).append(path)
        #: By name, in the order of their positions. An alias gives a field a further name.
        self.fields: dict[str, Field] = {}
        #: The fields of `routing`, once a document has had one. Patterns do not select them.
        self.routing_fields: dict[str, Field] = {}
        for at, (name, node) in enumerate(zip(stored["names"], stored["fields"], strict=True)):
            if name in _OF_ROUTING:
                self.routing_fields[name] = Field(name, at, node["type"], mapping=_KEYWORD)
                continue
            path, own = self.properties[name]
            format_ = date_format(own.get("format", DEFAULT_FORMAT.source))
            normalizer = (
                self.analysis.normalizer(own["normalizer"]) if "normalizer" in own else None
            )
            sources = path, *copies.get(path, ())
            self.fields[name] = Field(
                name, at, node["type"], format_, path, own, normalizer, sources
            )
        indexed = dict(self.fields)
        for name, (_, node) in self.properties.items():
            if node.get("type") == "alias":
                if node["path"] not in indexed:
                    raise bad_mapping(
                        f"the [path] of the alias [{name}] must name an indexed field"
                    )
                self.fields[name] = indexed[node["path"]]

    @classmethod
    def empty(cls, settings: Json) -> Definition:
        """Return the definition of a new index without fields."""
        return cls({"mappings": {}, "settings": settings, "fields": [], "names": []})

    @cached_property
    def text(self) -> str:
        """The option's value."""
        return values.dumps(self._stored).decode()

    @cached_property
    def shape(self) -> bytes:
        """A digest of all but its aliases and dates. Queries compile alike for equal shapes."""
        settings = self.settings | dict.fromkeys((CREATED, ORIGINATED, ROLLED_OVER))
        stored = self._stored | {"settings": sorted(settings.items())}
        return hashlib.sha256(values.dumps(stored)).digest()

    @cached_property
    def binary_fields(self) -> dict[str, Field]:
        """The fields of type `binary`. The core lacks them, so they are not among `fields`."""
        return {
            name: Field(name, -1, "binary", path=path, mapping=mapping, sources=(path,))
            for name, (path, mapping) in self.properties.items()
            if mapping.get("type") == "binary"
        }

    @cached_property
    def lenient_fields(self) -> dict[str, list[tuple[Field, bytes]]]:
        """The fields that `_ignored` may list, with the core's JSON of each, by their sources."""
        found: dict[str, list[tuple[Field, bytes]]] = {}
        for name, mapped in self.fields.items():
            if name == mapped.name and mapped.reports_malformed:
                stored = values.dumps(self._stored["fields"][mapped.position] | {"path": ""})
                for path in mapped.sources:
                    found.setdefault(path, []).append((mapped, stored))
        return found

    @property
    def text_for_checks(self) -> str:
        """The same, but a client's document cannot reach the fields of `routing`."""
        if not self.routing_fields:
            return self.text
        fields = list(self._stored["fields"])
        for routing_field in self.routing_fields.values():
            fields[routing_field.position] = fields[routing_field.position] | {"path": " "}
        return values.dumps(self._stored | {"fields": fields}).decode()

    def with_routing(self) -> Definition:
        """Return a copy with the fields of `routing`."""
        return self._with(self.mappings, _OF_ROUTING)

    def with_settings(self, settings: Json) -> Definition:
        """Return a copy with some settings replaced, or removed if they are `None`."""
        merged = self._stored["settings"] | settings
        kept = {name: value for name, value in merged.items() if value is not None}
        return Definition(self._stored | {"settings": kept})

    def with_aliases(self, aliases: Mapping[str, Json]) -> Definition:
        """Return a copy with other aliases."""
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

    def with_mappings(self, given: object) -> Definition:
        """Return a copy with a request's fields added. Raises a 400 for a change of a field."""
        mappings = copy.deepcopy(self.mappings)
        try:
            root = values.members(given, "mappings", _OF_ROOT)
            _merge_root(mappings, root)
            _merge_object(mappings, root, ())
        except SearchError as error:
            is_malformed = error.kind == "parsing_exception"
            raise bad_mapping(error.reason) if is_malformed else error from None
        return self._with(mappings)

    def _with(self, mappings: Json, keywords: Sequence[str] = ()) -> Definition:
        found = list(_walk(mappings))
        most = min(int(self.settings.get("mapping.total_fields.limit", FIELDS_MAX)), FIELDS_MAX)
        if len(found) > most:
            raise illegal(f"Limit of total fields [{most}] has been exceeded")
        fields = dict(zip(self._stored["names"], self._stored["fields"], strict=True))
        for name, path, mapping in found:
            if awaits_dimensions(mapping):
                field_types.for_core(
                    path, mapping | {"dims": 1}, self.analysis
                )  # Validates the rest.
            elif mapping.get("type") in PARAMETERS:
                fields[name] = field_types.for_core(path, mapping, self.analysis)
        fields |= {
            keyword: field_types.for_core(keyword, _KEYWORD, self.analysis) for keyword in keywords
        }
        if len(fields) > FIELDS_MAX:
            raise illegal(
                f"Limit of total fields [{FIELDS_MAX}] has been exceeded; [routing] takes two"
            )
        objects = [
            (name, mapping.get("enabled", True)) for name, _, mapping in found if is_object(mapping)
        ]
        objects += [(name, False) for name, _, mapping in found if mapping.get("type") == "binary"]
        nested = [*self.levels]
        nested += [
            n for n, _, mapping in found if mapping.get("type") == "nested" and n not in self.levels
        ]
        self._check_limits([name for name, _, mapping in found if is_object(mapping)], nested)
        _check_places({name: mapping for name, _, mapping in found}, nested)
        keys = "analyzer", "search_analyzer"
        analyzers = self.analysis.specs(
            {field[k] for field in fields.values() for k in keys if k in field}
        )
        return Definition(
            {
                "format": 2,
                "nested": nested,
                "analyzers": analyzers,
                "fields": list(fields.values()),
                "objects": [name for name, is_enabled in objects if is_enabled],
                "ignored": [name for name, is_enabled in objects if not is_enabled],
                "names": list(fields),
                "mappings": mappings,
                "settings": self._stored["settings"],
            }
        )

    def _check_limits(self, objects: list[str], nested: list[str]) -> None:
        """Check the limits that settings may lower."""
        most = min(int(self.settings.get("mapping.nested_fields.limit", NESTED_MAX)), NESTED_MAX)
        if len(nested) > most:
            raise illegal(f"Limit of nested fields [{most}] has been exceeded")
        depth = self.settings.get("mapping.depth.limit")
        if depth and any(name.count(".") + 2 > int(depth) for name in objects):
            raise illegal(f"Limit of mapping depth [{depth}] has been exceeded")

    def is_wanted(self, path: str) -> bool:
        """Whether an unmapped path gets a field. Raises a 400 if the mapping forbids the path."""
        if self.routing_fields and path.partition(".")[0] == routing.FIELD:
            raise bad_mapping(f"Field [{routing.FIELD}] is a metadata field and cannot be added")
        node, mode, parent = self.mappings, self.mappings.get("dynamic", "true"), "_doc"
        for part in path.split("."):
            if not is_object(node):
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
        return awaits_dimensions(node)

    @cached_property
    def unsized_vectors(self) -> frozenset[str]:
        """The vector fields that have no `dims` yet."""
        return frozenset(
            name for name, (_, mapping) in self.properties.items() if awaits_dimensions(mapping)
        )

    def with_dimensions(self, lengths: Mapping[str, int]) -> Definition:
        """Return a copy in which vector fields without `dims` have the given ones."""
        sized = {
            name: self.properties[name][1] | {"dims": length}
            for name, length in lengths.items()
            if name in self.unsized_vectors
        }
        return self.with_mappings({"properties": sized}) if sized else self

    def with_values(self, unmapped: Mapping[str, Scalar]) -> Definition:
        """Return a copy with a field for each wanted path."""
        extended = self
        for path in unmapped if self.mappings.get("dynamic_templates") else ():
            extended = extended._with_parents(path)
        guessed = {
            path: dynamic.mapping_of_value(self.mappings, path, value)
            for path, value in unmapped.items()
            if extended.is_wanted(path) and path not in self.unsized_vectors
        }
        return extended.with_mappings({"properties": guessed}) if guessed else extended

    def _with_parents(self, path: str) -> Definition:
        """Add the objects above a path for which there is a dynamic template."""
        extended, parts = self, path.split(".")[:DEPTH_MAX]
        for parent in (".".join(parts[:count]) for count in range(1, len(parts))):
            if extended.is_wanted(parent) and (
                found := dynamic.mapping_of_object(self.mappings, parent)
            ):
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
        for name, rule in (pair for named in into["dynamic_templates"] for pair in named.items()):
            if rule["mapping"].get("type", "{dynamic_type}") != "{dynamic_type}":
                _merge_property({}, rule["mapping"], (name,))
    source = values.members(given.get("_source", {}), "_source", ("enabled",))
    if not values.boolean(source.get("enabled", True), "enabled"):
        raise unsupported("disabling [_source]", "the index is derived from it")
    if "_routing" in given:
        own = values.members(given["_routing"], "_routing", ("required",))
        is_required = values.flag(own, "required")
        if "_routing" in into and not is_required:
            raise illegal("Mapper for [_routing] conflicts: cannot update parameter [required]")
        into |= {"_routing": {"required": True}} if is_required else {}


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
    # A later mapping may add properties to a nested object without repeating its type.
    kind = values.text(
        given.get("type", "nested" if old and old.get("type") == "nested" else "object"), "type"
    )
    if old is not None and (was := old.get("type", "object")) != kind:
        raise illegal(f"mapper [{name}] cannot be changed from type [{was}] to [{kind}]")
    if kind not in ("object", "nested"):
        siblings[path[-1]] = _merged_field(old, given, name)
        return
    values.members(given, name, _OF_OBJECTS)
    is_enabled = values.boolean(given.get("enabled", (old or {}).get("enabled", True)), "enabled")
    if old is not None and old.get("enabled", True) != is_enabled:
        raise illegal(f"the [enabled] parameter of [{name}] cannot be changed")
    node = siblings.setdefault(path[-1], {} if is_enabled else {"enabled": False})
    if kind == "nested":
        node["type"] = kind
    _merge_object(node, given, path)


def _check_null_value(name: str, mapping: Json) -> None:
    if mapping["type"] == "geo_point":
        geo.point(mapping["null_value"], "null_value")
        return
    format_ = date_format(mapping.get("format", DEFAULT_FORMAT.source))
    Field(name, 0, core_type(mapping["type"]), format_, mapping=mapping).convert(
        mapping["null_value"], int
    )


def _check_places(found: Mapping[str, Json], nested: list[str]) -> None:
    """Check what depends on the nested objects above a field."""
    for name, child in found.items():
        above = {path for path in nested if name.startswith(f"{path}.")}
        if above and core_type(child.get("type", "")) == "vector":
            raise unsupported(f"the vector field [{name}] within a nested object")
        for target in child.get("copy_to", ()):
            is_inside = any(target.startswith(f"{path}.") for path in nested if path not in above)
            is_field = target not in found or found[target].get("type") in PARAMETERS
            if is_inside or not is_field or not all(target.split(".")):
                raise illegal(f"[{name}] cannot be copied to [{target}]")


def _merged_field(old: Json | None, given: Json, name: str) -> Json:
    kind = values.text(given.get("type"), f"{name}.type")
    if kind in UNINDEXED:
        values.members(given, name, (*_COMMON, *UNINDEXED[kind]))
        if kind == "alias":
            values.text(given.get("path"), f"{name}.path")
        return {key: read_parameter(key, value) for key, value in given.items()}
    if kind not in PARAMETERS:
        raise bad_mapping(f"unknown or unsupported type [{values.shown(kind)}] of field [{name}]")
    inert = field_types.INERT.get(kind, {})
    values.members(given, name, (*_COMMON, *field_types.OF_INDEXED, *PARAMETERS[kind], *inert))
    for key in given.keys() & inert:
        values.choice(given[key], key, inert[key])
    new = {key: read_parameter(key, value) for key, value in given.items() if key != "fields"}
    if new.get("fielddata") and kind != "text":
        raise illegal(f"[fielddata] needs a text field, but [{name}] is [{kind}]")
    if new.get("null_value") is not None:
        _check_null_value(name, new)
    if old and kind == "dense_vector" and (dims := old.get("dims", new.get("dims"))):
        # A mapping without `dims` agrees with any.
        old = {"dims": dims} | old
        new.setdefault("dims", dims)
    for key in ("type", *PARAMETERS[kind]) if old else ():
        if old and key != "search_analyzer" and old.get(key) != new.get(key):
            raise illegal(f"Mapper for [{name}] conflicts: cannot update parameter [{key}]")
    others = dict((old or {}).get("fields", {}))
    for suffix, other in values.members(given.get("fields", {}), "fields").items():
        is_plain = not values.members(other, suffix).keys() & ("fields", "copy_to")
        if (
            "." in suffix
            or not suffix.strip()
            or not is_plain
            or other.get("type") in [*UNINDEXED, "dense_vector", "knn_vector"]
            or core_type(kind) == "vector"
        ):
            raise bad_mapping(f"invalid multi-field [{values.shown(suffix)}] of [{name}]")
        others[suffix] = _merged_field(others.get(suffix), other, f"{name}.{suffix}")
    return new | ({"fields": others} if others else {})


def public_mapping(node: Json) -> Json:
    """Return a mapping as the API shows it, where an object without fields names its type."""
    if "properties" not in node:
        return node
    children = {
        name: public_mapping(child)
        if "type" in child or "properties" in child
        else {"type": "object", **child}
        for name, child in node["properties"].items()
    }
    return node | {"properties": children}
