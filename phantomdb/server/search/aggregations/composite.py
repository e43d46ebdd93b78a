"""`composite`: pages through all combinations of some keys, in their order.

A shard nests one aggregation for each source, over the documents with a combination behind
`after`, and sends the first keys of each level. Documents with several values also bring keys that
lie before `after`. If those crowd out the page, the request is repeated with all keys.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import (
    BUCKETS_MAX,
    Aggregation,
    Bucket,
    PartialResult,
    Round,
    merge_buckets,
)
from phantomdb.server.search.aggregations.histograms import DateHistogram, Histogram, Intervals
from phantomdb.server.search.aggregations.terms import Terms
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.leaves import NONE, boolean, either, negated
from phantomdb.server.search.values import Json

SOURCES_MAX = 10
#: Each `missing_bucket` doubles the aggregations below it.
MISSING_BUCKETS_MAX = 6
_OF_ALL = ("order", "missing_bucket", "missing_order")
_KINDS: dict[str, tuple[type[Terms | Intervals], tuple[str, ...]]] = {
    "terms": (Terms, ("field", "format")),
    "histogram": (Histogram, ("field", "interval")),
    "date_histogram": (
        DateHistogram,
        ("field", "format", "calendar_interval", "fixed_interval", "time_zone", "offset"),
    ),
}


@dataclass(frozen=True, slots=True)
class _Source:
    """One part of the key. `None` is the key of documents without a value."""

    keys: Terms | Intervals
    is_descending: bool
    has_missing: bool
    is_missing_first: bool
    has_format: bool

    def is_before(self, left: Any, right: Any) -> bool:
        if left is None or right is None:
            return left is not right and (left is None) == self.is_missing_first
        return bool(right < left if self.is_descending else left < right)

    def query_of(self, key: Any, compiler: Compiler) -> Json:
        if key is None:
            return negated(compiler.exists(self.keys.field_name))
        return self.keys.query_of(key, compiler)

    def query_behind(self, key: Any, compiler: Compiler) -> Json:
        if key is None:
            return compiler.exists(self.keys.field_name) if self.is_missing_first else NONE
        later = self.keys.query_beyond(key, compiler, is_below=self.is_descending)
        return later if self.is_missing_first else either([later, self.query_of(None, compiler)])

    def read_key(self, given: object) -> Any:
        if given is None and not self.has_missing:
            raise illegal(f"[after] needs a value for [{self.keys.name}]")
        return None if given is None else self.keys.read_key(given)

    def show(self, key: Any) -> object:
        field = self.keys.field
        if key is None or field is None:
            return key
        if self.has_format and self.keys.dates:
            return self.keys.dates.show(key, self.keys.zone)
        return (
            bool(key) if field.type == "boolean" and self.keys.kind == "terms" else field.show(key)
        )


def _read_source(given: object) -> _Source:
    name, named = values.only_member(given, "sources")
    kind, body = values.only_member(named, name)
    if kind not in _KINDS:
        raise unsupported(f"the source [{values.shown(kind)}] of [composite]")
    of_kind, known = _KINDS[kind]
    body = values.members(body, kind, (*_OF_ALL, *known))
    is_descending = values.choice(body.get("order", "asc"), "order", ("asc", "desc")) == "desc"
    places = ("default", "first", "last")
    place = values.choice(body.get("missing_order", "default"), "missing_order", places)
    return _Source(
        of_kind(name, kind, {key: body[key] for key in known if key in body}, ()),
        is_descending,
        has_missing=values.flag(body, "missing_bucket"),
        is_missing_first=not is_descending if place == "default" else place == "first",
        has_format="format" in body,
    )


class Composite(Aggregation):
    """`composite`."""

    options = ("sources", "size", "after")
    has_buckets = True

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        given = values.array(values.required(body, "sources", self.kind), "sources", SOURCES_MAX)
        self._sources = [_read_source(source) for source in given]
        self._names = [source.keys.name for source in self._sources]
        if not given or len(set(self._names)) < len(given):
            raise illegal("[sources] must be one or more, each with a name of its own")
        if sum(source.has_missing for source in self._sources) > MISSING_BUCKETS_MAX:
            raise illegal(f"at most {MISSING_BUCKETS_MAX} sources may have [missing_bucket]")
        self._size = values.integer(body.get("size", 10), "size", 1, BUCKETS_MAX)
        self._after = body.get("after")
        if self._after is not None and set(values.members(self._after, "after")) != {*self._names}:
            raise illegal(f"[after] must have a value for each of [{', '.join(self._names)}]")

    def result_bytes(self) -> int:
        """Estimate the memory of one result."""
        return super().result_bytes() + len(values.dumps(self._names))

    def _start(self) -> list[Any] | None:
        if self._after is None:
            return None
        return [source.read_key(self._after[source.keys.name]) for source in self._sources]

    def _size_of(self, source: _Source, round_: Round) -> int | None:
        """Return how many keys a shard sends. It can cut a histogram only at its upper end."""
        can_cut = source.keys.kind == "terms" or not source.is_descending
        return self._size if can_cut and not round_.wants_all_terms else None

    def compile(self, compiler: Compiler, round_: Round) -> Json:
        """Return the core's form for one index."""
        level, required = self.compile_children(compiler, round_), []
        for source in reversed(self._sources):
            order = "key_desc" if source.is_descending else "key_asc"
            own = {"aggs": level, "order": order, "size": self._size_of(source, round_)}
            below, level = level, [source.keys.compile(compiler, round_) | own]
            if source.has_missing:
                level.append(
                    {"type": "filters", "filters": [source.query_of(None, compiler)], "aggs": below}
                )
            else:
                required.append(compiler.exists(source.keys.field_name))
        if start := self._start():
            behind = NONE
            for source, key in reversed(list(zip(self._sources, start, strict=True))):
                tie = boolean({"filter": [source.query_of(key, compiler), behind]})
                behind = either([source.query_behind(key, compiler), tie])
            required.append(behind)
        return {"type": "filters", "filters": [boolean({"filter": required})], "aggs": level}

    def query_of(self, key: Any, compiler: Compiler) -> Json:
        """Return the query for a bucket's documents."""
        pairs = zip(self._sources, key, strict=True)
        return boolean({"filter": [source.query_of(value, compiler) for source, value in pairs]})

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        page: dict[tuple[Any, ...], Bucket] = {}
        if whole := (await merge_buckets(parts, round_)).get(0):
            await self._walk((), whole, self._start(), page, round_)
        shown = []
        for key, bucket in page.items():
            named = {
                source.keys.name: source.show(part)
                for source, part in zip(self._sources, key, strict=True)
            }
            own = {"key": named, "doc_count": bucket.count}
            shown.append(own | await self.reduce_children(key, bucket.parts, round_))
        return {"after_key": shown[-1]["key"], "buckets": shown} if shown else {"buckets": []}

    async def _walk(
        self,
        prefix: tuple[Any, ...],
        bucket: Bucket,
        start: list[Any] | None,
        page: dict[tuple[Any, ...], Bucket],
        round_: Round,
    ) -> None:
        """Add the combinations below a bucket to the page. `start` is set if it begins so."""
        depth = len(prefix)
        if depth == len(self._sources):
            if start is None:
                round_.count_buckets(1, self)
                page[prefix] = bucket
            return
        source = self._sources[depth]
        parts = source.keys.states([(index, states[0]) for index, states in bucket.parts])
        merged = await merge_buckets(parts, round_)
        if None in merged:
            raise illegal(f"the interval of [{source.keys.name}] is too small for its values")
        keys: list[Any] = sorted(merged, reverse=source.is_descending)
        size = self._size_of(source, round_)
        if size and (len(keys) > size or any(state["other"] for _, state in parts)):
            keys[size:] = [...]  # Later keys may lack the counts of a shard.
        if source.has_missing:
            without = await merge_buckets([(n, states[1]) for n, states in bucket.parts], round_)
            if without:
                merged[None] = without[0]
                keys.insert(0 if source.is_missing_first else len(keys), None)
        for key in keys:
            if len(page) == self._size:
                return
            if key is ...:
                round_.is_inexact = round_.is_incomplete = True
            elif not (start and source.is_before(key, start[depth])):
                tie = start if start and key == start[depth] else None
                await self._walk((*prefix, key), merged[key], tie, page, round_)
            await round_.pacer.pause()
