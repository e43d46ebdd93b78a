"""The rows that this node has last written, with which a write of one key takes one round trip.

Such a write runs on the remembered row, and commits by one statement on the condition that the
stored row is the same. Nothing is ever answered from here without that check.
"""

from collections import OrderedDict
from collections.abc import Collection

from phantomdb.server.redis.store.entry import INLINE_BYTES_MAX, Entry, EntryState
from phantomdb.server.redis.store.keyspace import Key

ROWS_MAX = 2_048


class RecentRows:
    """A bounded set of rows. The one that was written longest ago is dropped first."""

    def __init__(self) -> None:
        self._rows: OrderedDict[Key, EntryState] = OrderedDict()

    def remember(self, number: int, entry: Entry) -> None:
        """Keep a committed row, if it is small and holds the whole value."""
        self._rows.pop((number, entry.key), None)
        has_version = entry.version or not entry.exists  # SQL may insert a row without one.
        if has_version and entry.generation is None and entry.follows is None:
            if len(entry.value) <= INLINE_BYTES_MAX:
                self._rows[number, entry.key] = entry.state()
            if len(self._rows) > ROWS_MAX:
                self._rows.popitem(last=False)

    def forget(self, number: int, keys: Collection[bytes]) -> None:
        """Drop the rows of keys that were written, since each would cost a failed attempt."""
        if len(keys) > ROWS_MAX:
            self._rows.clear()
            return
        for key in keys:
            self._rows.pop((number, key), None)

    def take(self, key: Key) -> EntryState | None:
        """Remove and return a key's row."""
        return self._rows.pop(key, None)
