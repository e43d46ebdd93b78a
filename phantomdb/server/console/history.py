"""Lays out the blocks of `/v1/trends` as charts with one line for each node. Pure."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from phantomdb.control.cluster.trends import STEPS, Span
from phantomdb.server.console import charts, formats
from phantomdb.server.console.figures import Figure

#: The parts into which the labelled times divide a chart.
_PARTS = 4


@dataclass(frozen=True, slots=True)
class Trend:
    """One figure's chart. `paths` are by node, and `where` is the node and time of `peak`."""

    title: str
    top: str
    peak: str
    where: str
    paths: Mapping[str, str]
    ticks: Sequence[str]


def chart(
    name: str, figure: Figure, blocks: Sequence[Mapping[str, Any]], span: Span, now_s: float
) -> Trend:
    """Return the chart of the figure that is stored under `name`. `blocks` is not empty."""
    end_s = (int(now_s) // span.step_s + 1) * span.step_s
    # A short history fills the chart's width too.
    block_s = STEPS * span.step_s
    count = max(1, math.ceil((end_s - min(block["start_s"] for block in blocks)) / block_s))
    width_s = min(span.kept_s, count * block_s)
    steps = range(end_s - width_s, end_s, span.step_s)

    values: dict[tuple[str, int], float] = {}
    for block in blocks:
        for step, value in enumerate(block["peaks"].get(name, ())):
            key = block["node"], block["start_s"] + step * span.step_s
            if value is not None and key[1] in steps:
                values[key] = max(value, values.get(key, value))

    peak = max(values.values(), default=None)
    where = next(
        (
            f"{node}, {_time(at_s)}"
            for (node, at_s), value in values.items()
            if value and value == peak
        ),
        "",
    )
    top = _top(figure, peak or 0)
    paths = {}
    for node in sorted({node for node, _ in values}):
        points = [(steps[-1] - at_s, values.get((node, at_s))) for at_s in steps]
        paths[node], _ = charts.paths(points, width_s, top, span.step_s)
    ticks = [_time(steps[0] + width_s * at // _PARTS) for at in range(1, _PARTS)]
    return Trend(figure.title, figure.text(top), figure.text(peak), where, paths, ticks)


def _top(figure: Figure, peak: float) -> float:
    """Return a value that is round in its unit, and not below the peak."""
    least = max(peak, figure.least_top)
    unit = 1 << (int(least).bit_length() - 1) // 10 * 10 if figure.text is formats.size else 1
    return charts.ceiling(least / unit) * unit


def _time(at_s: int) -> str:
    return datetime.fromtimestamp(at_s, UTC).strftime("%a %H:%M")
