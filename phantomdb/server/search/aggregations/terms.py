"""The `terms` aggregation, with exact counts.

Each shard first sends its most frequent terms and its cut-off, the greatest count that it left out.
If those do not prove the top terms and their counts, the request is repeated with all terms.
"""

import heapq
import math
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from phantomdb.core.pacing import Slices
from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import (
    Bucket,
    OfField,
    PartialResult,
    Round,
    merge_buckets,
)
from phantomdb.server.search.aggregations.metrics import Metric
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.query import patterns
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.leaves import NONE, TERMS_MAX
from phantomdb.server.search.values import LONG_MAX, LONG_MIN, Json

#: The fewest terms that each of several shards sends.
SHARD_SIZE_MIN = 1_000
_CRITERIA_MAX = 8
#: How many buckets are ranked between two pauses.
_RANKED_AT_ONCE = 2_048


@dataclass(frozen=True, slots=True)
class Criterion:
    """One step of an order: `_count`, `_key`, or the `member` of the child at `child`."""

    member: str
    is_descending: bool
    child: int | None = None


class OrderedAggregation(OfField):
    """An aggregation whose buckets have an `order`. Ties go by ascending key."""

    has_buckets = True
    order: list[Criterion]

    def read_order(self, given: object) -> None:
        """Read `order`."""
        self.order = []
        for step in values.one_or_many(given, "order", _CRITERIA_MAX):
            path, direction = values.only_member(step, "order")
            is_descending = values.choice(direction, "order", ("asc", "desc")) == "desc"
            member, child = self._target(path)
            self.order.append(Criterion(member, is_descending, child))
        if not self.order or self.order[-1].member != "_key":
            self.order.append(Criterion("_key", is_descending=False))

    def _target(self, path: str) -> tuple[str, int | None]:
        if path in ("_count", "_key"):
            return path, None
        for at, child in enumerate(self.children):
            for member in child.members if isinstance(child, Metric) else ():
                if path == f"{child.name}.{member}" or (path, member) == (child.name, "value"):
                    return member, at
        raise illegal(f"Invalid aggregation order path [{values.shown(path)}]: not a metric")

    async def best(self, buckets: dict[Any, Bucket], size: int, round_: Round) -> list[Any]:
        """Return the first `size` keys in the order."""
        keys = list(buckets)
        best: list[tuple[Any, ...]] = []
        for start in range(0, len(keys), _RANKED_AT_ONCE):
            some = keys[start : start + _RANKED_AT_ONCE]
            columns = [
                await self._ranks(criterion, some, buckets, round_) for criterion in self.order
            ]
            best += zip(*columns, some, strict=True)
            if len(best) > max(2 * size, _RANKED_AT_ONCE):
                best = heapq.nsmallest(size, best)
            await round_.pacer.pause()
        return [ranked[-1] for ranked in sorted(best)[:size]]

    async def _ranks(
        self, by: Criterion, keys: list[Any], buckets: dict[Any, Bucket], round_: Round
    ) -> list[Any]:
        """Return a value for each bucket that is least for the first."""
        sign = -1 if by.is_descending else 1
        if by.member == "_key":
            return [_Reversed(key) for key in keys] if by.is_descending else keys
        if by.child is None:
            return [sign * buckets[key].count for key in keys]
        ranks = []
        for key in keys:
            parts = [(index, states[by.child]) for index, states in buckets[key].parts]
            value = (await self.children[by.child].reduce(parts, round_))[by.member]
            ranks.append(math.inf if value in (None, "NaN") else sign * float(value))
            await round_.pacer.pause()
        return ranks


@dataclass(frozen=True, slots=True)
class _Reversed:
    key: Any

    def __lt__(self, other: _Reversed) -> bool:
        return bool(other.key < self.key)


