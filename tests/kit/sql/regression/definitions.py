"""Has PostgreSQL judge whether two texts define the same view, routine, index or policy.

They do if PostgreSQL, given PhantomDB's text, prints its own text back.
"""

import re

from kit.clients.frontend import Row
from kit.sql.regression.sessions import Result, Session

_QUERY = re.compile(rb"[\s(]*(SELECT|WITH|VALUES)\b.*;", re.DOTALL)
_ROUTINE = re.compile(rb"CREATE OR REPLACE (?:FUNCTION|PROCEDURE) ([\w.]+)\(")
_INDEX = re.compile(rb"CREATE (?:UNIQUE )?INDEX (\w+) ON (\w+)\.")
_POLICY = b"""
    SELECT qual FROM pg_policies WHERE (schemaname, tablename, policyname) = ('%s', '%s', '%s')"""


def are_reworded(postgres: Session, ours: Result, theirs: Result) -> bool:
    """Whether two results differ only in the wording of definitions."""
    if ours.tags != theirs.tags:
        return False
    wanted = {cell for row in theirs.rows for cell in row}
    reworded: dict[bytes | None, bytes | None] = {}
    for cell, row in {it: of for of in ours.rows for it in of if it not in wanted}.items():
        found = wanted & _printed(postgres, cell or b"", row)
        if not found:
            return False
        reworded[cell] = found.pop()
    rows = (tuple(reworded.get(cell, cell) for cell in row) for row in ours.rows)
    return sorted(rows, key=repr) == theirs.rows


def _printed(postgres: Session, text: bytes, row: Row) -> set[bytes]:
    """Return the forms in which PostgreSQL prints a definition, if it accepts the text as one."""
    if _QUERY.fullmatch(text):
        define = b"CREATE TEMP VIEW reworded AS " + text
        show = b"SELECT pg_get_viewdef('reworded', false), pg_get_viewdef('reworded', true)"
    elif routine := _ROUTINE.match(text):
        define = text
        show = b"SELECT pg_get_functiondef('%s'::regproc)" % routine[1]
    elif index := _INDEX.match(text):
        name = index.expand(rb"\2.\1")
        define = b"DROP INDEX %s; %s" % (name, text)
        show = b"SELECT pg_get_indexdef('%s'::regclass)" % name
    elif row[3:4] in [(b"PERMISSIVE",), (b"RESTRICTIVE",)]:
        # It is a row of `pg_policies`.
        schema, table, name = row[:3]
        define = b"ALTER POLICY %s ON %s.%s USING (%s)" % (name, schema, table, text)
        show = _POLICY % (schema, table, name)
    else:
        return set()

    with postgres.undone():
        rows = postgres.run(f"{define.decode()}; {show.decode()}").rows
    return {cell for row in rows for cell in row if cell}
