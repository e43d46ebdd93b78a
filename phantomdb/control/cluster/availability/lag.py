"""Measures a replica's staleness without comparing clocks.

The leader regularly reports its commit index. Once the replica has applied that index, it has
everything that was committed when the report arrived, apart from the message's travel time.
"""

from collections import deque

#: Half an hour of reports. Beyond that, the lag is overestimated.
_REPORTS_MAX = 4_096


class LagMeter:
    """Measures one replica's lag. Times are seconds of a monotonic clock."""

    def __init__(self) -> None:
        self._unapplied_reports: deque[tuple[float, int]] = deque(maxlen=_REPORTS_MAX)
        self._current_at: float | None = None

    @property
    def is_behind(self) -> bool:
        """Whether a reported commit index was still unapplied at the last `lag_s`."""
        return bool(self._unapplied_reports)

    def heard(self, commit: int, now: float) -> None:
        """Record a commit index that the leader reported."""
        self._unapplied_reports.append((now, commit))

    def was_current(self, at: float) -> None:
        """Record a time at which the replica missed nothing."""
        self._current_at = at

    def lag_s(self, applied: int, now: float) -> float | None:
        """Return the time since the replica was last known to be current, or `None` if never."""
        while self._unapplied_reports and self._unapplied_reports[0][1] <= applied:
            self._current_at, _ = self._unapplied_reports.popleft()
        return None if self._current_at is None else now - self._current_at
