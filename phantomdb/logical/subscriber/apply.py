"""Applies a stream: each local transaction has a *group* of whole transactions of the source.

The source sends only committed transactions, in the order of their commits. A large one is written
batch by batch into the open local transaction, so memory stays flat. After a failure the source
sends it again, since a position is confirmed only once it is stored.
"""

import time
from typing import NoReturn

from phantomdb.base.sql_templates import join
from phantomdb.logical.jobs import Progress
from phantomdb.logical.pgoutput import (
    EPOCH_S,
    Begin,
    Change,
    Commit,
    Keepalive,
    Message,
    Relation,
    Truncate,
    decode,
)
from phantomdb.logical.subscriber.batch import Entry, write_batch
from phantomdb.logical.subscriber.conflicts import ApplyError, attributed
from phantomdb.logical.subscriber.connection import Connection
from phantomdb.logical.subscriber.position import Position
from phantomdb.logical.subscriber.relations import Relations
from phantomdb.logical.subscriber.stream import Stream
from phantomdb.logical.subscriber.truncation import check_references

#: A batch is written once its messages have this size.
_BATCH_BYTES = 1 << 20
#: A group is committed after a pause of the source, or at this age.
_LINGER_S = 0.005
_GROUP_S = 0.1
#: The longest wait for a message, and the least interval of commits that only move the position.
_IDLE_S = 0.1
#: The age at which the definitions of local tables are read again.
_DEFINITIONS_S = 5.0


class GroupFailed(Exception):
    """A group has failed. The transactions with these commit LSNs must each be tried alone."""

    def __init__(self, suspects: range) -> None:
        super().__init__()
        self.suspects = suspects


class Applier:
    """Applies one stream, until its first error."""

    def __init__(
        self,
        db: Connection,
        stream: Stream,
        position: Position,
        progress: Progress,
        *,
        skip_lsn: int,
        suspects: range,
    ) -> None:
        """`suspects` is from the last `GroupFailed`."""
        self._db = db
        self._stream = stream
        self._position = position
        self._progress = progress
        self._skip_lsn = skip_lsn
        self._suspects = suspects
        self._relations = Relations(db, position.tables)
        self._batch: list[Entry] = []
        self._batch_bytes = 0
        #: The commit LSN of the source's latest transaction, and whether more of it is to come.
        self._lsn = 0
        self._is_mid_transaction = False
        #: The position after the last whole transaction or keepalive.
        self._end_lsn = position.lsn
        #: Whether a local transaction is open.
        self._has_begun = False
        self._committed_at = self._definitions_at = time.monotonic()

    def run(self) -> NoReturn:
        """Apply changes. Raises `GroupFailed`, `ApplyError` or `PhantomError`."""
        while True:
            stored_lsn = self._position.lsn
            try:
                self._step()
            except ApplyError as error:
                # Pause only with all earlier transactions applied, and with current definitions.
                lsn = error.failure.lsn
                if lsn in self._suspects:
                    raise
                first = lsn if error.failure.table else stored_lsn
                raise GroupFailed(range(first, lsn + 1)) from None

    def _step(self) -> None:
        messages = self._stream.read(_LINGER_S if self._batch else _IDLE_S)
        for data in messages:
            message = decode(data)
            if not isinstance(message, Change):
                self._take(message)
            elif self._lsn != self._skip_lsn and (
                target := self._relations.target(message.relation, self._lsn)
            ):
                self._batch.append((target, message, self._lsn))
                self._batch_bytes += len(data)
                if self._batch_bytes >= _BATCH_BYTES:
                    self._write()

        self._progress.received_lsn = self._end_lsn
        is_due = not messages or time.monotonic() >= self._committed_at + _GROUP_S
        if is_due and not self._is_mid_transaction:
            self._commit()

    def _take(self, message: Message) -> None:
        match message:
            case Begin():
                if message.commit_lsn in self._suspects:
                    self._commit()
                self._lsn = message.commit_lsn
                self._is_mid_transaction = True
            case Commit():
                self._end_lsn = message.end_lsn
                self._is_mid_transaction = False
                if self._has_begun or self._lsn in self._suspects:
                    self._commit()
            case Keepalive():
                self._progress.sent_at = EPOCH_S + message.time_us / 1e6
                if not self._is_mid_transaction:
                    self._end_lsn = max(self._end_lsn, message.end_lsn)
            case Relation():
                if self._batch:
                    self._write()
                self._relations.describe(message)
            case Truncate() if self._lsn != self._skip_lsn:
                self._truncate(message)

    def _write(self) -> None:
        if not self._has_begun:
            self._db.run("BEGIN; SET CONSTRAINTS ALL DEFERRED")
            self._has_begun = True
        write_batch(self._db, self._batch)
        self._batch = []
        self._batch_bytes = 0

    def _truncate(self, message: Truncate) -> None:
        self._write()
        targets = [self._relations.target(oid, self._lsn) for oid in message.relations]
        tables = [target.table for target in targets if target]
        if not tables:
            return
        restart = t" RESTART IDENTITY" if message.restarts_identity else t""
        ahead = {oid for oid, lsn in self._position.tables.items() if lsn and lsn > self._lsn}
        with attributed("TRUNCATE", ", ".join(table.shown for table in tables), self._lsn):
            self._db.run(
                t"TRUNCATE {join(', ', (table.own_rows for table in tables)):q}{restart:q}"
            )
            check_references(self._db, [table.oid for table in tables], ahead)

    def _commit(self) -> None:
        """Commit the group with its position, and then confirm that."""
        if self._end_lsn > self._position.lsn:
            if self._batch:
                self._write()
            self._position.move(self._end_lsn)
            if self._has_begun:
                with attributed("COMMIT", None, self._lsn):
                    self._db.run("COMMIT")
                self._has_begun = False
            self._progress.applied_lsn = self._end_lsn
            self._stream.confirm(self._end_lsn)
            self._committed_at = time.monotonic()

        if time.monotonic() >= self._definitions_at + _DEFINITIONS_S:
            self._relations.forget_local_tables()
            self._definitions_at = time.monotonic()
