"""Aggregations that compute numbers.

The states are in `rust_core/search/index/src/search/aggregate`.
"""

import bisect
import itertools
import math
from collections import Counter
from collections.abc import Sequence
from typing import Any

from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import MEMBER_BYTES, OfField, PartialResult, Round
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.values import Json

PERCENTS_MAX = 1_000
THRESHOLD_MAX = 40_000
_PERCENTS = [1, 5, 25, 50, 75, 95, 99]
#: HyperLogLog's registers are chosen by this many bits of a 64-bit hash.
_REGISTER_BITS = 14
_REGISTERS = 1 << _REGISTER_BITS
_RANK_MAX = 64 - _REGISTER_BITS + 1
_HASH_MASK = (1 << 64) - 1


def shown_number(value: float | None) -> float | str | None:
    """Return a number for JSON, which writes the ones that are not finite as strings."""
    if value is None or math.isfinite(value):
        return None if value is None else float(value)
    return "NaN" if math.isnan(value) else "Infinity" if value > 0 else "-Infinity"


def add_exactly(terms: Sequence[float | None]) -> float:
    """Add exactly. A shard sends null for a sum that has overflowed."""
    try:
        return math.fsum(math.inf if term is None else term for term in terms)
    except OverflowError, ValueError:
        return math.inf


def merge_deviations(states: Sequence[Any], mean: float) -> float:
    """Return the sum of squared deviations of several states, by Chan, Golub and LeVeque."""
    gaps = [(state[0], add_exactly([state[1]]) / state[0] - mean) for state in states]
    return add_exactly([*(state[5] for state in states), *(n * gap * gap for n, gap in gaps)])


def spreads_of(count: int, mean: float, squares: float, deviations: float, sigma: float) -> Json:
    """Return the members that `extended_stats` adds to `stats`."""
    population = deviations / max(count, 1)
    sampling = deviations / (count - 1) if count > 1 else math.nan
    variances = {"": population, "_population": population, "_sampling": sampling}
    spreads = {"sum_of_squares": squares}
    spreads |= {f"variance{suffix}": variance for suffix, variance in variances.items()}
    spreads |= {
        f"std_deviation{suffix}": math.sqrt(variance) for suffix, variance in variances.items()
    }
    bounds = {
        f"{end}{suffix}": shown_number(mean + sign * sigma * math.sqrt(variance)) if count else None
        for suffix, variance in variances.items()
        for end, sign in (("upper", 1), ("lower", -1))
    }
    shown: Json = {
        name: shown_number(spread) if count else None for name, spread in spreads.items()
    }
    return shown | {"std_deviation_bounds": bounds}


def read_percents(body: Json) -> list[float]:
    """Read `percents`."""
    given = values.one_or_many(body.get("percents", _PERCENTS), "percents", PERCENTS_MAX)
    percents = sorted({float(values.number(percent, "percents")) for percent in given})
    if not given or not 0 <= percents[0] <= percents[-1] <= 100:  # noqa: PLR2004
        raise illegal("[percents] must be one or more numbers from 0 to 100")
    return percents


class Metric(OfField):
    """An aggregation without buckets."""

    options: tuple[str, ...] = ("field", "missing", "format")
    #: The members of its result that buckets can be ordered by.
    members: tuple[str, ...] = ("value",)

    def result_bytes(self) -> int:
        """Estimate the memory of one result."""
        return super().result_bytes() + self.number_count() * self._number_bytes()

    def number_count(self) -> int:
        """Return how many numbers a result has."""
        return len(self.members)

    def _number_bytes(self) -> int:
        return 2 * MEMBER_BYTES + len(self.dates.source) if self.dates else MEMBER_BYTES

    def with_dates(self, result: Json, names: Sequence[str]) -> Json:
        """Add the text of some members, if the values are dates."""
        if dates := self.dates:
            finite = [name for name in names if isinstance(result[name], float)]
            result |= {f"{name}_as_string": dates.show(int(result[name])) for name in finite}
        return result


