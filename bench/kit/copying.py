"""COPY of the demo's tables, timed."""

import csv
import io
import time

import psycopg

from phantomdb.tools.demo import flights

#: Rows that the file's reader gives at a time.
BATCH_ROWS = 10_000


def rows_of(table: flights.Table, rows_max: int | None = None) -> bytes:
    """Return a table's rows as CSV without a header."""
    text = io.StringIO()
    writer = csv.writer(text)
    for batch in flights.batches(table, flights.find(), batch_rows=BATCH_ROWS, rows_max=rows_max):
        writer.writerows(batch)
    return text.getvalue().encode()


def copy(db: psycopg.Connection, table: flights.Table, rows: bytes) -> float:
    """Copy rows in, and return how many seconds it took."""
    before = time.perf_counter()
    with db.cursor() as cursor:
        with cursor.copy(f"COPY {table.name} FROM STDIN (FORMAT csv)") as into:
            into.write(rows)
        seconds = time.perf_counter() - before
        assert cursor.rowcount == rows.count(b"\n")
    return seconds
