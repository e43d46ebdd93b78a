"""Marks the source's last commit, and detects any write after it.

The log's position also moves with vacuums and other databases, so it proves nothing. Instead, a
temporary copy of the move's slot decodes the log from the marker on. No lock is taken: a blocked
write would go ahead afterwards, and be lost.
"""

from collections.abc import Sequence

from phantomdb.base.errors import Refused
from phantomdb.tools.migration import inventory
from phantomdb.tools.migration.endpoints import Endpoint
from phantomdb.tools.migration.inventory import Table

_WRITERS = """
    SELECT relation::regclass::text, pid FROM pg_locks
    WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database())
        AND relation = ANY ($1::oid[]) AND mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
        AND virtualtransaction IN (
            SELECT virtualtransaction FROM pg_locks WHERE locktype = 'transactionid')
        AND NOT EXISTS (
            SELECT FROM pg_stat_activity a WHERE a.pid = pg_locks.pid AND usesysid IS NULL)
    LIMIT 1"""
#: pgoutput describes a table before its first change, in a message of `R` and the table's OID.
_CHANGED = """
    SELECT ('x' || encode(substr(data, 2, 4), 'hex'))::bit(32)::int8::oid::regclass::text
    FROM pg_logical_slot_peek_binary_changes(
        $1, NULL, 1, 'proto_version', '1', 'publication_names', $2)
    WHERE substr(data, 1, 1) = 'R' LIMIT 1"""


def still_written_error(evidence: str) -> Refused:
    """Return the error for a source that is still in use."""
    hint = "Stop the application's writes, and run finish again."
    return Refused(f"the source is still being written: {evidence}", hint=hint)


def require_no_writers(source: Endpoint, tables: Sequence[Table]) -> None:
    """Raise `Refused` if one of the tables has uncommitted changes."""
    for table, process in source.run(_WRITERS, [table.oid for table in tables]):
        writer = f"process {process}" if process else "a prepared transaction"
        raise still_written_error(f"{writer} has uncommitted changes in table {table}")


class WriteWatch:
    """Watches the source from now until its session ends. `stream` names the move's slot."""

    def __init__(self, source: Endpoint, stream: str, tables: Sequence[Table]) -> None:
        self._source = source
        self._stream = stream
        self._slot = f"{stream}_watch"
        self._tables = tables
        self.sequences = inventory.sequences(source)

        # A new slot would wait for the open transactions of all databases.
        source.run("SELECT pg_copy_logical_replication_slot($1, $2, true)", stream, self._slot)
        #: A position in the log after all commits so far.
        self.marker = self._mark()
        source.run("SELECT pg_replication_slot_advance($1, $2::pg_lsn)", self._slot, self.marker)

    def require_quiet(self) -> None:
        """Raise `Refused` after a write to a published table or a sequence, or during any write."""
        # Locks come first, so that a transaction which commits in between is in the log.
        require_no_writers(self._source, self._tables)
        self._mark()
        for (table,) in self._source.run(_CHANGED, self._slot, self._stream):
            raise still_written_error(f"table {table} has changed since finish began")
        for name, value in inventory.sequences(self._source).items():
            if self.sequences.get(name) != value:
                raise still_written_error(f"sequence {name} has changed since finish began")

    def _mark(self) -> str:
        """Write a marker. Its commit also flushes earlier asynchronous commits for the decoder."""
        with self._source.transaction():
            self._source.run("SET LOCAL synchronous_commit = local")
            emit = "SELECT pg_logical_emit_message(true, 'phantomdb', $1::text)::text"
            [(position,)] = self._source.run(emit, self._stream)
        return str(position)
