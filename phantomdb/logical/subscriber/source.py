"""The source's publications and slots, and the requests that statements make about them."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from string.templatelib import Template

from tenacity import Retrying, retry_if_exception, stop_after_delay, wait_fixed

from phantomdb.base.errors import InUse, NotSupported, Refused
from phantomdb.base.quoting import quote_identifier
from phantomdb.base.sql_templates import identifiers, join
from phantomdb.logical.jobs import Subscription
from phantomdb.logical.pgoutput import format_lsn, parse_lsn
from phantomdb.logical.subscriber.connection import Connection, SqlError

#: A partition is left out if its changes arrive under an ancestor's name. PostgreSQL 15 lists
#: generated columns, which no release before 18 sends.
_PUBLISHED = """
    WITH published AS (
        SELECT c.oid, c.relkind, p.* FROM pg_publication_tables p
        JOIN pg_namespace n ON n.nspname = p.schemaname
        JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = p.tablename
        WHERE p.pubname IN (SELECT json_array_elements_text($1))
    )
    SELECT schemaname, tablename, relkind, coalesce(rowfilter, 'true'), to_json(ARRAY(
        SELECT attname FROM pg_attribute
        WHERE attrelid = p.oid AND attname = ANY (attnames) AND attnum > 0 AND NOT attisdropped
            AND (attgenerated = '' OR current_setting('server_version_num')::int >= 180000)
        ORDER BY attnum
    ))
    FROM published p
    WHERE NOT EXISTS (
        SELECT FROM pg_partition_ancestors(p.oid) a
        WHERE a.relid <> p.oid AND a.relid IN (SELECT oid FROM published)
    )
"""
_SLOT = """
    SELECT confirmed_flush_lsn, wal_status, plugin = 'pgoutput' AND database = current_database()
    FROM pg_replication_slots WHERE slot_name = $1
"""
_LOG_END = """
    SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
        ELSE pg_current_wal_flush_lsn() END
"""
#: How long DROP SUBSCRIPTION waits for the worker to release the slot.
_RELEASE_S = 20.0


@dataclass(slots=True)
class Published:
    """A published table. A row is published if it passes any of the `filters`."""

    name: str
    is_partitioned: bool
    columns: list[str]
    filters: list[str]

    def query(self, columns: Sequence[str]) -> Template:
        """Return the query for some columns of its published rows."""
        table = Template(self.name) if self.is_partitioned else t"ONLY {Template(self.name):q}"
        passes = join(") OR (", map(Template, self.filters))
        return t"SELECT {identifiers(columns):q} FROM {table:q} WHERE ({passes:q})"


def published_tables(db: Connection, publications: list[str]) -> dict[tuple[str, str], Published]:
    """Return the tables of some publications, by schema and name."""
    existing = {name for [name] in db.query("SELECT pubname FROM pg_publication")}
    for name in publications:
        if name not in existing:
            raise SqlError(f'publication "{name}" does not exist on the publisher', "42704")

    tables: dict[tuple[str, str], Published] = {}
    for schema, name, kind, condition, columns in db.query(_PUBLISHED, json.dumps(publications)):
        found = Published(quote_identifier(schema, name), kind == "p", json.loads(columns), [])
        table = tables.setdefault((schema, name), found)
        if table.columns != found.columns:
            raise NotSupported(
                f'cannot use different column lists for table "{schema}.{name}"'
                " in different publications"
            )
        table.filters.append(condition)
    return tables


def log_end(db: Connection) -> int:
    """Return the end of the source's durable log."""
    return parse_lsn(db.query(_LOG_END)[0][0])


def check_slot(db: Connection, slot: str, applied_lsn: int) -> int:
    """Return a slot's position. Raises `Refused` unless it has all changes after `applied_lsn`.

    The source itself would skip ahead without an error. An `applied_lsn` of 0 accepts any position.
    """
    named = f'replication slot "{slot}"'
    rows = db.query(_SLOT, slot)
    if not rows:
        raise Refused(f"{named} does not exist on the publisher, so changes may be missing")
    [[confirmed, status, is_usable]] = rows
    if is_usable != "t" or not confirmed:
        raise Refused(f"{named} is not a ready pgoutput slot of the publisher's database")
    if status == "lost":
        raise Refused(f"{named} is lost: the publisher has removed changes that it needs")

    applied = f"this cluster has applied changes up to {format_lsn(applied_lsn)}"
    if 0 < applied_lsn < parse_lsn(confirmed):
        raise Refused(f"{named} is at {confirmed}, but {applied}: those between are missing")
    if applied_lsn > (end := log_end(db)):
        raise Refused(f"the publisher's log ends at {format_lsn(end)}, but {applied}")
    return parse_lsn(confirmed)


def list_tables(subscription: Subscription) -> list[tuple[str, str]]:
    """Return the schemas and names of a subscription's tables."""
    with Connection.to_source(subscription.conninfo, subscription.name) as db:
        return sorted(published_tables(db, subscription.publications))


def has_slot(subscription: Subscription) -> bool:
    """Whether the subscription's slot exists. This also tests the right to replicate."""
    with Connection.to_source(subscription.conninfo, subscription.name, replicates=True) as db:
        return [subscription.slot] in db.query("SELECT slot_name FROM pg_replication_slots")


def create_slot(subscription: Subscription) -> int:
    """Create the slot and return its position. It waits for the source's open writers."""
    slot = subscription.slot or ""
    with Connection.to_source(subscription.conninfo, subscription.name, replicates=True) as db:
        [row] = db.query(t"CREATE_REPLICATION_SLOT {slot:i} LOGICAL pgoutput (SNAPSHOT 'nothing')")
        return parse_lsn(row[1])


def drop_slot(subscription: Subscription) -> bool:
    """Drop the slot, and return whether it existed."""
    retrying = Retrying(
        retry=retry_if_exception(lambda error: getattr(error, "sqlstate", "") == InUse.sqlstate),
        stop=stop_after_delay(_RELEASE_S),
        wait=wait_fixed(0.05),
        reraise=True,
    )
    with Connection.to_source(subscription.conninfo, subscription.name) as db:
        try:
            retrying(db.run, "SELECT pg_drop_replication_slot($1)", subscription.slot)
        except SqlError as error:
            if error.sqlstate != "42704":
                raise
            return False
    return True
