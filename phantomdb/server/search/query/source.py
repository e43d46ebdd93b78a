"""Selects the parts of `_source`, or of a whole reply, by the patterns of a request."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import Self

from phantomdb.core.pacing import Pacer
from phantomdb.server.search import values

PATTERNS_MAX = 256
PARAMETERS = ("_source", "_source_includes", "_source_excludes")
#: Longer than any document. More text, such as a scroll's page, is parsed a level at a time.
_PARSED_BYTES_MAX = 4 << 20
_NOTHING = object()
_SCALARS = (str, int, float, type(None))
_PATHS_MAX = 256
_DOT = re.compile(r"(?<!\\)\.")
_STARS = re.compile(r"\*+")


@dataclass(frozen=True)
class SourceFilter:
    """Patterns of dotted paths. No `includes` means everything."""

    is_wanted: bool = True
    includes: tuple[str, ...] = ()
    excludes: tuple[str, ...] = ()

    @classmethod
    def read(cls, given: object, parameters: Mapping[str, str]) -> Self:
        """Read the `_source` of a body. The URL's `parameters` override it."""
        if (text := parameters.get("_source")) is not None:
            given = {"": True, "true": True, "false": False}.get(text, text.split(","))
        if isinstance(given, bool):
            is_wanted, options = given, {}
        else:
            known = ("includes", "excludes", "include", "exclude")
            whole = given if isinstance(given, dict) else {"includes": given}
            is_wanted, options = True, values.members(whole, "_source", known)
        patterns = []
        for name in ("includes", "excludes"):
            own = options.get(name, options.get(name[:-1], []))
            own = text.split(",") if (text := parameters.get(f"_source_{name}")) else own
            listed = values.one_or_many(own, name, PATTERNS_MAX)
            patterns.append(tuple(values.text(pattern, name) for pattern in listed))
        return cls(is_wanted, *patterns)

    @property
    def is_whole(self) -> bool:
        """Whether it keeps everything."""
        return not self.includes and not self.excludes

    async def apply(self, source: str) -> object:
        """Return what to show of a document, for `values.dumps`."""
        return values.raw(source) if self.is_whole else await self.select(values.raw(source))

    async def select(self, value: object) -> object:
        """Return what to show of a value, whose parts may be `values.raw`."""
        try:
            selection = _Selection(*self._patterns)
            kept = await selection.filter(value, "", is_included=not self.includes)
        except ValueError, RecursionError:
            return {}  # Only SQL can store such a document.
        return {} if kept is _NOTHING else kept

    @cached_property
    def _patterns(self) -> tuple[_Matcher, _Matcher]:
        return _Patterns(self.includes), _Patterns(self.excludes)


class ReplyFilter(SourceFilter):
    """The parameter `filter_path`, in which `*` spans one level, and `**` one or more."""

    @classmethod
    def of(cls, parameter: str) -> Self:
        """Read patterns with commas between them. Those that start with a minus exclude."""
        patterns = [pattern for pattern in map(str.strip, parameter.split(",")) if pattern]
        excludes = [pattern[1:] for pattern in patterns if pattern.startswith("-")]
        includes = [pattern for pattern in patterns if not pattern.startswith("-")]
        return cls.read({"includes": includes, "excludes": excludes}, {})

    @cached_property
    def _patterns(self) -> tuple[_Matcher, _Matcher]:
        return _Levels(self.includes), _Levels(self.excludes)


