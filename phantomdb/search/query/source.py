"""Selects the parts of `_source` that a request includes and does not exclude."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

from phantomdb.search import values

PATTERNS_MAX = 256
PARAMETERS = ("_source", "_source_includes", "_source_excludes")
_NOTHING = object()


@dataclass(frozen=True, slots=True)
class SourceFilter:
    """Patterns of dotted paths. No `includes` means everything."""

    is_wanted: bool = True
    includes: tuple[str, ...] = ()
    excludes: tuple[str, ...] = ()

    @classmethod
    def read(cls, given: object, parameters: Mapping[str, str]) -> Self:
        """Read the `_source` of a body, which those of the URL's `parameters` override."""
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
            patterns.append(tuple(values.text(it, name) for it in listed))
        return cls(is_wanted, *patterns)

    @property
    def is_whole(self) -> bool:
        """Whether it keeps everything."""
        return not self.includes and not self.excludes

    def apply(self, source: str) -> object:
        """Return what to show of a document, for `values.dumps`."""
        if self.is_whole:
            return values.raw(source)
        try:
            kept = self._filter(json.loads(source), "", is_included=not self.includes)
            return values.raw(json.dumps({} if kept is _NOTHING else kept, allow_nan=False))
        except (ValueError, RecursionError):
            return {}  # Only SQL can store such a document.

    def _filter(self, value: object, path: str, *, is_included: bool) -> object:
        if is_included and not self.excludes:
            return value
        kept: list[object] | dict[str, object]
        if isinstance(value, list):
            each = (self._filter(it, path, is_included=is_included) for it in value)
            kept = [it for it in each if it is not _NOTHING]
        elif isinstance(value, dict):
            kept = {}
            for name, inner in value.items():
                own = f"{path}.{name}" if path else name
                if not _covers(self.excludes, own):
                    is_chosen = is_included or _covers(self.includes, own)
                    if (part := self._filter(inner, own, is_included=is_chosen)) is not _NOTHING:
                        kept[name] = part
        else:
            return value if is_included else _NOTHING
        return kept if kept or is_included else _NOTHING


def _covers(patterns: tuple[str, ...], path: str) -> bool:
    return any(values.is_match(it, path) or path.startswith(f"{it}.") for it in patterns)
