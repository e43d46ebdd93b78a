"""Templates, which give new indexes their settings, mappings and aliases. Pure.

Of the index templates whose patterns match a name, the one with the highest priority applies, on
top of its components. Only if there is none, all legacy templates that match apply by their order.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Self

from phantomdb.core.pacing import Slices
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, illegal, invalid, unsupported
from phantomdb.server.search.indexes.aliases import read_aliases
from phantomdb.server.search.indexes.mapping import DEPTH_MAX, Definition
from phantomdb.server.search.indexes.names import NAME_BYTES_MAX, check_name
from phantomdb.server.search.indexes.settings import DEFAULTS, read_settings
from phantomdb.server.search.values import Json

INDEX, COMPONENT, LEGACY = "index_template", "component_template", "template"
#: These are stored with the templates.
PIPELINE, POLICY, SETTINGS = "search_pipeline", "lifecycle_policy", "cluster_settings"
PARTS = ("settings", "mappings", "aliases")
#: The patterns of a template, and its components.
NAMES_MAX = 100
_KEYS = {
    INDEX: ("index_patterns", "template", "composed_of", "priority", "version", "_meta"),
    COMPONENT: ("template", "version", "_meta"),
    LEGACY: ("index_patterns", "order", "version", *PARTS),
}


def read_parts(given: object) -> Json:
    """Read `settings`, `mappings` and `aliases`. The mappings are validated when they are used."""
    body = values.members(given, "template", PARTS)
    readers: tuple[Callable[[Any], object], ...]
    readers = read_settings, lambda body: values.members(body, "mappings"), read_aliases
    pairs = zip(PARTS, readers, strict=True)
    return {key: read(body[key]) for key, read in pairs if body.get(key) is not None}


def read_template(kind: str, given: Json) -> Json:
    """Return a template as it is stored. Each kind keeps its parts under `template`."""
    if "data_stream" in given:
        raise unsupported("[data_stream]")
    body = {
        k: value
        for k, value in values.members(given, kind, _KEYS[kind]).items()
        if value is not None
    }
    if kind == LEGACY:
        body = {"order": 0, "template": {k: body.pop(k) for k in PARTS if k in body}} | body
    if "template" in body or kind == COMPONENT:
        body["template"] = read_parts(values.required(body, "template", kind))
    for key in body.keys() & ("order", "priority", "version"):
        least = 0 if key == "priority" else values.LONG_MIN
        body[key] = values.integer(body[key], key, least, values.LONG_MAX)
    values.members(body.get("_meta", {}), "_meta")
    for key in {"index_patterns", "composed_of"}.intersection(_KEYS[kind]):
        listed = values.one_or_many(body.get(key, []), key, NAMES_MAX)
        body[key] = [values.text(item, key) for item in listed]
        if any(len(name) > NAME_BYTES_MAX for name in body[key]):
            raise illegal(f"an element of [{key}] has at most {NAME_BYTES_MAX} characters")
    if kind != COMPONENT and not body["index_patterns"]:
        raise invalid("index patterns are missing")
    return body


@dataclass(frozen=True, slots=True)
class Templates:
    """All templates, by kind and name."""

    by_kind: dict[str, dict[str, Json]] = field(
        default_factory=lambda: {kind: {} for kind in (*_KEYS, PIPELINE, POLICY, SETTINGS)}
    )

    def define(self, index: str, own: Json) -> Definition:
        """Return the definition of a new index, whose request has the parts `own`."""
        if chosen := self._chosen(index):
            templates = [chosen]
        else:
            templates = sorted(
                self._matching(LEGACY, index), key=lambda template: template["order"]
            )
        layers = [layer for template in templates for layer in self._layers(template)]
        definition = _define(index, [*layers, own])
        definition.analysis.check_new(
            self.definition_of(template).analysis for template in templates
        )
        return definition

    def definition_of(self, template: Json) -> Definition:
        """Return the definition that one template and its components give. Raises a 400."""
        return _define("index", self._layers(template))

    async def overlapping(self, index: str) -> list[tuple[str, list[str]]]:
        """Return the names and patterns of the templates that overlap a new index's template."""
        chosen = self._chosen(index)
        named = (pair for kind in (LEGACY, INDEX) for pair in sorted(self.by_kind[kind].items()))
        # Two templates may have 10,000 pairs of patterns, so other tasks run after each.
        return [
            (name, other["index_patterns"])
            async for [(name, other)] in Slices(named, 1)
            if chosen and other is not chosen and _share_a_name(chosen, other)
        ]

    def _matching(self, kind: str, index: str) -> list[Json]:
        return [
            template
            for _, template in sorted(self.by_kind[kind].items())
            if any(values.is_match(pattern, index) for pattern in template["index_patterns"])
        ]

    def _chosen(self, index: str) -> Json | None:
        return max(
            self._matching(INDEX, index),
            key=lambda template: template.get("priority", 0),
            default=None,
        )

    def _layers(self, template: Json) -> list[Json]:
        components = (self.by_kind[COMPONENT][name] for name in template.get("composed_of", ()))
        return [layer.get("template", {}) for layer in (*components, template)]

    def with_template(self, kind: str, name: str, template: Json) -> Self:
        """Return them with one added or replaced. Raises a 400 if no index could be made so."""
        check_name("template", name)
        changed = type(self)(self.by_kind | {kind: self.by_kind[kind] | {name: template}})
        if missing := [
            name for name in template.get("composed_of", ()) if name not in self.by_kind[COMPONENT]
        ]:
            reason = f"index template [{name}] names the missing component templates {missing}"
            raise SearchError(400, "invalid_index_template_exception", reason)
        if kind == INDEX:
            self._check_priority(name, template)
        users = (
            [self.by_kind[INDEX][user] for user in self._users(name)] if kind == COMPONENT else []
        )
        replaced = [self.by_kind[kind][name]] if name in self.by_kind[kind] else []
        for checked, stored in [(template, replaced), *((user, [user]) for user in users)]:
            definition = changed.definition_of(checked)
            definition.analysis.check_new(self.definition_of(old).analysis for old in stored)
            for alias in definition.aliases:
                check_name("alias", alias)
        return changed

    def with_entry(self, kind: str, name: str, body: Json) -> Self:
        """Return them with a pipeline, a policy or the settings added or replaced."""
        if len(name.encode()) > NAME_BYTES_MAX or name.startswith("_") or {*name} & {*"*,\0"}:
            raise illegal(f"invalid name of a {kind.replace('_', ' ')} [{values.shown(name)}]")
        return type(self)(self.by_kind | {kind: self.by_kind[kind] | {name: body}})

    def _check_priority(self, name: str, template: Json) -> None:
        priority = template.get("priority", 0)
        for other, rival in self.by_kind[INDEX].items():
            is_rival = other != name and rival.get("priority", 0) == priority
            if is_rival and _share_a_name(template, rival):
                raise illegal(
                    f"index template [{name}] has patterns that match those of [{other}], "
                    f"which has the same priority [{priority}]; use a different priority"
                )

    def _users(self, component: str) -> list[str]:
        return [
            name
            for name, template in self.by_kind[INDEX].items()
            if component in template["composed_of"]
        ]

    def without(self, kind: str, patterns: list[str]) -> Self:
        """Return a copy without the named templates. Raises a 404, or a 400 if one is in use."""
        names = values.select(patterns, self.by_kind[kind])
        if not names and patterns != ["*"]:
            reason = f"{kind} [{values.shown(','.join(patterns))}] missing"
            error = "index_template_missing" if kind in (INDEX, LEGACY) else "resource_not_found"
            raise SearchError(404, f"{error}_exception", reason)
        for name in names if kind == COMPONENT else ():
            if users := self._users(name):
                raise illegal(f"component template [{name}] is still used by {users}")
        kept = {
            name: template for name, template in self.by_kind[kind].items() if name not in names
        }
        return type(self)(self.by_kind | {kind: kept})


