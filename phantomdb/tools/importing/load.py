"""The table of an import: looks up its columns, creates it, and copies the rows in.

All of an import is one transaction, so a failure leaves neither rows nor a new table.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from itertools import islice

import psycopg
from psycopg import sql

from phantomdb.base.sql_templates import identifiers, join
from phantomdb.tools.importing.layout import Column
from phantomdb.tools.importing.options import BadFile
from phantomdb.tools.importing.plan import ImportPlan

#: A name in SQL: quoted, or else folded to lower case.
_NAME = re.compile(r'"((?:[^"]|"")+)"|([^."]+)')
_COLUMNS = """
    SELECT attname, typname, NOT attnotnull FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
    WHERE attrelid = %s AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum"""
#: Where in the data of a COPY the server has found an error.
_PLACE = re.compile(r"\blines? (\d+)(?: to (\d+))?(?:, column ([^:]+))?")


@dataclass(frozen=True, slots=True)
class TargetTable:
    """A table, and its columns if it exists."""

    name: sql.Identifier
    columns: list[Column] | None


def find_target(connection: psycopg.Connection, name: str) -> TargetTable:
    """Look a table up by its name as it would stand in SQL."""
    parts = [quoted.replace('""', '"') or bare.lower() for quoted, bare in _NAME.findall(name)]
    identifier = sql.Identifier(*parts or [name])
    text = identifier.as_string(connection)
    [(oid,)] = connection.execute(t"SELECT to_regclass({text})::oid").fetchall()
    if oid is None:
        return TargetTable(identifier, None)
    return TargetTable(identifier, [Column(*row) for row in connection.execute(_COLUMNS, [oid])])


def load(
    connection: psycopg.Connection,
    target: TargetTable,
    plan: ImportPlan,
    on_row: Callable[[], None],
) -> None:
    """Write the rows, into a new table if `target` has no columns. The caller commits.

    Raises `BadFile`, with the lines of the file, for rows that the server refuses.
    """
    if target.columns is None:
        columns = join(", ", (t"{column.name:i} {column.type_name:i}" for column in plan.columns))
        connection.execute(t"CREATE TABLE {target.name:i} ({columns:q})")
    names = identifiers(column.name for column in plan.columns)
    statement = t"COPY {target.name:i} ({names:q}) FROM STDIN"
    try:
        with connection.cursor().copy(statement) as copy:
            for row in plan.rows():
                copy.write_row(row)
                on_row()
    except (psycopg.DataError, psycopg.IntegrityError) as error:
        message = f"{_place(error.diag.context or '', plan)}{error.diag.message_primary or error}"
        raise BadFile(message, hint=error.diag.message_detail or "") from None


def _place(context: str, plan: ImportPlan) -> str:
    """Turn the place of an error among the copied rows into lines of the file."""
    found = _PLACE.search(context)
    if found is None:
        return ""
    first, last = int(found[1]), int(found[2] or found[1])
    lines = [row.line for row in islice(plan.read(), first - 1, last)]
    place = f"line {lines[0]}" if first == last else f"one of lines {lines[0]} to {lines[-1]}"
    return f'{place}, column "{found[3]}": ' if found[3] else f"{place}: "
