"""The interface of all aggregations, and the state of one reduction.

A shard returns one state for each aggregation, and each bucket holds the states of its children.
States are reduced from the top down, so only buckets that are shown have their children reduced.
Aggregations that shards do not collect come behind their siblings, and have no state.
"""

import itertools
import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, tzinfo
from functools import cached_property, partial
from typing import Any, ClassVar

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Pacer
from phantomdb.server.search import values
from phantomdb.server.search.dates import DEFAULT_FORMAT, DateFormat, date_format
from phantomdb.server.search.errors import SearchError, illegal, misfit
from phantomdb.server.search.indexes.mapping import Field
from phantomdb.server.search.query import metadata
from phantomdb.server.search.query.compiler import Compiler, Condition
from phantomdb.server.search.query.leaves import ALL, NONE, either, negated
from phantomdb.server.search.query.pages import Page
from phantomdb.server.search.query.sorting import check_has_column
from phantomdb.server.search.values import Json

BUCKETS_MAX = 65_535
#: About the memory of one member of a result, and of an object without members.
MEMBER_BYTES = 60
OBJECT_BYTES = 200
#: A state, with the name of the index whose shard has sent it.
type PartialResult = tuple[str, Any]


@dataclass(frozen=True, slots=True)
class FollowUp:
    """A search that completes a `result`: with the hits of a `page`, or else with aggregations."""

    result: Json
    scope: tuple[Condition, ...] = ()
    page: Page | None = None
    aggregations: tuple[Aggregation, ...] = ()


@dataclass(slots=True)
class Round:
    """One round of requests to the shards, and the reduction of their replies."""

    shard_count: int
    has_typed_keys: bool = False
    has_plain_total: bool = False
    #: Whether shards send all of their terms.
    wants_all_terms: bool = False
    #: Set if the terms that were sent do not prove the result.
    is_inexact: bool = False
    #: Set if the result then lacks buckets, which no error bound can state.
    is_incomplete: bool = False
    buckets: int = 0
    pacer: Pacer = field(default_factory=Pacer)
    #: The buckets above the aggregation that is being reduced, each as its owner and its key.
    path: list[tuple[Aggregation, Any]] = field(default_factory=list)
    follow_ups: list[FollowUp] = field(default_factory=list)

    def scope(self) -> tuple[Condition, ...]:
        """Return the conditions on the documents of the bucket that is being reduced."""
        return tuple(partial(owner.query_of, key) for owner, key in self.path)

    def key_of(self, aggregation: Aggregation) -> str:
        """Return the key of an aggregation's result."""
        return (
            f"{aggregation.type_name}#{aggregation.name}"
            if self.has_typed_keys
            else aggregation.name
        )

    def count_buckets(self, count: int, aggregation: Aggregation) -> None:
        """Count buckets before they are made. Raises a 400 beyond the limit, or `OverBudget`."""
        self.buckets += count
        if self.buckets > BUCKETS_MAX:
            reason = f"Trying to create too many buckets. Must be at most [{BUCKETS_MAX}]."
            raise SearchError(400, "too_many_buckets_exception", reason, max_buckets=BUCKETS_MAX)
        charge(count * aggregation.bucket_bytes)


class Aggregation(ABC):
    """An aggregation of one request. It is compiled for every index before it is reduced."""

    #: The keys of its body.
    options: tuple[str, ...] | None
    has_buckets: ClassVar[bool] = False
    has_one_bucket: ClassVar[bool] = False
    #: Whether shards compute a state for it.
    is_collected: ClassVar[bool] = True
    #: The members of its result that a path may name.
    members: tuple[str, ...] = ()

    def __init__(self, name: str, kind: str, body: Json, children: Sequence[Aggregation]) -> None:
        self.name = name
        self.kind = kind
        self.children = children
        self.meta: Json | None = None
        self.read(values.members(body, kind, self.options))

    @abstractmethod
    def read(self, body: Json) -> None:
        """Validate and store the options."""

    def compile(self, compiler: Compiler, round_: Round) -> Json:
        """Return the core's form for one index, if it is collected."""
        raise NotImplementedError

    def query_of(self, key: Any, compiler: Compiler) -> Json:
        """Return the query for the documents of one of its buckets."""
        raise NotImplementedError

    def member_for(self, given: str | None) -> str:
        """Return the key in `numbers_of` that a path's last part means. Raises a 400."""
        if self.has_one_bucket and given in (None, "_count", "doc_count"):
            return "doc_count"
        if (member := given or "value") not in self.members:
            raise illegal(f"[{self.name}] has no number [{values.shown(member)}] for a path")
        return member

    def numbers_of(self, result: Json) -> Json:
        """Return the numbers of a result that a path may name."""
        return result

    @abstractmethod
    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge states into the reply. No parts give the empty answer."""

    @property
    def type_name(self) -> str:
        """The prefix of its name under `typed_keys`."""
        return self.kind

    def result_bytes(self) -> int:
        """Estimate the memory of one result, without its buckets.

        This includes the text of the request that it repeats, which is copied when it is encoded.
        """
        return OBJECT_BYTES + len(values.dumps([self.name, self.meta]))

    @cached_property
    def bucket_bytes(self) -> int:
        """About the memory of one bucket, with the results of the children."""
        return 2 * OBJECT_BYTES + sum(child.result_bytes() for child in self.children)

    def compile_children(self, compiler: Compiler, round_: Round) -> list[Json]:
        """Return the core's form of the children."""
        return compile_all(self.children, compiler, round_)

    async def reduce_children(
        self, key: Any, parts: Sequence[PartialResult], round_: Round
    ) -> Json:
        """Return the results of the children in the bucket with a key."""
        if not self.children:
            await round_.pacer.pause()
            return {}
        round_.path.append((self, key))
        results = await reduce_all(self.children, parts, round_)
        round_.path.pop()
        return results