class Moments(Metric):
    """`avg`, `min`, `max`, `sum` and `stats`."""

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        if self.kind == "stats":
            self.members = ("count", "min", "max", "avg", "sum")

    def for_core(self, _round: Round) -> Json:
        """Return the core's type and options."""
        return {"type": "moments"}

    def state_of_constant(self, value: float, count: int, _children: list[Any]) -> Any:
        """Return the state of documents that all have one value."""
        return [count, count * value, value, value, count * value * value, 0.0]

    async def reduce(self, parts: Sequence[PartialResult], _round: Round) -> Json:
        """Merge the states into its reply."""
        stats = self.stats([state for _, state in self.states(parts) if state[0]])
        if self.kind != "stats":
            return self.with_dates({"value": stats[self.kind]}, ["value"])
        return self.with_dates(stats, self.members[1:] if stats["count"] else ())

    def stats(self, states: Sequence[Any]) -> Json:
        """Return the members of `stats`, from states that are not empty."""
        count, total = (
            sum(state[0] for state in states),
            add_exactly([state[1] for state in states]),
        )
        return {
            "count": count,
            "min": shown_number(min((state[2] for state in states), default=None)),
            "max": shown_number(max((state[3] for state in states), default=None)),
            "avg": shown_number(total / count) if count else None,
            "sum": shown_number(total),
        }


class ExtendedStats(Moments):
    """`extended_stats`."""

    options = (*Metric.options, "sigma")

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        spreads = ("sum_of_squares", "variance", "std_deviation")
        self.members = ("count", "min", "max", "avg", "sum", *spreads)
        self._sigma = values.number(body.get("sigma", 2), "sigma")
        if self._sigma < 0:
            raise illegal(f"[sigma] must be greater than or equal to 0. Found [{self._sigma}]")

    def for_core(self, _round: Round) -> Json:
        """Return the core's type and options."""
        return {"type": "extended"}

    def number_count(self) -> int:
        """Return how many numbers a result has."""
        return 18

    async def reduce(self, parts: Sequence[PartialResult], _round: Round) -> Json:
        """Merge the states into its reply."""
        states = [state for _, state in self.states(parts) if state[0]]
        stats = self.stats(states)
        count, mean = stats["count"], float(stats["avg"] or 0)
        squares, deviations = (
            add_exactly([state[4] for state in states]),
            merge_deviations(states, mean),
        )
        stats = self.with_dates(stats, ("min", "max", "avg", "sum") if count else ())
        return stats | spreads_of(count, mean, squares, deviations, self._sigma)


class ValueCount(Metric):
    """`value_count`."""

    options = ("field", "missing")
    takes_strings = True

    def for_core(self, _round: Round) -> Json:
        """Return the core's type and options."""
        return {"type": "count"}

    def state_of_constant(self, _value: object, count: int, _children: list[Any]) -> Any:
        """Return the state of documents that all have one value."""
        return count

    async def reduce(self, parts: Sequence[PartialResult], _round: Round) -> Json:
        """Merge the states into its reply."""
        return {"value": sum(state for _, state in self.states(parts))}


