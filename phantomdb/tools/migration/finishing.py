"""Ends a move: with proof that both databases are equal, or without.

The stream runs until the proof is complete. So after a refusal, the application can go on using
the source, and the cut-over can be tried again.
"""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.tools.migration import (
    contents,
    inventory,
    readiness,
    record,
    returning,
    roles,
    schema,
    script,
    stream,
)
from phantomdb.tools.migration.contents import Digest
from phantomdb.tools.migration.endpoints import Endpoint
from phantomdb.tools.migration.findings import (
    Finding,
    MoveBlocked,
    ProgressDisplay,
    differs,
    has_refusal,
    refused,
)
from phantomdb.tools.migration.inventory import Table
from phantomdb.tools.migration.quiescence import WriteWatch, require_no_writers, still_written_error
from phantomdb.tools.migration.record import Move
from phantomdb.tools.migration.suspended import resume

#: Reading the status costs the cluster several queries, while it applies the backlog.
_POLL_S = 0.5


@dataclass(frozen=True, slots=True)
class FinishedMove:
    """A finished move: the row count of each table, and the differences that remain."""

    tables: dict[str, int]
    findings: list[Finding]


class CutOver:
    """One run of `finish`."""

    def __init__(
        self,
        source: Endpoint,
        target: Endpoint,
        progress: ProgressDisplay,
        *,
        accepts_changes: bool,
    ) -> None:
        record.lock(source, target)
        self._source = source
        self._target = target
        self._progress = progress
        self._accepts_changes = accepts_changes
        self._move = record.require(target, source)
        self._tables: list[Table] = []
        self._digests: dict[str, Digest] = {}

    def run(self, timeout_s: float, way_back: str | None = None) -> FinishedMove:
        """Verify the copy and remove the stream. `timeout_s` limits the wait for the marker.

        With `way_back`, the source then follows the cluster, through that connection string.
        """
        move = self._move
        move.require_unfinished()
        if move.phase == "schema":
            raise Refused("no rows have been copied", hint="Run phantomdb migrate start.")
        if move.phase == "abandoning":
            raise Refused("this move is being ended", hint="Run phantomdb migrate abandon again.")

        if way_back:
            returning.check_route(self._source, move, way_back)
        findings = self._verify(timeout_s) if move.phase == "rows" else self._verify_again()
        # Changes to roles refuse nothing, since they are a usual way to stop writes.
        changed = script.changes(move.roles, roles.statements(self._source, self._target.database))
        findings += (differs(*change) for change in changed)

        move.phase = "finishing"
        try:
            findings += _dismantle(self._source, self._target, move, keeps_record=bool(way_back))
            if way_back:
                findings += returning.turn_around(self._source, self._target, move, way_back)
        except PhantomError as error:
            error.hint = (
                "The copy is verified, but the cleanup may be incomplete. Run finish again."
            )
            raise
        return FinishedMove({name: digest.rows for name, digest in self._digests.items()}, findings)

    def _verify(self, timeout_s: float) -> list[Finding]:
        source = self._source
        target = self._target
        fingerprints = self._check_schema()
        status = stream.status(source, target, self._move.name)
        status.require_running()
        if status.state == "copying":
            hint = "phantomdb migrate start waits for it."
            raise Refused("the first copy is not complete", hint=hint)

        watch = WriteWatch(source, self._move.name, self._tables)
        watch.require_quiet()
        self._wait_for(watch.marker, timeout_s)
        watch.require_quiet()

        published = stream.published(source, self._move.name)
        unpublished = [table for table in self._tables if table.oid not in published]
        self._copy(unpublished)
        findings = [
            *contents.copy_sequences(target, watch.sequences),
            *contents.refresh_views(source, target, self._progress),
            *contents.check_foreign_keys(target, self._progress),
            *self._compare(),
            *readiness.check_large_objects(source, are_skipped=self._move.skips_large_objects),
        ]

        # A late write explains a difference, so it is reported first.
        for name, _ in script.changes(fingerprints, script.dump(source)):
            raise still_written_error(f"the definition of {name} has changed since finish began")
        self._require_unchanged(unpublished)
        watch.require_quiet()
        if has_refusal(findings):
            hint = "The move goes on. Keep the application on the source."
            raise MoveBlocked("the copy failed verification", findings, hint=hint)
        return findings

    def _verify_again(self) -> list[Finding]:
        """An earlier run was interrupted after its proof. Either database may be in use since."""
        self._check_schema()
        if findings := self._compare():
            raise MoveBlocked(
                "an interrupted finish ended the stream, and the databases have diverged since",
                findings,
                hint="phantomdb migrate abandon completes the cleanup, and keeps both databases.",
            )
        # The slot may be gone, so no log shows a write during the comparison.
        self._require_unchanged(self._tables)
        return list(contents.copy_sequences(self._target, inventory.sequences(self._source)))

    def _require_unchanged(self, tables: Sequence[Table]) -> None:
        """Refuse a write to these tables since their comparison, by reading them again."""
        require_no_writers(self._source, tables)
        for table in tables:
            if contents.digest(self._source, table) != self._digests[table.name]:
                raise still_written_error(f"table {table.name} has changed since finish began")

    def _check_schema(self) -> dict[str, str]:
        """Refuse a schema that has changed, and return the present fingerprints."""
        dumped = script.dump(self._source)
        # Listed after the dump, so that a later table fails the second dump's comparison.
        self._tables = inventory.tables(self._source, self._move.skipped_tables)
        if self._accepts_changes:
            target = self._target
            findings = target.retried(lambda: list(schema.check_columns(target, self._tables)))
        else:
            findings = [refused(*change) for change in script.changes(self._move.objects, dumped)]
        if findings:
            hint = "Make the same changes in the cluster, and pass --accept-schema-changes."
            raise MoveBlocked("the source's schema has changed", findings, hint=hint)
        return script.fingerprints(dumped)

    def _wait_for(self, marker: str, timeout_s: float) -> None:
        deadline = time.monotonic() + timeout_s
        total = 0
        with self._progress.gauge("KiB") as show:
            while True:
                now = stream.status(self._source, self._target, self._move.name)
                now.require_running()
                if now.has_copied and stream.has_confirmed(self._source, self._move.name, marker):
                    return
                if time.monotonic() >= deadline:
                    raise Refused(
                        f"the last commit has not arrived after {timeout_s:g} s:"
                        f" {now.error or f'the subscription is {now.state}'}",
                        hint="The move goes on. Try again when its lag is small.",
                    )
                lag = (now.lag_bytes or 0) >> 10
                total = max(total, lag)
                show(total - lag, total, now.error or "waiting for the last commit")
                time.sleep(_POLL_S)

    def _copy(self, tables: Sequence[Table]) -> None:
        with self._progress.gauge("tables") as show:
            for done, table in enumerate(tables):
                show(done, len(tables), f"copying {table.name}")
                self._target.retried(
                    partial(contents.copy_table, self._source, self._target, table)
                )

    def _compare(self) -> list[Finding]:
        self._digests, findings = contents.compare(
            self._source, self._target, self._tables, self._progress
        )
        return findings