class Pipeline(Aggregation):
    """An aggregation that computes from the results of others."""

    is_collected = False
    #: Whether it works on its parent's buckets, instead of a sibling's.
    is_of_parent: ClassVar[bool] = False
    members: tuple[str, ...] = ("value",)
    #: The siblings whose results it reads.
    inputs: Sequence[Aggregation] = ()

    @abstractmethod
    def link(self, siblings: Sequence[Aggregation], parent: Aggregation | None) -> None:
        """Find the aggregations that its paths name. Raises a 400."""

    @abstractmethod
    async def apply(self, results: Json, round_: Round) -> None:
        """Change its parent's result, or add to the results of its siblings."""

    async def reduce(self, _parts: Sequence[PartialResult], _round: Round) -> Json:
        """It has no state to reduce."""
        raise NotImplementedError

    def put(self, results: Json, own: Json, round_: Round) -> None:
        """Add its own result to its siblings' results."""
        results[round_.key_of(self)] = own if self.meta is None else own | {"meta": self.meta}


class OfField(Aggregation):
    """An aggregation of a field's values.

    In an index that lacks the field, every document has the `missing` value, or none. The shard
    then only counts documents, and `state_of_constant` makes up the state.
    """

    takes_strings: ClassVar[bool] = False
    zone: tzinfo = UTC

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        self.field_name = values.text(values.required(body, "field", self.kind), "field")
        if self.field_name in (*metadata.FIELDS, "_routing"):
            raise illegal(f"aggregations of [{self.field_name}] are not supported")
        missing = body.get("missing")
        self.missing = None if missing is None else values.scalar(missing, "missing")
        self._format = values.text(body["format"], "format") if "format" in body else None
        #: The field in the first index that maps it.
        self.field: Field | None = None
        self._unmapped: set[str] = set()
        self._round: Round | None = None
        self.now_ms: Callable[[], int] = int

    @property
    def dates(self) -> DateFormat | None:
        """How its values are shown, if they are dates."""
        if self.field is None or self.field.type != "date":
            return None
        return self.field.format if self._format is None else date_format(self._format)

    def compile(self, compiler: Compiler, round_: Round) -> Json:
        """Return the core's form for one index."""
        if round_ is not self._round:  # A search runs again if its mappings were outdated.
            self._round, self.field, self._unmapped = round_, None, set()
        self.now_ms = compiler.now_ms
        binary = compiler.definition.binary_fields
        field = compiler.fields.get(self.field_name) or binary.get(self.field_name)
        children = {"aggs": self.compile_children(compiler, round_)}
        if field is None:
            self._unmapped.add(compiler.index)
            return {
                "type": "filters",
                "filters": [NONE if self.missing is None else ALL],
                **children,
            }
        check_has_column(field)
        if field.is_string and not self.takes_strings:
            raise misfit(
                f"Field [{field.name}] of type [keyword] is not supported for [{self.kind}]"
            )
        if self._format is not None and field.type != "date":
            raise misfit(f"[format] is supported only for dates, but [{field.name}] is not one")
        self.field = first = self.field or field
        if (field.is_string, field.is_address) != (first.is_string, first.is_address):
            raise illegal(f"[{field.name}] has types in two indexes that cannot be merged")
        compiled = {"field": field.position, **children, **self.for_core(round_)}
        if self.missing is not None:
            missing = field.operand(self.missing, self.now_ms, self.zone, self.dates)
            if field.is_real:
                missing = self.real(float(self.missing))
            is_whole = not field.is_string and not field.is_real
            compiled["missing"] = int(missing) if is_whole else missing
        return compiled

    @abstractmethod
    def for_core(self, round_: Round) -> Json:
        """Return the core's type and options."""

    @abstractmethod
    def state_of_constant(self, value: Any, count: int, children: list[Any]) -> Any:
        """Return the state of `count` documents that all have one value."""

    def states(self, parts: Sequence[PartialResult]) -> Sequence[PartialResult]:
        """Return the parts, with real states for the indexes that lack the field."""
        if not self._unmapped:
            return parts
        found = []
        for index, state in parts:
            if index not in self._unmapped:
                found.append((index, state))
            else:
                found += [
                    (index, self.state_of_constant(self.missing_value(), *bucket[1:]))
                    for bucket in state["buckets"]
                ]
        return found

    def query_between(self, low: float, high: float, compiler: Compiler) -> Json:
        """Return the query for the documents with a number from `low` to just below `high`."""
        field, compiled = compiler.fields.get(self.field_name), NONE
        ends = {key: bound for key, bound in (("gte", low), ("lt", high)) if math.isfinite(bound)}
        if field and field.is_real and ends:
            compiled = {"type": "range", "field": field.position, **ends}
        elif field and field.type != "boolean":
            whole = {key: math.ceil(bound) for key, bound in ends.items()}
            compiled = compiler.between(self.field_name, whole, {"format": "epoch_millis"})
        elif field:
            compiled = compiler.any_of(
                self.field_name, [value for value in (False, True) if low <= value < high]
            )
        has_missing = self.missing is not None and low <= self.missing_value() < high
        return self.or_missing(compiled, compiler) if has_missing else compiled

    def or_missing(self, query: Json, compiler: Compiler) -> Json:
        """Add the documents without a value to a query."""
        return either([query, negated(compiler.exists(self.field_name))])

    def real(self, number: float) -> float:
        """Return a number of the request, in double precision whatever the field's type."""
        return float(number)

    def missing_value(self) -> Any:
        """Return `missing` in the field's terms."""
        if self.field and self.field.is_real:
            return self.real(values.number(self.missing, "missing"))
        if self.field:
            return self.field.convert(self.missing, self.now_ms, self.zone, self.dates)
        if self.kind == "date_histogram" and self.missing is not None:
            return date_format(self._format or DEFAULT_FORMAT.source).parse(self.missing, self.zone)
        return self.missing if self.takes_strings else values.number(self.missing, "missing")


