"""The first copy of tables, under the snapshot of a temporary slot.

A table's rows commit together with the snapshot's position. The subscription's own slot is older,
and the table ignores its transactions below that position. So an interrupted copy keeps the tables
that are done, and takes a new snapshot for the others.
"""

import secrets
from collections.abc import Iterable, Iterator

from phantomdb.base.errors import Refused
from phantomdb.logical.jobs import Progress, Subscription
from phantomdb.logical.pgoutput import parse_lsn
from phantomdb.logical.subscriber.conflicts import attributed
from phantomdb.logical.subscriber.connection import Connection, SqlError
from phantomdb.logical.subscriber.position import Position
from phantomdb.logical.subscriber.source import published_tables
from phantomdb.logical.subscriber.tables import LocalTable

#: A table that is rewritten or truncated after a snapshot looks empty to it. The snapshot then
#: sees the table's former file in `pg_class`. A cluster as the source fails the read instead.
_REWRITTEN = """
    SELECT FROM pg_class WHERE relfilenode <> pg_relation_filenode(oid)
        AND oid IN (SELECT $1::regclass UNION SELECT relid FROM pg_partition_tree($1::regclass))
"""


def copy_tables(
    subscription: Subscription, local: Connection, position: Position, progress: Progress
) -> None:
    """Copy the tables that have no copy yet."""
    waiting = (oid for oid, lsn in sorted(position.tables.items()) if lsn is None)
    tables = {oid: table for oid in waiting if (table := LocalTable.read(local, oid))}
    if not tables:
        return
    progress.state = "copying"

    with Connection.to_source(subscription.conninfo, subscription.name) as source:
        lsn = _take_snapshot(subscription, source)
        published = published_tables(source, subscription.publications)
        is_postgres = "PhantomDB" not in source.query("SELECT version()")[0][0]
        progress.error = None
        for oid, table in tables.items():
            progress.copying_rows = 0
            progress.copying_table = oid
            with attributed("COPY", table.shown, 0):
                if (original := published.get((table.schema, table.name))) is None:
                    raise Refused("it is not published; run REFRESH PUBLICATION")
                columns = table.writable(original.columns)
                chunks = _counted(source.copy_out(original.query(columns)), progress)
                local.run("BEGIN")
                rows = local.copy_in(table.with_columns(columns), chunks)
                if is_postgres and source.query(_REWRITTEN, original.name):
                    raise SqlError(f"{table.shown} was rewritten on the publisher", "40001")
                position.mark_copied(oid, lsn, rows)
                local.run("COMMIT")
    progress.copying_table = 0


def _take_snapshot(subscription: Subscription, source: Connection) -> int:
    """Begin a transaction that sees exactly the commits below the returned position."""
    slot = f"phantom_copy_{subscription.oid}_{secrets.token_hex(4)}"
    create = t"CREATE_REPLICATION_SLOT {slot:i} TEMPORARY LOGICAL pgoutput (SNAPSHOT 'export')"
    with Connection.to_source(subscription.conninfo, subscription.name, replicates=True) as db:
        [[_, lsn, snapshot, _]] = db.query(create)
        source.run("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY")
        source.run(t"SET TRANSACTION SNAPSHOT {snapshot:l}")
    return parse_lsn(lsn)


def _counted(chunks: Iterable[bytes], progress: Progress) -> Iterator[bytes]:
    for chunk in chunks:
        progress.copying_rows += chunk.count(b"\n")
        yield chunk
