"""`histogram` and `date_histogram`. Shards send no empty buckets; gaps are filled here."""

import math
import re
from abc import abstractmethod
from collections.abc import Iterator, Sequence
from datetime import timezone
from typing import Any

from phantomdb.server.search import dates, values
from phantomdb.server.search.aggregations.base import (
    BUCKETS_MAX,
    Bucket,
    PartialResult,
    Round,
    merge_buckets,
)
from phantomdb.server.search.aggregations.terms import OrderedAggregation
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.values import Json

_OPTIONS = (
    *("field", "missing", "format", "offset", "order", "keyed"),
    *("min_doc_count", "extended_bounds", "hard_bounds"),
)
_UNITS = ("second", "minute", "hour", "day", "week", "month", "quarter", "year")
_CALENDAR = {
    name: unit
    for unit, letter in zip(_UNITS, "smhdwMqy", strict=True)
    for name in (unit, f"1{letter}")
}
#: Beyond so many intervals from 0, doubles cannot tell neighbouring keys apart.
_STEPS_MAX = 1 << 52
#: The buckets without children between two pauses.
_SHOWN_AT_ONCE = 32
_ZONE = re.compile(r"([+-]\d\d):?(\d\d)?")


class Intervals(OrderedAggregation):
    """The base of `histogram` and `date_histogram`."""

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        self.read_order(body.get("order", {"_key": "asc"}))
        self._count_min = values.integer(body.get("min_doc_count", 0), "min_doc_count")
        self._is_keyed = values.boolean(body.get("keyed", False), "keyed")
        self._bounds = {
            name: values.members(body.get(name, {}), name, ("min", "max"))
            for name in ("extended_bounds", "hard_bounds")
        }

    @abstractmethod
    def value_of(self, bound: object) -> float:
        """Read one of the bounds."""

    @abstractmethod
    def start_of(self, value: Any) -> Any:
        """Return the key of a value's bucket."""

    @abstractmethod
    def starts(self, first: Any, last: Any) -> Iterator[Any]:
        """Yield the keys from `first` to `last`."""

    @abstractmethod
    def length(self) -> float:
        """Return the length of an interval, or a little more."""

    @abstractmethod
    def text_of(self, key: Any) -> str | None:
        """Return a bucket's `key_as_string`, if it has one."""

    @abstractmethod
    def span(self, key: Any) -> tuple[float, float]:
        """Return the least value of a bucket, and of the next."""

    def read_key(self, given: object) -> Any:
        """Return the key that a request names."""
        return self.value_of(given)

    def query_of(self, key: Any, compiler: Compiler) -> Json:
        """Return the query for a bucket's documents."""
        return self.query_between(*self.span(key), compiler)

    def query_beyond(self, key: Any, compiler: Compiler, *, is_below: bool) -> Json:
        """Return the query for the documents of the greater keys, or of the smaller."""
        low, high = self.span(key)
        # If a request names no bucket's key, the bucket around it has a smaller one.
        below = low if key <= self.start_of(low) else high
        return self.query_between(*((-math.inf, below) if is_below else (high, math.inf)), compiler)

    def state_of_constant(self, value: float, count: int, children: list[Any]) -> Any:
        """Return the state of documents that all have one value."""
        return {"buckets": [[self.start_of(value), count, children]]}

    def _ends(self, name: str) -> tuple[float, float]:
        given = self._bounds[name]
        low = -math.inf if given.get("min") is None else self.value_of(given["min"])
        high = math.inf if given.get("max") is None else self.value_of(given["max"])
        if low > high:
            raise illegal(f"[{name}.min] must not be greater than [{name}.max]")
        return low, high

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        try:
            merged = await merge_buckets(self.states(parts), round_)
            if None in merged:
                raise illegal(f"the interval of [{self.name}] is too small for the field's values")
            buckets = await self._complete(merged, round_)
        except OverflowError, ValueError:
            raise illegal(f"the buckets of [{self.name}] are out of range") from None
        shown, keyed = [], {}
        for key in await self.best(buckets, len(buckets), round_):
            text, bucket = self.text_of(key), buckets[key]
            own: Json = {} if text is None else {"key_as_string": text}
            own["key"] = key
            own["doc_count"] = bucket.count
            shown.append(own)
            if self.children:
                own |= await self.reduce_children(key, bucket.parts, round_)
            elif len(shown) % _SHOWN_AT_ONCE == 0:
                await round_.pacer.pause()
            if self._is_keyed:
                keyed[text or values.java_double(key)] = own
        return {"buckets": keyed if self._is_keyed else shown}

    async def _complete(self, merged: dict[Any, Bucket], round_: Round) -> dict[Any, Bucket]:
        """Apply the bounds and `min_doc_count`, and count the buckets against the limit."""
        low, high = self._ends("hard_bounds")
        if self.kind == "date_histogram":
            # OpenSearch rounds both bounds of dates down to a key, and excludes the upper one.
            low, high = (
                self.start_of(bound) if math.isfinite(bound) else bound for bound in (low, high)
            )
            high -= 1
        buckets = {
            k: bucket
            for k, bucket in merged.items()
            if bucket.count >= self._count_min and low <= k <= high
        }
        round_.count_buckets(len(buckets), self)
        ends = [
            self.start_of(bound) for bound in self._ends("extended_bounds") if math.isfinite(bound)
        ]
        if self._count_min == 0 and (keys := [*buckets, *ends]):
            first, last = min(keys), max(keys)
            if (last - first) / self.length() > BUCKETS_MAX:
                round_.count_buckets(BUCKETS_MAX + 1, self)
            for at, key in enumerate(self.starts(first, last)):
                if key not in buckets:
                    round_.count_buckets(1, self)
                    buckets[key] = Bucket()
                if at % _SHOWN_AT_ONCE == 0:
                    await round_.pacer.pause()
        return buckets