@dataclass(slots=True)
class Bucket:
    """A bucket of several shards. Each part holds the states of all children.

    If no child has a state, only the first part is kept.
    """

    count: int = 0
    parts: list[PartialResult] = field(default_factory=list)
    #: The sum of the cut-offs of the shards that have sent it.
    cutoffs: int = 0


async def merge_buckets(parts: Sequence[PartialResult], round_: Round) -> dict[Any, Bucket]:
    """Join the shards' buckets by key."""
    merged: dict[Any, Bucket] = {}
    for index, state in parts:
        cutoffs = state.get("cutoffs") or itertools.repeat(state.get("cutoff", 0))
        for at, (key, count, children), cutoff in zip(itertools.count(), state["buckets"], cutoffs):
            if key in merged:
                bucket = merged[key]
                bucket.count += count
                bucket.cutoffs += cutoff
                if children:
                    bucket.parts.append((index, children))
            else:
                merged[key] = Bucket(count, [(index, children)], cutoff)
            if at & 1_023 == 1_023:  # noqa: PLR2004
                await round_.pacer.pause()
    return merged


def compile_all(
    aggregations: Sequence[Aggregation], compiler: Compiler, round_: Round
) -> list[Json]:
    """Return the core's form of the sibling aggregations that shards collect."""
    return [
        aggregation.compile(compiler, round_)
        for aggregation in aggregations
        if aggregation.is_collected
    ]


async def reduce_all(
    aggregations: Sequence[Aggregation], parts: Sequence[PartialResult], round_: Round
) -> Json:
    """Reduce sibling aggregations, from parts that each hold one state for each of them."""
    results: Json = {}
    for at, aggregation in enumerate(aggregations):
        if isinstance(aggregation, Pipeline):
            if not aggregation.is_of_parent:
                await aggregation.apply(results, round_)
            continue
        own = (
            [(index, states[at]) for index, states in parts] if aggregation.is_collected else parts
        )
        result = results[round_.key_of(aggregation)] = await aggregation.reduce(own, round_)
        if aggregation.meta is not None:
            result["meta"] = aggregation.meta
        for child in aggregation.children:
            if isinstance(child, Pipeline) and child.is_of_parent:
                await child.apply(result, round_)
    await round_.pacer.pause()
    return results