def _share_a_name(one: Json, other: Json) -> bool:
    return any(
        _overlap(left, right) for left in one["index_patterns"] for right in other["index_patterns"]
    )


def _overlap(left: str, right: str) -> bool:
    """Whether some name matches both patterns."""
    if "*" not in left or "*" not in right:
        return values.is_match(left, right) if "*" in left else values.is_match(right, left)
    # The stars of either absorb the middle parts of the other.
    ours, theirs = left.split("*"), right.split("*")
    heads, tails = sorted((ours[0], theirs[0]), key=len), sorted((ours[-1], theirs[-1]), key=len)
    return heads[1].startswith(heads[0]) and tails[1].endswith(tails[0])


def _define(index: str, layers: Iterable[Json]) -> Definition:
    settings, mappings, aliases = dict(DEFAULTS), Json(), Json()
    for layer in layers:
        settings |= layer.get("settings", {})
        mappings = _overlay(mappings, layer.get("mappings", {}), 0)
        aliases |= {
            k.replace("{index}", index): options for k, options in layer.get("aliases", {}).items()
        }
    return (
        Definition.empty({}).with_settings(settings).with_mappings(mappings).with_aliases(aliases)
    )


def _overlay(under: Any, over: Any, depth: int) -> Any:
    """Merge two mappings: objects are joined, and a field replaces another of its name."""
    are_objects = all(
        isinstance(mapping, dict) and mapping.get("type") in (None, "object", "nested")
        for mapping in (under, over)
    )
    if not are_objects or depth > DEPTH_MAX:
        return over
    merged = under | over
    if "properties" in under and "properties" in over:
        old, new = (
            values.members(mapping["properties"], "properties") for mapping in (under, over)
        )
        merged["properties"] = old | {
            k: _overlay(old.get(k), value, depth + 1) for k, value in new.items()
        }
    if (key := "dynamic_templates") in under and key in over:
        listed = [rule for own in (under, over) for rule in values.array(own[key], key, NAMES_MAX)]
        merged[key] = [
            {k: body} for k, body in dict(values.only_member(rule, key) for rule in listed).items()
        ]
    return merged
