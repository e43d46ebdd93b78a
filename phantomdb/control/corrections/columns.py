"""Recomputes a stored generated column in the rows where its value differs.

The session must be that of the table's owner, because a query can run any routine. Each batch is a
transaction. It turns the table's triggers and forced row security off and on again, so no other
session sees them off.
"""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from phantomdb.base.errors import Conflict
from phantomdb.base.quoting import quote_identifier
from phantomdb.control.catalog.descriptors import Table
from phantomdb.core.sql import SqlSession

#: The rows of a batch.
BATCH_ROWS = 500

_COLUMN = """
    SELECT adrelid::regclass::text, pg_get_expr(adbin, adrelid)
    FROM pg_attrdef WHERE adrelid = $1 AND adnum = $2"""
#: These return pairs of ALTER TABLE actions: one turns a rule off, and the other restores it.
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
    column = quote_identifier(table.columns[number - 1].name)
    differs = f"{column} IS DISTINCT FROM ({expression})"

    # Without a primary key, each batch scans the table, and takes differing rows by their hashes.
    key = [quote_identifier("t", table.columns[it - 1].name) for it in table.primary_key]
    wanted = "true" if key else differs
    key = key or [f"coalesce(md5(t.{column}::text), '')"]
    texts = ", ".join(f"{it}::text" for it in key)
    select = f"SELECT {differs}, {texts} FROM ONLY {name} t WHERE {wanted}"  # noqa: S608 - quoted names
    order = f"ORDER BY {', '.join(key)} LIMIT {BATCH_ROWS}"
    update = f"UPDATE ONLY {name} t SET {column} = DEFAULT WHERE {differs}"  # noqa: S608
    update += _bound(key, ">=", 1) + _bound(key, "<=", 1 + len(key))

    # Writers queue behind a batch that waits for a lock, so the batch gives way.
    await db.execute("SET lock_timeout = 400")
    changed = 0
    last: list[str] = []
    while True:
        await db.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        await db.execute(f"LOCK TABLE ONLY {name} IN ROW EXCLUSIVE MODE")
        async with _suspended(db, name, _FORCED_SECURITY):
            after = _bound(key, ">", 1) if last else ""
            rows = (await db.execute(f"{select}{after} {order}", *last)).rows
            if stale := [values for is_stale, *values in rows if is_stale]:
                async with _suspended(db, name, _UPDATE_TRIGGERS):
                    changed += (await db.execute(update, *stale[0], *stale[-1])).count
        await db.execute("COMMIT")
        if len(rows) < BATCH_ROWS:
            return changed
        last = rows[-1][1:]


def _bound(key: Sequence[str], operator: str, first: int) -> str:
    """Return a further condition, which compares a key with the parameters from `first` on."""
    parameters = ", ".join(f"${first + at}" for at in range(len(key)))
    return f" AND ({', '.join(key)}) {operator} ({parameters})"


@asynccontextmanager
async def _suspended(db: SqlSession, name: str, rules: str) -> AsyncIterator[None]:
    """Turn off the rules that a query lists. After an error, the rollback restores them."""
    actions = (await db.execute(rules, name)).rows
    for off, _ in actions:
        await db.execute(f"ALTER TABLE ONLY {name} {off}")
    yield
    for _, on in actions:
        await db.execute(f"ALTER TABLE ONLY {name} {on}")
