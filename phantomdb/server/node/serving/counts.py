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
    #: The time since the last success of each of its periodic tasks.
    success_ages_s: Mapping[str, float]


class Counts:
    """Adds up the reports."""

    def __init__(self, search: SearchMetrics) -> None:
        self._search = search
        self._retired: Counter[str] = Counter()
        #: The last report of each current process, by its rank.
        self._reports: dict[int, Report] = {}
        self._gauges: Mapping[str, int] = {}
        self.restarts = 0
        self.interrupts = 0

    def add(self, report: Report, rank: int = 0) -> None:
        """Take a report of a current process. Only the main one has clients, and so gauges."""
        self._reports[rank] = report
        if rank == 0:
            self._gauges = report.cache_gauges
        self._search.add(report.search)
        self.interrupts += report.interrupts

    def retire(self) -> None:
        """Keep the totals of the processes, which have ended."""
        self._retired.update(self.cache_counts())
        self._reports, self._gauges = {}, dict.fromkeys(self._gauges, 0)
        self.restarts += 1

    def cache_counts(self, first_rank: int = 0) -> dict[str, int]:
        """Return the sums of the Redis totals of the current processes, from a rank on."""
        totals = Counter[str]()
        for rank, report in self._reports.items():
            if rank >= first_rank:
                totals.update(report.cache_counts)
        return dict(totals)

    def cache(self, shortcut: Mapping[str, int]) -> dict[str, int]:
        """Return the Redis listener's metrics by name, given the core's own counters."""
        totals = self._retired.copy()
        totals.update(self.cache_counts())
        totals.update(shortcut)
        every = {**totals, **self._gauges, "shortcut_commands": shortcut["commands"]}
        return {f"resp_{name}": count for name, count in every.items()}
