"""Applies one round of the other cluster's changes to a cluster, in one transaction.

Each batch of rows is locked first. Only then is the cluster's own feed read up to the present, so
the link knows every local write that it might overwrite. An absent row cannot be locked: if it is
inserted meanwhile, the link's insert fails, and the round runs again.

The tables are locked against schema changes, and checked, before the first write. So no write meets
a foreign key, or a column, that the link has not seen.

The rows of tables with foreign keys or unique indexes are written last and together, by `repair`.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import count

from phantomdb.base.errors import Conflict
from phantomdb.regions import renames, resolution, store, writes
from phantomdb.regions.repair import Repairer
from phantomdb.regions.resolution import Change, Encoded, Resolver, RowAction, Turn
from phantomdb.regions.resolver import ResolverFailed, merge
from phantomdb.regions.session import Session, SqlError
from phantomdb.regions.site import Site
from phantomdb.regions.store import AppliedKeys, ConflictRecord, LinkPosition
from phantomdb.regions.tables import Table
from phantomdb.regions.writes import BATCH_CHARACTERS, BATCH_ROWS, Write

#: The classes of errors with which a cluster rejects a row: bad data, constraints, and limits.
_REJECTIONS = ("22", "23", "54")
#: The violations that a repair removes.
_REPAIRED = ("23503", "23505")
_KEPT = {RowAction.KEEP_REMOTE: "remote", RowAction.KEEP_LOCAL: "local"}


@dataclass(slots=True)
class _Row:
    """A remote change, the local row that it meets, and what becomes of that row."""

    remote: Change
    current: Encoded | None
    pending: Change | None
    action: RowAction
    result: Encoded | None = None
    error: str | None = None

    @property
    def local(self) -> Encoded | None:
        return self.current if self.pending is None else self.pending.after

    @property
    def is_echo(self) -> bool:
        """Whether it gets the other cluster's version, which must not be sent back."""
        return self.action in (RowAction.APPLY, RowAction.KEEP_REMOTE)

    @property
    def is_conflict(self) -> bool:
        return self.action not in (RowAction.NONE, RowAction.APPLY)

    @property
    def write(self) -> Write:
        return Write(self.remote.key, self.current, self.result)

    def written_key(self, table: Table) -> Encoded:
        return table.written_key(self.remote.key, self.remote.after, self.local, self.remote.before)


