"""Every aggregation over five shards on three nodes equals a computation over the documents."""

import itertools
import math
import statistics
from collections import Counter
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from pytest import approx  # noqa: PT013

pytestmark = pytest.mark.slow
NOTHING = {"match_none": {}}


@pytest.fixture
def run(any_node, products):
    def run(kind, query=None, aggs=None, **options):
        own = {kind: options} | ({"aggs": aggs} if aggs else {})
        body = {"size": 0, "query": query or {"match_all": {}}, "aggs": {"it": own}}
        reply = any_node.search(index=products, body=body)
        assert reply["_shards"]["successful"] == 5
        return reply["aggregations"]["it"]

    return run


@pytest.fixture
def column(documents):
    return lambda name: [it[name] for it in documents.values() if name in it]


def counts(result):
    return [(it["key"], it["doc_count"]) for it in result["buckets"]]


def top(values, size):
    return sorted(Counter(values).items(), key=lambda it: (-it[1], it[0]))[:size]


def percentile(ordered, percent):
    rank = min(max(percent / 100 * len(ordered) - 0.5, 0), len(ordered) - 1)
    low, high = ordered[math.floor(rank)], ordered[math.ceil(rank)]
    return low + (high - low) * (rank % 1)


@pytest.mark.portable(listener="search")
class TestAllAggregationTypesDistributed:
    def test_terms(self, run, column):
        # Each shard has more users than it sends at first, and the top ones have few documents.
        for field in ("category", "user", "stock"):
            result = run("terms", field=field, size=12)
            assert counts(result) == top(column(field), 12)
            assert result["doc_count_error_upper_bound"] == 0
            shown = sum(count for _, count in counts(result))
            assert result["sum_other_doc_count"] == len(column(field)) - shown
        assert counts(run("terms", field="tags")) == top(
            [t for it in column("tags") for t in it], 10
        )
        last = sorted(Counter(column("user")).items(), reverse=True)[:3]
        assert counts(run("terms", field="user", size=3, order={"_key": "desc"})) == last
        assert counts(run("terms", field="unmapped", missing="none")) == [("none", 10_000)]

    def test_stats(self, run, column):
        prices = column("price")
        expected = {
            "count": 10_000,
            "min": min(prices),
            "max": max(prices),
            "sum": math.fsum(prices),
        }
        assert run("stats", field="price") == approx(
            expected | {"avg": statistics.fmean(prices)}, rel=1e-12
        )
        assert run("stats", NOTHING, field="price") == {
            "count": 0,
            "min": None,
            "max": None,
            "avg": None,
            "sum": 0,
        }

    def test_extended_stats(self, run, column):
        for field in ("price", "at"):
            values, result = column(field), run("extended_stats", field=field, sigma=3)
            assert result["variance"] == approx(statistics.pvariance(values), rel=1e-12)
            assert result["std_deviation_sampling"] == approx(statistics.stdev(values), rel=1e-12)
            assert result["sum_of_squares"] == approx(
                math.fsum(it * it for it in values), rel=1e-12
            )
            upper = statistics.fmean(values) + 3 * statistics.pstdev(values)
            assert result["std_deviation_bounds"]["upper"] == approx(upper, rel=1e-12)

    def test_histogram(self, run, column):
        found = Counter(math.floor((it - 5) / 20) for it in column("price"))
        expected = [(20 * step + 5, found[step]) for step in range(min(found), max(found) + 1)]
        assert 0 in dict(expected).values()
        assert counts(run("histogram", field="price", interval=20, offset=5)) == expected
        bounded = run(
            "histogram", NOTHING, field="price", interval=10, extended_bounds={"min": -5, "max": 10}
        )
        assert counts(bounded) == [(-10, 0), (0, 0), (10, 0)]

    @pytest.mark.parametrize("zone", ["UTC", "Europe/Berlin", "Asia/Kathmandu"])
    def test_date_histogram(self, run, column, zone):
        local = [datetime.fromtimestamp(it / 1_000, ZoneInfo(zone)) for it in column("at")]
        for unit, start in {
            "day": lambda day: day,
            "week": lambda day: day - timedelta(day.weekday()),
            "1M": lambda day: day.replace(day=1),
        }.items():
            result = run("date_histogram", field="at", calendar_interval=unit, time_zone=zone)
            shown = [(it["key_as_string"][:23], it["doc_count"]) for it in result["buckets"]]
            assert shown == sorted(
                Counter(f"{start(it.date())}T00:00:00.000" for it in local).items()
            )
        # Most hours have no document, and summer time skips one and repeats another.
        hours = counts(run("date_histogram", field="at", fixed_interval="1h", time_zone=zone))
        assert {b[0] - a[0] for a, b in itertools.pairwise(hours)} == {3_600_000}
        first = hours[0][0]
        expected = Counter(it - (it - first) % 3_600_000 for it in column("at"))
        assert {key: count for key, count in hours if count} == expected

    def test_range(self, run, column):
        ranges = [{"from": 10, "to": 100}, {"to": 10}, {"from": 50, "key": "many"}]
        stocks = column("stock")
        assert counts(run("range", field="stock", ranges=ranges)) == [
            ("*-10.0", sum(it < 10 for it in stocks)),
            ("10.0-100.0", sum(10 <= it < 100 for it in stocks)),
            ("many", sum(it >= 50 for it in stocks)),
        ]

    def test_filters(self, run, documents):
        sold, cheap = {"term": {"sold": True}}, {"range": {"price": {"lt": 10}}}
        are = [(it["sold"], it["price"] < 10) for it in documents.values()]
        expected = [sum(it[0] for it in are), sum(it[1] for it in are), are.count((False, False))]
        shown = [{"doc_count": it} for it in expected]
        named = run("filters", filters={"sold": sold, "cheap": cheap}, other_bucket_key="rest")
        assert named["buckets"] == dict(zip(("sold", "cheap", "rest"), shown, strict=True))
        assert run("filters", filters=[sold, cheap])["buckets"] == shown[:2]

    def test_avg(self, run, column):
        assert run("avg", field="stock")["value"] == approx(
            statistics.fmean(column("stock")), rel=1e-12
        )
        assert run("avg", field="stock", missing=0)["value"] == sum(column("stock")) / 10_000
        assert run("avg", NOTHING, field="stock") == run("avg", field="unmapped") == {"value": None}

    def test_min(self, run, column):
        assert run("min", field="price") == {"value": min(column("price"))}
        assert run("min", field="at")["value_as_string"].startswith("2024-01-01T")
        assert run("min", NOTHING, field="price") == {"value": None}

    def test_max(self, run, column):
        assert run("max", field="stock") == {"value": max(column("stock"))}
        assert run("max", field="stock", missing=777) == {"value": 777}
        assert run("max", NOTHING, field="price") == {"value": None}

    def test_sum(self, run, column):
        assert run("sum", field="price")["value"] == approx(math.fsum(column("price")), rel=1e-14)
        assert run("sum", NOTHING, field="price") == {"value": 0}

    def test_value_count(self, run, column):
        assert run("value_count", field="stock") == {"value": len(column("stock"))}
        assert run("value_count", field="tags") == {"value": sum(map(len, column("tags")))}
        assert run("value_count", NOTHING, field="tags") == {"value": 0}

    def test_percentiles(self, run, column):
        prices, percents = sorted(column("price")), [0, 1, 50, 99.9, 100]
        expected = {str(float(it)): percentile(prices, it) for it in percents}
        assert run("percentiles", field="price", percents=percents)["values"] == approx(
            expected, rel=1e-12
        )
        assert set(run("percentiles", NOTHING, field="price")["values"].values()) == {None}

    def test_cardinality(self, run, column):
        users = len(set(column("user")))
        assert run("cardinality", field="user") == {"value": users}
        assert run("cardinality", field="user", precision_threshold=100)["value"] == approx(
            users, rel=0.025
        )
        assert run("cardinality", NOTHING, field="user") == {"value": 0}

    def test_multiple_aggregations(self, any_node, products, run, documents):
        each = {
            "terms": {"field": "category"},
            "histogram": {"field": "stock", "interval": 25},
            "date_histogram": {"field": "at", "calendar_interval": "quarter"},
            "range": {"field": "price", "ranges": [{"to": 20}]},
            "filters": {"filters": [{"term": {"sold": False}}]},
        }
        metrics = "stats extended_stats avg min max sum value_count percentiles cardinality"
        each |= {kind: {"field": "stock"} for kind in metrics.split()}
        body = {"size": 0, "aggs": {kind: {kind: options} for kind, options in each.items()}}
        together = any_node.search(index=products, body=body)["aggregations"]
        assert together == {kind: run(kind, **options) for kind, options in each.items()}

        inner = {
            "most": {"max": {"field": "price"}},
            "tags": {"terms": {"field": "tags", "size": 2}},
        }
        buckets = run("terms", aggs=inner, field="category", size=5, order={"most": "desc"})[
            "buckets"
        ]
        by_price = sorted(documents.values(), key=lambda it: -it["price"])
        assert [it["key"] for it in buckets] == list(
            dict.fromkeys(it["category"] for it in by_price)
        )[:5]
        for bucket in buckets:
            own = [it for it in by_price if it["category"] == bucket["key"]]
            assert bucket["most"] == {"value": own[0]["price"]}
            assert counts(bucket["tags"]) == top([tag for it in own for tag in it["tags"]], 2)
