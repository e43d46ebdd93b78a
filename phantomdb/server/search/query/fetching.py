"""`fields`, `docvalue_fields` and `stored_fields`: a hit's values, as its mapping reads them.

All three are taken from `_source`. A value that breaks the mapping is left out, as in the index.
"""

import json
from collections.abc import Container, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple, Self

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Pacer
from phantomdb.server.search import geo, values
from phantomdb.server.search.dates import NS_PER_MS, DateFormat, date_format
from phantomdb.server.search.errors import SearchError, misfit, unsupported
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.mapping import FIELDS_MAX, Definition, Field
from phantomdb.server.search.query.sorting import check_has_column
from phantomdb.server.search.values import Json

KEYS = ("stored_fields", "fields", "docvalue_fields")
_VALUE_BYTES = 80
#: The types whose values are objects or arrays.
_WHOLE = ("geo_point", "vector")


class WantedField(NamedTuple):
    """A field's name or a pattern, under one of `KEYS`."""

    key: str
    pattern: str
    format: str | None = None


class Column(NamedTuple):
    """A field of one index to show."""

    field: Field
    format: DateFormat
    #: Whether its values are shown as the index has them: sorted, and keywords only once.
    is_sorted: bool


@dataclass(frozen=True, slots=True)
class Fetch:
    """The fields that a request wants beside `_source`."""

    wanted: tuple[WantedField, ...] = ()

    @classmethod
    def read(cls, body: Json) -> Self:
        """Read the `KEYS` of a body."""
        wanted = []
        for key in filter(body.__contains__, KEYS):
            for given in values.one_or_many(body[key], key, FIELDS_MAX):
                own = given if isinstance(given, dict) else {"field": given}
                values.members(own, key, ("field", "format"))
                format_ = values.text(own["format"], "format") if "format" in own else None
                wanted.append(WantedField(key, values.text(own.get("field"), key), format_))
        if WantedField("docvalue_fields", routing.FIELD) in wanted:
            raise unsupported(f"[{routing.FIELD}] in [docvalue_fields]", "each hit shows it anyway")
        return cls(tuple(wanted))

    def columns(self, definition: Definition) -> dict[str, Column]:
        """Return what to show for one index, by name. Raises a 400."""
        found = {}
        fields = definition.fields | definition.binary_fields if self.wanted else {}
        for key, pattern, format_ in self.wanted:
            for name in values.select([pattern], fields):
                field = fields[name]
                if key == "docvalue_fields":
                    check_has_column(field)
                if format_ is not None and field.type != "date":
                    raise misfit(f"[format] is supported only for dates, but [{name}] is not one")
                if key != "stored_fields" or field.mapping.get("store"):
                    dates = field.format if format_ is None else date_format(format_)
                    found[name] = Column(field, dates, key == "docvalue_fields")
        return found


async def fetch(source: str, columns: Mapping[str, Column], pacer: Pacer) -> Json:
    """Return the `fields` of a hit."""
    by_path: dict[str, list[object]] = {
        path: [] for column in columns.values() for path in column.field.sources
    }
    whole = {
        path
        for column in columns.values()
        if column.field.type in _WHOLE
        for path in column.field.sources
    }
    with suppress(ValueError, RecursionError):  # Only SQL can store such a document.
        for path, value in leaves_of(json.loads(source), "", whole):
            if path in by_path:
                by_path[path].append(value)
            await pacer.pause()
    shown = {}
    for name, column in columns.items():
        found: list[Any] = []
        for given in (value for path in column.field.sources for value in by_path[path]):
            charge(
                _VALUE_BYTES
                + (len(given) if isinstance(given, str) else 0)
                + (_VALUE_BYTES * len(given) if isinstance(given, list) else 0)
            )
            if (value := _indexed(column, given)) is not None:
                found.append(value)
            await pacer.pause()
        if column.is_sorted:
            found = sorted(set(found) if column.field.is_string else found)
        if found:
            shown[name] = (
                found[0]
                if column.field.type == "vector"
                else [_format_value(column, value) for value in found]
            )
    return shown


def leaves_of(
    value: object, path: str = "", whole: Container[str] = ()
) -> Iterator[tuple[str, object]]:
    """Yield the values of a document by path. A point or vector at a `whole` path is one."""
    if isinstance(value, dict) and path not in whole:
        for name, inner in value.items():
            yield from leaves_of(inner, f"{path}.{name}" if path else name, whole)
    elif isinstance(value, list) and not (
        path in whole and value and isinstance(value[0], int | float)
    ):
        for inner in value:
            yield from leaves_of(inner, path, whole)
    else:
        yield path, value


def _indexed(column: Column, given: object) -> Any:
    field = column.field
    value = field.mapping.get("null_value") if given is None else given
    with suppress(SearchError):
        if field.type == "geo_point":
            return {"type": "Point", "coordinates": [*geo.point(value, field.name).values()][::-1]}
        if field.type in ("vector", "binary"):
            return value if isinstance(value, list if field.type == "vector" else str) else None
        if field.type == "date":
            return _indexed_date(field, values.scalar(value, field.name))
        converted = field.convert("false" if (field.type, value) == ("boolean", "") else value, int)
        if field.mapping.get("type") == "half_float":
            return _indexed_half(column, float(converted))
        if not isinstance(converted, str):
            return field.rounded(converted) if field.is_real else int(converted)
        if len(converted.encode("utf-16-le", "replace")) <= 2 * field.mapping.get(
            "ignore_above", values.INT_MAX
        ):
            return converted
    return None


def _indexed_half(column: Column, value: float) -> float | None:
    """Only the doc values of a `half_float` show its rounding."""
    rounded = values.half_precision(value)
    if abs(rounded) > values.HALF_MAX:
        return None
    return rounded if column.is_sorted else value


def _indexed_date(field: Field, value: values.Scalar) -> int | None:
    ms = field.format.parse(value, is_exact=field.mapping.get("ignore_malformed", False))
    if not field.has_nanos:
        return ms
    ns = ms * NS_PER_MS + field.format.finer_ns(value)
    return ns if 0 <= ns <= values.LONG_MAX else None


def _format_value(column: Column, value: str | float) -> object:
    match column.field.type:
        case "date":
            return column.field.show_date(int(value), column.format)
        case "boolean":
            return bool(value)
        case "float" if not column.is_sorted:
            return values.shortest_single(float(value))
        case _:
            return column.field.show(value)
