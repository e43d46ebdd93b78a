"""The metrics of a node's serving processes. Counters go on across restarts."""

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from phantomdb.server.admin.search_metrics import Increments, SearchMetrics


class Report(NamedTuple):
    """The state of a serving process."""

    #: Its totals of the Redis service, without the shortcut's.
    cache_counts: Mapping[str, int]
    cache_gauges: Mapping[str, int]
    #: The search metrics and the timer's interrupts since its last report.
    search: Increments
    interrupts: int
    #: The ids of the points in time of its scrolls; `None` if they have not changed.
    points: list[str] | None


class Counts:
    """Adds up the reports."""

    def __init__(self, search: SearchMetrics) -> None:
        self._search = search
        self._retired: Counter[str] = Counter()
        self._counts: Mapping[str, int] = {}
        self._gauges: Mapping[str, int] = {}
        self.restarts = 0
        self.interrupts = 0

    def add(self, report: Report) -> None:
        """Take a report of the current process."""
        self._counts, self._gauges = report.cache_counts, report.cache_gauges
        self._search.add(report.search)
        self.interrupts += report.interrupts

    def retire(self) -> None:
        """Keep the totals of a process that has ended."""
        self._retired.update(self._counts)
        self._counts, self._gauges = dict.fromkeys(self._counts, 0), dict.fromkeys(self._gauges, 0)
        self.restarts += 1

    def cache(self, shortcut: Mapping[str, int]) -> dict[str, int]:
        """Return the Redis listener's metrics by name, given the core's own counters."""
        totals = self._retired.copy()
        totals.update(self._counts)
        totals.update(shortcut)
        every = {**totals, **self._gauges, "shortcut_commands": shortcut["commands"]}
        return {f"resp_{name}": count for name, count in every.items()}