class Percentiles(Metric):
    """`percentiles`. The p-th lies at rank `p / 100 * n - 1/2`, between its neighbours.

    With `hdr`, it is the lower of those.
    """

    options = (*Metric.options, "percents", "keyed", "tdigest", "hdr")
    members = ()
    type_name = "tdigest_percentiles"

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        self._percents = read_percents(body)
        self._is_keyed = values.boolean(body.get("keyed", True), "keyed")
        self._interpolates = "hdr" not in body
        if "hdr" in body:
            self.type_name = "hdr_percentiles"
        # These only trade accuracy for memory, which is fixed here.
        for method, key in (
            ("tdigest", "compression"),
            ("hdr", "number_of_significant_value_digits"),
        ):
            for value in values.members(body.get(method, {}), method, (key,)).values():
                if values.number(value, key) < 0:
                    raise illegal(f"[{key}] must be greater than or equal to 0. Found [{value}]")

    def for_core(self, _round: Round) -> Json:
        """Return the core's type and options."""
        return {"type": "values"}

    def number_count(self) -> int:
        """Return how many numbers a result has, counting each percent too."""
        return 2 * len(self._percents)

    def member_for(self, given: str | None) -> str:
        """Return the key of the percentile that a path's last part means."""
        if (percent := float(values.number(given, "buckets_path"))) not in self._percents:
            raise illegal(f"[{self.name}] has no percentile [{percent}]")
        return values.java_double(percent)

    def numbers_of(self, result: Json) -> Json:
        """Return the percentiles of a result, by their percents."""
        if self._is_keyed:
            return dict(result["values"])
        return {values.java_double(entry["key"]): entry["value"] for entry in result["values"]}

    def state_of_constant(self, value: float, count: int, _children: list[Any]) -> Any:
        """Return the state of documents that all have one value."""
        return {"buckets": [[value, count]], "min": value, "max": value}

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        found = dict.fromkeys(self._percents) | await self._merged(self.states(parts), round_)
        if not self._is_keyed:
            listed = [{"key": percent, "value": value} for percent, value in found.items()]
            return {"values": [self.with_dates(entry, ["value"]) for entry in listed]}
        keyed = {values.java_double(percent): value for percent, value in found.items()}
        return {"values": self.with_dates(keyed, list(keyed))}

    async def _merged(self, parts: Sequence[PartialResult], round_: Round) -> dict[float, float]:
        """Return the value at each percent, unless there are no values."""
        if len(parts) == 1 and (ordered := parts[0][1].get("values")):
            return self._find(ordered, range(1, len(ordered) + 1), [ordered[0], ordered[-1]])
        counts: Counter[float] = Counter()
        ends = []
        for _, state in parts:
            exact = state.get("values", ())
            counts.update(exact)
            for value, count in state.get("buckets", ()):
                counts[value] = counts.get(value, 0) + count
            ends += [*exact[:1], *exact[-1:]] if "values" in state else [state["min"], state["max"]]
            await round_.pacer.pause()
        ordered = sorted(counts)
        ranks = list(itertools.accumulate(map(counts.__getitem__, ordered)))
        return self._find(ordered, ranks, ends) if counts else {}

    def _find(
        self, ordered: list[float], ranks: Sequence[int], ends: list[float]
    ) -> dict[float, float]:
        """`ranks` counts the values up to each of the ascending ones in `ordered`."""
        last, least, greatest = ranks[-1] - 1, min(ends), max(ends)

        def value_at(rank: int) -> float:
            if rank in (0, last):
                return greatest if rank else least
            return min(max(ordered[bisect.bisect_right(ranks, rank)], least), greatest)

        found = {}
        for percent in self._percents:
            rank = min(max(percent / 100 * ranks[-1] - 0.5, 0), last)
            rank = rank if self._interpolates else math.floor(rank)
            low, high = value_at(math.floor(rank)), value_at(math.ceil(rank))
            found[percent] = float(low if low == high else low + (high - low) * (rank % 1))
        return found


class Cardinality(Metric):
    """`cardinality`: exact while every shard stays within the threshold, then HyperLogLog."""

    options = ("field", "missing", "precision_threshold")
    takes_strings = True

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        given = values.integer(body.get("precision_threshold", 3_000), "precision_threshold")
        self._threshold = min(given, THRESHOLD_MAX)

    def for_core(self, _round: Round) -> Json:
        """Return the core's type and options."""
        return {"type": "distinct", "threshold": self._threshold}

    def state_of_constant(self, _value: object, _count: int, _children: list[Any]) -> Any:
        """Return the state of documents that all have one value."""
        return {"hashes": [_HASH_MASK]}

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        hashes: set[int] = set()
        registers = b""
        for _, state in self.states(parts):
            hashes.update(state.get("hashes", ()))
            if "registers" in state:
                own = bytes.fromhex(state["registers"])
                registers = bytes(map(max, registers, own, strict=True)) if registers else own
            await round_.pacer.pause()
        if not registers:
            return {"value": len(hashes)}
        merged = bytearray(registers)
        for number, hashed in enumerate(hashes):
            rest = (hashed << _REGISTER_BITS | _REGISTERS >> 1) & _HASH_MASK
            at = hashed >> 64 - _REGISTER_BITS
            merged[at] = max(merged[at], 65 - rest.bit_length())
            if number % 1_024 == 0:
                await round_.pacer.pause()
        return {"value": round(_estimate(merged))}


def _estimate(registers: bytearray) -> float:
    """Estimate a cardinality by Ertl's method (arXiv:1702.01284), without its term for 2^64."""
    empty, total = registers.count(0) / _REGISTERS, 0.0
    # Each rank is half as frequent as the one before, so the rest shrinks quickly.
    rest = registers.translate(None, b"\0")
    for rank in range(1, _RANK_MAX + 1):
        higher = rest.translate(None, bytes([rank]))
        total, rest = total + (len(rest) - len(higher)) / 2**rank, higher
    if empty == 1:
        return 0
    sigma, weight, before = empty, 1.0, -1.0
    while sigma != before:
        empty *= empty
        before, sigma, weight = sigma, sigma + empty * weight, 2 * weight
    return float(_REGISTERS**2 / (2 * math.log(2)) / (total + _REGISTERS * sigma))
