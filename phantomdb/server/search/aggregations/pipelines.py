"""Pipeline aggregations, which compute from the results of others. Shards know nothing of them.

A sibling pipeline summarises the buckets of the aggregation beside it. A parent pipeline changes
the buckets of the aggregation above it. `buckets_path` names a number: `bucket>metric.member`.
"""

import math
import re
import statistics
from abc import abstractmethod
from collections.abc import Sequence
from typing import Any

from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Aggregation, Pipeline, Round
from phantomdb.server.search.aggregations.metrics import (
    add_exactly,
    read_percents,
    shown_number,
    spreads_of,
)
from phantomdb.server.search.errors import illegal, invalid
from phantomdb.server.search.values import Json

_STEP = re.compile(r"([^\[\]]+)(?:\[([^\[\]]+)\])?")
_STEPS_MAX = 10
_SORT_KEYS_MAX = 8
_GAP_POLICIES = ("skip", "insert_zeros", "keep_values")
_OPTIONS = ("buckets_path", "gap_policy")


class Path:
    """The way from a bucket to a number: through single buckets, to a metric or a count."""

    def __init__(self, text: str, among: Sequence[Aggregation]) -> None:
        """`among` are the aggregations of the bucket. Raises a 400."""
        #: Each aggregation on the way, and the key of the bucket to take from it.
        self._steps: list[tuple[Aggregation, str | None]] = []
        self._member = "doc_count"
        self.is_count = False
        *way, last = values.array(text.split(">"), "buckets_path", _STEPS_MAX)
        for step in way:
            found, key = find_step(step, among, text)
            if not found.has_buckets or (key is None and not found.has_one_bucket):
                raise illegal(
                    f"[{found.name}] in the path [{values.shown(text)}] is not a single bucket"
                )
            self._steps.append((found, key))
            among = found.children
        if last in ("_count", "_key"):
            self.is_count, self._member = last == "_count", "key" if last == "_key" else "doc_count"
            return
        name = max(
            (sibling.name for sibling in among if last.startswith(f"{sibling.name}.")),
            key=len,
            default="",
        )
        is_dotted = name and all(sibling.name != last for sibling in among)
        found, member = find_step(
            f"{name}[{last[len(name) + 1 :]}]" if is_dotted else last, among, text
        )
        self._steps.append((found, None))
        self._member = found.member_for(member)

    @property
    def first(self) -> Aggregation | None:
        """The aggregation of the bucket that it reads."""
        return self._steps[0][0] if self._steps else None

    def value(self, bucket: Json, gap_policy: str, round_: Round) -> float | None:
        """Return the number: NaN for a gap, and `None` if a pipeline gave the bucket no result."""
        found: Any = bucket
        for aggregation, key in self._steps:
            found = found.get(round_.key_of(aggregation))
            if found is not None and key is not None:
                found = dict(labelled_buckets(found)).get(key.strip("'"))
            if found is None:
                return None
        if self._steps and not self._steps[-1][0].has_buckets:
            found = self._steps[-1][0].numbers_of(found)
        number = found.get(self._member)
        is_empty = not bucket["doc_count"] and not self.is_count and gap_policy != "keep_values"
        if is_empty or not isinstance(number, int | float):
            return 0.0 if gap_policy == "insert_zeros" else math.nan
        return float(number)


def find_step(step: str, among: Sequence[Aggregation], path: str) -> tuple[Aggregation, str | None]:
    """Return the aggregation that `name` or `name[key]` means, and the key."""
    parts = _STEP.fullmatch(step)
    for sibling in among:
        if parts and sibling.name == parts[1]:
            return sibling, parts[2]
    raise invalid(f"No aggregation found for path [{values.shown(path)}]")


def labelled_buckets(result: Json) -> list[tuple[str, Json]]:
    """Return the buckets of a result, each with its key as text."""
    if isinstance(buckets := result["buckets"], dict):
        return list(buckets.items())
    keys = (bucket.get("key_as_string", bucket.get("key", at)) for at, bucket in enumerate(buckets))
    texts = (values.java_double(key) if isinstance(key, float) else str(key) for key in keys)
    return list(zip(texts, buckets, strict=True))


class _OfPath(Pipeline):
    """A pipeline that reads one number of each bucket."""

    options: tuple[str, ...] = _OPTIONS
    type_name = "simple_value"

    def read(self, body: Json) -> None:
        [text] = values.one_or_many(
            values.required(body, "buckets_path", self.kind), "path", 1
        ) or [""]
        self.text = values.text(text, "buckets_path")
        self.gap_policy = values.choice(body.get("gap_policy", "skip"), "gap_policy", _GAP_POLICIES)

    async def numbers(
        self, path: Path, buckets: Sequence[Json], round_: Round
    ) -> list[float | None]:
        found = []
        for bucket in buckets:
            found.append(path.value(bucket, self.gap_policy, round_))
            await round_.pacer.pause()
        return found


