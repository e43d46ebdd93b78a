"""The facts that come from SQL: tables, locks and sagas.

Each list has at most `ROWS_MAX` rows. Columns are cast, because users can alter these tables.
"""

from dataclasses import dataclass, field
from functools import partial

from phantomdb.server.console.sources import Json, Sources

ROWS_MAX = 200
#: The most characters of an error that are shown.
_TEXT_MAX = 1_000
#: The overview looks for stuck sagas in this many databases.
_DATABASES_SEARCHED = 20

_DATABASES = """
    SELECT datname::text AS name FROM pg_database
    WHERE datallowconn AND has_database_privilege(oid, 'CONNECT') ORDER BY 1 LIMIT $1"""
_TABLES = t"""
    SELECT c.oid::int8, nspname::text AS schema, relname::text AS name, reltuples::float8 AS rows,
           pg_total_relation_size(c.oid) AS size_bytes, pg_get_userbyid(relowner)::text AS owner,
           count(*) OVER () AS total
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind = 'r' AND nspname <> 'information_schema' AND left(nspname, 3) <> 'pg_'
    ORDER BY size_bytes DESC, 2, 3"""
_COLUMNS = """
    SELECT attname::text AS name, format_type(atttypid, atttypmod) AS type,
           attnotnull AS is_required, pg_get_expr(adbin, adrelid) AS default
    FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
    WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""
_INDEXES = """
    SELECT relname::text AS name, indisprimary AS is_primary, indisunique AS is_unique,
           pg_get_indexdef(indexrelid) AS definition, pg_relation_size(indexrelid) AS size_bytes
    FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = $1 ORDER BY 2 DESC, 1"""
_SHARDS = """
    SELECT shardid AS id, raft_group AS group, shard_size AS size_bytes FROM phantom_shards
    WHERE table_name::oid = $1 ORDER BY 1"""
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
_SAGAS = t"""
    SELECT id::text, name::text, version::int, key::text, state::text, position::int,
           failures::int, worker::text, left(error::text, {_TEXT_MAX:l}) AS error,
           extract(epoch FROM now() - started_at)::float8 AS age_s,
           extract(epoch FROM now() - wake_at)::float8 AS overdue_s
    FROM phantom_saga.saga"""
_OPEN_SAGAS = t"""{_SAGAS:q} WHERE state NOT IN ('done', 'compensated')
    ORDER BY state <> 'stuck', started_at LIMIT {ROWS_MAX}"""
_STUCK_SAGAS = t"{_SAGAS:q} WHERE state = 'stuck' ORDER BY started_at LIMIT {ROWS_MAX}"


@dataclass(slots=True)
class SagaSummary:
    """The sagas of one database."""

    may_read: bool = True
    #: By name and state.
    counts: dict[str, dict[str, int]] = field(default_factory=dict)
    open: list[Json] = field(default_factory=list)


async def databases(sources: Sources) -> list[str]:
    """Return the databases that the caller may connect to."""
    return [row["name"] for row in await sources.rows(_DATABASES, ROWS_MAX)]


async def tables(sources: Sources, database: str) -> list[Json]:
    """Return a database's largest tables. `placed` is `None` for a local one."""
    rows = await sources.rows(t"{_TABLES:q} LIMIT {ROWS_MAX}", database=database)
    placed = {table.oid: table for table in await sources.placed_tables()}
    return [row | {"placed": placed.get(row["oid"])} for row in rows]


async def table(sources: Sources, database: str) -> Json | None:
    """Return the table whose OID is the parameter `oid`, with its columns, indexes and shards."""
    read = partial(sources.rows, database=database)
    wanted = sources.parameters.get("oid", "")
    for found in await read(t"SELECT * FROM ({_TABLES:q}) t WHERE oid::text = {wanted}"):
        oid, groups = found["oid"], {group.id: group for group in sources.groups()}
        placed = next((table for table in await sources.placed_tables() if table.oid == oid), None)
        shards = await read(_SHARDS, oid) if placed and placed.column else []
        for shard in shards:
            group = groups.get(shard["group"])
            shard |= {"leader": group and group.leader, "holders": group.holders if group else ()}
        lists = {"columns": await read(_COLUMNS, oid), "indexes": await read(_INDEXES, oid)}
        return found | lists | {"placed": placed, "shards": shards}
    return None


async def locks(sources: Sources) -> list[Json]:
    """Return the cluster's locks, those that are waited for first."""
    return await sources.rows(_LOCKS, ROWS_MAX)


async def sagas(sources: Sources, database: str) -> SagaSummary:
    """Return the counts of sagas, and the unfinished ones."""
    summary = SagaSummary()
    for rights in await sources.rows(_SAGA_RIGHTS, database=database):
        if not rights["may_read"]:
            return SagaSummary(may_read=False)
        for row in await sources.rows(_SAGA_COUNTS, ROWS_MAX, database=database):
            summary.counts.setdefault(row["name"], {})[row["state"]] = row["count"]
        summary.open = await sources.rows(_OPEN_SAGAS, database=database)
    return summary


async def stuck_sagas(sources: Sources) -> dict[str, list[Json]]:
    """Return the first stuck sagas of each database in which the caller may read them."""
    found = {}
    for database in (await databases(sources))[:_DATABASES_SEARCHED]:
        if any(
            rights["may_read"] for rights in await sources.rows(_SAGA_RIGHTS, database=database)
        ):
            found[database] = await sources.rows(_STUCK_SAGAS, database=database)
    return found
