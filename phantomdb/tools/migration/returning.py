"""The way back: after the cut-over, the source follows the cluster.

Both databases are equal at the cut-over, so the subscription copies nothing.
"""

import time
from collections.abc import Sequence
from functools import partial
from string.templatelib import Template

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.tools.migration import contents, inventory, schema, stream
from phantomdb.tools.migration.endpoints import PAUSE_S, Endpoint
from phantomdb.tools.migration.findings import (
    Finding,
    MoveBlocked,
    ProgressDisplay,
    differs,
    has_refusal,
)
from phantomdb.tools.migration.inventory import Table
from phantomdb.tools.migration.record import Move
from phantomdb.tools.migration.suspended import resume, suspend

_WRITERS = """
    SELECT relation::regclass::text FROM pg_locks
    WHERE locktype = 'relation' AND relation = ANY ($1::oid[]) AND mode <> 'AccessShareLock'"""
_KEY = """
    SELECT FROM pg_index
    WHERE indrelid = $1::regclass AND indimmediate AND (indisprimary OR indisreplident)"""
#: PostgreSQL logs a failed statement whole, and CREATE SUBSCRIPTION has the cluster's password.
_NO_LOGGING = """
    SET log_min_error_statement = panic; SET log_statement = 'none';
    SET log_min_duration_statement = -1"""
#: From release 16 on, PostgreSQL applies a change as its table's owner, who may be restricted.
_RESTRICTED_OWNERS = """
    SELECT DISTINCT oid::regclass::text
    FROM pg_class, unnest('{SELECT,INSERT,UPDATE,DELETE,TRUNCATE}'::text[]) privilege
    WHERE current_setting('server_version_num')::int >= 160000 AND oid = ANY ($1::regclass[])
        AND (relforcerowsecurity OR NOT has_table_privilege(relowner, oid, privilege))"""
_AS_SUPERUSER = "its owner is restricted, so the source applies all changes as a superuser"
_STAY = "The source keeps following. Keep the application on the cluster."
_STOP_WRITES = "Stop the application's writes, and run back again."


def _subscribe(source: Endpoint, name: str, conninfo: str, option: Template) -> None:
    source.run(_NO_LOGGING)
    source.run(
        t"CREATE SUBSCRIPTION {name:i} CONNECTION {conninfo:l} PUBLICATION {name:i}"
        t" WITH (copy_data = false, create_slot = false, {option:q})"
    )


def check_route(source: Endpoint, move: Move, conninfo: str) -> None:
    """Raise `Refused` unless the source can subscribe to the cluster. This changes nothing."""
    try:
        with source.transaction(keep=False):
            _subscribe(source, f"{move.name}_trial", conninfo, t"enabled = false")
    except PhantomError as error:
        hint = "It needs a superuser of the source. --cluster-for-source gives another address."
        raise Refused(f"there can be no way back: {error.message}", hint=hint) from None


def _tables(source: Endpoint, target: Endpoint, move: Move) -> list[Table]:
    """Return the cluster's tables, without PhantomDB's own and those that the move has skipped."""
    known, moved = (
        {table.name for table in inventory.tables(source, skipped)}
        for skipped in ((), move.skipped_tables)
    )
    return [
        table
        for table in target.retried(lambda: inventory.tables(target, ()))
        if table.name in moved or not (table.name in known or table.name.startswith("phantom_"))
    ]


def check_unstreamed_tables(source: Endpoint, target: Endpoint, move: Move) -> list[Finding]:
    """Return a finding for each table or partition that the source does not follow."""
    published = target.retried(lambda: stream.published(target, move.back_name))
    return [
        differs(f"table {table.name}", "it is not streamed, so only migrate back copies it")
        for table in _tables(source, target, move)
        if table.oid not in published
    ]


def _obstacle(source: Endpoint, table: Table) -> str:
    """Return why the source cannot apply a table's changes, if so."""
    if not source.run(inventory.KIND, table.name):
        return "the source lacks it"
    # PostgreSQL finds a row without a key by comparing all columns.
    has_key = source.run(_KEY, table.name)
    if not has_key and source.attempt(t"SELECT DISTINCT * FROM {table.sql:q} LIMIT 0"):
        return "it has no key, and PostgreSQL cannot compare its rows"
    return table.obstacle