class OfBuckets(_OfPath):
    """`avg_bucket`, `sum_bucket` and the other sibling pipelines."""

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        if self.kind in ("min_bucket", "max_bucket"):
            self.type_name = "bucket_metric_value"
        elif self.kind not in ("avg_bucket", "sum_bucket"):
            self.type_name, self.members = self.kind, ("count", "min", "max", "avg", "sum")

    def link(self, siblings: Sequence[Aggregation], _parent: Aggregation | None) -> None:
        """Find the buckets, which may lie within single buckets, and the number in each."""
        steps, self._way = self.text.split(">"), list[Aggregation]()
        while not self._way or self._way[-1].has_one_bucket:
            found, key = find_step(steps.pop(0) if steps else "", siblings, self.text)
            if key or not found.has_buckets or not found.is_collected:
                raise invalid(f"[{found.name}] in [buckets_path] must have several buckets")
            self._way.append(found)
            siblings = found.children
        self._path = Path(">".join(steps), siblings)

    async def apply(self, results: Json, round_: Round) -> None:
        """Add its own result to its siblings' results."""
        found = results
        for step in self._way:
            found = found[round_.key_of(step)]
        buckets = labelled_buckets(found)
        numbers = await self.numbers(self._path, [bucket for _, bucket in buckets], round_)
        pairs = zip(buckets, numbers, strict=True)
        present = [
            (key, value) for (key, _), value in pairs if value is not None and not math.isnan(value)
        ]
        self.put(
            results, self.summary([value for _, value in present], [k for k, _ in present]), round_
        )

    def summary(self, numbers: list[float], keys: list[str]) -> Json:
        """Return the result for the buckets that have a number."""
        total = add_exactly(numbers)
        stats = {
            "count": len(numbers),
            "min": min(numbers, default=None),
            "max": max(numbers, default=None),
            "avg": shown_number(total / len(numbers)) if numbers else None,
            "sum": shown_number(total),
        }
        if (name := self.kind.removesuffix("_bucket")) not in stats:
            return stats
        if name in ("min", "max"):
            best = [key for key, value in zip(keys, numbers, strict=True) if value == stats[name]]
            return {"value": stats[name], "keys": best}
        return {"value": stats[name]}


class ExtendedStatsOfBuckets(OfBuckets):
    """`extended_stats_bucket`."""

    options = (*_OPTIONS, "sigma")

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        self.members = (*self.members, "sum_of_squares", "variance", "std_deviation")
        self._sigma = values.number(body.get("sigma", 2), "sigma")
        if self._sigma < 0:
            raise illegal("[sigma] must not be negative")

    def summary(self, numbers: list[float], keys: list[str]) -> Json:
        """Return the result for the buckets that have a number."""
        mean = statistics.mean(numbers or [0])
        squares = add_exactly([number * number for number in numbers])
        deviations = add_exactly([(number - mean) * (number - mean) for number in numbers])
        spreads = spreads_of(len(numbers), mean, squares, deviations, self._sigma)
        return super().summary(numbers, keys) | spreads


class PercentilesOfBuckets(OfBuckets):
    """`percentiles_bucket`. Each percentile is the nearest of the numbers."""

    options = (*_OPTIONS, "percents", "keyed")

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        self._percents = read_percents(body)
        self._is_keyed = values.flag(body, "keyed", default=True)

    def result_bytes(self) -> int:
        """Estimate the memory of one result."""
        return super().result_bytes() * len(self._percents)

    def summary(self, numbers: list[float], _keys: list[str]) -> Json:
        """Return the result for the buckets that have a number."""
        ordered: list[float | None] = [*sorted(numbers)] or [None]
        found = {
            percent: ordered[int(percent / 100 * (len(ordered) - 1) + 0.5)]
            for percent in self._percents
        }
        if self._is_keyed:
            return {
                "values": {values.java_double(percent): value for percent, value in found.items()}
            }
        return {"values": [{"key": percent, "value": value} for percent, value in found.items()]}


class _Series(_OfPath):
    """A parent pipeline that adds a result to the buckets of a histogram."""

    is_of_parent = True

    def link(self, siblings: Sequence[Aggregation], parent: Aggregation | None) -> None:
        if parent is None or parent.kind not in ("histogram", "date_histogram"):
            raise invalid(f"{self.kind} aggregation [{self.name}] must have a histogram as parent")
        self._path = Path(self.text, siblings)
        self.inputs = [self._path.first] if self._path.first else []

    async def apply(self, results: Json, round_: Round) -> None:
        buckets = [bucket for _, bucket in labelled_buckets(results)]
        series = self.series(await self.numbers(self._path, buckets, round_), buckets)
        for bucket, result in zip(buckets, series, strict=True):
            if result is not None:
                shown = {
                    k: shown_number(value) if math.isfinite(value) else None
                    for k, value in result.items()
                }
                self.put(bucket, shown, round_)

    @abstractmethod
    def series(self, numbers: list[float | None], buckets: list[Json]) -> list[Json | None]:
        """Return the result of each bucket that gets one."""


