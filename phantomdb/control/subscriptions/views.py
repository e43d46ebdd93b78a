"""The rows of the views of subscriptions. Each row begins with the name of its view.

`rust_core/sql/catalog/src/objects/system/relations.txt` has the columns. Only superusers see
connection strings, which never have a password, and errors, which may quote rows.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from phantomdb.control.catalog.decisions import UndefinedTable
from phantomdb.control.subscriptions.positions import Positions, TableState
from phantomdb.control.subscriptions.store import Stored
from phantomdb.core.sql import SqlSession
from phantomdb.logical.jobs import Progress
from phantomdb.logical.pgoutput import format_lsn


async def view_rows(
    subscriptions: Sequence[Stored], db: SqlSession, database: int, role: str, now_s: float
) -> list[list[str | None]]:
    """Return the rows as a role sees them in the database of `db`."""
    superusers = dict((await db.execute("SELECT oid, rolname FROM pg_roles WHERE rolsuper")).rows)
    positions = Positions(db)
    applied: dict[int, int] = {}
    tables: list[TableState] = []
    if any(subscription.subscription.database == database for subscription in subscriptions):
        with suppress(UndefinedTable):  # The last subscription has just been dropped.
            if await positions.exists():
                applied = await positions.applied()
                tables = await positions.tables()

    rows = []
    for stored in subscriptions:
        subscription = stored.subscription
        is_local = subscription.database == database
        reported_lsn = stored.report.progress.applied_lsn
        shown = _SubscriptionView(
            stored,
            now_s,
            applied.get(subscription.oid, 0) if is_local else reported_lsn,
            [table for table in tables if table.subscription == subscription.oid],
            role in superusers.values(),
        )
        owner = subscription.owner if subscription.owner in superusers else min(superusers)
        rows += [shown.definition(owner), *shown.statistics()]
        if is_local:
            rows += [shown.status(), *shown.relations()]
    return [[None if value is None else str(value) for value in row] for row in rows]


def _lsn(lsn: int) -> str | None:
    return format_lsn(lsn) if lsn else None


def _time(unix_s: float) -> str | None:
    return datetime.fromtimestamp(unix_s, UTC).isoformat() if unix_s else None


@dataclass(frozen=True, slots=True)
class _SubscriptionView:
    """One subscription, as one role sees it."""

    stored: Stored
    now_s: float
    applied_lsn: int
    tables: list[TableState]
    is_superuser: bool

    @property
    def progress(self) -> Progress:
        """The running worker's report, or an empty one."""
        reported = self.stored.report.progress
        return reported if self.stored.state(self.now_s) == reported.state else Progress()

    def definition(self, owner: int) -> list[object]:
        subscription = self.stored.subscription
        escaped = (
            name.replace("\\", "\\\\").replace('"', '\\"') for name in subscription.publications
        )
        columns = {
            "oid": subscription.oid,
            "subdbid": subscription.database,
            "subskiplsn": format_lsn(
                subscription.skip_lsn if subscription.skip_lsn >= self.applied_lsn else 0
            ),
            "subname": subscription.name,
            "subowner": owner,
            "subenabled": subscription.is_enabled,
            "subbinary": False,
            "substream": False,
            "subtwophasestate": "d",
            "subdisableonerr": True,
            "subconninfo": subscription.shown_conninfo if self.is_superuser else "",
            "subslotname": subscription.slot,
            "subsynccommit": subscription.synchronous_commit,
            "subpublications": '{"' + '","'.join(escaped) + '"}',
        }
        return ["pg_subscription", *columns.values()]

    def statistics(self) -> Iterator[list[object]]:
        subscription = self.stored.subscription
        progress = self.progress
        yield [
            "pg_stat_subscription_stats",
            subscription.oid,
            subscription.name,
            subscription.apply_errors,
            subscription.copy_errors,
            None,
        ]
        columns = {
            "pid": progress.pid if progress.state in ("copying", "streaming") else None,
            "relid": progress.copying_table or None,
            "received_lsn": _lsn(progress.received_lsn),
            "last_msg_send_time": _time(progress.sent_at),
            "last_msg_receipt_time": _time(progress.received_at),
            "latest_end_lsn": _lsn(progress.applied_lsn),
            "latest_end_time": _time(progress.confirmed_at),
        }
        yield ["pg_stat_subscription", subscription.oid, subscription.name, *columns.values()]

    def relations(self) -> Iterator[list[object]]:
        copying = self.progress.copying_table
        for table in self.tables:
            state = "r" if table.lsn else "d" if table.relation == copying else "i"
            lsn = None if table.lsn == "0/0" else table.lsn
            yield ["pg_subscription_rel", table.subscription, table.relation, state, lsn]

    def status(self) -> list[object]:
        subscription = self.stored.subscription
        failure = subscription.failure
        progress = self.progress
        waiting = [table.relation for table in self.tables if not table.lsn]
        uncommitted = progress.copying_rows if progress.copying_table in waiting else 0
        source_lsn = progress.source_lsn and max(progress.source_lsn, self.applied_lsn)
        error = failure.message if failure else progress.error
        columns = {
            "state": self.stored.state(self.now_s),
            "error": error if self.is_superuser else None,
            "error_table": failure and failure.table,
            "error_key": failure.key if failure and self.is_superuser else None,
            "error_lsn": failure and _lsn(failure.lsn),
            "tables": len(self.tables),
            "tables_ready": len(self.tables) - len(waiting),
            "rows_copied": sum(table.row_count for table in self.tables) + uncommitted,
            "applied_lsn": _lsn(self.applied_lsn),
            "source_lsn": _lsn(source_lsn),
            "lag_bytes": source_lsn - self.applied_lsn if source_lsn and self.applied_lsn else None,
            "node": None if progress.state == "starting" else self.stored.report.node,
        }
        view = "phantom_subscription_status"
        return [view, subscription.oid, subscription.name, *columns.values()]
