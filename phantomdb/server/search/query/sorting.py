"""The order of hits: its compilation for an index, and the merging of the shards' hits.

The order is total: hits that tie on all keys are ordered by index name, then by `_id`. The keys
`_doc` and `_shard_doc` mean that last step, and their value is `index/id`. Scrolls and points in
time append it, so that a page never ends in the middle of a tie.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, NamedTuple, Self

from phantomdb.core.pacing import Pacer
from phantomdb.server.search import geo, values
from phantomdb.server.search.dates import DateFormat, date_format
from phantomdb.server.search.errors import illegal, misfit
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.field_types import PARAMETERS, core_type
from phantomdb.server.search.indexes.mapping import Field
from phantomdb.server.search.query import metadata
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.values import LONG_MAX, LONG_MIN, Json

KEYS_MAX = 16
_OF_NESTED = ("nested", "nested_path", "nested_filter")
_OPTIONS = ("order", "mode", "missing", "unmapped_type", "format", *_OF_NESTED)
_EXTREMES = ("min", "max")
_TIEBREAKS = ("_doc", "_shard_doc")
#: Greater than every id, since it is longer than one may be.
_ABOVE_IDS = "\U0010ffff" * 129


class Hit(NamedTuple):
    """A hit, with one value in `keys` for each key of the order; `None` if the field is missing."""

    index_name: str
    #: The primary key of its row.
    key: str
    score: float | None
    keys: list[Any]
    #: SQL can store a row without these two.
    version: int | None
    seq_no: int | None
    source: str | None
    #: For each of the request's `inner`, the offsets and the score of each matching object.
    inner: Sequence[Any] = ()
    routing: str | None = None

    @property
    def id(self) -> str:
        """Its `_id`."""
        return routing.id_of(self.key)


@dataclass(frozen=True, slots=True)
class _Exact:
    """A value in the core's terms, which is never mistaken for the marker of a missing one."""

    value: object


