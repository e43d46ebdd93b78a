"""A window: the commits of some tables between two timestamps.

A transaction lies in a window whole or not at all. Changes of one key come oldest first, and keys
come in no particular order. Values are PostgreSQL's text, with its default settings and in UTC.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

import msgspec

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


class _TableReply(msgspec.Struct):
    name: str
    oid: int
    #: The fields of each `Column`, without its number.
    columns: list[tuple[str, int, int, bool]]
    numbers: list[int]
    key: tuple[str, ...]
    reset: bool
    altered: str


#: A commit's timestamp, the row's ID if the table has no key, and the old and the new values.
type _RowChange = tuple[str, str | None, list[str | None] | None, list[str | None] | None]


class ChangesReply(msgspec.Struct):
    """A response of `/v1/changes`."""

    to: str
    tables: list[_TableReply]
    #: Each page has the position of its table, and changes of that table.
    pages: list[tuple[int, list[_RowChange]]]
    #: Where the next response begins; `None` in the last one.
    cursor: str | None


class Window:
    """The commits in `(after, upto]`, or the rows at `upto` if `after` is `None`."""

    def __init__(
        self,
        after: int | None,
        first: ChangesReply,
        read: Callable[[str], ChangesReply],
        cluster: str = "",
    ) -> None:
        """`first` is the first response, and `read` returns the one at a cursor."""
        self.after = after
        self.upto = int(first.to)
        #: The id of the cluster. Timestamps mean nothing in another, such as a restored one.
        self.cluster = cluster
        self.tables = [_table(table) for table in first.tables]
        self._first = first
        self._read = read

    def changes(self) -> Iterator[Change]:
        """Yield all changes, fetching them page by page. Raises as `Source.window` does."""
        response = self._first
        while True:
            for at, rows in response.pages:
                yield from _changes(self.tables[at], rows)
            if response.cursor is None:
                return
            response = self._read(response.cursor)


def _table(reply: _TableReply) -> Table:
    numbered = zip(reply.columns, reply.numbers, strict=True)
    columns = tuple(Column(*fields, number) for fields, number in numbered)
    return Table(reply.name, reply.oid, columns, reply.key, reply.reset, int(reply.altered))


def _changes(table: Table, rows: list[_RowChange]) -> Iterator[Change]:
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