@dataclass(slots=True)
class Applier:
    """Applies a round to `site`. `position` is the row of `links` to commit with it."""

    site: Site
    source: Site
    position: LinkPosition
    is_first: bool
    resolver: Resolver | None
    #: Called with the number of changes done so far.
    on_progress: Callable[[int], None]
    #: True if the previous attempt failed because a cluster rejected a row.
    follows_rejection: bool = False
    #: Why the resolver has failed, for each conflict that the later write won instead.
    failures: list[str] = field(default_factory=list)
    _locked: list[str] = field(default_factory=list)
    #: Numbers the round's rows in `applied`.
    _parts: Iterator[int] = field(default_factory=count)

    def run(self) -> LinkPosition:
        """Commit the round, and return the new position. Raises `PhantomError`."""
        sql, done = self.site.sql, 0
        with sql.transaction():
            store.advance(sql, self.position)
            self._locked = self.source.spool.tables(self.position.remote_ts)
            # A repair can reach any table that has such a constraint.
            related = {table.name for table in self.site.tables.values() if table.needs_repairs}
            if related.intersection(self._locked):
                self._locked = sorted(related.union(self._locked))
            if self._locked:
                self.site.lock(self._locked)
            held: list[tuple[Table, list[_Row]]] = []
            for table, changes in self._batches():
                rows = self._decide(table, changes, is_first=not done)
                if table.needs_repairs:
                    held.append((table, rows))
                else:
                    self._apply(table, rows)
                done += len(changes)
                self.on_progress(done)
            if held:
                self._apply_with_repairs(held)
            if done:
                self.site.verify_labels()
                store.store_counts(sql, self.position)
        return self.position

    @property
    def _turn(self) -> Turn:
        return Turn(self.position.local_ts, self.is_first, self.position.merges)

    def _batches(self) -> Iterator[tuple[Table, list[Change]]]:
        batch: list[Change] = []
        previous, size = "", 0
        for name, change in self.source.spool.net_changes(self.position.remote_ts):
            if batch and (name != previous or len(batch) == BATCH_ROWS or size > BATCH_CHARACTERS):
                yield self.site.tables[previous], batch
                batch, size = [], 0
            batch.append(change)
            previous = name
            size += 2 * len(change.key) + len(change.before or "") + len(change.after or "")
        if batch:
            yield self.site.tables[previous], batch

    def _decide(self, table: Table, changes: list[Change], *, is_first: bool) -> list[_Row]:
        """Lock the rows of a batch, and decide each."""
        site, name, turn = self.site, self.position.name, self._turn
        if self.position.round == 1:
            changes = [change for change in changes if not self._was_equal(table, change)]
        current = writes.lock(site.sql, table, [change.key for change in changes])
        # A long run of new rows cannot overwrite anything, and need not read the feed each time.
        if current or is_first or any(change.before for change in changes):
            site.read(name)
        if is_first:
            site.verify(self._locked)
        rows = []
        for change in changes:
            found, pending = current.get(change.key), site.spool.last(table.name, change.key)
            action = resolution.decide(change, found, pending, turn)
            if action is RowAction.APPLY and self._is_contested(table, change):
                action = RowAction.KEEP_REMOTE
            rows.append(_Row(change, found, pending, action, change.after))
        return rows

    def _apply(self, table: Table, rows: list[_Row]) -> None:
        merges = [row for row in rows if row.action is RowAction.MERGE]
        echoes = self._write_echoes(table, [row for row in rows if row.is_echo])
        self._merge(table, merges)
        deletions = [
            merge.written_key(table)
            for merge in merges
            if merge.current is None and merge.result is None
        ]
        conflicts = [_record(table, row) for row in rows if row.is_conflict]
        self._note(table, [change.written_key(table) for change in echoes], deletions, conflicts)
        self.position = replace(self.position, row_count=self.position.row_count + len(merges))

    def _note(
        self,
        table: Table,
        echoes: list[Encoded],
        deletions: list[Encoded],
        conflicts: Sequence[ConflictRecord],
    ) -> None:
        """Record what has happened to a batch of rows."""
        sql, position = self.site.sql, self.position
        if echoes or deletions:
            oids = renames.oids_in(sql, table, [*echoes, *deletions])
            applied = AppliedKeys(table.name, position.local_ts, echoes, deletions, oids)
            store.record_applied(sql, position.name, next(self._parts), applied)
        if conflicts:
            store.record_conflicts(sql, position.name, conflicts)
        self.position = replace(
            position,
            row_count=position.row_count + len(echoes),
            conflict_count=position.conflict_count + len(conflicts),
        )

    def _apply_with_repairs(self, held: Sequence[tuple[Table, list[_Row]]]) -> None:
        """Write the rows of all tables whose constraints span rows."""
        for table, rows in held if self.follows_rejection else ():
            for row in (row for row in rows if row.is_echo and self._is_superseded(table, row)):
                if reason := self._own_fault(table, row):
                    row.action, row.error = RowAction.KEEP_LOCAL, reason
        sent = {
            (held_table.name, row.remote.key): row
            for held_table, rows in held
            for row in rows
            if row.is_echo
        }
        repairer = Repairer(
            self.site.sql, self.site.tables, {at: write.write for at, write in sent.items()}
        )
        repairer.run()
        upto = self.position.remote_ts
        for table, rows in held:
            rest = [row for row in rows if (table.name, row.remote.key) not in repairer.reasons]
            conflicts = [_record(table, write) for write in rest if write.is_conflict]
            self._note(
                table, [write.written_key(table) for write in rest if write.is_echo], [], conflicts
            )
        for table in self.site.tables.values():
            repaired = (repairer.rows[at] for at in repairer.reasons if at[0] == table.name)
            for batch in writes.batches(repaired, Write.size):
                records, absent = [], []
                for write in batch:
                    place, unsent = (table.name, write.key), Change(write.key, None, None, upto)
                    remote = sent[place].remote if place in sent else unsent
                    records.append(_repair_record(table, write, remote, repairer.reasons[place]))
                    if write.current is None and write.result is None:
                        absent.append(table.written_key(write.key, remote.after))
                self._note(table, [], absent, records)

    def _own_fault(self, table: Table, row: _Row) -> str | None:
        """Return why the cluster rejects a row whatever the other rows are. Nothing is written."""
        sql = self.site.sql
        sql.run("SAVEPOINT trial")
        try:
            writes.write(sql, table, [row.write] if row.result else [])
        except SqlError as error:
            if not is_rejection(error):
                raise
            reason = None if error.sqlstate in _REPAIRED else error.message
        else:
            reason = None
        sql.run("ROLLBACK TO trial; RELEASE trial")
        return reason

    def _is_superseded(self, table: Table, row: _Row) -> bool:
        last = self.source.spool.last(table.name, row.remote.key)
        return last is not None and last.ts > self.position.remote_ts

    def _write_echoes(self, table: Table, rows: list[_Row]) -> list[_Row]:
        """Write the other cluster's versions, and return the rows that got them.

        A half-committed round cannot change its windows, so it would repeat a rejected version for
        good. That version is left out once the source has a later one, which a later round sends.
        """
        # A resolver would merge the later change against a base that this cluster never had.
        may_skip = self.follows_rejection and not (self.is_first and self.position.merges)
        if not may_skip:
            _write(self.site.sql, table, rows)
            return rows
        settled, superseded = list[_Row](), list[_Row]()
        for row in rows:
            (superseded if self._is_superseded(table, row) else settled).append(row)
        _write(self.site.sql, table, settled)
        if superseded and self._rejection(table, superseded):
            for row in superseded:
                if reason := self._rejection(table, [row]):
                    row.action, row.error = RowAction.KEEP_LOCAL, reason
        return [row for row in rows if row.error is None]

    def _was_equal(self, table: Table, change: Change) -> bool:
        """Whether both clusters had the same row when the link began. That is no conflict."""
        local = self.site.spool.last(table.name, change.key, self.position.local_ts)
        return change.before is None and local is not None and local.after == change.after

    def _is_contested(self, table: Table, change: Change) -> bool:
        """Whether a new copy has chosen this row over a version that might have been right."""
        return self.position.round == 1 and self.source.spool.is_contested(table.name, change.key)

    def _merge(self, table: Table, rows: Sequence[_Row]) -> None:
        """Write the resolver's rows. If it fails or its row is rejected, the later write wins."""
        for row in rows:
            if row.local != row.current:
                raise Conflict(f"a row of {table.name} was inserted while it was being merged")
            assert self.resolver is not None, "only a round with a resolver merges"
            try:
                versions = [row.remote.before, *self._in_order(row)]
                row.result = merge(self.resolver, table, row.remote.key, versions)
            except ResolverFailed as error:
                self._fall_back(row, str(error))
        if rows and self._rejection(table, rows):
            for row in rows:
                if reason := self._rejection(table, [row]):
                    self._fall_back(row, reason)
                    _write(self.site.sql, table, [row])

    def _in_order(self, row: _Row) -> tuple[Encoded | None, Encoded | None]:
        if resolution.is_remote_later(row.remote, row.pending, self._turn):
            return row.local, row.remote.after
        return row.remote.after, row.local

    def _fall_back(self, row: _Row, reason: str) -> None:
        row.result, row.error = self._in_order(row)[1], reason
        self.failures.append(reason)

    def _rejection(self, table: Table, rows: Sequence[_Row]) -> str | None:
        """Write all of the rows or none. Returns why they were rejected, if so."""
        try:
            with self.site.sql.transaction():
                _write(self.site.sql, table, rows)
        except SqlError as error:
            if not is_rejection(error):
                raise
            return error.message
        return None


