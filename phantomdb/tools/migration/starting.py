"""Tries a move on a temporary node, or starts it in a cluster.

Both run the same statements. The roles, the schema and the move's record are one transaction, so a
refusal or a crash leaves none of them.
"""

import secrets
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

from phantomdb.base.errors import NotSupported, PhantomError, Refused, UsageError
from phantomdb.tools.extraction.transfer import Server
from phantomdb.tools.migration import inventory, readiness, record, roles, schema, script, stream
from phantomdb.tools.migration.endpoints import Endpoint
from phantomdb.tools.migration.findings import (
    Finding,
    MoveBlocked,
    ProgressDisplay,
    has_refusal,
    refused,
)
from phantomdb.tools.migration.record import Move
from phantomdb.tools.migration.suspended import suspend

_POLL_S = 1.0
#: The schemas of Redis keys and search indexes belong to the cluster.
_ANY_RELATION = t"""
    SELECT {inventory.NAME:q} FROM {inventory.RELATIONS:q} AND relkind IN ('r', 'p', 'v', 'm', 'S')
        AND NOT (current_database() = 'postgres' AND nspname IN ('kv', 'es', 'es_meta'))
    LIMIT 1"""


@dataclass(frozen=True, slots=True)
class MoveOptions:
    """The options that `check` and `start` share."""

    schema_file: Path | None = None
    skipped_tables: Sequence[str] = ()
    skips_large_objects: bool = False
    sets_identity: bool = False


def check(
    source: Endpoint, scratch: Server, options: MoveOptions, progress: ProgressDisplay
) -> list[Finding]:
    """Return what `start` would find. `scratch` is an empty node."""
    with closing(Endpoint("temporary node", scratch.database(source.database))) as target:
        _create_database(source, target)
        try:
            return _create_schema(source, target, options, progress)
        except MoveBlocked as error:
            return error.findings


def copy_schema(
    source: Endpoint, target: Endpoint, options: MoveOptions, progress: ProgressDisplay
) -> list[Finding]:
    """Copy the roles and the schema, unless that is done. Returns the differences."""
    record.lock(source, target)
    _create_database(source, target)

    def step() -> list[Finding]:
        move = record.find(target, source)
        if move is None:
            return _create_schema(source, target, options, progress)
        move.require_unfinished()
        if move.phase in ("finishing", "abandoning"):
            hint = f"Run phantomdb migrate {move.phase.removesuffix('ing')} again."
            raise Refused("this move is being ended", hint=hint)
        if inventory.table_oids(source, options.skipped_tables) not in ([], move.skipped_tables):
            raise UsageError("the move began with another --skip-table", hint=stream.START_OVER)
        move.skips_large_objects |= options.skips_large_objects
        move.sets_identity |= options.sets_identity
        move.save(target)
        return []

    return target.retried(step)


def _create_database(source: Endpoint, target: Endpoint) -> None:
    locale = readiness.locale_options(source)
    with closing(target.beside(roles.INITIAL)) as first:

        def step() -> None:
            if not first.is_phantomdb:
                raise UsageError("the server at --dsn is not PhantomDB")
            if not first.holds("SELECT rolsuper FROM pg_roles WHERE rolname = current_user"):
                raise Refused("a move needs a superuser of the cluster")
            if not first.run(t"SELECT 1 FROM pg_database WHERE datname::text = {target.database}"):
                create = t"CREATE DATABASE {target.database:i}"
                try:
                    first.run(t"{create:q} {locale:q}")
                except PhantomError as error:
                    if error.sqlstate not in {NotSupported.sqlstate, UsageError.sqlstate}:
                        raise
                    # The findings report a locale that the cluster lacks.
                    first.run(create)

        first.retried(step)


