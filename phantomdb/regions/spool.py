"""A cluster's own changes that the other cluster has not received yet.

They are kept in a private SQLite database, which spills to a temporary file. So a backlog or a
first copy of any size needs bounded memory. Nothing here is durable: the feed can refill it.
"""

import sqlite3
from collections.abc import Iterable, Iterator
from itertools import groupby

from phantomdb.regions.resolution import Change, Encoded

_SCHEMA = """
    PRAGMA journal_mode = OFF;
    PRAGMA cache_size = -32768;
    CREATE TABLE change (name TEXT, key TEXT, before TEXT, after TEXT, ts INTEGER);
    CREATE UNIQUE INDEX by_key ON change (name, key, ts);
    CREATE INDEX by_time ON change (ts);
    CREATE TABLE contested (name TEXT, key TEXT, PRIMARY KEY (name, key));
"""
_TS_MAX = 2**63 - 1

#: A table's name, and the fields of a `Change`.
type Entry = tuple[str, Encoded, Encoded | None, Encoded | None, int]


class Spool:
    """Changes by table, key and commit timestamp."""

    def __init__(self) -> None:
        self._db = sqlite3.connect("")
        self._db.executescript(_SCHEMA)

    def close(self) -> None:
        """Delete the changes and their file."""
        self._db.close()

    def mark_contested(self, table: str, key: Encoded) -> None:
        """Note that a copy's row replaces a version that must be kept as a conflict."""
        self._db.execute("INSERT OR IGNORE INTO contested VALUES (?, ?)", (table, key))

    def is_contested(self, table: str, key: Encoded) -> bool:
        """Whether `mark_contested` has named a row."""
        query = "SELECT 1 FROM contested WHERE name = ? AND key = ?"
        return self._db.execute(query, (table, key)).fetchone() is not None

    def removals(self) -> Iterator[tuple[str, Encoded, int]]:
        """Yield the table, key and timestamp of each change that leaves no row."""
        yield from self._db.execute("SELECT name, key, ts FROM change WHERE after IS NULL")

    def add(self, changes: Iterable[Entry]) -> None:
        """Add changes. Repeats are ignored, so a read that has failed can start over.

        The feed shows a key's new spelling as a delete and an insert, which become one update.
        """
        self._db.executemany(
            "INSERT INTO change VALUES (?, ?, ?, ?, ?) ON CONFLICT (name, key, ts) DO UPDATE SET"
            " before = coalesce(before, excluded.before), after = coalesce(after, excluded.after)",
            changes,
        )

    def discard(self, table: str, keys: Iterable[Encoded], after: int, upto: int) -> None:
        """Remove the changes of some rows in the window (after, upto]."""
        self._db.executemany(
            "DELETE FROM change INDEXED BY by_key"
            " WHERE name = ? AND key = ? AND ts > ? AND ts <= ?",
            ((table, key, after, upto) for key in keys),
        )

    def pop(self, table: str) -> Change | None:
        """Remove and return any change of a table."""
        query = "SELECT rowid, key, before, after, ts FROM change WHERE name = ? LIMIT 1"
        if found := self._db.execute(query, (table,)).fetchone():
            self._db.execute("DELETE FROM change WHERE rowid = ?", found[:1])
            return Change(*found[1:])
        return None

    def trim(self, upto: int) -> None:
        """Remove the changes that the other cluster has received."""
        self._db.execute("DELETE FROM change WHERE ts <= ?", (upto,))
        self._db.commit()

    def tables(self, upto: int) -> list[str]:
        """Return the names of the tables with changes up to a timestamp."""
        query = "SELECT DISTINCT name FROM change INDEXED BY by_time WHERE ts <= ? ORDER BY name"
        return [name for (name,) in self._db.execute(query, (upto,))]

    def count(self, upto: int) -> int:
        """Count the changes up to a timestamp."""
        [(count,)] = self._db.execute("SELECT count(*) FROM change WHERE ts <= ?", (upto,))
        return int(count)

    def timestamp_at(self, position: int) -> int:
        """Return the timestamp of the change at a position in time order, or the greatest one."""
        query = "SELECT ts FROM change ORDER BY ts LIMIT 1 OFFSET ?"
        found = self._db.execute(query, (position,)).fetchone()
        return found[0] if found else _TS_MAX

    def last(self, table: str, key: Encoded, upto: int = _TS_MAX) -> Change | None:
        """Return the last change of a row."""
        found = self._db.execute(
            "SELECT key, before, after, ts FROM change INDEXED BY by_key"
            " WHERE name = ? AND key = ? AND ts <= ? ORDER BY ts DESC LIMIT 1",
            (table, key, upto),
        ).fetchone()
        return Change(*found) if found else None

    def net_changes(self, upto: int) -> Iterator[tuple[str, Change]]:
        """Yield each changed row once with its table's name, ordered by table and key."""
        rows = self._db.execute(
            "SELECT * FROM change INDEXED BY by_time WHERE ts <= ? ORDER BY name, key, ts", (upto,)
        )
        for (table, key), versions in groupby(rows, lambda row: row[:2]):
            first = last = next(versions)
            for version in versions:  # noqa: B031 - the rest of the same group
                last = version
            (_, _, before, _, _), (_, _, _, after, ts) = first, last
            yield table, Change(key, before, after, ts)
