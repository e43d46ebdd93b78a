"""Recomputes a stored generated column in the rows where its value differs.

The session must be that of the table's owner, because a query can run any routine. Each batch is a
transaction. It turns the table's triggers and forced row security off and on again, so no other
session sees them off.
"""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from string.templatelib import Template

from phantomdb.base.errors import Conflict
from phantomdb.base.sql_templates import join
from phantomdb.control.catalog.descriptors import Table
from phantomdb.core.sql import SqlSession

#: The rows of a batch.
BATCH_ROWS = 500

_COLUMN = """
    SELECT adrelid::regclass::text, pg_get_expr(adbin, adrelid)
    FROM pg_attrdef WHERE adrelid = $1 AND adnum = $2"""
#: The next two queries return pairs of ALTER TABLE actions: one turns forced row security or a
#: trigger off, and the other restores it.
_FORCED_SECURITY = """
    SELECT 'NO FORCE ROW LEVEL SECURITY', 'FORCE ROW LEVEL SECURITY'
    FROM pg_class WHERE oid = $1::text::regclass AND relrowsecurity AND relforcerowsecurity"""
_UPDATE_TRIGGERS = """
    SELECT format('DISABLE TRIGGER %I', tgname),
        format('ENABLE %s TRIGGER %I', CASE tgenabled WHEN 'A' THEN 'ALWAYS' END, tgname)
    FROM pg_trigger WHERE tgrelid = $1::text::regclass
        AND NOT tgisinternal AND tgenabled IN ('O', 'A') AND tgtype & 16 <> 0"""


async def recompute(db: SqlSession, table: Table, number: int) -> int:
    """Return the number of changed rows. After an error, the earlier batches stay committed."""
    found = (await db.execute(_COLUMN, table.oid, number)).rows
    if not found:
        raise Conflict("the column was dropped concurrently")
    [[name, expression]] = found
    relation = t"ONLY {Template(name):q}"
    column = table.columns[number - 1].name
    differs = t"{column:i} IS DISTINCT FROM ({Template(expression):q})"

    # Without a primary key, each batch scans the table, and takes differing rows by their hashes.
    parts = [t"t.{table.columns[part - 1].name:i}" for part in table.primary_key]
    wanted = t"true" if parts else differs
    parts = parts or [t"coalesce(md5(t.{column:i}::text), '')"]
    key, texts = join(", ", parts), join(", ", (t"{part:q}::text" for part in parts))
    select = t"SELECT {differs:q}, {texts:q} FROM {relation:q} t WHERE {wanted:q}"
    update = t"UPDATE {relation:q} t SET {column:i} = DEFAULT WHERE {differs:q}"

    # Writers queue behind a batch that waits for a lock, so the batch gives way.
    await db.execute("SET lock_timeout = 400")
    changed = 0
    last: list[str] = []
    while True:
        await db.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        await db.execute(t"LOCK TABLE {relation:q} IN ROW EXCLUSIVE MODE")
        async with _suspended(db, name, _FORCED_SECURITY):
            after = t" AND ({key:q}) > {_row(last):q}" if last else t""
            batch = t"{select:q}{after:q} ORDER BY {key:q} LIMIT {BATCH_ROWS:l}"
            rows = (await db.execute(batch)).rows
            if stale := [values for is_stale, *values in rows if is_stale]:
                bounds = t"({key:q}) >= {_row(stale[0]):q} AND ({key:q}) <= {_row(stale[-1]):q}"
                async with _suspended(db, name, _UPDATE_TRIGGERS):
                    changed += (await db.execute(t"{update:q} AND {bounds:q}")).count
        await db.execute("COMMIT")
        if len(rows) < BATCH_ROWS:
            return changed
        last = rows[-1][1:]


def _row(values: Sequence[str]) -> Template:
    return t"({join(', ', (t'{value}' for value in values)):q})"


@asynccontextmanager
async def _suspended(db: SqlSession, name: str, actions_query: str) -> AsyncIterator[None]:
    """Turn off the security or triggers that a query lists.

    After an error, the rollback restores them.
    """
    actions = (await db.execute(actions_query, name)).rows
    for off, _ in actions:
        await db.execute(t"ALTER TABLE ONLY {Template(name):q} {Template(off):q}")
    yield
    for _, on in actions:
        await db.execute(t"ALTER TABLE ONLY {Template(name):q} {Template(on):q}")
