"""Aliases: their options, and the actions that change them. Pure.

An index's definition lists its own aliases. So an alias ends with its last index, and one schema
change moves it from one index to another.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Self

from phantomdb.server.search import values
from phantomdb.server.search.errors import (
    MappingMismatch,
    SearchError,
    illegal,
    invalid,
    no_index,
    unsupported,
)
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.expressions import IndicesOptions, Namespace
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.names import bad_name, check_name
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.values import Json

ACTIONS_MAX = 1_000
#: The aliases of one index, and the bytes of their JSON.
ALIASES_MAX = 1_000
ALIASES_BYTES_MAX = 256 << 10
_ROUTINGS = ("index_routing", "search_routing")
_FLAGS = ("is_write_index", "is_hidden")
OPTIONS = ("filter", "routing", *_ROUTINGS, *_FLAGS)
_TARGETS = ("index", "indices", "alias", "aliases")
_OF_ACTIONS = IndicesOptions(allows_none=False, takes_aliases=False)
_KEYS = {
    "add": (*_TARGETS, *OPTIONS),
    "remove": (*_TARGETS, "must_exist"),
    "remove_index": _TARGETS[:2],
}


def read_options(given: object) -> Json:
    """Return the options of an alias, as they are stored and shown."""
    body = {
        k: value
        for k, value in values.members(given, "alias", OPTIONS).items()
        if value is not None
    }
    options: Json = {name: values.boolean(body[name], name) for name in _FLAGS if name in body}
    for name in _ROUTINGS:
        if text := values.text(body.get(name, body.get("routing", "")), name):
            routing.read_list(text)
            options[name] = text
    if "," in options.get("index_routing", ""):
        raise illegal("an alias cannot have several index routing values associated with it")
    if body.get("filter"):
        with suppress(MappingMismatch):
            Compiler("", Definition.empty({}), int).compile(body["filter"])
        options["filter"] = body["filter"]
    return options


def read_aliases(given: object) -> dict[str, Json]:
    """Read the `aliases` of a new index or of a template."""
    named = values.members(given, "aliases")
    values.array(list(named), "aliases", ALIASES_MAX)
    return {name: read_options(options) for name, options in named.items()}


@dataclass(frozen=True, slots=True)
class AliasAction:
    """An `add`, `remove` or `remove_index`, for names and patterns."""

    kind: str
    indexes: Sequence[str]
    aliases: Sequence[str] = ()
    options: Json = field(default_factory=dict)
    must_exist: bool | None = None

    @classmethod
    def read(cls, given: object) -> Self:
        """Read an element of `actions`."""
        kind, body = values.only_member(given, "actions")
        body = values.members(body, kind, _KEYS[values.choice(kind, "actions", _KEYS)])
        indexes, aliases = _names(body, "index", "indices"), _names(body, "alias", "aliases")
        if not indexes or not (aliases or kind == "remove_index"):
            raise invalid(f"[{kind}] requires [{'alias' if indexes else 'index'}]")
        options = read_options({key: body[key] for key in OPTIONS if key in body})
        must_exist = body.get("must_exist")
        must_exist = None if must_exist is None else values.boolean(must_exist, "must_exist")
        has_pattern = any("*" in alias or alias.startswith(("_", "-")) for alias in aliases)
        if must_exist is not None and has_pattern:
            # OpenSearch would look for an alias whose name is the pattern.
            raise unsupported("[must_exist] with a pattern of aliases", "list their names instead")
        return cls(kind, indexes, aliases, options, must_exist)

    def aliases_in(self, definition: Definition) -> Sequence[str]:
        """Return the aliases to add to an index, or to remove from it."""
        if self.kind == "remove" and self.must_exist is None:
            return values.select(self.aliases, definition.aliases)
        if self.must_exist and not definition.aliases.keys() >= set(self.aliases):
            raise _missing(self.aliases)
        return self.aliases


def _names(body: Json, *keys: str) -> list[str]:
    listed = [values.one_or_many(body[key], key, ALIASES_MAX) for key in keys if key in body]
    return [values.text(name, keys[0]) for some in listed for name in some]


def apply(
    actions: Sequence[AliasAction], indexes: Mapping[str, Definition]
) -> dict[str, Definition | None]:
    """Return the new definition of each index that the actions change; `None` drops it.

    Names and patterns refer to the state before the request. So a `remove` spares an alias that an
    earlier action has added, unless its index had that alias before, or `must_exist` is false.
    """
    namespace = Namespace(indexes)
    targets = [
        (action, name)
        for action in actions
        for name in namespace.resolve(action.indexes, _OF_ACTIONS)
    ]
    dropped = {name for action, name in targets if action.kind == "remove_index"}
    steps = [
        (action, name, alias)
        for action, name in targets
        for alias in action.aliases_in(indexes[name])
    ]
    if not steps and not dropped:
        raise _missing([alias for action in actions for alias in action.aliases])

    touched = sorted({name for _, name, _ in steps})
    changed = {name: dict(indexes[name].aliases) for name in touched}
    for action, name, alias in steps:
        if name in dropped:
            raise no_index(name)
        if action.kind == "add":
            changed[name][alias] = action.options
        elif changed[name].pop(alias, None) is None and action.must_exist:
            raise _missing([alias])
    kept = {name: indexes[name].with_aliases(aliases) for name, aliases in changed.items()}
    check(
        {
            name: definition
            for name, definition in {**indexes, **kept}.items()
            if name not in dropped
        },
        indexes,
    )
    return {**kept, **dict.fromkeys(dropped)}


def _missing(names: Sequence[str]) -> SearchError:
    reason = f"aliases [{values.shown(', '.join(names))}] missing"
    return SearchError(404, "aliases_not_found_exception", reason)


def check(after: Mapping[str, Definition], before: Mapping[str, Definition]) -> None:
    """Raise a 400 unless the aliases that are new or changed in `after` are valid."""
    writers = Counter(
        alias
        for definition in after.values()
        for alias, own in definition.aliases.items()
        if own.get(_FLAGS[0])
    )
    visibilities = {
        alias: {bool(member.get("is_hidden")) for member in members.values()}
        for alias, members in Namespace(after).aliases.items()
    }
    for name, definition in after.items():
        old = before[name].aliases if name in before else {}
        new = {
            alias: options
            for alias, options in definition.aliases.items()
            if old.get(alias) != options
        }
        if new and (
            len(definition.aliases) > ALIASES_MAX
            or len(values.dumps(definition.aliases)) > ALIASES_BYTES_MAX
        ):
            raise illegal(
                f"an index has at most {ALIASES_MAX} aliases of {ALIASES_BYTES_MAX} bytes"
            )
        for alias, options in new.items():
            check_name("alias", alias)
            if alias in after:
                raise bad_name("alias", alias, "an index exists with the same name as the alias")
            if writers[alias] > 1:
                raise illegal(f"alias [{alias}] has more than one write index")
            if len(visibilities[alias]) > 1:
                raise illegal(f"alias [{alias}] must have the same [is_hidden] in all its indexes")
            if "filter" in options:
                Compiler(name, definition, int).compile(options["filter"])