@dataclass(frozen=True, slots=True)
class SortKey:
    """One key: a field's name, `_score` or `_id`."""

    name: str
    is_descending: bool
    #: How several values become one.
    mode: str = "min"
    missing: values.Scalar = "_last"
    #: The field to assume in an index that lacks it, in which no document has a value.
    unmapped: Field | None = None
    format: DateFormat | None = None
    #: For `_geo_distance`: the core's `origin` and `unit_m`. `name` is then the field's name.
    distance: Json | None = None
    #: The paths down to the nested objects that have the values, each with its filter or `None`.
    nested: tuple[tuple[str, object], ...] = ()

    @property
    def is_field(self) -> bool:
        """Whether it sorts by a field of the mapping."""
        return self.name not in ("_score", "_id")

    def shown_missing(self, field: Field) -> str | int | None:
        """Return the value that Elasticsearch shows for a document without the field."""
        is_greatest = (self.missing == "_first") == self.is_descending
        if field.is_real:
            return "Infinity" if is_greatest else "-Infinity"
        return None if field.is_string else LONG_MAX if is_greatest else LONG_MIN

    def show(self, value: Any, field: Field | None) -> object:
        """Return a hit's value as the reply has it."""
        if self.distance:
            return "Infinity" if value is None else value
        if field is None:
            return routing.id_of(value) if self.name == "_id" else value
        if value is None:
            return self.shown_missing(field)
        if field.type == "float":
            return values.shortest_single(value)
        if self.format and field.type == "date":
            return field.show_date(value, self.format)
        return field.show(value)

    def read(self, value: object, compiler: Compiler) -> object:
        """Return a value of `search_after` in the core's terms."""
        if isinstance(value, _Exact):
            return value.value
        if self.distance:
            return None if value == "Infinity" else values.number(value, "search_after")
        if self.name == "_score":
            return values.number(value, "search_after")
        if self.name == "_id":
            has_suffixes = compiler.definition.routing_fields and not self.is_descending
            return routing.key_behind(_id_of(value)) if has_suffixes else _id_of(value)
        field = compiler.fields.get(self.name) or self.unmapped
        if value is None or field is None or value == self.shown_missing(field):
            return None
        if isinstance(value, int) and field.type in ("date", "boolean"):
            return values.integer(int(value), self.name, LONG_MIN, LONG_MAX)
        return field.operand(value, compiler.now_ms, format_=self.format)

    def constant(self, compiler: Compiler) -> Any:
        """Return the value of all documents of an index that lacks the field."""
        if self.unmapped is None or self.missing in ("_first", "_last"):
            return None
        return self._missing_value(self.unmapped, compiler)

    def _missing_value(self, field: Field, compiler: Compiler) -> Any:
        """Convert `missing`. For a date, an integer has the stored unit in any format."""
        if field.type == "date" and type(self.missing) is int:
            return values.integer(self.missing, "missing", LONG_MIN, LONG_MAX)
        return field.operand(self.missing, compiler.now_ms)

    def is_behind(self, value: Any, other: Any) -> bool:
        """Whether a value sorts behind a different one."""
        if value is None or other is None:
            return (value is None) != (self.missing == "_first")
        if isinstance(value, str) != isinstance(other, str):
            raise illegal(f"[unmapped_type] of [{self.name}] differs from its type elsewhere")
        return bool(value > other) != self.is_descending

    def compile(self, compiler: Compiler) -> Json | None:
        """Return the core's form, or `None` if the index lacks the field."""
        if not self.is_field:
            return {"by": self.name[1:], "desc": self.is_descending}
        field = compiler.fields.get(self.name) or compiler.definition.binary_fields.get(self.name)
        if field is None:
            if self.unmapped:
                return None
            reason = f"No mapping found for [{self.name}] in order to sort on"
            raise misfit(reason, "query_shard_exception", index=compiler.index)
        if self.distance:
            if field.type != "geo_point":
                raise misfit(f"[_geo_distance] needs a geo_point field, which [{self.name}] is not")
            own = self._of_column("distance", field, compiler)
            return {"missing_first": self.is_descending, **own, **self.distance}
        check_has_column(field)
        compiled = self._of_column("field", field, compiler)
        if self.missing not in ("_first", "_last"):
            compiled["missing"] = self._missing_value(field, compiler)
        return compiled | {"missing_first": self.missing == "_first"}

    def _of_column(self, by: str, field: Field, compiler: Compiler) -> Json:
        reduction: Json = {}
        if self.mode not in _EXTREMES:
            if field.is_string:
                raise misfit(
                    f"the sort mode [{self.mode}] needs numbers, but [{self.name}] has text"
                )
            reduction["mode"] = self.mode
        if self.nested:
            if self.mode == "median":
                raise misfit("the sort mode [median] does not apply to nested objects")
            reduction["nested"] = [_nested_level(*level, compiler) for level in self.nested]
        own = {"field": field.position, "desc": self.is_descending, "max": self.mode == "max"}
        return {"by": f"reduced_{by}" if reduction else by, **own, **reduction}


def _nested_level(path: str, query: object, compiler: Compiler) -> tuple[int, Json | None]:
    if (level := compiler.definition.levels.get(path)) is None:
        raise misfit(f"failed to find nested object under path [{path}]", "query_shard_exception")
    with compiler.within(path, is_sort=True):
        return level, None if query is None else compiler.compile(query)


def _id_of(value: object) -> str:
    if "\0" in (text := values.text(value, "search_after")):
        raise illegal("an id in [search_after] cannot contain a NUL character")
    return text


def check_has_column(field: Field) -> None:
    """Raise a 400 for a field that cannot be sorted or aggregated."""
    if field.mapping.get("fielddata"):
        raise misfit(f"reading the [fielddata] of [{field.name}] is not supported; use a keyword")
    if field.type == "text":
        raise misfit(
            f"Text fields cannot be sorted or aggregated. Use a keyword field instead of "
            f"[{field.name}], such as [{field.name}.keyword]."
        )
    if not field.has_column:
        raise misfit(
            f"the {field.mapping['type']} field [{field.name}] cannot be sorted or aggregated"
        )
    if not field.mapping.get("doc_values", True):
        raise misfit(f"[{field.name}] cannot be sorted or aggregated since it has no doc values")