class Histogram(Intervals):
    """`histogram`."""

    options = (*_OPTIONS, "interval")

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        self._interval = float(
            values.number(values.required(body, "interval", self.kind), "interval")
        )
        self._offset = float(values.number(body.get("offset", 0), "offset"))
        if self._interval <= 0:
            raise illegal(f"[interval] must be >0 for histogram aggregation [{self.name}]")

    def for_core(self, _round: Round) -> Json:
        """Return the core's type and options."""
        return {"type": "histogram", "interval": self._interval, "offset": self._offset}

    def value_of(self, bound: object) -> float:
        """Read one of the bounds."""
        return values.number(bound, "bounds")

    def length(self) -> float:
        """Return the length of an interval, or a little more."""
        return self._interval

    def start_of(self, value: float) -> float:
        """Return the key of a value's bucket."""
        return math.floor((value - self._offset) / self._interval) * self._interval + self._offset

    def span(self, key: float) -> tuple[float, float]:
        """Return the least value of a bucket, and of the next, with the core's rounding errors."""
        steps = (key - self._offset) / self._interval
        if not abs(steps) < _STEPS_MAX:
            raise illegal(f"the buckets of [{self.name}] are out of range")
        is_key = round(steps) * self._interval + self._offset == key
        step = round(steps) if is_key else math.floor(steps)
        return self._least(step), self._least(step + 1)

    def _least(self, step: int) -> float:
        low, high = (
            position * self._interval + self._offset for position in (step - 0.5, step + 0.5)
        )
        while low < (middle := low / 2 + high / 2) < high:
            is_within = (middle - self._offset) / self._interval >= step
            low, high = (low, middle) if is_within else (middle, high)
        return high

    def starts(self, first: float, last: float) -> Iterator[float]:
        """Yield the keys from `first` to `last`."""
        low, high = (round((key - self._offset) / self._interval) for key in (first, last))
        return (step * self._interval + self._offset for step in range(low, high + 1))

    def text_of(self, key: float) -> str | None:
        """Return a bucket's `key_as_string`."""
        return self.dates.show(int(key)) if self.dates else None


class DateHistogram(Intervals):
    """`date_histogram`."""

    options = (*_OPTIONS, "calendar_interval", "fixed_interval", "time_zone")

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        self._unit = _read_interval(body)
        name = values.text(body.get("time_zone", "UTC"), "time_zone")
        self.zone = dates.zone_of(name)
        offset = _ZONE.fullmatch(name)
        self._zone_name = f"{offset[1]}:{offset[2] or '00'}" if offset else name
        shift = body.get("offset", 0)
        if isinstance(shift, str):
            length_ms = int(values.duration_ms(shift[shift[:1] in ("+", "-") :], "offset"))
            shift = -length_ms if shift.startswith("-") else length_ms
        self._shift_ms = values.integer(shift, "offset", -(1 << 48), 1 << 48)
        given = body.get("format")
        self._format_of_numbers = dates.date_format(str(given)) if given else dates.DEFAULT_FORMAT

    def for_core(self, _round: Round) -> Json:
        """Return the core's type and options."""
        interval = "unit" if isinstance(self._unit, str) else "fixed_ms"
        zone = {"zone": self._zone_name, "offset_ms": self._shift_ms}
        return {"type": "dates", interval: self._unit, **zone}

    def value_of(self, bound: object) -> float:
        """Read one of the bounds."""
        if isinstance(bound, int):
            return bound
        format_ = self.dates or self._format_of_numbers
        return format_.evaluate(values.scalar(bound, "bounds"), self.now_ms, self.zone)

    def length(self) -> float:
        """Return the length of an interval, or a little more."""
        return dates.UNIT_MS[self._unit] if isinstance(self._unit, str) else self._unit

    def start_of(self, value: int) -> int:
        """Return the key of a value's bucket."""
        return dates.floor(int(value) - self._shift_ms, self._unit, self.zone) + self._shift_ms

    def span(self, key: int) -> tuple[float, float]:
        """Return the first instant of a bucket, and of the next."""
        try:
            start = self.start_of(key)
            return start, dates.following(
                start - self._shift_ms, self._unit, self.zone
            ) + self._shift_ms
        except OverflowError, ValueError:
            raise illegal(f"the buckets of [{self.name}] are out of range") from None

    def starts(self, first: int, last: int) -> Iterator[int]:
        """Yield the keys from `first` to `last`."""
        if isinstance(self.zone, timezone) and self._unit not in dates.LONG_UNITS:
            yield from range(first, last + 1, int(self.length()))
            return
        while first <= last:
            yield first
            first = dates.following(first - self._shift_ms, self._unit, self.zone) + self._shift_ms

    def text_of(self, key: int) -> str:
        """Return a bucket's `key_as_string`."""
        return (self.dates or self._format_of_numbers).show(key, self.zone)


def _read_interval(body: Json) -> str | int:
    """Return a calendar unit, or a length in milliseconds."""
    if ("calendar_interval" in body) == ("fixed_interval" in body):
        raise illegal("[date_histogram] requires either [calendar_interval] or [fixed_interval]")
    if "fixed_interval" in body:
        length_ms = int(values.duration_ms(body["fixed_interval"], "fixed_interval"))
        return values.integer(length_ms, "fixed_interval", 1, 1 << 48)
    given = values.text(body["calendar_interval"], "calendar_interval")
    if given not in _CALENDAR:
        raise illegal(
            f"The supplied interval [{given}] could not be parsed as a calendar interval."
        )
    return dates.UNIT_MS["second"] if _CALENDAR[given] == "second" else _CALENDAR[given]