def turn_around(source: Endpoint, target: Endpoint, move: Move, conninfo: str) -> list[Finding]:
    """Make the source follow the cluster. After a failure, `dismantle` must run first."""
    name = move.back_name
    streamed = []
    findings = []
    for table in _tables(source, target, move):
        if obstacle := _obstacle(source, table):
            findings.append(
                differs(f"table {table.name}", f"{obstacle}, so only migrate back copies it")
            )
        else:
            streamed.append(table)

    # Record each change before it is made.
    keyless = [table for table in streamed if table.needs_identity]
    move.has_way_back = True
    move.back_identities = {str(table.oid): table.identity_clause for table in keyless}
    with source.transaction():
        move.back_suspended = suspend(source)
        target.retried(lambda: move.save(target))
    for table in keyless:
        stream.set_identity(target, table.name, "FULL")

    def publish() -> None:
        stream.drop_slot(target, name)
        stream.publish(target, name, streamed)
        target.run(t"SELECT pg_create_logical_replication_slot({name}, 'pgoutput')")

    target.retried(publish)
    restricted = source.run(_RESTRICTED_OWNERS, [table.name for table in streamed])
    findings += (differs(f"table {table}", _AS_SUPERUSER) for (table,) in restricted)
    _subscribe(source, name, conninfo, t"run_as_owner = true" if restricted else t"enabled = true")
    move.phase = "reversed"
    target.retried(lambda: move.save(target))
    return findings


def dismantle(source: Endpoint | None, target: Endpoint, move: Move) -> list[Finding]:
    """Remove all parts of the way back. The caller saves or removes the record."""
    if not move.has_way_back:
        return []
    name = move.back_name
    if source:
        stream.unsubscribe(source, name)
        findings = resume(source, move.back_suspended)
    else:
        statements = "; ".join([f"ALTER SUBSCRIPTION {name} DISABLE", *move.back_suspended])
        hint = f"If the source returns, run: {statements}"
        findings = [differs(f"subscription {name}", "it remains at the source", hint)]
    target.retried(lambda: stream.unpublish(target, name, move.back_identities))
    move.has_way_back = False
    return findings


def verify(
    source: Endpoint, target: Endpoint, move: Move, progress: ProgressDisplay, timeout_s: float
) -> tuple[dict[str, int], list[Finding]]:
    """Bring the source up to date. Returns each table's row count, and the differences."""
    tables = _tables(source, target, move)
    if findings := list(schema.check_columns(source, tables)):
        hint = "Make the same changes at the source."
        raise MoveBlocked("the cluster's schema has changed", findings, hint=hint)
    _require_no_writers(target, tables)
    sequences = target.retried(lambda: inventory.sequences(target))
    _wait_for_last_commit(target, move.back_name, timeout_s)

    published = target.retried(lambda: stream.published(target, move.back_name))
    for table in tables:
        if table.oid not in published:
            target.retried(partial(contents.copy_table, target, source, table))
    findings += contents.copy_sequences(source, sequences)
    findings += contents.refresh_views(target, source, progress)
    digests, differences = contents.compare(source, target, tables, progress)
    findings += differences
    if has_refusal(findings):
        raise MoveBlocked("the source failed verification", findings, hint=_STAY)

    # A write during the comparison shows in a second reading.
    _require_no_writers(target, tables)
    for table in tables:
        if target.retried(partial(contents.digest, target, table)) != digests[table.name]:
            raise _still_written_error(f"table {table.name} has changed")
    if target.retried(lambda: inventory.sequences(target)) != sequences:
        raise Refused(
            "a sequence has changed: the cluster is still being written, or its leader has changed",
            hint=_STOP_WRITES,
        )
    return {name: digest.rows for name, digest in digests.items()}, findings


def _still_written_error(evidence: str) -> Refused:
    return Refused(f"the cluster is still being written: {evidence}", hint=_STOP_WRITES)


def _require_no_writers(target: Endpoint, tables: Sequence[Table]) -> None:
    for (table,) in target.read(_WRITERS, [table.oid for table in tables]):
        raise _still_written_error(f"table {table} has uncommitted changes")


def _wait_for_last_commit(target: Endpoint, name: str, timeout_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    [(end,)] = target.read("SELECT pg_current_wal_lsn()::text")
    while True:
        status = stream.status_back(target, name)
        status.require_running()
        if target.retried(lambda: stream.has_confirmed(target, name, end)):
            return
        if time.monotonic() >= deadline:
            cause = f": {status.error}" if status.error else ""
            raise Refused(
                f"the last commit has not arrived after {timeout_s:g} s{cause}", hint=_STAY
            )
        time.sleep(PAUSE_S)
