"""Decides which tables have changed enough for a new ANALYZE, and how often one may run."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

#: A table is due after so many written rows, plus this share of its rows, as in PostgreSQL.
WRITTEN_MIN, WRITTEN_SHARE = 50, 0.1
#: A restart loses the counts. So a table is also due once it has grown by this factor, to at least
#: this size. Smaller changes are noise: files and memory store rows differently.
GROWTH_MAX, GROWN_BYTES_MIN = 3, 1 << 20
#: The share of one worker's time that ANALYZE may take.
TIME_SHARE = 0.05


@dataclass(frozen=True, slots=True)
class Churn:
    """How a table has changed since its last ANALYZE."""

    database: str
    oid: int
    #: The rows that were inserted, updated or deleted.
    written: int
    #: The table's row count at that ANALYZE; None if it has no statistics.
    rows: float | None
    bytes_then: int
    bytes_now: int
    #: The names and values of its storage parameters, which the core has validated.
    parameters: Sequence[tuple[str, str]] = ()

    @property
    def is_due(self) -> bool:
        """Whether its statistics are stale, and its parameters allow an automatic ANALYZE."""
        parameters = dict(self.parameters)
        # PostgreSQL accepts any prefix of false, no and off.
        if parameters.get("autovacuum_enabled", "on").lower().startswith(("f", "n", "of", "0")):
            return False
        threshold = float(parameters.get("autovacuum_analyze_threshold", WRITTEN_MIN))
        share = float(parameters.get("autovacuum_analyze_scale_factor", WRITTEN_SHARE))
        has_grown = self.bytes_now > max(GROWN_BYTES_MIN, GROWTH_MAX * self.bytes_then)
        return has_grown or self.written > threshold + share * (self.rows or 0)


def due(tables: Iterable[Churn], last_oid: int) -> list[Churn]:
    """Return the stale tables. They take turns: those after the last one analysed come first."""
    return sorted(
        (table for table in tables if table.is_due),
        key=lambda table: (table.oid <= last_oid, table.oid),
    )


def pause_s(took_s: float) -> float:
    """Return how long to wait after an ANALYZE that took this long."""
    return took_s * (1 / TIME_SHARE - 1)
