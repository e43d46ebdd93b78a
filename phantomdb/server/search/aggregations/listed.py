"""`range`, `date_range`, `filters`, `filter` and `missing`: the request lists their buckets."""

import math
from collections.abc import Sequence
from typing import Any

from phantomdb.server.search import dates, values
from phantomdb.server.search.aggregations.base import (
    MEMBER_BYTES,
    Aggregation,
    Bucket,
    OfField,
    PartialResult,
    Round,
    merge_buckets,
)
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.leaves import CLAUSES_MAX, either, negated
from phantomdb.server.search.values import Json

RANGES_MAX = 1_024
_RANGE_BYTES = 5 * MEMBER_BYTES


async def by_position(
    aggregation: Aggregation, parts: Sequence[PartialResult], count: int, round_: Round
) -> list[Json]:
    """Reduce `count` buckets whose keys are their positions."""
    round_.count_buckets(count, aggregation)
    merged = await merge_buckets(parts, round_)
    buckets = [merged.get(at) or Bucket() for at in range(count)]
    return [
        {"doc_count": bucket.count} | await aggregation.reduce_children(at, bucket.parts, round_)
        for at, bucket in enumerate(buckets)
    ]


class Ranges(OfField):
    """`range` and `date_range`. A range includes `from` and excludes `to`."""

    options = ("field", "missing", "format", "ranges", "keyed", "time_zone")
    has_buckets = True

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        given = values.array(values.required(body, "ranges", self.kind), "ranges", RANGES_MAX)
        if not given:
            raise illegal(f"No [ranges] specified for the [{self.name}] aggregation")
        self._given = [values.members(item, "ranges", ("key", "from", "to")) for item in given]
        self._is_keyed = values.boolean(body.get("keyed", False), "keyed")
        self.zone = dates.zone_of(values.text(body.get("time_zone", "UTC"), "time_zone"))
        self._resolved: list[tuple[float, float, Json]] | None = None

    @property
    def _dates(self) -> dates.DateFormat | None:
        return self.dates or (dates.DEFAULT_FORMAT if self.kind == "date_range" else None)

    def _ranges(self) -> list[tuple[float, float, Json]]:
        """Return the ends and the request of each range, in the reply's order."""
        if self._resolved is None:
            ends = [
                (self._end(given, "from"), self._end(given, "to"), given) for given in self._given
            ]
            self._resolved = sorted(ends, key=lambda row: row[:2])
        return self._resolved

    def _end(self, given: Json, name: str) -> float:
        if given.get(name) is None:
            return math.inf if name == "to" else -math.inf
        value = values.scalar(given[name], name)
        if self._dates and (
            isinstance(value, str) or (self.kind == "date_range" and self._dates.reads_numbers)
        ):
            return float(self._dates.evaluate(value, self.now_ms, self.zone))
        return float(values.number(given[name], name))

    def result_bytes(self) -> int:
        """Estimate the memory of one result, with the keys and ends of its ranges."""
        return (
            super().result_bytes()
            + _RANGE_BYTES * len(self._given)
            + len(values.dumps(self._given))
        )

    def for_core(self, _round: Round) -> Json:
        """Return the core's type and options."""
        spans = map(self._span, range(len(self._given)))
        return {
            "type": "ranges",
            "ranges": [[bound if math.isfinite(bound) else None for bound in own] for own in spans],
        }

    def real(self, number: float) -> float:
        """Round the ends as a range query does, and `missing` with them."""
        is_single = self.field is not None and self.field.type == "float"
        return values.single_precision(number) if is_single else float(number)

    def _span(self, at: int) -> tuple[float, float]:
        low, high, _ = self._ranges()[at]
        return self.real(low), self.real(high)

    def query_of(self, key: int, compiler: Compiler) -> Json:
        """Return the query for a bucket's documents."""
        return self.query_between(*self._span(key), compiler)

    def state_of_constant(self, value: float, count: int, children: list[Any]) -> Any:
        """Return the state of documents that all have one value."""
        within = [at for at, (low, high, _) in enumerate(self._ranges()) if low <= value < high]
        return {"buckets": [[at, count, children] for at in within]}

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        ranges, format_ = self._ranges(), self._dates
        buckets = await by_position(self, self.states(parts), len(ranges), round_)
        shown = []
        for (low, high, given), bucket in zip(ranges, buckets, strict=True):
            ends: Json = {}
            texts = {"from": "*", "to": "*"}
            for name, end in (("from", low), ("to", high)):
                if math.isfinite(end):
                    ends[name], texts[name] = end, values.java_double(end)
                    if format_:
                        texts[name] = ends[f"{name}_as_string"] = format_.show(int(end), self.zone)
            key = values.text(given.get("key") or "-".join(texts.values()), "key")
            shown.append((key, ends | bucket))
        return {
            "buckets": dict(shown)
            if self._is_keyed
            else [{"key": k, **bucket} for k, bucket in shown]
        }


class Filters(Aggregation):
    """`filters`, named or anonymous."""

    options: tuple[str, ...] | None = ("filters", "other_bucket", "other_bucket_key")
    has_buckets = True

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        given = values.required(body, "filters", "filters")
        self._names = sorted(given) if isinstance(given, dict) else None
        listed = given if self._names is None else [given[name] for name in self._names]
        self._queries = values.array(listed, "filters", CLAUSES_MAX)
        if not self._queries:
            raise illegal("[filters] cannot be empty.")
        has_other = body.get("other_bucket", "other_bucket_key" in body)
        self._has_other = values.boolean(has_other, "other_bucket")
        if self._has_other and self._names:
            self._names.append(
                values.text(body.get("other_bucket_key", "_other_"), "other_bucket_key")
            )

    def result_bytes(self) -> int:
        """Estimate the memory of one result, with the names of its buckets."""
        return super().result_bytes() + len(values.dumps(self._names))

    def compile(self, compiler: Compiler, round_: Round) -> Json:
        """Return the core's form for one index."""
        filters = [compiler.compile(query) for query in self._queries]
        children = self.compile_children(compiler, round_)
        return {"type": "filters", "filters": filters, "other": self._has_other, "aggs": children}

    def query_of(self, key: int, compiler: Compiler) -> Json:
        """Return the query for a bucket's documents."""
        if key < len(self._queries):
            return compiler.compile(self._queries[key])
        return negated(either([compiler.compile(query) for query in self._queries]))

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        buckets = await by_position(self, parts, len(self._queries) + self._has_other, round_)
        return {"buckets": dict(zip(self._names, buckets, strict=True)) if self._names else buckets}


class Filter(Filters):
    """`filter`: a single bucket, whose body is a query."""

    options: tuple[str, ...] | None = None
    has_one_bucket = True

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read({"filters": [body]})

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        return (await by_position(self, parts, 1, round_))[0]


class Missing(Filter):
    """`missing`: a single bucket of the documents without a value in a field."""

    options = ("field",)

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        name = values.text(values.required(body, "field", self.kind), "field")
        super().read({"bool": {"must_not": {"exists": {"field": name}}}})