class Derivative(_Series):
    """`derivative`."""

    options = (*_OPTIONS, "unit")
    type_name = "derivative"
    members = ("value", "normalized_value")

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        unit = values.text(body.get("unit", ""), "unit")
        unit = {
            "second": "1s",
            "minute": "1m",
            "hour": "1h",
            "day": "1d",
            "week": "7d",
            "1w": "7d",
        }.get(unit, unit)
        self._unit_ms = values.duration_ms(unit, "unit") if unit else 0

    def series(self, numbers: list[float | None], buckets: list[Json]) -> list[Json | None]:
        """Return the difference of each number from the one before."""
        found: list[Json | None] = [None] * len(numbers)
        for at in range(1, len(numbers)):
            if (old := numbers[at - 1]) is not None and (new := numbers[at]) is not None:
                found[at] = result = {"value": new - old}
                if self._unit_ms:
                    units = (buckets[at]["key"] - buckets[at - 1]["key"]) / self._unit_ms
                    result["normalized_value"] = (new - old) / units
        return found


class CumulativeSum(_Series):
    """`cumulative_sum`."""

    options = ("buckets_path",)

    def series(self, numbers: list[float | None], _buckets: list[Json]) -> list[Json | None]:
        """Return the sum of each number and those before it."""
        total, found = 0.0, list[Json | None]()
        for number in numbers:
            total += 0 if number is None or math.isnan(number) else number
            found.append({"value": total})
        return found


class SerialDiff(_Series):
    """`serial_diff`."""

    options = (*_OPTIONS, "lag")

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        super().read(body)
        self._lag = values.integer(body.get("lag", 1), "lag", 1)

    def series(self, numbers: list[float | None], _buckets: list[Json]) -> list[Json | None]:
        """Return the difference of each number from the one `lag` buckets before."""
        found: list[Json | None] = [None] * len(numbers)
        for at, (old, new) in enumerate(
            zip(numbers, numbers[self._lag :], strict=False), self._lag
        ):
            if old is not None and new is not None and not math.isnan(new - old):
                found[at] = {"value": new - old}
        return found


class BucketSort(Pipeline):
    """`bucket_sort`: orders and cuts the buckets that its parent has chosen."""

    options = ("sort", "from", "size", "gap_policy")
    is_of_parent = True
    members = ()

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        self._keys: list[tuple[str, bool]] = []
        for given in values.one_or_many(body.get("sort", []), "sort", _SORT_KEYS_MAX):
            path, own = (given, {}) if isinstance(given, str) else values.only_member(given, "sort")
            own = values.members({"order": own} if isinstance(own, str) else own, path, ("order",))
            order = values.choice(own.get("order", "asc"), "order", ("asc", "desc"))
            self._keys.append((path, order == "desc"))
        self._skip = values.integer(body.get("from", 0), "from")
        self._size = values.integer(body.get("size", values.INT_MAX), "size", 1)
        self._gap_policy = values.choice(
            body.get("gap_policy", "skip"), "gap_policy", _GAP_POLICIES
        )
        if not body.keys() - {"gap_policy"}:
            raise invalid(f"[{self.name}] needs [sort], [size] or [from]")

    def link(self, siblings: Sequence[Aggregation], parent: Aggregation | None) -> None:
        """Find the numbers to sort by."""
        if parent is None or parent.has_one_bucket:
            raise invalid(f"bucket_sort aggregation [{self.name}] needs a parent with buckets")
        self._paths = [Path(text, siblings) for text, _ in self._keys]
        self.inputs = [path.first for path in self._paths if path.first]

    async def apply(self, results: Json, round_: Round) -> None:
        """Replace the buckets of its parent's result."""
        rows: list[tuple[list[Any], str, Json]] = []
        for label, bucket in labelled_buckets(results):
            keys = [
                _comparable(bucket.get("key", label))
                if text == "_key"
                else path.value(bucket, self._gap_policy, round_)
                for (text, _), path in zip(self._keys, self._paths, strict=True)
            ]
            if not any(key is None or (isinstance(key, float) and math.isnan(key)) for key in keys):
                rows.append((keys, label, bucket))
            await round_.pacer.pause()
        for at, (_, is_descending) in reversed(list(enumerate(self._keys))):
            rows.sort(key=lambda row, at=at: row[0][at], reverse=is_descending)  # type: ignore[misc]
        kept = [row[1:] for row in rows[self._skip : self._skip + self._size]]
        results["buckets"] = (
            dict(kept) if isinstance(results["buckets"], dict) else [bucket for _, bucket in kept]
        )


def _comparable(key: Any) -> Any:
    return [(part is not None, part) for part in key.values()] if isinstance(key, dict) else key