class Terms(OrderedAggregation):
    """`terms`."""

    options = (
        *("field", "missing", "format", "size", "shard_size", "order", "min_doc_count"),
        *("include", "exclude", "show_term_doc_count_error", "execution_hint", "collect_mode"),
    )
    takes_strings = True

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        self.read_order(body.get("order", {"_count": "desc"}))
        self._size = values.integer(body.get("size", 10), "size", 1)
        self._shard_size = values.integer(body.get("shard_size", 1), "shard_size", 1)
        self._count_min = values.integer(body.get("min_doc_count", 1), "min_doc_count", 1)
        shows_error = body.get("show_term_doc_count_error", False)
        self._shows_error = values.boolean(shows_error, "show_term_doc_count_error")
        self._matchers = {
            key: patterns.matcher(body[key])
            for key in ("include", "exclude")
            if isinstance(body.get(key), str)
        }
        self._lists = {
            key: [values.scalar(term, key) for term in values.array(body[key], key, TERMS_MAX)]
            for key in ("include", "exclude")
            if key in body and key not in self._matchers
        }
        self._sets: dict[str, set[object]] | None = None

    @property
    def type_name(self) -> str:
        """The prefix of its name under `typed_keys`."""
        if self.field is None or self.field.is_string:
            return "sterms"
        return "dterms" if self.field.is_real else "lterms"

    @cached_property
    def _is_by_count(self) -> bool:
        first, *rest = self.order
        is_plain = rest == [Criterion("_key", is_descending=False)]
        return is_plain and first == Criterion("_count", is_descending=True)

    def result_bytes(self) -> int:
        """Estimate the memory of one result. `missing` may be the key of a bucket."""
        return super().result_bytes() + len(values.dumps(self.missing))

    def for_core(self, round_: Round) -> Json:
        """Return the core's type and options."""
        first = self.order[0]
        if self._matchers and self.field and not self.field.has_terms:
            raise illegal(f"a regular expression in [{self.name}] needs a keyword field")
        if self._lists or self._matchers or round_.wants_all_terms:
            return {"type": "terms"}
        if first.member == "_key" and self._count_min == 1:
            order = "key_desc" if first.is_descending else "key_asc"
            return {"type": "terms", "order": order, "size": self._size}
        if not self._is_by_count:
            return {"type": "terms"}
        spare = max(self._size * 3 // 2, self._shard_size, SHARD_SIZE_MIN)
        return {"type": "terms", "size": self._size if round_.shard_count == 1 else spare}

    def state_of_constant(self, value: object, count: int, children: list[Any]) -> Any:
        """Return the state of documents that all have one value."""
        return {"buckets": [[self.key_of(value), count, children]], "other": 0, "cutoff": 0}

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        parts = self.states(parts)
        buckets = self._listed(await merge_buckets(parts, round_))
        for name, matches in self._matchers.items():
            slices, keeps_matches = Slices(buckets.items(), 256), name == "include"
            buckets = {
                key: bucket
                async for some in slices
                for key, bucket in some
                if matches(key) == keeps_matches
            }
        cutoffs = sum(state["cutoff"] for _, state in parts) if self._is_by_count else 0
        frequent = buckets
        if self._count_min > 1:
            frequent = {
                key: bucket for key, bucket in buckets.items() if bucket.count >= self._count_min
            }
        chosen = await self.best(frequent, self._size, round_)
        is_one_shard = len(parts) == 1 and "cutoffs" not in parts[0][1]
        is_exact = is_one_shard or not cutoffs or self._is_proven(buckets, chosen, cutoffs)
        round_.is_inexact |= not is_exact
        round_.count_buckets(len(chosen), self)
        shown = []
        for key in chosen:
            bucket = buckets.pop(key)
            own = self._key(key) | {"doc_count": bucket.count}
            if self._shows_error:
                own["doc_count_error_upper_bound"] = 0 if is_exact else cutoffs - bucket.cutoffs
            shown.append(own | await self.reduce_children(key, bucket.parts, round_))
        others = sum(bucket.count for bucket in buckets.values()) + sum(
            part["other"] for _, part in parts
        )
        return {
            "doc_count_error_upper_bound": 0 if is_exact else cutoffs,
            "sum_other_doc_count": others,
            "buckets": shown,
        }

    def read_key(self, given: object) -> Any:
        """Return the key that a request names. A number is a date's milliseconds."""
        if self.field is None or (self.dates and isinstance(given, int)):
            return values.scalar(given, self.name)
        if self.field.is_real:
            return float(values.number(given, self.name))
        key = self.field.convert(given, self.now_ms, format_=self.dates)
        return key if self.field.is_string else values.integer(key, self.name, LONG_MIN, LONG_MAX)

    def query_of(self, key: Any, compiler: Compiler) -> Json:
        """Return the query for a bucket's documents."""
        compiled = self._compare({"gte": key, "lte": key}, compiler)
        has_missing = self.missing is not None and key == self.key_of(self.missing_value())
        return self.or_missing(compiled, compiler) if has_missing else compiled

    def query_beyond(self, key: Any, compiler: Compiler, *, is_below: bool) -> Json:
        """Return the query for the documents of the greater keys, or of the smaller."""
        return self._compare({"lt" if is_below else "gt": key}, compiler)

    def _compare(self, bounds: Json, compiler: Compiler) -> Json:
        field = compiler.fields.get(self.field_name)
        if field is None:
            return NONE
        if field.is_string or field.is_real:
            return {"type": "range", "field": field.position, **bounds}
        if field.type == "boolean":
            bounds = {name: bool(bound) for name, bound in bounds.items()}
        return compiler.between(self.field_name, bounds, {"format": "epoch_millis"})

    def key_of(self, value: object) -> object:
        """Return the key of a value. Where no index has the field, keys are strings."""
        return value if self.field else values.text(value, "missing")

    def _listed(self, buckets: dict[Any, Bucket]) -> dict[Any, Bucket]:
        """Apply `include` and `exclude`."""
        if not self._lists:
            return buckets
        if self._sets is None:
            self._sets = {
                name: set(map(self._listed_key, given)) for name, given in self._lists.items()
            }
        keys = buckets.keys() & self._sets["include"] if "include" in self._sets else buckets.keys()
        return {key: buckets[key] for key in keys - self._sets.get("exclude", set())}

    def _listed_key(self, given: object) -> object:
        if self.field is None or self.field.is_real:
            return self.read_key(given)
        return self.field.convert(given, self.now_ms)

    def _is_proven(self, buckets: dict[Any, Bucket], chosen: list[Any], cutoffs: int) -> bool:
        """Whether the chosen counts are complete, and no other term can reach the least of them."""
        least = buckets[chosen[-1]].count if len(chosen) == self._size else self._count_min
        # A chosen term with a missing part also fails this test.
        incomplete = (bucket for bucket in buckets.values() if bucket.cutoffs < cutoffs)
        return cutoffs < least and all(
            bucket.count + cutoffs - bucket.cutoffs < least for bucket in incomplete
        )

    def _key(self, key: Any) -> Json:
        if self.field and self.field.type == "boolean":
            return {"key": key, "key_as_string": "true" if key else "false"}
        if self.field and self.field.is_address:
            return {"key": self.field.show(key)}
        dates = self.dates
        return {"key": key, "key_as_string": dates.show(key)} if dates else {"key": key}
