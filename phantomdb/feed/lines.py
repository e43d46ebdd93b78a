"""The JSON lines of `phantomdb feed`, and the loop that writes them.

Timestamps are strings, since many JSON parsers round 64-bit numbers. Integers, finite floats and
booleans have their JSON types, and all other values are PostgreSQL's text.
"""

import json
import logging
import math
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from phantomdb.base.callbacks import check_ran
from phantomdb.base.troubles import Troubles
from phantomdb.feed.connection import Gap
from phantomdb.feed.source import COUNTER_BITS, Source
from phantomdb.feed.windows import Row, Table, Window

logger = logging.getLogger("phantomdb.feed")

#: The hold stays this far behind the last mark, which a consumer may not have stored yet.
_MARGIN = 60_000 << COUNTER_BITS
_RENEW_S = 10.0


def _float(text: str) -> float | str:
    return float(text) if math.isfinite(float(text)) else text


#: By type: `bool`, `int8`, `int2`, `int4`, `oid`, `float4` and `float8`.
_CONVERTERS: dict[int, Callable[[str], object]] = {
    16: lambda text: text == "t",
    **dict.fromkeys((20, 21, 23, 26), int),
    **dict.fromkeys((700, 701), _float),
}


def _converter(table: Table) -> Callable[[Row | None], dict[str, object] | None]:
    typed = {
        column.name: _CONVERTERS[column.type_oid]
        for column in table.columns
        if column.type_oid in _CONVERTERS
    }

    def convert(row: Row | None) -> dict[str, object] | None:
        if row is None:
            return None
        return {
            name: typed[name](text) if text is not None and name in typed else text
            for name, text in row.items()
        }

    return convert


def lines(window: Window) -> Iterator[str]:
    """Yield a window's lines: its resets, its changes, and its mark."""
    for table in window.tables:
        if table.is_reset and window.after is not None:
            yield json.dumps({"table": table.name, "reset": True, "ts": str(window.upto)})
    tables = {table.name: (table, _converter(table)) for table in window.tables}
    for change in window.changes():
        table, convert = tables[change.table]
        # Rows that are sent anew get the time of their reset, or they would look like repeats.
        is_resent = table.is_reset and window.after is not None
        yield json.dumps(
            {
                "table": change.table,
                "key": convert(change.key) if table.key else change.key,
                "before": convert(change.before),
                "after": convert(change.after),
                "ts": str(window.upto if is_resent else change.ts),
            }
        )
    yield json.dumps({"resolved": str(window.upto), "mark": f"{window.upto}@{window.cluster}"})


@dataclass(slots=True)
class Feed:
    """Follows tables under a retention hold, which stays for `hold_s` after the feed has ended."""

    source: Source
    tables: Sequence[str]
    name: str
    hold_s: int
    _held: int = 0

    def run(
        self,
        after: int | None,
        every_s: float | None,
        write: Callable[[Window], object],
        cluster: str = "",
    ) -> None:
        """Pass one window after another to `write`, or just one if `every_s` is `None`.

        Without `after`, the first window has all rows. `cluster` is the id of the cluster that
        `after` comes from, if that is known. Raises `PhantomError`.
        """
        # The first request checks the names and the start, so that a refused feed leaves no hold.
        window = self.source.window(self.tables, after, cluster=cluster)
        self._held = window.upto if after is None else after
        with self._holding():
            while True:
                due = time.monotonic() + (every_s or 0.0)
                check_ran(write(window), "write")
                self._held = max(self._held, window.upto - _MARGIN)
                if every_s is None:
                    self._renew()
                    return
                time.sleep(max(0.0, due - time.monotonic()))
                window = self.source.window(self.tables, window.upto)

    def _renew(self) -> None:
        self.source.hold(self.name, self._held, detail=" ".join(self.tables), ttl_s=self.hold_s)

    @contextmanager
    def _holding(self) -> Iterator[None]:
        """Renew the hold on a thread, since a slow consumer may block this one for any time."""
        stop = threading.Event()
        troubles = Troubles(logger)

        def keep() -> None:
            while not stop.wait(_RENEW_S):
                with troubles.logged(f"renew the hold {self.name}"):
                    self._renew()

        self._renew()
        threading.Thread(target=keep, daemon=True).start()
        try:
            yield
        except Gap:
            stop.set()
            self.source.release(self.name)
            raise
        finally:
            stop.set()
