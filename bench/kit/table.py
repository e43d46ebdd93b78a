"""Figures beside a peer's: medians, spreads, and the table that docs/benchmarks.md has."""

import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Cell:
    """One endpoint's rounds: statements per second, and microseconds of CPU per statement."""

    rates: Sequence[float]
    cpu_us: Sequence[float]

    @property
    def rate(self) -> float:
        """The median."""
        return statistics.median(self.rates)

    @property
    def cpu(self) -> float:
        """The median."""
        return statistics.median(self.cpu_us)

    @property
    def spread(self) -> str:
        """The slowest and the fastest round."""
        return f"{min(self.rates):,.0f}..{max(self.rates):,.0f}"


def row(what: str, peer: str, endpoints: Mapping[str, Cell]) -> str:
    """Return a table row: each endpoint's median, its ratio to the peer's, and its CPU."""
    cells = [what]
    for endpoint, cell in endpoints.items():
        ratio = "" if endpoint == peer else f" ({cell.rate / endpoints[peer].rate:.2f}x)"
        cells.append(f"{cell.rate:,.0f}{ratio}, {cell.cpu:.0f} us")
    return f"| {' | '.join(cells)} |"


def times_row(what: str, peer: str, endpoints: Mapping[str, Sequence[float]]) -> str:
    """Return a row of milliseconds: each endpoint's median, its ratio to the peer's, its spread."""
    cells = [what]
    beside = statistics.median(endpoints[peer])
    for endpoint, times in endpoints.items():
        median = statistics.median(times)
        ratio = "" if endpoint == peer else f" ({median / beside:.2f}x)"
        cells.append(f"{median:,.2f} ms{ratio}, {min(times):,.2f}..{max(times):,.2f}")
    return f"| {' | '.join(cells)} |"


def times_figures(peer: str, endpoints: Mapping[str, Sequence[float]]) -> dict[str, object]:
    """Return the figures of `times_row`, for the saved results."""
    beside = statistics.median(endpoints[peer])
    found: dict[str, object] = {}
    for endpoint, times in endpoints.items():
        median = statistics.median(times)
        found[f"{endpoint} p50 ms"] = round(median, 3)
        found[f"{endpoint} p50 ms spread"] = f"{min(times):,.2f}..{max(times):,.2f}"
        if endpoint != peer:
            found[f"{endpoint} / {peer} p50"] = round(median / beside, 3)
    return found


def figures(peer: str, endpoints: Mapping[str, Cell]) -> dict[str, object]:
    """Return the figures of `row`, for the saved results."""
    found: dict[str, object] = {}
    for endpoint, cell in endpoints.items():
        found[f"{endpoint} rate"] = round(cell.rate)
        found[f"{endpoint} spread"] = cell.spread
        found[f"{endpoint} cpu us"] = round(cell.cpu, 1)
        if endpoint != peer:
            found[f"{endpoint} / {peer}"] = round(cell.rate / endpoints[peer].rate, 3)
            found[f"{endpoint} / {peer} cpu"] = round(cell.cpu / endpoints[peer].cpu, 3)
    return found
