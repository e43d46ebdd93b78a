"""The history of figures: its peaks, its bounds, outages, and its charts."""

import json
from datetime import UTC, datetime

import pytest

from phantomdb.base.errors import NoLeader
from phantomdb.control.cluster.trends import SPANS, Trends
from phantomdb.core.rows import Row
from phantomdb.server.console import history
from phantomdb.server.console.figures import FIGURES

HOUR_S = 3_600


class SystemGroup:
    """Rows and clocks, which begin on a Monday at midnight."""

    def __init__(self):
        self.rows, self.has_quorum = {}, True
        self.now_s, self.wall_ahead_s = datetime(2030, 1, 7, tzinfo=UTC).timestamp(), 0

    def now(self):
        return datetime.fromtimestamp(self.now_s + self.wall_ahead_s, UTC)

    def stats(self):
        return {"clock_ms": self.now_s * 1_000}

    async def read_rows(self, _group, spans):
        def rows(prefix):
            return [Row(it, 1) for key, it in self.rows.items() if key[: len(prefix)] == prefix]

        return [rows((it.relation, *(it.key or ()))) for it in spans]

    async def write_rows(self, _group, writes):
        if not self.has_quorum:
            raise NoLeader("no quorum")
        self.rows |= {(it.relation, *it.key): it.value for it in writes}
        self.rows = {key: it for key, it in self.rows.items() if it}

    async def note(self, name, lag_s):
        """Save one value from a newly started node."""
        trends = Trends(self, name)
        trends.add({"lag_s": lag_s})
        await trends.save()

    async def chart(self, span):
        blocks = [json.loads(it) for it in await Trends(self, "reader").read(SPANS[span])]
        figure = FIGURES["replication"]["lag_s"]
        return history.chart("lag_s", figure, blocks, SPANS[span], self.now_s)


async def test_a_peak_outlasts_a_restart_and_a_downtime_is_a_gap():
    group = SystemGroup()
    for passed_s, lag_s in (3 * HOUR_S + 310, 7), (10, 1), (5 * HOUR_S, 2):
        group.now_s += passed_s
        await group.note("n1", lag_s)
    day, week = await group.chart("day"), await group.chart("week")
    assert (day.peak, day.top, day.where) == ("7 s", "10 s", "n1, Mon 03:05")
    assert day.paths == {"n1": "M91.7,30.0 100.0,30.0M591.7,80.0 600.0,80.0"}
    assert (week.peak, week.where) == ("7 s", "n1, Mon 03:00")


async def test_rows_are_bounded_and_those_of_a_removed_node_last_a_week():
    group = SystemGroup()
    await group.note("removed", 9)
    for hour in range(1, 10 * 24):
        group.now_s += HOUR_S
        await group.note("n1", 1)
        assert len(group.rows) <= 41
        if hour in (167, 168):
            assert ("removed" in (await group.chart("week")).paths) == (hour == 167)
    assert {name for *_, name in group.rows} == {"n1"}


async def test_the_figures_of_an_outage_are_saved_after_it():
    group = SystemGroup()
    trends, group.has_quorum = Trends(group, "n1"), False
    trends.add({"lag_s": 30})
    with pytest.raises(NoLeader):
        await trends.save()
    group.now_s, group.has_quorum = group.now_s + 2 * HOUR_S, True
    await trends.save()
    assert (await group.chart("day")).peak == "30 s"


async def test_a_wall_clock_that_is_far_ahead_erases_nothing():
    group = SystemGroup()
    await group.note("n1", 3)
    group.wall_ahead_s = 1_000 * HOUR_S
    await group.note("n2", 8)
    assert (await group.chart("week")).peak == "3 s"
