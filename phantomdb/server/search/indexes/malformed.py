"""A document's `_ignored`: the fields in which `ignore_malformed` has left out a value. Pure.

The list must agree with queries of `_ignored`, so the core judges the values here too. It checks
them against a mapping of one field that lacks the option.
"""

import json
import re
from collections import defaultdict
from collections.abc import Container, Iterator
from contextlib import suppress
from functools import lru_cache

from phantomdb.core.pacing import Pacer
from phantomdb.core.search import Mapping
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes.mapping import FIELDS_MAX, Definition

#: Keeps the spelling of fractions, by which the core reads dates.
_DECODER = json.JSONDecoder(parse_float=values.raw)
_DIGITS = re.compile(rb"[0-9]+")


async def ignored_fields(definition: Definition, source: str, pacer: Pacer) -> list[str]:
    """Return the sorted names of the fields that have a malformed value in a document."""
    if not (lenient := definition.lenient_fields):
        return []
    names = set()
    by_path = defaultdict[str, list[object]](list)
    with suppress(ValueError, RecursionError, SearchError):  # Only SQL can store such a document.
        for path, value in _values(_DECODER.decode(source), "", lenient):
            if path in lenient:
                by_path[path].append(value)
            await pacer.pause()

        for path, given in by_path.items():
            # The null keeps the core from reading the numbers of two objects as one point.
            text = values.dumps({"value": [None, *given]})
            for field, stored in lenient[path]:
                # The option also wraps coordinates that are out of range, so only the form counts.
                checked = _DIGITS.sub(b"0", text) if field.type == "geo_point" else text
                if any(_strict_mapping(stored).check([checked])):
                    names.add(field.name)
                await pacer.pause()
    return sorted(names)


def _values(value: object, path: str, whole: Container[str]) -> Iterator[tuple[str, object]]:
    """Yield the values of a document by path. An array or object at a `whole` path is one."""
    if isinstance(value, dict) and path not in whole:
        for name, inner in value.items():
            yield from _values(inner, f"{path}.{name}" if path else name, whole)
    elif isinstance(value, list) and path not in whole:
        for inner in value:
            yield from _values(inner, path, whole)
    else:
        yield path, value


@lru_cache(maxsize=FIELDS_MAX)
def _strict_mapping(stored: bytes) -> Mapping:
    field = values.loads(stored) | {"path": "value", "ignore_malformed": False, "copy_to": []}
    field.pop("null_value", None)
    if field.get("patterns"):
        # With the option, a date must fit a pattern exactly. The empty format reads no date.
        field["formats"] = [""]
    return Mapping(values.dumps({"fields": [field]}).decode())
