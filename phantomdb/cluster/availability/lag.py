"""How old a replica may be, without comparing clocks.

Its leader tells again and again how far the group has committed. A replica that has applied as much
has all that there was when it heard so, less the time of the message on its way.
"""

from collections import deque

#: Reports that are remembered: half an hour of them. Beyond it a lag is told too large.
_REPORTS_MAX = 4_096


class LagMeter:
    """Of one replica; times are seconds of a monotonic clock."""

    def __init__(self) -> None:
        self._ahead: deque[tuple[float, int]] = deque(maxlen=_REPORTS_MAX)
        self._current_at: float | None = None

    @property
    def is_behind(self) -> bool:
        """Whether it was told of more than it had applied at the last look."""
        return bool(self._ahead)

    def heard(self, commit: int, now: float) -> None:
        """Take a leader's word."""
        self._ahead.append((now, commit))

    def lag_s(self, applied: int, now: float) -> float | None:
        """Return how long ago it surely missed nothing; `None` if it never has."""
        while self._ahead and self._ahead[0][1] <= applied:
            self._current_at, _ = self._ahead.popleft()
        return None if self._current_at is None else now - self._current_at