@dataclass(frozen=True, slots=True)
class Order:
    """The keys of a request, and whether the value `index/id` follows them."""

    keys: tuple[SortKey, ...] = (SortKey("_score", is_descending=True),)
    has_tiebreak: bool = False
    #: Whether hits show their sort values.
    is_shown: bool = False
    shows_tiebreak: bool = True
    reverses_ties: bool = False

    @classmethod
    def read(cls, given: object) -> Self:
        """Read `sort`."""
        listed: list[object] = []
        for item in values.one_or_many(given, "sort", KEYS_MAX):
            listed += (
                [{name: item[name]} for name in item] if isinstance(item, dict) and item else [item]
            )
        keys = [_read_key(item) for item in values.array(listed, "sort", KEYS_MAX)]
        for at, key in enumerate(keys):
            if key.name in _TIEBREAKS:
                return cls(
                    tuple(keys[:at]),
                    has_tiebreak=True,
                    is_shown=True,
                    reverses_ties=key.is_descending,
                )
        is_default = [(key.name, key.is_descending) for key in keys] in ([], [("_score", True)])
        return cls() if is_default else cls(tuple(keys), is_shown=True)

    def position(self, hit: Hit) -> list[Any]:
        """Return the `search_after` that resumes behind a hit."""
        return [*map(_Exact, hit.keys), f"{hit.index_name}/{hit.key}"]

    def show(self, hit: Hit, fields: dict[str, Field]) -> list[object]:
        """Return a hit's `sort`."""
        pairs = zip(self.keys, hit.keys, strict=True)
        shown = [key.show(value, fields.get(key.name) or key.unmapped) for key, value in pairs]
        is_longer = self.has_tiebreak and self.shows_tiebreak
        return [*shown, f"{hit.index_name}/{hit.key}"] if is_longer else shown

    def compile(
        self, compiler: Compiler, after: Sequence[object] | None
    ) -> tuple[Json, dict[int, Any]]:
        """Return the core's `sort` and `after`, and the value of each key that the index lacks."""
        order, absent = self._compile(compiler, after)
        if self.reverses_ties and "sort" in order and order["sort"][-1]["by"] != "id":
            # The core breaks ties by ascending id. In descending order, no tie follows "".
            order["sort"] = [*order["sort"], {"by": "id", "desc": True}]
            if "after" in order:
                order["after"] = [*order["after"], ""]
        return order, absent

    def _compile(
        self, compiler: Compiler, after: Sequence[object] | None
    ) -> tuple[Json, dict[int, Any]]:
        compiled = [key.compile(compiler) for key in self.keys]
        absent = {
            at: self.keys[at].constant(compiler) for at, sort in enumerate(compiled) if not sort
        }
        sort, by_id = [sort for sort in compiled if sort], {"by": "id", "desc": self.reverses_ties}
        before_ids = _ABOVE_IDS if self.reverses_ties else ""
        if after is None:
            return {"sort": sort or [by_id]}, absent
        count = len(self.keys)
        if len(after) not in ({count, count + 1} - {0} if self.has_tiebreak else {count}):
            raise illegal(f"search_after has {len(after)} value(s) but sort has {count}.")
        read = self._read(after, compiler)
        differing = next((at for at, value in absent.items() if value != read[at]), None)
        is_behind = differing is not None and self.keys[differing].is_behind(
            absent[differing], read[differing]
        )
        read = [value for at, value in enumerate(read[:differing]) if at not in absent]
        if differing is not None:
            # The keys before that one decide, and their ties all follow or all precede.
            if not read:
                return {"sort": sort or [by_id]} if is_behind else {"size": 0, "skip": 0}, absent
            if len(read) < len(sort):
                name = self.keys[differing].name
                raise illegal(f"cannot page by [{name}], which [{compiler.index}] does not map")
            return {
                "sort": sort + [by_id] * is_behind,
                "after": read + [before_ids] * is_behind,
            }, absent
        if len(after) > count:
            index, has_slash, last = _id_of(after[-1]).partition("/")
            if not has_slash:
                raise illegal("the last value of search_after must come from a hit's [sort]")
            if compiler.index == index or (compiler.index < index) == self.reverses_ties:
                # In a later index all ties still follow.
                sort, read = (
                    [*sort, by_id],
                    [*read, last if compiler.index == index else before_ids],
                )
        return ({"sort": sort, "after": read} if sort else {"size": 0, "skip": 0}), absent

    def _read(self, after: Sequence[object], compiler: Compiler) -> list[Any]:
        """Read the keys' values. The tiebreak has the exact key of an id that routing has moved."""
        last = _id_of(after[-1]).partition("/")[2] if len(after) > len(self.keys) else None
        return [
            last
            if last and (key.name, value) == ("_id", routing.id_of(last))
            else key.read(value, compiler)
            for key, value in zip(self.keys, after, strict=False)
        ]

    async def sort(self, hits: list[Hit], pacer: Pacer) -> None:
        """Sort hits in place, by stable passes from the last key to the first."""
        hits.sort(reverse=self.reverses_ties)  # By index and key, which are unique together.
        with suppress(TypeError):
            for at, key in reversed(list(enumerate(self.keys))):
                await pacer.pause()
                present = [hit for hit in hits if hit.keys[at] is not None]
                missing = [hit for hit in hits if hit.keys[at] is None]
                present.sort(key=lambda hit, at=at: hit.keys[at], reverse=key.is_descending)  # type: ignore[misc]
                hits[:] = missing + present if key.missing == "_first" else present + missing
            return
        raise illegal(
            "cannot sort by a field that is a string in one index and a number in another"
        )


