"""The definitions of subscriptions and their workers' reports, in rows of the system group.

No SQL reaches those rows, so a password is stored only there and in backups.
"""

import json
from dataclasses import asdict, dataclass, field, replace

from phantomdb.base.decoding import from_json
from phantomdb.base.errors import InUse
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import SUBSCRIPTION_REPORTS, SUBSCRIPTIONS, Key
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite
from phantomdb.logical.jobs import Failure, Progress, Subscription
from phantomdb.logical.pgoutput import format_lsn

#: A worker whose report is older than this counts as not running.
SILENT_S = 20.0
_RESTORED = Failure("the cluster has been restored, so its subscriptions are disabled")


@dataclass(frozen=True, slots=True)
class Report:
    """A worker's progress at a Unix time, with the names of its node and its database."""

    oid: int
    generation: int = 0
    at: float = 0.0
    node: str = ""
    database: str = ""
    progress: Progress = field(default_factory=Progress)


@dataclass(frozen=True, slots=True)
class Stored:
    """A definition with the version of its row, and its last report."""

    subscription: Subscription
    version: int
    report: Report

    def state(self, now_s: float) -> str:
        """Return `paused`, `disabled`, or the state of its worker."""
        if not self.subscription.is_enabled:
            return "paused" if self.subscription.failure else "disabled"
        is_current = self.report.generation == self.subscription.generation
        is_running = is_current and now_s < self.report.at + SILENT_S
        return self.report.progress.state if is_running else "starting"

    def lag_bytes(self, now_s: float) -> int | None:
        """Return the size of the source's log that is not applied, if a worker measures it."""
        progress = self.report.progress
        if self.state(now_s) not in ("copying", "streaming") or not progress.applied_lsn:
            return None
        return max(0, progress.source_lsn - progress.applied_lsn) if progress.source_lsn else None

    def summary(self, now_s: float) -> dict[str, str | int | None]:
        """Return its status for monitoring, which quotes no rows and no connection string."""
        failure = self.subscription.failure
        return {
            "name": self.subscription.name,
            "database": self.report.database or str(self.subscription.database),
            "state": self.state(now_s),
            "lag_bytes": self.lag_bytes(now_s),
            "error_lsn": format_lsn(failure.lsn) if failure and failure.lsn else None,
        }


def _key(subscription: Subscription) -> Key:
    return [subscription.database, subscription.name]


def _encode(value: Subscription | Report) -> bytes:
    return json.dumps(asdict(value)).encode()


class Store:
    """Reads and writes the rows of subscriptions.

    Its methods raise as `Node.read_rows` and `write_rows` do.
    """

    def __init__(self, node: Node) -> None:
        self._node = node
        self._applied: int | None = None
        #: This node's copy, which `follow` refreshes.
        self.known: list[Stored] = []

    async def follow(self) -> None:
        """Refresh the copy if the system group has changed."""
        applied = self._node.group(SYSTEM_GROUP).applied
        if applied != self._applied:
            self.known = await self.read()
            self._applied = applied

    async def read(self) -> list[Stored]:
        """Return the subscriptions of all databases."""
        spans = [RowSpan(SUBSCRIPTIONS), RowSpan(SUBSCRIPTION_REPORTS)]
        definitions, reported = await self._node.read_rows(SYSTEM_GROUP, spans)
        reports = {
            report.oid: report for report in (from_json(row.value, Report) for row in reported)
        }
        found = []
        for row in definitions:
            subscription = from_json(row.value, Subscription)
            if subscription.is_enabled and subscription.cluster != self._node.cluster:
                subscription = replace(subscription, is_enabled=False, failure=_RESTORED)
            report = reports.get(subscription.oid) or Report(subscription.oid)
            found.append(Stored(subscription, row.version, report))
        return found

    async def add(self, subscription: Subscription, database: str) -> Stored:
        """Store a new definition. Raises `Conflict` if its name is taken."""
        report = Report(subscription.oid, database=database)
        writes = [
            RowWrite(SUBSCRIPTIONS, _key(subscription), _encode(subscription), 0),
            RowWrite(SUBSCRIPTION_REPORTS, [report.oid], _encode(report), None),
        ]
        return Stored(subscription, await self._node.write_rows(SYSTEM_GROUP, writes), report)

    async def change(self, old: Stored, new: Subscription) -> Stored:
        """Store the next generation of a definition. Raises `Conflict` if `old` is outdated."""
        new = replace(new, generation=old.subscription.generation + 1)
        is_renamed = new.name != old.subscription.name
        writes = [
            RowWrite(SUBSCRIPTIONS, _key(new), _encode(new), 0 if is_renamed else old.version)
        ]
        if is_renamed:
            writes.append(RowWrite(SUBSCRIPTIONS, _key(old.subscription), None, old.version))
        return Stored(new, await self._node.write_rows(SYSTEM_GROUP, writes), old.report)

    async def remove(self, old: Stored) -> None:
        """Delete a definition. Raises `Conflict` if `old` is outdated."""
        writes = [
            RowWrite(SUBSCRIPTIONS, _key(old.subscription), None, old.version),
            RowWrite(SUBSCRIPTION_REPORTS, [old.subscription.oid], None, None),
        ]
        await self._node.write_rows(SYSTEM_GROUP, writes)

    async def report(self, report: Report) -> None:
        """Replace a subscription's report."""
        write = RowWrite(SUBSCRIPTION_REPORTS, [report.oid], _encode(report), None)
        await self._node.write_rows(SYSTEM_GROUP, [write])

    async def check_none_in(self, database: int, name: str) -> None:
        """Raise `InUse` if a database has subscriptions, whose slots would be left behind."""
        if any(stored.subscription.database == database for stored in await self.read()):
            raise InUse(
                f'database "{name}" is being used by logical replication subscription',
                hint="Drop its subscriptions first.",
            )
