"""The facts that come from SQL: tables, sessions, locks and sagas.

Each list has at most `ROWS_MAX` rows. Columns are cast, because users can alter these tables.
"""

import re

from phantomdb.server.console.sources import APPLICATION, Json, Sources

ROWS_MAX = 200
#: The most characters of a statement or an error that are shown.
_TEXT_MAX = 1_000

_DATABASES = """
    SELECT datname::text AS name FROM pg_database
    WHERE datallowconn AND has_database_privilege(oid, 'CONNECT') ORDER BY 1 LIMIT $1"""
_TABLES = """
    SELECT c.oid::int8, nspname::text AS schema, relname::text AS name, reltuples::float8 AS rows,
           pg_total_relation_size(c.oid) AS size_bytes, pg_get_userbyid(relowner)::text AS owner,
           count(*) OVER () AS total
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind = 'r' AND nspname <> 'information_schema' AND left(nspname, 3) <> 'pg_'
    ORDER BY size_bytes DESC, 2, 3 LIMIT $1"""
_SESSIONS = f"""
    SELECT pid, usename::text AS role, datname::text AS database, application_name AS application,
           client_addr::text AS client, state, wait_event_type AS wait,
           left(query, {_TEXT_MAX}) AS statement, pg_blocking_pids(pid)::text AS blockers,
           extract(epoch FROM now() - query_start)::float8 AS statement_s,
           extract(epoch FROM now() - xact_start)::float8 AS transaction_s
    FROM pg_stat_activity WHERE state <> 'idle'
     AND NOT (application_name = '{APPLICATION}' AND client_addr IS NULL)
    ORDER BY query_start LIMIT $1"""
_LOCKS = """
    SELECT pid, locktype AS kind, mode, granted AS is_held, relation::int8 AS oid,
           (SELECT relname::text FROM pg_class WHERE oid = relation) AS name,
           (classid::int8 << 32) | objid::int8 AS key
    FROM pg_locks ORDER BY granted, pid LIMIT $1"""
_SAGA_RIGHTS = """
    SELECT has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AS may_read
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE nspname = 'phantom_saga' AND relname = 'saga' AND relkind = 'r'"""
_SAGA_COUNTS = """
    SELECT name::text, state::text, count(*) FROM phantom_saga.saga
    GROUP BY 1, 2 ORDER BY 1, 2 LIMIT $1"""
_SAGAS = f"""
    SELECT id::text, name::text, version::int, key::text, state::text, position::int,
           failures::int, worker::text, left(error::text, {_TEXT_MAX}) AS error,
           extract(epoch FROM now() - started_at)::float8 AS age_s,
           extract(epoch FROM now() - wake_at)::float8 AS overdue_s
    FROM phantom_saga.saga WHERE state NOT IN ('done', 'compensated')
    ORDER BY state <> 'stuck', started_at LIMIT $1"""


async def databases(sources: Sources) -> list[str]:
    """Return the databases that the caller may connect to."""
    return [it["name"] for it in await sources.rows(_DATABASES, ROWS_MAX)]


async def tables(sources: Sources, database: str) -> list[Json]:
    """Return a database's largest tables. `placed` is `None` for a local one."""
    rows = await sources.rows(_TABLES, ROWS_MAX, database=database)
    placed = {it.oid: it for it in await sources.placed_tables()}
    return [row | {"placed": placed.get(row["oid"])} for row in rows]


async def sessions(sources: Sources) -> list[Json]:
    """Return this node's sessions that are not idle, the oldest statement first."""
    rows = await sources.rows(_SESSIONS, ROWS_MAX)
    return [it | {"blockers": [*map(int, re.findall(r"\d+", it["blockers"] or ""))]} for it in rows]


async def locks(sources: Sources) -> list[Json]:
    """Return the cluster's locks, those that are waited for first."""
    return await sources.rows(_LOCKS, ROWS_MAX)


async def sagas(sources: Sources, database: str) -> Json:
    """Return the counts of sagas by name and state, and the unfinished ones."""
    found: Json = {"may_read": True, "counts": {}, "open": []}
    for rights in await sources.rows(_SAGA_RIGHTS, database=database):
        if not rights["may_read"]:
            return found | rights
        for row in await sources.rows(_SAGA_COUNTS, ROWS_MAX, database=database):
            found["counts"].setdefault(row["name"], {})[row["state"]] = row["count"]
        found["open"] = await sources.rows(_SAGAS, ROWS_MAX, database=database)
    return found
