"""A window: the commits of some tables between two timestamps.

A transaction lies in a window whole or not at all. Changes of one key come oldest first, and keys
come in no particular order. Values are PostgreSQL's text, with its default settings and in UTC.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

#: A row's values by column; `None` is NULL.
Row = dict[str, str | None]
#: The name of the key of a table without a primary key.
ROW_ID = "rowid"


@dataclass(frozen=True, slots=True)
class Column:
    """A column, with its type as `pg_attribute` has it. A domain shows as its base type."""

    name: str
    type_oid: int
    typmod: int
    not_null: bool
    #: Its `attnum`, which a new name does not change.
    number: int


@dataclass(frozen=True, slots=True)
class Table:
    """A table as of a window's end, under the name by which it was requested."""

    name: str
    oid: int
    columns: tuple[Column, ...]
    #: The columns of its primary key; empty without one.
    key: tuple[str, ...]
    #: Whether the window has all of its rows, which replace a copy, instead of their changes.
    is_reset: bool
    #: The timestamp of its last schema change.
    altered: int


@dataclass(frozen=True, slots=True)
class Change:
    """A row's change by one commit. An insert has no `before`, and a delete has no `after`."""

    table: str
    key: Row
    before: Row | None
    after: Row | None
    ts: int


class Window:
    """The commits in `(after, upto]`, or the rows at `upto` if `after` is `None`."""

    def __init__(
        self,
        after: int | None,
        first: Mapping[str, Any],
        read: Callable[[str], Mapping[str, Any]],
        cluster: str = "",
    ) -> None:
        """`first` is the first response, and `read` returns the one at a cursor."""
        self.after = after
        self.upto = int(first["to"])
        #: The id of the cluster. Timestamps mean nothing in another, such as a restored one.
        self.cluster = cluster
        self.tables = [_table(it) for it in first["tables"]]
        self._first = first
        self._read = read

    def changes(self) -> Iterator[Change]:
        """Yield all changes, fetching them page by page. Raises as `Source.window` does."""
        response = self._first
        while True:
            for at, rows in response["pages"]:
                yield from _changes(self.tables[at], rows)
            if response["cursor"] is None:
                return
            response = self._read(response["cursor"])


def _table(shown: Mapping[str, Any]) -> Table:
    numbered = zip(shown["columns"], shown["numbers"], strict=True)
    columns = tuple(Column(it[0], it[1], it[2], it[3], number) for it, number in numbered)
    altered = int(shown["altered"])
    return Table(shown["name"], shown["oid"], columns, tuple(shown["key"]), shown["reset"], altered)


def _changes(table: Table, rows: list[Any]) -> Iterator[Change]:
    names = [column.name for column in table.columns]
    for ts, row_id, old, new in rows:
        before = None if old is None else dict(zip(names, old, strict=True))
        after = None if new is None else dict(zip(names, new, strict=True))
        row = after or before or {}
        key = {name: row[name] for name in table.key} if table.key else {ROW_ID: row_id}
        # An update to an equal key, as from 1.0 to 1.00, is a new key to a reader of texts.
        if before and any(before[name] != key[name] for name in table.key):
            old_key = {name: before[name] for name in table.key}
            yield Change(table.name, old_key, before, None, int(ts))
            before = None
        yield Change(table.name, key, before, after, int(ts))
