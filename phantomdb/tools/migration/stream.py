"""The publication and the slot at one server, and the subscription at the other.

All three have one name. The functions here use PostgreSQL's statements, and take a publisher and a
subscriber. `status` needs the subscriber to be PhantomDB, and `status_back` the publisher.

A publication lists its tables. FOR ALL TABLES would fail the updates of a later keyless table.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from string.templatelib import Template

from tenacity import retry, retry_if_exception, stop_after_attempt

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.base.retries import CONNECTION_FAILED, LOCK_TIMEOUT
from phantomdb.base.sql_templates import join, render_text
from phantomdb.tools.migration import inventory
from phantomdb.tools.migration.endpoints import Endpoint
from phantomdb.tools.migration.inventory import Table

#: The application's statements queue behind a waiting ALTER TABLE, for this long at most.
_SHORT_WAIT = t"SET LOCAL lock_timeout = '200ms'"
_PUBLISHED = """
    SELECT prrelid FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid
    WHERE pubname = $1"""
#: A table that another publication has gained in the meantime needs its identity.
_UNPUBLISHED_NAME = """
    SELECT oid::regclass::text FROM pg_class c WHERE oid = $1::oid AND relreplident = 'f'
        AND NOT EXISTS (
            SELECT FROM pg_publication p, pg_get_publication_tables(pubname::text) t
            WHERE (pubupdate OR pubdelete)
                AND (t.relid = c.oid OR t.relid IN (SELECT pg_partition_ancestors(c.oid))))"""
_SUBSCRIPTION = """
    SELECT state, error, tables, tables_ready, rows_copied FROM phantom_subscription_status
    WHERE subname::text = $1"""
_LAG = """
    SELECT greatest(pg_current_wal_lsn() - confirmed_flush_lsn, 0)::int8,
        (pg_current_wal_lsn() - restart_lsn)::int8
    FROM pg_replication_slots WHERE slot_name = $1 AND wal_status IS DISTINCT FROM 'lost'"""
_OBJECT_IN_USE = "55006"
START_OVER = "Run phantomdb migrate abandon, drop the cluster's copy, and start again."


@dataclass(frozen=True, slots=True)
class StreamStatus:
    """The progress of a stream."""

    subscription: str
    #: The subscription's state; `lost` without it or its slot; or a phase of the move. The way
    #: back is `reversed`, `stalled` or `broken`.
    state: str
    error: str | None = None
    tables: int = 0
    tables_ready: int = 0
    rows_copied: int = 0
    #: The publisher's log that the subscriber has not confirmed, and the log that the slot keeps.
    lag_bytes: int | None = None
    retained_bytes: int | None = None

    @property
    def has_copied(self) -> bool:
        """Whether the first copy is complete, and changes are being applied."""
        return self.state == "streaming" and self.tables_ready == self.tables

    @property
    def remedy(self) -> str:
        """The instruction for the operator, if the stream cannot go on by itself."""
        if self.state in ("paused", "disabled"):
            return f"Remove the cause, and run: ALTER SUBSCRIPTION {self.subscription} ENABLE"
        if self.state == "broken":
            return "Run phantomdb migrate abandon. A return to PostgreSQL now takes a pg_dump."
        return START_OVER if self.state == "lost" else ""

    def require_running(self) -> None:
        """Raise `Refused` if the stream cannot go on by itself."""
        if self.remedy:
            cause = f": {self.error}" if self.error else ""
            raise Refused(f"the stream is {self.state}{cause}", hint=self.remedy)


def status(publisher: Endpoint, subscriber: Endpoint, name: str) -> StreamStatus:
    """Ask both servers."""
    subscription = subscriber.read(_SUBSCRIPTION, name)
    slot = publisher.run(_LAG, name)
    if not subscription:
        return StreamStatus(name, "lost", "its subscription was dropped")
    if not slot:
        return StreamStatus(name, "lost", "the source has dropped or invalidated its slot")
    return StreamStatus(name, *subscription[0], *slot[0])


def status_back(cluster: Endpoint, name: str) -> StreamStatus:
    """Ask the cluster about the way back."""
    if not (slot := cluster.read(_LAG, name)):
        return StreamStatus(name, "broken", "the cluster has dropped or invalidated its slot")
    [(lag, retained)] = slot
    if cluster.read(t"SELECT 1 {_from_slot(name):q} AND active"):
        return StreamStatus(name, "reversed", lag_bytes=lag, retained_bytes=retained)
    error = "the source is not reading the cluster's changes; its log has the reason"
    return StreamStatus(name, "stalled", error, lag_bytes=lag, retained_bytes=retained)


def has_confirmed(publisher: Endpoint, name: str, position: str) -> bool:
    """Whether the subscriber has committed all transactions before a position."""
    return publisher.holds(t"SELECT confirmed_flush_lsn >= {position}::pg_lsn {_from_slot(name):q}")


def _from_slot(name: str) -> Template:
    return t"FROM pg_replication_slots WHERE slot_name = {name}"


def published(publisher: Endpoint, name: str) -> set[int]:
    """Return the OIDs of the publication's tables."""
    return {oid for (oid,) in publisher.run(_PUBLISHED, name)}