def is_rejection(error: Exception) -> bool:
    """Whether a cluster has rejected a row, and would do so again."""
    if not isinstance(error, SqlError) or error.is_transient:
        return False
    return error.sqlstate.startswith(_REJECTIONS)


def _write(sql: Session, table: Table, rows: Sequence[_Row]) -> None:
    """Give the rows their results."""
    writes.write(sql, table, [row.write for row in rows])
    # A row that stays absent is inserted and deleted, which locks its key.
    absent = [row.remote for row in rows if not (row.current or row.result) and row.remote.after]
    writes.insert(sql, table, [change.after for change in absent if change.after])
    writes.delete(sql, table, [change.key for change in absent])


def _repair_record(table: Table, row: Write, remote: Change, reason: str) -> ConflictRecord:
    local, sent, result = map(table.decode, (row.current, remote.after, row.result))
    key = table.decode_key(table.written_key(row.key, remote.after, row.current))
    return ConflictRecord(table.name, key, "repaired", local, sent, result, None, remote.ts, reason)


def _record(table: Table, row: _Row) -> ConflictRecord:
    return ConflictRecord(
        table.name,
        table.decode_key(row.written_key(table)),
        _KEPT.get(row.action, "merged"),
        table.decode(row.local),
        table.decode(row.remote.after),
        table.decode(row.result) if row.action is RowAction.MERGE else None,
        row.pending.ts if row.pending else None,
        row.remote.ts,
        row.error,
    )