def abandon(source: Endpoint | None, target: Endpoint) -> list[Finding]:
    """Remove the stream, and keep both databases. Without a source, only the target is changed."""
    if source:
        record.lock(source, target)
    move = record.require(target, source)
    has_slot = not move.has_way_back
    move.phase = "abandoning"
    findings = _dismantle(source, target, move)
    if source is None and has_slot:
        drop = f"SELECT pg_drop_replication_slot('{move.name}'); DROP PUBLICATION {move.name};"
        message = "it remains at the source, whose disk it will fill"
        findings.append(
            differs(f"slot {move.name}", message, f"If the source returns, run: {drop}")
        )
    return findings


def go_back(
    source: Endpoint, target: Endpoint, progress: ProgressDisplay, timeout_s: float
) -> FinishedMove:
    """Verify that the source has all of the cluster's changes, and remove the way back."""
    record.lock(source, target)
    move = record.require(target, source)
    if move.phase == "abandoning":
        raise Refused("this move is being ended", hint="Run phantomdb migrate abandon.")
    if move.phase != "reversed":
        hint = "phantomdb migrate finish --keep-way-back creates it."
        raise Refused("this move has no way back", hint=hint)
    tables, findings = returning.verify(source, target, move, progress, timeout_s)
    move.phase = "abandoning"
    return FinishedMove(tables, findings + _dismantle(source, target, move))


def _dismantle(
    source: Endpoint | None, target: Endpoint, move: Move, *, keeps_record: bool = False
) -> list[Finding]:
    target.retried(lambda: move.save(target))
    target.retried(lambda: stream.unsubscribe(target, move.name))
    if source:
        stream.unpublish(source, move.name, move.identities)
    findings = returning.dismantle(source, target, move)
    move.identities = {}
    move.suspended = []

    def forget() -> None:
        with target.transaction():
            if stored := record.find(target):
                findings.extend(resume(target, stored.suspended))
                if keeps_record:
                    move.save(target)
                else:
                    record.remove(target)

    target.retried(forget)
    return list(dict.fromkeys(findings))