class _Levels:
    """Patterns with a step for each level. A name with dots is one level."""

    separator = "\0"

    def __init__(self, patterns: tuple[str, ...]) -> None:
        self.is_empty = not patterns
        self._steps = [
            [step.replace("\\.", ".") for step in _DOT.split(pattern)] for pattern in patterns
        ]
        # The elements of an array repeat their paths.
        self._positions = lru_cache(_PATHS_MAX)(self._find_positions)

    def covers(self, path: str) -> bool:
        """Whether a pattern matches the path."""
        return any(at == len(self._steps[number]) for number, at in self._positions(path))

    def may_cover_below(self, path: str) -> bool:
        """Whether a pattern could match a member of the object at a path."""
        return bool(self._positions(path))

    def drops_empty(self, path: str) -> bool:
        """Whether these exclusions also remove the object or array at a path if it is empty."""
        return bool(path) and self.may_cover_below(path)

    def _find_positions(self, path: str) -> set[tuple[int, int]]:
        """Return the patterns whose first steps match a path, each with the count of those."""
        parent, has_parent, name = path.rpartition(self.separator)
        starts = ((number, 0) for number in range(len(self._steps)))
        found = set()
        for number, at in self._positions(parent) if has_parent else starts:
            steps = self._steps[number]
            if at < len(steps) and values.is_match(steps[at], name):
                found.add((number, at + 1))
                # Of a run of `**`, only the last needs to take further levels.
                if steps[at] == "**" and steps[at + 1 : at + 2] != ["**"]:
                    found.add((number, at))
        return found


class _Patterns:
    """Patterns, prepared for matching many paths."""

    separator = "."

    def __init__(self, patterns: tuple[str, ...]) -> None:
        self.is_empty = not patterns
        self._exact = frozenset(pattern for pattern in patterns if "*" not in pattern)
        self._parents = tuple(f"{pattern}." for pattern in patterns)
        self._split = [_STARS.split(pattern) for pattern in patterns if "*" in pattern]
        self._heads = tuple(parts[0] for parts in self._split)

    def covers(self, path: str) -> bool:
        """Whether a pattern matches the path, or names one of its parents."""
        if path in self._exact or path.startswith(self._parents):
            return True
        return path.startswith(self._heads) and any(
            values.has_parts(path, parts) for parts in self._split if parts[1] in path
        )

    def may_cover_below(self, path: str) -> bool:
        """Whether a pattern could cover a member of the object at a path."""
        below = f"{path}."
        return below.startswith(self._heads) or any(
            parent.startswith(below) for parent in self._parents
        )

    def drops_empty(self, _path: str) -> bool:
        """Return false: `_source` keeps an object whose members are all excluded."""
        return False


type _Matcher = _Patterns | _Levels


class _Selection:
    """One walk through a value."""

    def __init__(self, includes: _Matcher, excludes: _Matcher) -> None:
        self._includes = includes
        self._excludes = excludes
        self._pacer = Pacer()

    async def filter(self, value: object, path: str, *, is_included: bool) -> object:
        if is_included and self._excludes.is_empty:
            return value
        kept: list[object] | dict[str, object]
        if isinstance(value, list | tuple):
            kept = []
            for inner in value:
                await self._pacer.pause()
                if (
                    part := await self.filter(inner, path, is_included=is_included)
                ) is not _NOTHING:
                    kept.append(part)
        elif isinstance(value, dict):
            kept, prefix = {}, path and path + self._includes.separator
            for name, inner in value.items():
                await self._pacer.pause()
                part = await self._member(inner, f"{prefix}{name}", is_included)
                if part is not _NOTHING:
                    kept[name] = part
        elif (text := values.raw_text(value)) is not None:
            return await self._text(text, path, is_included=is_included)
        else:
            return value if is_included else _NOTHING
        return kept if kept or (is_included and not self._excludes.drops_empty(path)) else _NOTHING

    async def _member(self, value: object, path: str, is_included: bool) -> object:  # noqa: FBT001
        if self._excludes.covers(path):
            return _NOTHING
        if is_included or self._includes.covers(path):
            return await self.filter(value, path, is_included=True)
        if isinstance(value, _SCALARS) or (path and not self._includes.may_cover_below(path)):
            return _NOTHING
        return await self.filter(value, path, is_included=False)

    async def _text(self, text: memoryview, path: str, *, is_included: bool) -> object:
        """Filter JSON text. `json` keeps integers of any size exact."""
        if len(text) > _PARSED_BYTES_MAX:
            return await self.filter(values.split(text), path, is_included=is_included)
        kept = await self.filter(json.loads(str(text, "utf-8")), path, is_included=is_included)
        return kept if kept is _NOTHING else values.raw(json.dumps(kept, allow_nan=False))
