"""The history of a cluster's rows since the other cluster last received its changes.

A rewrite moves a table's rows to new storage, with new timestamps, so the feed cannot read across
it. The link's hold retains the old storage too. The history is therefore read in pieces, between
the table's schema changes, and the rows on both sides of each rewrite are compared.
"""

import json
from collections.abc import Iterator
from contextlib import closing

from phantomdb.base.errors import PhantomError
from phantomdb.feed import Gap, Window
from phantomdb.regions import spellings, store
from phantomdb.regions.site import Site, remove_echoes
from phantomdb.regions.spool import Entry, Spool
from phantomdb.regions.tables import Table

_UNDEFINED_TABLE = "42P01"


class _Broken(Exception):
    """A table's earlier rows cannot be matched with its present ones."""


class History:
    """One cluster's history. Keys are encoded as at present, and rows as JSON objects."""

    def __init__(self, site: Site) -> None:
        self._site = site
        #: The application's writes. A row has only the columns that existed then and still do.
        self.writes = Spool()
        #: The rows that a schema change, or a write in its transaction, has changed or removed.
        self.rewrites = Spool()
        #: The tables whose history is whole.
        self.tables: set[str] = set()

    def close(self) -> None:
        """Delete the spools."""
        self.writes.close()
        self.rewrites.close()

    def read(self, link: str, tables: list[str], after: int, upto: int) -> None:
        """Read the window `(after, upto]`. Raises `Gap` if its versions are gone."""
        for name in tables:
            try:
                self._read_table(self._site.tables[name], after, upto)
            except _Broken:
                continue
            except PhantomError as error:
                if error.sqlstate != _UNDEFINED_TABLE:  # The name meant another table.
                    raise
            else:
                self.tables.add(name)
        applied = self._site.feed.window([store.APPLIED], after, upto)
        if applied.tables[0].is_reset:
            raise Gap(f"{store.APPLIED} at {self._site} was emptied")
        self.writes.add(self._site.entries(applied, link))
        remove_echoes(self.writes, self._site)
        self._site.verify_labels()
        for name, key, at in self.rewrites.removals():
            self.writes.discard(name, [key], after, at)

    def _read_table(self, table: Table, after: int, upto: int) -> None:
        while (window := self._window(table, after, upto)).tables[0].is_reset:
            altered = window.tables[0].altered
            if altered <= after:
                raise _Broken
            self.writes.add(_entries(table, self._window(table, altered, upto)))
            change = self._window(table, altered - 1, altered)
            if change.tables[0].is_reset:
                self._compare(table, self._window(table, None, altered - 1), change)
            else:
                self.writes.add(_entries(table, change))
            upto = altered - 1
        self.writes.add(_entries(table, window))

    def _window(self, table: Table, after: int | None, upto: int) -> Window:
        return self._site.feed.window([table.name], after, upto, by_number=True)

    def _compare(self, table: Table, old: Window, new: Window) -> None:
        """Note the rows that differ between two windows that have all rows."""
        has_lost = has_gained = has_untouched = False
        with closing(Spool()) as both:
            both.add((table.name, key, row, None, 0) for key, row in _stamped_rows(table, old))
            both.add((table.name, key, None, row, 1) for key, row in _stamped_rows(table, new))
            for name, (key, first, last, _) in both.net_changes(1):
                has_untouched |= first == last
                before, after = (stamped and stamped.partition(" ")[2] for stamped in (first, last))
                has_lost, has_gained = has_lost or after is None, has_gained or before is None
                if not (before and after and _is_same(before, after)):
                    self.rewrites.add([(name, key, None, after, new.upto)])
        # A rewrite renews all timestamps. If one has stayed, only partitions have come and gone.
        if has_lost and has_gained and not has_untouched:
            raise _Broken  # The rewrite may have given the rows other keys.


def _stamped_rows(table: Table, window: Window) -> Iterator[tuple[str, str]]:
    """Yield each key with a text of its timestamp and its row."""
    return ((key, f"{ts} {row}") for _, key, _, row, ts in _entries(table, window))


def _is_same(before: str, after: str) -> bool:
    old, new = json.loads(before), json.loads(after)
    return all(old[name] == new[name] for name in old.keys() & new.keys())


def _entries(table: Table, window: Window) -> Iterator[Entry]:
    """Yield a window's changes under the present names of the columns."""
    [former] = window.tables
    present = {column.number: column.name for column in table.stored}
    names = {column.name: present.get(column.number) for column in former.columns}
    if tuple(names[name] for name in former.key) != table.key:
        raise _Broken
    for change in window.changes():
        before, after = (
            row and json.dumps({new: row[old] for old, new in names.items() if new})
            for row in (change.before, change.after)
        )
        key = spellings.encode(table.key_types, (change.key[name] for name in former.key))
        yield table.name, key, before or None, after or None, change.ts
