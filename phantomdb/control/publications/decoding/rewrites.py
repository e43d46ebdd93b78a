"""Finds the writes of a transaction that has also rewritten their table.

Such a commit leaves a new version of every row, so the rows before and after it are compared.
The core refuses the commit if the rewrite itself may have changed values.
"""

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing

from phantomdb.control.publications.decoding.source import Source
from phantomdb.control.publications.decoding.tables import Published, Row, positions_of

_SCHEMA = """
    PRAGMA journal_mode = OFF;
    CREATE TABLE old (key TEXT, row TEXT);
    CREATE INDEX by_key ON old (key);
"""


def differences(
    source: Source, before: Published, after: Published, at: int
) -> Iterator[tuple[Row | None, Row | None]]:
    """Yield the old and the new row of each change, both with the new columns."""
    old_positions = positions_of(before.table)
    new_positions = positions_of(after.table)
    sent = [
        at for number, at in new_positions.items() if not after.table.columns[number - 1].generated
    ]
    key = [new_positions[number] for number in after.table.primary_key] or sent
    with closing(sqlite3.connect("")) as db:
        db.executescript(_SCHEMA)
        for *_, stored in source.changes([before], None, at - 1):
            assert stored is not None, "a read of all rows has no deletions"
            old = [
                stored[old_positions[number]] if number in old_positions else None
                for number in new_positions
            ]
            db.execute("INSERT INTO old VALUES (?, ?)", (_text(old, key), json.dumps(old)))

        for *_, new in source.changes([after], None, at):
            assert new is not None, "a read of all rows has no deletions"
            query = "SELECT rowid, row FROM old WHERE key = ? LIMIT 2"
            if not (matches := db.execute(query, [_text(new, key)]).fetchall()):
                yield None, new
                continue
            (rowid, text), *duplicates = matches
            db.execute("DELETE FROM old WHERE rowid = ?", [rowid])
            # Under a new primary key, a subscriber may delete the wrong one of the duplicates.
            is_ambiguous = duplicates and after.table.primary_key
            if is_ambiguous or _text(json.loads(text), sent) != _text(new, sent):
                yield json.loads(text), new
        for (text,) in db.execute("SELECT row FROM old"):
            yield json.loads(text), None


def _text(row: Row, positions: list[int]) -> str:
    return json.dumps([row[at] for at in positions])