def _create_schema(
    source: Endpoint, target: Endpoint, options: MoveOptions, progress: ProgressDisplay
) -> list[Finding]:
    for (name,) in target.run(_ANY_RELATION):
        message = f'database "{target.database}" of the cluster is not empty: it has {name}'
        raise Refused(message, hint="Choose another with --database.")

    skipped = inventory.table_oids(source, options.skipped_tables)
    tables = inventory.tables(source, skipped)
    findings = [
        *readiness.check_server(source),
        *readiness.check_collation(source, target),
        *readiness.check_defaults(source, target),
        *readiness.check_tables(source, tables, sets_identity=options.sets_identity),
        *readiness.check_large_objects(source, are_skipped=options.skips_large_objects),
    ]
    try:
        dumped = script.dump(source)
    except Refused as error:
        findings.append(refused("schema", error.message, error.hint))
        raise MoveBlocked("the move was not started", findings) from None
    statements = script.read(options.schema_file) if options.schema_file else dumped

    move = Move(
        name=f"phantomdb_migrate_{secrets.token_hex(6)}",
        source=inventory.identity(source),
        objects=script.fingerprints(dumped),
        roles=script.fingerprints(roles.statements(source, target.database)),
        skipped_tables=skipped,
        skips_large_objects=options.skips_large_objects,
        sets_identity=options.sets_identity,
    )
    # Closing the session discards the dump's settings.
    with closing(target), target.transaction():
        # The record comes first, so that the dump's default privileges do not apply to it.
        move.create(target)
        findings += schema.create_roles(source, target)
        of_schema = list(schema.create_objects(target, statements, progress))
        findings += of_schema
        if has_refusal(of_schema):
            hint = "Change the source, or pass an edited dump as --schema-file."
            raise MoveBlocked("the move was not started", findings, hint=hint)
        findings += schema.check_columns(target, tables)
        if has_refusal(findings):
            raise MoveBlocked("the move was not started", findings)
    return findings


def start_stream(source: Endpoint, target: Endpoint, source_for_nodes: Server | None) -> None:
    """Publish the tables and subscribe to them, unless that is done."""
    move = record.require(target, source)
    if move.phase != "schema":
        return
    if not target.retried(lambda: stream.is_subscribed(target, move.name)):
        _publish(source, target, move)
        target.retried(lambda: _suspend(target))
        conninfo = source.conninfo_for_nodes(source_for_nodes)
        target.retried(lambda: stream.subscribe(source, target, move.name, conninfo))
    move = replace(record.require(target, source), phase="rows")
    target.retried(lambda: move.save(target))


def _publish(source: Endpoint, target: Endpoint, move: Move) -> None:
    # Both databases may have changed since the schema was copied.
    tables = inventory.tables(source, move.skipped_tables)
    findings = target.retried(lambda: list(schema.check_columns(target, tables)))
    if not findings:
        filled = (
            table for table in tables if target.read(t"SELECT 1 FROM ONLY {table.sql:q} LIMIT 1")
        )
        findings += (
            refused(f"table {table.name}", "it has rows in the cluster") for table in filled
        )
    findings += readiness.check_tables(source, tables, sets_identity=move.sets_identity)
    if has_refusal(findings):
        raise MoveBlocked("no rows were copied", findings)

    keyless = [table for table in tables if table.needs_identity]
    move.identities |= {str(table.oid): table.identity_clause for table in keyless}
    target.retried(lambda: move.save(target))
    for table in keyless:
        stream.set_identity(source, table.name, "FULL")
    stream.publish(source, move.name, [table for table in tables if not table.obstacle])


def _suspend(target: Endpoint) -> None:
    with target.transaction():
        if move := record.find(target):
            move.suspended += suspend(target)
            move.save(target)


def wait_for_copy(source: Endpoint, target: Endpoint, progress: ProgressDisplay) -> None:
    """Show the first copy until it is complete. The cluster needs no client to go on."""
    source.close()  # Releases the lock, so that the move can be abandoned.
    move = record.require(target, source)
    tables = inventory.tables(source, move.skipped_tables)
    estimate = sum(table.estimated_rows for table in tables if not table.obstacle)
    with progress.gauge("rows") as show:
        while True:
            now = source.retried(lambda: stream.status(source, target, move.name))
            now.require_running()
            if now.has_copied:
                return
            note = now.error or f"{now.tables_ready:,} of {now.tables:,} tables"
            show(now.rows_copied, max(now.rows_copied, estimate), note)
            time.sleep(_POLL_S)


def status(source: Endpoint, target: Endpoint) -> stream.StreamStatus:
    """Return the state of a move."""
    move = record.require(target, source)
    if move.phase == "rows":
        return stream.status(source, target, move.name)
    if move.phase == "reversed":
        return stream.status_back(target, move.back_name)
    return stream.StreamStatus(move.name, move.phase)
