"""Measures how long other nodes have been unreachable while this node was running."""

from collections.abc import Collection

#: A longer gap between two checks resets all absences: this node may have been paused.
LATE_S = 15.0


class Absences:
    """Tracks since when each node has been away without interruption."""

    def __init__(self) -> None:
        self._since: dict[int, float] = {}
        self._checked_at = 0.0

    def look(self, away: Collection[int], now: float) -> None:
        """Record which nodes are away. Call this regularly."""
        if now - self._checked_at > LATE_S:
            self._since = {}
        self._checked_at = now
        self._since = {number: self._since.get(number, now) for number in away}

    def away_s(self, number: int) -> float:
        """Return for how long a node had been away at the last check; 0 if it was not."""
        return self._checked_at - self._since.get(number, self._checked_at)
