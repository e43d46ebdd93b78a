"""Resolves a list of names, patterns and exclusions, such as `logs-*,-logs-old`. Pure.

As in OpenSearch, the list is read twice. To choose the indexes, a pattern that matches an alias
stands for that alias's indexes. To choose the filters, it stands for the alias itself.

The two readings can disagree. OpenSearch then ignores an exclusion or a filter, and a delete by
query removes documents that the list has left out. Such a list is refused here.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, no_index, unsupported
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.names import bad_name
from phantomdb.server.search.values import Json

_EVERYTHING = (["_all"], ["*"])


@dataclass(frozen=True, slots=True)
class IndicesOptions:
    """How a request reads its list."""

    #: The parameters `ignore_unavailable`, `allow_no_indices` and `expand_wildcards`.
    skips_missing: bool = False
    allows_none: bool = True
    states: Collection[str] = ("open",)
    takes_aliases: bool = True
    #: Whether the request reads documents, so that the filters of aliases apply.
    is_search: bool = False


_LENIENT = IndicesOptions(skips_missing=True)


class Namespace:
    """The names of some indexes, and of their aliases."""

    def __init__(self, indexes: Mapping[str, Definition]) -> None:
        self._indexes = indexes
        #: The options of each alias in each of its indexes.
        self.aliases: dict[str, dict[str, Json]] = {}
        for name, definition in indexes.items():
            for alias, options in definition.aliases.items():
                self.aliases.setdefault(alias, {})[name] = options

    def members(self, name: str) -> dict[str, Json]:
        """Return the indexes that a name stands for, each with the options of that alias."""
        return {name: {}} if name in self._indexes else self.aliases.get(name, {})

    def resolve(
        self, items: Sequence[str], options: IndicesOptions = _LENIENT
    ) -> dict[str, list[Json]]:
        """Return the chosen indexes, sorted, each with the options of the aliases that name it.

        An index's own name counts as an alias without options. Raises a 400 or a 404.
        """
        if all(item in self._indexes for item in items):
            return {name: [{}] for name in sorted(items)}
        chosen = self._by_index(self._read(items, options, keeps_aliases=False))
        if not chosen and not options.allows_none:
            raise no_index(",".join(items))

        lenient = replace(_LENIENT, takes_aliases=options.takes_aliases)
        named = self._by_index(self._read(items, lenient, keeps_aliases=True))
        meant = self._read_literally(items, options)
        for index in sorted(chosen):
            if index not in meant:
                raise unsupported(
                    f"an exclusion in [{values.shown(','.join(items))}]",
                    f"OpenSearch would still select [{index}]; list the wanted names instead",
                )
            if (
                options.is_search
                and index not in named
                and all("filter" in options for options in meant[index])
            ):
                raise unsupported(
                    f"a pattern that selects [{index}] by a hidden alias with a filter",
                    "name the alias instead",
                )
        return {index: named.get(index, [{}]) for index in sorted(chosen)}

    def _by_index(self, names: Collection[str]) -> dict[str, list[Json]]:
        found: dict[str, list[Json]] = {}
        for name in sorted(names):
            for index, options in self.members(name).items():
                found.setdefault(index, []).append(options)
        return found

    def _read(
        self, items: Sequence[str], options: IndicesOptions, *, keeps_aliases: bool
    ) -> set[str]:
        """Return the names that a list leaves. A minus excludes only after the first pattern."""
        expands = "open" in options.states or "closed" in options.states
        if list(items) in _EVERYTHING:
            return self._expand("*", replace(options, takes_aliases=False))
        found, follows_pattern = set[str](), False
        for item in items:
            is_exclusion = follows_pattern and item.startswith("-")
            name = item[1:] if is_exclusion else item
            _check_item(item)
            if "*" in name and expands:
                names, follows_pattern = self._expand(name, options), True
                if not options.allows_none and not self._matches(name, options):
                    raise no_index(name)
                names = names if keeps_aliases else set(self._by_index(names))
            else:
                is_optional = not expands and len(items) == 1
                names = self._look_up(name, options, is_optional=is_optional)
            found = found - names if is_exclusion else found | names
        return found

    def _read_literally(
        self, items: Sequence[str], options: IndicesOptions
    ) -> dict[str, list[Json]]:
        """Like `resolve`, if each exclusion removed every index and alias that it names."""
        paths: dict[tuple[str, str], Json] = {}
        for item in items:
            name = "*" if item == "_all" else item.removeprefix("-")
            names = self._expand(name, options) if "*" in name else {name}
            if item.startswith("-"):
                paths = {path: options for path, options in paths.items() if names.isdisjoint(path)}
            else:
                paths |= {
                    (index, by): options
                    for by in names
                    for index, options in self.members(by).items()
                }
        found: dict[str, list[Json]] = {}
        for (index, _), alias in paths.items():
            found.setdefault(index, []).append(alias)
        return found

    def _look_up(self, name: str, options: IndicesOptions, *, is_optional: bool) -> set[str]:
        if name in self._indexes or (options.takes_aliases and name in self.aliases):
            return {name}
        if options.skips_missing or is_optional:
            return set()
        if name in self.aliases:
            raise illegal(f"[{name}] is an alias; name its indexes instead")
        raise no_index(name)

    def _matches(self, pattern: str, options: IndicesOptions) -> list[str]:
        names = (*self._indexes, *self.aliases) if options.takes_aliases else self._indexes
        return [name for name in names if values.is_match(pattern, name)]

    def _expand(self, pattern: str, options: IndicesOptions) -> set[str]:
        if "open" not in options.states:
            return set()  # No index is ever closed.
        takes_hidden = "hidden" in options.states or pattern.startswith(".")
        return {
            name
            for name in self._matches(pattern, options)
            if takes_hidden or not self._is_hidden(name)
        }

    def _is_hidden(self, name: str) -> bool:
        if name in self._indexes:
            return self._indexes[name].is_set("hidden")
        return any(options.get("is_hidden") for options in self.aliases[name].values())


def _check_item(item: str) -> None:
    if item.startswith("_"):
        raise bad_name("index", item, "must not start with '_'")
    if item.removeprefix("-").startswith("<"):
        raise unsupported(f"date math in the name [{values.shown(item)}]")