def set_identity(publisher: Endpoint, table: str, clause: str) -> None:
    """Change a table's replica identity, in a moment at which no transaction uses the table."""
    statement = t"ALTER TABLE ONLY {Template(table):q} REPLICA IDENTITY {Template(clause):q}"
    try:
        publisher.retried(partial(publisher.run, t"{_SHORT_WAIT:q}; {statement:q}"))
    except PhantomError as error:
        if error.sqlstate not in LOCK_TIMEOUT:
            raise
        blocked = render_text(statement)
        message = f"a long transaction or a vacuum at the {publisher.label} blocks {blocked}"
        raise Refused(message, hint="Run this command again when that has ended.") from None


def publish(publisher: Endpoint, name: str, tables: Sequence[Table]) -> None:
    """Create the publication, in place of an earlier attempt's."""
    listed = join(", ", (t"TABLE ONLY {table.sql:q}" for table in tables))
    with publisher.transaction():
        # These locks block no writes. The wait is long enough to cancel an autovacuum.
        publisher.run("SET LOCAL lock_timeout = '30s'")
        publisher.run(t"DROP PUBLICATION IF EXISTS {name:i}")
        publisher.run(t"CREATE PUBLICATION {name:i}" + (t" FOR {listed:q}" if tables else t""))

        # A table may have lost its key before it was locked.
        oids = published(publisher, name)
        for table in inventory.tables(publisher, ()):
            if table.oid in oids and (table.obstacle or table.needs_identity):
                raise Refused(f"table {table.name} has no usable replica identity any more")


def unpublish(publisher: Endpoint, name: str, identities: Mapping[str, str]) -> None:
    """Drop the slot and the publication. Only then is it safe to restore the identities."""
    drop_slot(publisher, name)
    publisher.read(t"DROP PUBLICATION IF EXISTS {name:i}")
    for oid, clause in identities.items():
        for (table,) in publisher.run(_UNPUBLISHED_NAME, oid):
            set_identity(publisher, table, clause)


def _is_in_use(error: BaseException) -> bool:
    return isinstance(error, PhantomError) and error.sqlstate == _OBJECT_IN_USE


# A worker may connect again until it learns that its subscription is gone.
@retry(retry=retry_if_exception(_is_in_use), stop=stop_after_attempt(5), reraise=True)
def drop_slot(publisher: Endpoint, name: str) -> None:
    """Drop the slot, if it exists. The sender of a dead node may still hold it."""
    # PostgreSQL waits for the sender's end only if it gets a timeout. A cluster always waits.
    timeout_ms = t"" if publisher.is_phantomdb else t", 10000"
    if publisher.run(t"SELECT pg_terminate_backend(active_pid{timeout_ms:q}) {_from_slot(name):q}"):
        publisher.run(t"SELECT pg_drop_replication_slot({name})")


def is_subscribed(subscriber: Endpoint, name: str) -> bool:
    """Whether the subscription exists."""
    return subscriber.holds(t"SELECT true FROM pg_subscription WHERE subname::text = {name}")


def subscribe(publisher: Endpoint, subscriber: Endpoint, name: str, conninfo: str) -> None:
    """Create the subscription and its slot, unless the subscription exists."""
    if is_subscribed(subscriber, name):
        return
    drop_slot(publisher, name)
    try:
        subscriber.run(t"CREATE SUBSCRIPTION {name:i} CONNECTION {conninfo:l} PUBLICATION {name:i}")
    except PhantomError as error:
        # The failed connection is the subscriber's own, so another node would not help.
        if error.sqlstate in CONNECTION_FAILED and subscriber.is_connected:
            hint = "Every node must reach the source. --source-for-nodes gives another address."
            raise Refused(error.message, hint=hint) from None
        raise


def unsubscribe(subscriber: Endpoint, name: str) -> None:
    """Drop the subscription but not its slot, since the publisher may be out of its reach."""
    if is_subscribed(subscriber, name):
        subscriber.run(t"ALTER SUBSCRIPTION {name:i} DISABLE")
        subscriber.run(t"ALTER SUBSCRIPTION {name:i} SET (slot_name = NONE)")
        subscriber.run(t"DROP SUBSCRIPTION {name:i}")
