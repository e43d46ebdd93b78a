"""Sorts changes into transactions, in a private SQLite database that spills to a temporary file.

The changes of one database at one timestamp are a transaction, so a commit across shards stays
whole. Within it, keys are released before they are taken.
"""

import json
import sqlite3
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from enum import IntEnum
from itertools import chain, groupby, islice
from operator import itemgetter

from phantomdb.control.publications.decoding.ordering import ordered
from phantomdb.control.publications.decoding.tables import Published, Row
from phantomdb.control.publications.decoding.writer import Writer


class Phase(IntEnum):
    """The order within a timestamp."""

    #: A message outside any transaction.
    LONE = 0
    MESSAGE = 1
    TRUNCATE = 2
    DELETE = 3
    UPDATE = 4
    #: An update of a unique key. Its entry has both rows as JSON, instead of records.
    REKEY = 5
    INSERT = 6


#: A timestamp, a database, a phase, a table's OID or 0, and records.
type Entry = tuple[int, int, int, int, bytes]

_SCHEMA = "PRAGMA journal_mode = OFF; CREATE TABLE entry (ts, db, phase, relation, body)"
#: A referenced table is usually the older one, so it gains rows first and loses them last.
_SORTED = """
    SELECT * FROM entry
    ORDER BY ts, db, phase, CASE phase WHEN ? THEN -relation ELSE relation END, rowid
"""


def entry_of(table: Published, at: int, old: Row | None, new: Row | None) -> Entry:
    """Return the entry for a change."""
    if old is None:
        phase, body = Phase.INSERT, table.records(b"I", old, new)
    elif new is None:
        phase, body = Phase.DELETE, table.records(b"D", old, new)
    elif any(
        old[unique_position] != new[unique_position] for unique_position in table.unique_positions
    ):
        phase, body = Phase.REKEY, json.dumps([old, new]).encode()
    else:
        phase, body = Phase.UPDATE, table.records(b"U", old, new)
    return at, table.database, int(phase), table.table.oid, body


def write_sorted(entries: Iterator[Entry], tables: Mapping[int, Published], writer: Writer) -> None:
    """Write entries as transactions."""
    if (first := next(entries, None)) is None:
        return
    with closing(sqlite3.connect("")) as db:
        db.executescript(_SCHEMA)
        db.executemany("INSERT INTO entry VALUES (?, ?, ?, ?, ?)", chain([first], entries))
        for (at, database), commit in groupby(
            db.execute(_SORTED, [Phase.DELETE]), itemgetter(0, 1)
        ):
            for (phase, oid), run in groupby(commit, itemgetter(2, 3)):
                bodies: Iterable[bytes] = map(itemgetter(4), run)
                if oid:
                    has_old_rows = Phase.DELETE <= phase <= Phase.REKEY
                    writer.add_route(oid, tables[oid].routes[has_old_rows])
                if phase == Phase.REKEY:
                    bodies = _rekeyed(tables[oid], iter(bodies))
                for body in bodies:
                    writer.add(body)
                    if phase == Phase.LONE:
                        writer.commit(database, at, is_transaction=False)
            writer.commit(database, at, is_transaction=True)


def _rekeyed(table: Published, updates: Iterator[bytes]) -> Iterator[bytes]:
    first = list(islice(updates, 2))
    changes = ordered(table.table, chain(first, updates)) if first[1:] else map(json.loads, first)
    return (table.records(b"U", old, new) for old, new in changes)
