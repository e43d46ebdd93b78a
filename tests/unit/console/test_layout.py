"""The console's numbers, charts and map of shards."""

import math

import pytest

from phantomdb.core.distributions import Distributions, Histogram
from phantomdb.server.console import charts, formats, samples, shard_map
from phantomdb.server.console.samples import Sample
from phantomdb.server.console.shard_map import Group


def counters(fast, slow, slowest, errors):
    histogram = Histogram({0.001: fast, 0.002: fast + slow, math.inf: fast + slow + slowest}, 0)
    return Distributions(histogram, histogram, {"40001": errors})


def test_a_sample_covers_only_its_interval():
    sample = samples.sample_between(counters(1_000, 0, 0, 7), counters(1_000, 100, 0, 9), 50, 2)
    assert sample == Sample(50, 50, 1, pytest.approx(0.0015), pytest.approx(0.00199))
    assert samples.sample_between(counters(5, 0, 0, 0), counters(5, 0, 0, 0), 50, 2).p50_s is None
    assert samples.sample_between(counters(0, 0, 0, 0), counters(0, 0, 4, 0), 50, 2).p99_s == 0.002


def test_a_chart_has_a_round_top_and_a_gap_where_nothing_ran():
    recent = [Sample(2, 0, 0, 0.001, 0.004), Sample(4, 0, 0, None, None), Sample(6, 130, 0, 0, 0)]
    statements, latency, errors = charts.overview(recent)
    assert (statements.top, statements.span, statements.lines[0].latest) == ("200", "1 min", "130")
    assert statements.lines[0].path.endswith("600.0,35.0")
    assert (latency.top, latency.lines[0].path.count("M"), errors.top) == ("5 ms", 2, "1")
    assert [it.lines[0].path for it in charts.overview([])] == [""] * 3


def test_values_are_short():
    assert [formats.number(it) for it in (0, 0.25, 2.0, 10, 1234.5)] == [
        "0",
        "0.25",
        "2",
        "10",
        "1,234",
    ]
    assert [formats.size(it) for it in (0, 1023, 1536, 5 << 40)] == [
        "0 B",
        "1,023 B",
        "1.5 KiB",
        "5 TiB",
    ]
    assert [formats.duration(it) for it in (-1, 0.0005, 90, 600)] == [
        "0 ms",
        "0.5 ms",
        "90 s",
        "10 min",
    ]


def test_the_map_shows_leaders_moves_and_dead_copies():
    groups = [Group(3, 3, "a", ["a", "b", "c"]), Group(4, 3, "b", ["a", "b", "c"])]
    moves = [
        {"group": 3, "action": "move", "from": "b", "to": "d", "state": "running"},
        {"group": 4, "action": "move", "from": "a", "to": "d", "state": "scheduled"},
    ]
    is_up = {"a": True, "b": True, "c": False, "d": True}
    block = shard_map.block(groups, is_up, moves, {"here": range(3, 5), "later": range(5, 9)})
    assert block.tables == ["here"]
    assert {node: [it.kind for it in cells] for node, cells in block.rows.items()} == {
        "a": ["leader", "copy"],
        "b": ["leaving", "leader"],
        "c": ["down", "down"],
        "d": ["arriving", "planned"],
    }


def test_the_map_of_a_large_cluster_comes_in_bounded_parts():
    groups = [Group(n, 3 if n < 1_000 else 1_000, None, []) for n in range(3, 1_100)]
    parts = shard_map.paged(groups, nodes=32)
    assert [group for part in parts for block in part for group in block] == groups
    assert max(32 * sum(map(len, part)) for part in parts) == shard_map.ROWS_MAX * 32
