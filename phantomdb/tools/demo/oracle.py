"""Checks the cluster's answers against the same rows in an in-memory SQLite database.

SQLite shares no code with the executor. Where its dialect differs, a question has a separate text
for it. Rows are compared in order, and values by meaning:

- numbers within `RELATIVE_ERROR`, since an average is exact here and a double in SQLite;
- times as UTC text, since SQLite has no time type;
- booleans as 1 and 0.
"""

import math
import sqlite3
from collections.abc import Sequence
from datetime import UTC, date, datetime
from decimal import Decimal
from string.templatelib import Template

from phantomdb.base.sql_templates import join, render_text
from phantomdb.tools.demo.flights import DataDamaged, Row, Table

#: The tolerance for doubles that were summed in a different order.
RELATIVE_ERROR = 1e-9
#: The most differences that are shown.
DIFFERENCES_MAX = 3

#: A value of an answer, as drivers give it.
type Value = object


class Oracle:
    """An SQLite database in memory."""

    def __init__(self) -> None:
        self._db = sqlite3.connect(":memory:", isolation_level=None)
        # PostgreSQL's LIKE tells case apart; SQLite's does so only if told.
        self._db.execute("PRAGMA case_sensitive_like = ON")

    def close(self) -> None:
        """Discard the database."""
        self._db.close()

    def create(self, table: Table) -> None:
        """Create a table, with the SQLite affinity that matches each column's type."""
        columns = (t"{name:i} {Template(_affinity(type_)):q}" for name, type_ in table.columns)
        definition = join(", ", [*columns, table.key_clause()])
        self._db.execute(render_text(t"CREATE TABLE {table.name:i} ({definition:q})"))

    def insert(self, table: Table, rows: Sequence[Row]) -> None:
        """Add rows; raises `DataDamaged` for a primary key that comes twice or is missing."""
        marks = join(", ", [t"?"] * len(table.columns))
        self._db.execute("BEGIN")
        try:
            self._db.executemany(
                render_text(t"INSERT INTO {table.name:i} VALUES ({marks:q})"), rows
            )
        except sqlite3.IntegrityError as error:
            raise DataDamaged(f"{table.file}: {error}") from error
        self._db.execute("COMMIT")

    def count(self, table: Table) -> int:
        """Return how many rows a table has."""
        [(count,)] = self._db.execute(table.count())
        return int(count)

    def answer(self, sql: str) -> list[tuple[Value, ...]]:
        """Return a query's rows."""
        return self._db.execute(sql).fetchall()


def differences(
    rows: Sequence[tuple[Value, ...]], expected: Sequence[tuple[Value, ...]]
) -> list[str]:
    """Describe the differences between two results. An empty list means that they match."""
    found = []
    if len(rows) != len(expected):
        found.append(f"{len(rows)} rows instead of {len(expected)}")
    for at, (row, wanted) in enumerate(zip(rows, expected, strict=False), start=1):
        same = len(row) == len(wanted) and all(map(_equal, row, wanted, strict=True))
        if not same:
            found.append(f"row {at}: {row} instead of {wanted}")
    return found[:DIFFERENCES_MAX]


def _equal(left: Value, right: Value) -> bool:
    left, right = _as_sqlite_value(left), _as_sqlite_value(right)
    if isinstance(left, float) or isinstance(right, float):
        return (
            isinstance(left, int | float)
            and isinstance(right, int | float)
            and math.isclose(left, right, rel_tol=RELATIVE_ERROR, abs_tol=RELATIVE_ERROR)
        )
    return type(left) is type(right) and left == right


def _as_sqlite_value(value: Value) -> int | float | str | None:
    """Return a value in the class that SQLite would give it."""
    match value:
        case None | float() | str():
            return value
        case bool() | int():
            return int(value)
        case Decimal():
            return int(value) if value == value.to_integral_value() else float(value)
        case datetime():
            return value.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        case date():
            return value.isoformat()
        case _:
            raise TypeError(f"unexpected result type {type(value).__name__}")


def _affinity(type_: str) -> str:
    if type_.startswith("int"):
        return "INTEGER"
    return {"numeric": "NUMERIC", "float8": "REAL"}.get(type_, "TEXT")
