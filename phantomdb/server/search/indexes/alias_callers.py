"""Tells the catalog's rule on aliases who asks for a change of another role's index.

The rule sees only the table's owner, and a caller such as a superuser may have more privileges.
The rule reads the table of callers only while no role has privileges on it. A row that a crash
leaves permits only that change.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from string.templatelib import Template

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.sql_templates import join
from phantomdb.control.catalog.search_names import CALLERS_GRANTEES, META_SCHEMA, digest
from phantomdb.core.sql.pool import SUPERUSER
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.own_schemas import OwnSchemas
from phantomdb.server.search.indexes.sessions import Sessions

_CREATE = """CREATE TABLE IF NOT EXISTS es_meta.alias_callers (
    digest text, caller int8, PRIMARY KEY (digest, caller))"""
_INSERT = "INSERT INTO es_meta.alias_callers VALUES ($1, $2) ON CONFLICT DO NOTHING"
_DELETE = "DELETE FROM es_meta.alias_callers WHERE digest = $1 AND caller = $2"
_OTHER_CALLER = """SELECT oid::int8 FROM pg_catalog.pg_roles
    WHERE rolname = current_user AND oid <> $1::oid AND pg_catalog.pg_has_role($1::oid, 'USAGE')"""
#: How long a cancelled request still tries to delete its row.
_DELETE_S = 2.0


@asynccontextmanager
async def recorded_caller(
    sessions: Sessions, schemas: OwnSchemas, role: str, index: Index, new: Definition
) -> AsyncIterator[None]:
    """Record `role` as the caller of a change for a while, if it acts for the index's owner."""
    rows = (await sessions.execute(role, _OTHER_CALLER, index.owner)).rows
    if not rows:
        yield
        return
    row = digest(index.oid, new.text), rows[0][0]
    await schemas.ensure(META_SCHEMA)
    await sessions.execute(SUPERUSER, _CREATE)
    # Default privileges, or a grant on all tables, may have reached it.
    if grantees := (await sessions.execute(SUPERUSER, CALLERS_GRANTEES)).rows:
        names = join(", ", (Template(name) for [name] in grantees))
        revoke = t"REVOKE ALL ON es_meta.alias_callers FROM {names:q} CASCADE"
        await sessions.execute(SUPERUSER, revoke)
        await sessions.execute(SUPERUSER, "DELETE FROM es_meta.alias_callers")
    try:
        await sessions.execute(SUPERUSER, _INSERT, *row)
        yield
    finally:
        with trio.move_on_after(_DELETE_S, shield=True), suppress(PhantomError):
            await sessions.execute(SUPERUSER, _DELETE, *row)