def _unmapped(name: str, given: object) -> Field:
    kind = core_type(values.text(given, "unmapped_type"))
    if kind not in PARAMETERS or not Field(name, -1, kind).has_column:
        kind = "double" if kind.endswith("_float") else "keyword"
    return Field(name, -1, kind, mapping={"type": given} if given == "date_nanos" else {})


def _read_distance(options: Json) -> SortKey:
    known = ("order", "mode", "unit", "distance_type", "ignore_unmapped", *_OF_NESTED)
    name, origin = values.only_member(
        {k: value for k, value in options.items() if k not in known}, "_geo_distance"
    )
    values.choice(options.get("distance_type", "arc"), "distance_type", ["arc"])
    key = _read_key(
        {"": {k: value for k, value in options.items() if k in _OPTIONS and k in known}}
    )
    values.choice(key.mode, "mode", (*_EXTREMES, "avg", "median"))
    return replace(
        key,
        name=name,
        missing="_first" if key.is_descending else "_last",
        unmapped=Field(name, -1, "double") if values.flag(options, "ignore_unmapped") else None,
        distance={
            "origin": geo.point(origin, name),
            "unit_m": geo.unit_m(options.get("unit", "m")),
        },
    )


def _read_key(given: object) -> SortKey:
    name, options = (given, {}) if isinstance(given, str) else values.only_member(given, "sort")
    if name == "_geo_distance":
        return _read_distance(values.members(options, name))
    if name in (*metadata.FIELDS, routing.FIELD) and name != "_id":
        raise illegal(f"sorting by [{name}] is not supported")
    options = {"order": options} if isinstance(options, str) else options
    options = values.members(options, "sort", _OPTIONS)
    default = "desc" if name == "_score" else "asc"
    order = values.choice(options.get("order", default), "order", ("asc", "desc"))
    mode = options.get("mode", "max" if order == "desc" else "min")
    key = SortKey(
        name,
        order == "desc",
        values.choice(mode, "mode", (*_EXTREMES, "sum", "avg", "median")),
        values.scalar(options.get("missing", "_last"), "missing"),
        _unmapped(name, options["unmapped_type"]) if "unmapped_type" in options else None,
        date_format(values.text(options["format"], "format")) if "format" in options else None,
        nested=_read_nested(options),
    )
    if not key.is_field and (key.nested or key.mode not in _EXTREMES):
        option = "nested" if key.nested else key.mode
        raise illegal(f"[{option}] does not apply to a sort by [{name}]")
    return key


def _read_nested(options: Json) -> tuple[tuple[str, object], ...]:
    given = options.get("nested")
    if "nested_path" in options or "nested_filter" in options:
        if given is not None:
            raise illegal("[nested] cannot be used with [nested_path] or [nested_filter]")
        given = {"path": options.get("nested_path"), "filter": options.get("nested_filter")}
    steps: list[tuple[str, object]] = []
    while given is not None:
        step = values.members(given, "nested", ("path", "filter", "nested"))
        path = values.text(values.required(step, "path", "nested"), "path")
        if steps and not path.startswith(f"{steps[-1][0]}."):
            raise illegal(f"the nested path [{values.shown(path)}] lies outside its parent")
        steps.append((path, step.get("filter")))
        given = step.get("nested")
    return tuple(steps)
