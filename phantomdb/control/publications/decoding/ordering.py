"""Orders one transaction's updates of a table, so that none violates a unique index.

Row versions have no statement order. An update that takes a key must follow the one that releases
it. In a cycle, such as a swap, one row is deleted first and inserted last.

Keys are compared by *tokens*, which are equal for equal keys. They may be equal for others too,
which at worst splits an update without need.
"""

import json
import re
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing

from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.control.catalog.descriptors import DOMAIN_BITS, Index, Table
from phantomdb.control.publications.decoding.tables import Row, positions_of


def _fold(text: str) -> str:
    """Ignore case in any locale, including the Turkish dot above an i."""
    return text.upper().casefold().replace("\u0307", "")


#: `text`, `varchar` and `citext`.
_TEXTS = (25, 1043, 15_410)
#: The types whose equal values have equal texts: `bool`, `bytea`, integers, texts, network
#: addresses, dates, times, bit strings and `uuid`.
_EXACT = {16, 17, 18, 19, 20, 21, 23, 25, 26, 650, 774, 829, 869, 1043, 1082, 1083, 1114, 1184}
_EXACT |= {1266, 1560, 1562, 2950}
#: The normal forms of `float4`, `float8`, `numeric`, `bpchar` and `citext`.
_NORMAL_FORMS: dict[int, Callable[[str], object]] = {
    **dict.fromkeys((700, 701, 1700), lambda text: float(text) + 0.0),
    1042: str.rstrip,
    15_410: _fold,
}
_CASE_OF_COLUMN = re.compile(r"(?:lower|upper)\(\(?\$(\d+)\)?(?:::text)?\)")

_SCHEMA = """
    PRAGMA journal_mode = OFF;
    CREATE TABLE waiting (id INTEGER PRIMARY KEY, rows BLOB);
    CREATE TABLE takes (id INTEGER, token TEXT, PRIMARY KEY (id, token)) WITHOUT ROWID;
    CREATE TABLE releases (id INTEGER, token TEXT, PRIMARY KEY (id, token)) WITHOUT ROWID;
    CREATE INDEX by_token ON releases (token);
    CREATE TABLE path (depth INTEGER PRIMARY KEY, id INTEGER UNIQUE, is_split INTEGER DEFAULT 0);
"""
_BLOCKER = """
    SELECT r.id FROM takes t CROSS JOIN releases r ON r.token = t.token
    WHERE t.id = ? AND r.id <> t.id LIMIT 1
"""


class _UniqueKey:
    """Computes the tokens of one index. It leaves out the parts that it cannot compare."""

    def __init__(self, table: Table, index: Index) -> None:
        self._index = index
        positions = positions_of(table)
        self._read = [positions[column] for column in index.columns]
        self._parts: list[tuple[int, Callable[[str], object]]] = []
        for number in filter(None, dict(index.keys)):
            oid = table.columns[number - 1].type_oid
            is_exact = oid in _EXACT or FIRST_USER_OID <= oid < DOMAIN_BITS
            normalize = str if is_exact else _NORMAL_FORMS.get(oid, lambda _: "")
            self._parts.append((positions[number], normalize))
        for expression in index.expressions:
            case_call = _CASE_OF_COLUMN.fullmatch(expression.formula.shown)
            if case_call and table.columns[int(case_call[1]) - 1].type_oid in _TEXTS:
                self._parts.append((positions[int(case_call[1])], _fold))

    def is_changed(self, old: Row, new: Row) -> bool:
        return any(old[at] != new[at] for at in self._read)

    def token(self, row: Row) -> str | None:
        values = [
            None if (text := row[at]) is None else normalize(text) for at, normalize in self._parts
        ]
        if None in values and not self._index.nulls_are_equal:
            return None
        return repr((self._index.oid, values))


def ordered(table: Table, updates: Iterable[bytes]) -> Iterator[tuple[Row | None, Row | None]]:
    """Yield the old and the new rows of updates, each of which is given as a pair in JSON."""
    keys = [_UniqueKey(table, index) for index in table.indexes if index.is_unique]
    with closing(sqlite3.connect("")) as db:
        db.executescript(_SCHEMA)
        for number, rows in enumerate(updates):
            db.execute("INSERT INTO waiting VALUES (?, ?)", (number, rows))
            old, new = json.loads(rows)
            for key in keys:
                if key.is_changed(old, new):
                    # A token of NULL is ignored.
                    db.execute(
                        "INSERT OR IGNORE INTO releases VALUES (?, ?)", (number, key.token(old))
                    )
                    db.execute(
                        "INSERT OR IGNORE INTO takes VALUES (?, ?)", (number, key.token(new))
                    )
        while db.execute("INSERT INTO path (id) SELECT id FROM waiting LIMIT 1").rowcount:
            yield from _unwind(db)


def _unwind(db: sqlite3.Connection) -> Iterator[tuple[Row | None, Row | None]]:
    """Search depth first from the update in `path`. A chain can be as long as the transaction."""
    while last := db.execute(
        "SELECT id, is_split FROM path ORDER BY depth DESC LIMIT 1"
    ).fetchone():
        number, is_split = last
        blocker = db.execute(_BLOCKER, (number,)).fetchone()
        if blocker is None:
            old, new = _release(db, number)
            db.execute("DELETE FROM waiting WHERE id = ?", (number,))
            db.execute("DELETE FROM path WHERE id = ?", (number,))
            yield None if is_split else old, new
        elif db.execute("UPDATE path SET is_split = 1 WHERE id = ?", blocker).rowcount:
            yield _release(db, *blocker)[0], None
        else:
            db.execute("INSERT INTO path (id) VALUES (?)", blocker)


def _release(db: sqlite3.Connection, number: int) -> tuple[Row, Row]:
    db.execute("DELETE FROM releases WHERE id = ?", (number,))
    [(rows,)] = db.execute("SELECT rows FROM waiting WHERE id = ?", (number,))
    old, new = json.loads(rows)
    return old, new
