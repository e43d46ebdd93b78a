"""Merges row changes into three statements for each table: inserts, then updates, then deletes.

That order is not the source's, and may violate a unique index that the source's order respects. So
if the merged statements fail, they are undone, and the two halves of the batch are tried in turn.
Only an error of a single change is a conflict.
"""

from collections.abc import Hashable
from dataclasses import dataclass, field

from phantomdb.logical.pgoutput import UNCHANGED, Change, Row
from phantomdb.logical.subscriber.conflicts import attributed
from phantomdb.logical.subscriber.connection import Connection, SqlError
from phantomdb.logical.subscriber.tables import replica_triggers
from phantomdb.logical.subscriber.target import Target

#: A change, with its table and its transaction's commit LSN.
type Entry = tuple[Target, Change, int]
#: So few changes are applied one by one.
_UNMERGED_MAX = 8


@dataclass(slots=True)
class _Merged:
    """The net changes of one table, by key."""

    target: Target
    inserted: dict[Hashable, Row] = field(default_factory=dict)
    updated: dict[Hashable, Row] = field(default_factory=dict)
    deleted: dict[Hashable, Row] = field(default_factory=dict)

    def add(self, change: Change) -> bool:
        """Merge a change, unless it must follow the others. Returns whether it was merged."""
        key_of = self.target.key_of
        row = change.new or change.old or []
        if key_of is None:
            if change.verb == "INSERT":
                self.inserted[len(self.inserted)] = row
            return change.verb == "INSERT"

        key = key_of(row)
        if key in self.deleted:
            return False
        if change.verb == "UPDATE":
            if change.old and key_of(change.old) != key:
                return False
            rows = self.inserted if key in self.inserted else self.updated
            if UNCHANGED in row and key in rows:
                pairs = zip(rows[key], row, strict=True)
                row = [old if new == UNCHANGED else new for old, new in pairs]
            rows[key] = row
        elif change.verb == "DELETE":
            self.deleted[key] = row
        elif key in self.inserted or key in self.updated:
            return False
        else:
            self.inserted[key] = row
        return True

    def write(self) -> None:
        """Run the statements, and forget their rows."""
        for rows, write in (
            (self.inserted, self.target.insert),
            (self.updated, self.target.update),
            (self.deleted, self.target.delete),
        ):
            if rows:
                write(list(rows.values()))
                rows.clear()


def write_batch(db: Connection, entries: list[Entry]) -> None:
    """Apply changes in the open transaction. Raises `ApplyError`, or a transient `SqlError`."""
    if not entries:
        return
    _write_halving(db, entries)

    # The worker starts again if a trigger that it does not know has seen the changes.
    tables = [target.table for target in {entry[0] for entry in entries}]
    found = replica_triggers(db, (oid for table in tables for oid in table.family))
    if found.difference(*(table.triggers for table in tables)):
        raise SqlError("a subscribed table has a new trigger", "40001")


def _write_halving(db: Connection, entries: list[Entry]) -> None:
    if len(entries) <= _UNMERGED_MAX:
        for target, change, lsn in entries:
            with attributed(change.verb, target.table.shown, lsn, target.shown_key(change)):
                target.apply(change)
        return

    db.run("SAVEPOINT batch")
    try:
        _write_merged(entries)
    except SqlError as error:
        if error.is_transient:
            raise
    else:
        db.run("RELEASE batch")
        return
    db.run("ROLLBACK TO batch; RELEASE batch")
    middle = len(entries) // 2
    _write_halving(db, entries[:middle])
    _write_halving(db, entries[middle:])


def _write_merged(entries: list[Entry]) -> None:
    tables: dict[Target, _Merged] = {}
    for target, change, _ in entries:
        if target.table.triggers:
            # A trigger sees each change, and all that preceded it.
            while tables:
                tables.popitem()[1].write()
            target.apply(change)
            continue
        merged = tables.get(target) or tables.setdefault(target, _Merged(target))
        if not merged.add(change):
            merged.write()
            if not merged.add(change):
                target.apply(change)
    for merged in tables.values():
        merged.write()
