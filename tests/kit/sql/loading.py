"""COPY FROM with enough rows to run as a bulk load."""

from collections.abc import Iterable

import psycopg
from kit.sharding.spread import distribute
from kit.transactions.waiting import Connection

#: The columns of `lines`.
COLUMNS = "id int PRIMARY KEY, code int, pad text"
PAD = "x" * 400
#: Lines that fill several chunks of one round, and lines that fill more than the first round.
FEW, MANY = 2_000, 7_000
LAYOUTS = ["local", "reference", "distributed"]


def create(db: Connection, layout: str, columns: str = COLUMNS, *, shards: int = 4) -> None:
    """Create the table `t` in one of `LAYOUTS`."""
    db.execute(f"CREATE TABLE t ({columns})")
    if layout == "reference":
        db.execute("SELECT create_reference_table('t')")
    elif layout == "distributed":
        distribute(db, "t", "id", shards=shards)


def lines(ids: Iterable[int]) -> list[str]:
    """Return a line in text format for each id, which is also its code."""
    return [f"{n}\t{n}\t{PAD}\n" for n in ids]


def copy_in(db: Connection, data: Iterable[str] | bytes, statement="COPY t FROM STDIN") -> int:
    """Send data to a COPY FROM, and return the reported row count."""
    cursor = db.cursor()
    with cursor.copy(statement) as copy:
        copy.write(data if isinstance(data, bytes) else "".join(data))
    return cursor.rowcount


def failure(db: Connection, data: Iterable[str] | bytes, statement="COPY t FROM STDIN"):
    """Return the diagnostics of a COPY FROM that must fail."""
    try:
        count = copy_in(db, data, statement)
    except psycopg.Error as error:
        return error.diag
    raise AssertionError(f"{count} rows were copied")


def totals(db: Connection) -> tuple[object, ...] | None:
    """Return the number of rows of `t`, and the sum of their ids."""
    return db.execute("SELECT count(*), coalesce(sum(id), 0) FROM t").fetchone()


def totals_of(ids: Iterable[int]) -> tuple[int, int]:
    """Return what `totals` gives for a table with these ids."""
    listed = list(ids)
    return len(listed), sum(listed)
