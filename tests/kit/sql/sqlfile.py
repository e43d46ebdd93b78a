"""Reads files of SQL statements, and compares two servers' answers to them.

A file is blocks between blank lines, each one statement (or one text of several); lines that begin
with `#` are comments. `differences.toml` beside the files lists the answers that differ on purpose.

Equal means: messages, columns with names, types and modifiers, rows (in order where the statement
has ORDER BY, else as a multiset), command tags, errors and notices field by field but for
PostgreSQL's source lines and for hints, which PhantomDB words freely. Where both fail, messages and
columns are not compared: a row that cannot be computed may be met before others are sent, or after.
"""

import math
import struct
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from kit.clients.frontend import BINARY, TEXT, Answer, Column, Fields, Frontend

#: Fields of errors that need not be equal: file, line and routine, hints, context, and a routine's
#: failed statement with the position in it.
UNCOMPARED = "FLRHWqp"
#: From this number on, each server numbers types by itself: those of extensions and of users.
USERS_TYPES = 15_400
#: The types of floats, and how their binary is read.
FLOATS = {700: "!f", 701: "!d"}


@dataclass(frozen=True, slots=True)
class Statement:
    """A statement and the line where it begins."""

    line: int
    sql: str


def statements(path: Path) -> Iterator[Statement]:
    """Read a file."""
    block: list[str] = []
    begin = 0
    for number, line in enumerate([*path.read_text().splitlines(), ""], start=1):
        if line.startswith("#"):
            continue
        if line.strip():
            begin = begin if block else number
            block.append(line)
        elif block:
            yield Statement(begin, "\n".join(block))
            block = []


@cache
def differences(path: Path) -> dict[str, dict[str, str]]:
    """Return the intended differences, by statement."""
    entries = tomllib.loads(path.read_text())["difference"]
    found: dict[str, dict[str, str]] = {}
    for entry in entries:
        assert entry.keys() == {"statement", "answer", "reason"}, f"keys of {entry}"
        assert entry["reason"], f"{entry} has a reason"
        assert entry["statement"] not in found, f"{entry['statement']!r} stands there twice"
        found[entry["statement"]] = entry
    return found


def compared_fields(fields: Fields) -> Fields:
    """Return the compared fields of an error or notice."""
    kept = {letter: value for letter, value in fields.items() if letter not in UNCOMPARED}
    if kept.get("s", "").startswith("pg_temp_"):
        kept["s"] = "pg_temp"  # Which one it is, is each server's own.
    return kept


def shown(answer: Answer, *, ordered: bool) -> dict[str, object]:
    """Return the compared parts of an answer."""
    # A text of several statements has the columns of its last result, but the rows of all.
    rows = [
        tuple(
            map(_comparable, row, answer.columns, strict=True)
            if len(row) == len(answer.columns)
            else row
        )
        for row in answer.rows
    ]
    if not ordered:
        rows.sort(key=repr)
    return {
        "messages": "" if answer.errors else answer.kinds,
        "columns": [
            (c.name, min(c.type_oid, USERS_TYPES), c.size, c.typmod, c.format)
            for c in answer.columns
        ],
        "rows": rows,
        "tags": answer.tags,
        "errors": [compared_fields(fields) for fields in answer.errors],
        "notices": [compared_fields(fields) for fields in answer.notices],
    }


def _comparable(value: bytes | None, column: Column) -> bytes | None:
    """Normalise a value: the sign of a NaN and the OIDs of user-defined types may differ."""
    if value is not None and column.type_oid >= USERS_TYPES and column.size < 0:
        # Behind its dimensions and flags an array has the type of its elements.
        return value if column.format != BINARY else value[:8] + value[12:]
    if value is None or column.format != BINARY or column.type_oid not in FLOATS:
        return value
    (number,) = struct.unpack(FLOATS[column.type_oid], value)
    return b"NaN" if math.isnan(number) else value


def brief(answer: Answer) -> str:
    """Return an answer in the words of `differences.toml`: its error, or its rows."""
    if answer.errors:
        return f"{answer.error['C']} {answer.error['M']}"
    return repr([tuple(v and v.decode(errors="replace") for v in row) for row in answer.rows])


def ask(frontend: Frontend, sql: str, protocol: str) -> Answer:
    """Run a statement by the simple protocol, or by the extended one with text or binary rows."""
    if protocol == "simple":
        return frontend.query(sql)
    return frontend.extended(sql, result=BINARY if protocol == "binary" else TEXT)


def compare(wanted: Answer, found: Answer, sql: str) -> list[str]:
    """Return what differs, a line each."""
    ordered = "order by" in sql.lower()
    ours, theirs = shown(found, ordered=ordered), shown(wanted, ordered=ordered)
    return [
        f"  {what}\n    PostgreSQL {theirs[what]}\n    PhantomDB  {ours[what]}"
        for what in theirs
        if ours[what] != theirs[what] and not (what == "columns" and found.errors and wanted.errors)
    ]


def assert_same_answers(ports, database, texts):
    """Run statements in a database of PostgreSQL and of PhantomDB, whose `ports` these are."""
    with ExitStack() as stack:
        sessions = [stack.enter_context(Frontend.connect(it, database=database)) for it in ports]
        found = [(sql, compare(*(it.query(sql) for it in sessions), sql)) for sql in texts]
    wrong = [line for sql, lines in found if lines for line in (sql, *lines)]
    assert not wrong, "\n".join(wrong)
