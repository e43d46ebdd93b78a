"""Lays out samples as SVG paths. Pure.

A chart's coordinates are 0 to `WIDTH` and 0 to `HEIGHT`. The browser stretches them to fit.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby

from phantomdb.server.console import formats
from phantomdb.server.console.samples import INTERVAL_S, KEPT_S, Sample

WIDTH, HEIGHT = 600, 100
#: A chart shows the shortest of these that holds all samples.
_SPANS_S = (60.0, 120.0, 300.0, KEPT_S)

type _Points = Sequence[tuple[float, float | None]]


@dataclass(frozen=True, slots=True)
class Line:
    """One series: its path, the area below it, and its latest value as text."""

    name: str
    path: str
    area: str
    latest: str


@dataclass(frozen=True, slots=True)
class Chart:
    """`top` labels the upper edge, and `span` the left one."""

    name: str
    title: str
    top: str
    span: str
    lines: Sequence[Line]


def ceiling(value: float) -> float:
    """Return the least of 1, 2, 5, 10, 20 and so on, at any scale, that is not below `value`."""
    scale = 10.0 ** math.floor(math.log10(value))
    return next(step * scale for step in (1, 2, 5, 10) if step * scale >= value)


def overview(samples: Sequence[Sample]) -> list[Chart]:
    """Return the charts of statements, latency and errors."""
    end_s = samples[-1].at_s if samples else 0.0

    def series(value: Callable[[Sample], float | None]) -> _Points:
        return [
            (end_s - sample.at_s, value(sample))
            for sample in samples
            if end_s - sample.at_s <= KEPT_S
        ]

    statements = {"": series(lambda sample: sample.statements_per_s)}
    latencies = {
        "p99": series(lambda sample: sample.p99_s),
        "p50": series(lambda sample: sample.p50_s),
    }
    errors = {"": series(lambda sample: sample.errors_per_s)}
    return [
        _chart("statements", "Statements per second", statements, formats.number, 1),
        _chart("latency", "Latency", latencies, formats.duration, 0.001),
        _chart("errors", "Errors per second", errors, formats.number, 1),
    ]


def _chart(
    name: str,
    title: str,
    series: Mapping[str, _Points],
    text: Callable[[float | None], str],
    least_top: float,
) -> Chart:
    points = [point for points in series.values() for point in points]
    top = ceiling(max([least_top, *(value or 0 for _, value in points)]))
    oldest_s = max((age_s for age_s, _ in points), default=0)
    span_s = next(span_s for span_s in _SPANS_S if span_s >= oldest_s)
    lines = [
        Line(label, *paths(own, span_s, top, INTERVAL_S), text(own[-1][1] if own else None))
        for label, own in series.items()
    ]
    return Chart(name, title, text(top), f"{span_s / 60:.0f} min", lines)


def paths(points: _Points, span_s: float, top: float, step_s: float) -> tuple[str, str]:
    """Return the line and its area. Both have gaps where values are unknown."""
    line, area = [], []
    for is_unknown, run in groupby(points, lambda point: point[1] is None):
        if is_unknown:
            continue
        xy = [
            (WIDTH * (1 - age_s / span_s), HEIGHT * (1 - (value or 0) / top))
            for age_s, value in run
        ]
        # The first value holds for its whole interval, so a lone one is visible too.
        xy.insert(0, (max(0, xy[0][0] - WIDTH * step_s / span_s), xy[0][1]))
        path = "M" + " ".join(f"{x:.1f},{y:.1f}" for x, y in xy)
        line.append(path)
        area.append(f"{path}V{HEIGHT}H{xy[0][0]:.1f}Z")
    return "".join(line), "".join(area)
