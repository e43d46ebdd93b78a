"""A document's `_ignored`: the fields in which `ignore_malformed` has left out a value. Pure.

The list must agree with queries of `_ignored`, so the core judges the values here too. It checks
them against a mapping of one field that lacks the option.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache

from phantomdb.core.pacing import Pacer
from phantomdb.core.search import Mapping
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes.mapping import FIELDS_MAX, Definition, is_object

#: Digits, or an escape of JSON, whose digits must stay.
_DIGITS = re.compile(rb"(\\u....)|[0-9]+")


async def ignored_fields(definition: Definition, source: str, pacer: Pacer) -> list[str]:
    """Return the sorted names of the fields that have a malformed value in a document."""
    if not (lenient := definition.lenient_fields):
        return []
    names = set()
    by_path = defaultdict[str, list[object]](list)
    with suppress(ValueError, RecursionError, SearchError):  # Only SQL can store such a document.
        for path, value in _values(values.raw(source), "", definition):
            if path in lenient:
                by_path[path].append(value)
            await pacer.pause()

        for path, given in by_path.items():
            # The null keeps the core from reading the numbers of two objects as one point.
            text = values.dumps({"value": [None, *given]})
            for field, stored in lenient[path]:
                # The option also wraps coordinates that are out of range, so only the form counts.
                checked = _zeroed(text) if field.type == "geo_point" else text
                if any(_strict_mapping(stored).check([checked])):
                    names.add(field.name)
                await pacer.pause()
    return sorted(names)


def _values(raw: object, path: str, definition: Definition) -> Iterator[tuple[str, object]]:
    """Yield the parts of a document by path, unparsed. Only mapped objects are opened."""
    yield path, raw
    mapped = definition.properties.get(path)
    if path and not (mapped and is_object(mapped[1]) and mapped[1].get("enabled", True)):
        return
    match (text := values.raw_text(raw)) and values.split(text):
        case dict() as members:
            for name in filter(None, members):
                yield from _values(members[name], f"{path}.{name}" if path else name, definition)
        case list() as elements if path:
            for element in elements:
                yield from _values(element, path, definition)


def _zeroed(text: bytes) -> bytes:
    return _DIGITS.sub(lambda match: match[1] or b"0", text)


@lru_cache(maxsize=FIELDS_MAX)
def _strict_mapping(stored: bytes) -> Mapping:
    field = values.loads(stored) | {"path": "value", "ignore_malformed": False, "copy_to": []}
    field.pop("null_value", None)
    if field.get("patterns"):
        # With the option, a date must fit a pattern exactly. The empty format reads no date.
        field["formats"] = [""]
    return Mapping(values.dumps({"fields": [field]}).decode())
