"""The schema `phantom_subscription`, which a database has while it has subscriptions.

    positions  how far each subscription is applied, and the worker that may go on
    tables     the subscribed tables, each with the position of its copy

They are ordinary tables, so that a worker writes them in one transaction with the replicated rows
(`logical.subscriber.position`).
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from phantomdb.base.errors import Refused
from phantomdb.base.sql_templates import join, render_text
from phantomdb.control.catalog.decisions import (
    DependentObjectsExist,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.core.sql import SqlSession
from phantomdb.logical.jobs import Subscription
from phantomdb.logical.pgoutput import format_lsn, parse_lsn

_CREATE = (
    "CREATE SCHEMA phantom_subscription",
    """CREATE TABLE phantom_subscription.positions (
        subscription bigint PRIMARY KEY,
        generation bigint NOT NULL DEFAULT 0,
        worker text NOT NULL DEFAULT '',
        source text NOT NULL DEFAULT '',
        lsn pg_lsn NOT NULL DEFAULT '0/0'
    )""",
    """CREATE TABLE phantom_subscription.tables (
        subscription bigint,
        relation bigint,
        lsn pg_lsn,
        row_count bigint NOT NULL DEFAULT 0,
        PRIMARY KEY (subscription, relation)
    )""",
)
_IS_TRUSTED = """
    SELECT r.rolsuper FROM pg_namespace n JOIN pg_roles r ON r.oid = n.nspowner
    WHERE n.nspname = 'phantom_subscription'
"""
_RELATIONS = """
    SELECT n.nspname, c.relname, c.oid, c.relkind IN ('r', 'p')
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relname = ANY ($1::name[])
"""
_DELETE = (
    "DELETE FROM phantom_subscription.positions WHERE subscription = $1",
    "DELETE FROM phantom_subscription.tables WHERE subscription = $1",
)
_KEEP_TABLES = """
    DELETE FROM phantom_subscription.tables
    WHERE subscription = $1 AND relation NOT IN (SELECT unnest($2::bigint[]))
"""
_ADD_TABLES = """
    INSERT INTO phantom_subscription.tables (subscription, relation, lsn)
    SELECT $1::bigint, relation, $3::pg_lsn FROM unnest($2::bigint[]) relation
    ON CONFLICT DO NOTHING
"""
_TABLES = """
    SELECT subscription, relation, lsn::text, row_count FROM phantom_subscription.tables
    WHERE relation::oid IN (SELECT oid FROM pg_class)
"""
_FENCE = """
    UPDATE phantom_subscription.positions SET worker = '', generation = $2
    WHERE subscription = $1 AND generation < $2
"""


@dataclass(frozen=True, slots=True)
class TableState:
    """A subscribed table. `lsn` is `None` until it is copied, and `0/0` if it needs no copy."""

    subscription: int
    relation: int
    lsn: str | None
    row_count: int


class Positions:
    """The schema of one database, through a superuser's session."""

    def __init__(self, db: SqlSession) -> None:
        self._db = db

    async def exists(self) -> bool:
        """Whether the database has the schema. Another owner could run code in a worker."""
        rows = (await self._db.execute(_IS_TRUSTED)).rows
        if rows == [[False]]:
            raise Refused('schema "phantom_subscription" must be owned by a superuser')
        return bool(rows)

    async def resolve(self, names: Sequence[Sequence[str]]) -> list[int]:
        """Return the OIDs of the tables with these schemas and names."""
        rows = (await self._db.execute(_RELATIONS, [name for _, name in names])).rows
        found = {(schema, name): oid if is_table else 0 for schema, name, oid, is_table in rows}
        for schema, name in names:
            if (schema, name) not in found:
                hint = "Create the publication's tables first, as with pg_dump --schema-only."
                raise UndefinedTable(f'relation "{schema}.{name}" does not exist', hint=hint)
            if not found[schema, name]:
                message = f'cannot use relation "{schema}.{name}" as logical replication target'
                raise WrongObjectType(message)
        return [found[schema, name] for schema, name in names]

    async def add(self, oid: int) -> None:
        """Add a subscription. A restored dump may have left another cluster's rows with its OID."""
        created = () if await self.exists() else (*_CREATE, *await self._revocations())
        insert = "INSERT INTO phantom_subscription.positions (subscription) VALUES ($1)"
        await self._db.execute_many(
            [*((text, ()) for text in created), *((text, [oid]) for text in (*_DELETE, insert))]
        )

    async def _revocations(self) -> list[str]:
        """Return the statements that undo the default privileges of the new schema."""
        roles = await self._db.execute("SELECT rolname FROM pg_roles WHERE NOT rolsuper")
        grantees = join(", ", [t"PUBLIC", *(t"{name:i}" for [name] in roles.rows)])
        return [
            render_text(t"REVOKE ALL ON {objects:q} phantom_subscription FROM {grantees:q}")
            for objects in (t"SCHEMA", t"ALL TABLES IN SCHEMA")
        ]

    async def start_at(self, oid: int, lsn: int) -> None:
        """Record the position of a new slot."""
        update = "UPDATE phantom_subscription.positions SET lsn = $2 WHERE subscription = $1"
        await self._db.execute(update, oid, format_lsn(lsn))

    async def set_tables(self, oid: int, tables: Sequence[int], *, copies: bool) -> None:
        """Replace a subscription's list of tables. Those that stay keep their state."""
        await self._db.execute_many(
            [(_KEEP_TABLES, [oid, tables]), (_ADD_TABLES, [oid, tables, None if copies else "0/0"])]
        )

    async def fence(self, subscription: Subscription) -> None:
        """Keep the workers of earlier generations from committing."""
        if await self.exists():
            await self._db.execute(_FENCE, subscription.oid, subscription.generation)

    async def remove(self, oid: int) -> None:
        """Remove a subscription, and the schema with the last one."""
        if not await self.exists():
            return
        db = self._db
        await db.execute_many([(text, [oid]) for text in _DELETE])
        if await self.applied():
            return
        await db.execute("BEGIN")
        await db.execute("LOCK phantom_subscription.positions")
        if not await self.applied():
            # If a user's object depends on the schema, COMMIT rolls back.
            with suppress(DependentObjectsExist):
                await db.execute(
                    "DROP TABLE phantom_subscription.positions, phantom_subscription.tables"
                )
                await db.execute("DROP SCHEMA phantom_subscription")
        await db.execute("COMMIT")

    async def applied(self) -> dict[int, int]:
        """Return the position of each subscription, by its OID."""
        query = "SELECT subscription, lsn::text FROM phantom_subscription.positions"
        return {oid: parse_lsn(lsn) for oid, lsn in (await self._db.execute(query)).rows}

    async def tables(self) -> list[TableState]:
        """Return the subscribed tables that still exist."""
        return [TableState(*row) for row in (await self._db.execute(_TABLES)).rows]
