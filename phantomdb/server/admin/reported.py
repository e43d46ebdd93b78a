"""The reports of backups and links, which run outside the nodes, as each node exports them.

A report stays until the next one replaces it, so the age of a program that has died keeps growing.
Each node keeps a copy, because `/metrics` must answer without a quorum.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from phantomdb.base.errors import UsageError
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import BACKUP_REPORTS, LINK_REPORTS
from phantomdb.control.subscriptions.store import Stored
from phantomdb.control.transactions.prepared.store import Entry
from phantomdb.core import Node
from phantomdb.core.rows import Row, RowSpan, RowWrite
from phantomdb.server.admin.calls import Call, Response, taken
from phantomdb.server.admin.regions import link_status

_KINDS = ("full", "changes")


@dataclass(frozen=True, slots=True)
class Reported:
    """The reports at one moment."""

    #: The age of the newest backup of each kind that has been taken.
    backup_ages_s: Mapping[str, float] = field(default_factory=dict)
    links: Sequence[Mapping[str, Any]] = ()
    #: The age of each prepared transaction by its name, oldest first.
    prepared_ages_s: Mapping[str, float] = field(default_factory=dict)
    subscriptions: Sequence[Mapping[str, Any]] = ()
    slots: Sequence[Mapping[str, Any]] = ()


class ReportedCopy:
    """One node's copy of the reports."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._applied: int | None = None
        self._backups: list[Row] = []
        self._links: list[Row] = []
        #: Returns the node's copy of the prepared transactions, which is exported with the reports.
        self.prepared: Callable[[], list[Entry]] = list
        #: The same for subscriptions, and for replication slots.
        self.subscriptions: Callable[[], list[Stored]] = list
        self.slots: Callable[[], list[dict[str, object]]] = list

    async def follow(self) -> None:
        """Refresh the copy if the system group has changed. Raises as `Node.read_rows` does."""
        applied = self._node.group(SYSTEM_GROUP).applied
        if applied != self._applied:
            spans = [RowSpan(BACKUP_REPORTS), RowSpan(LINK_REPORTS)]
            self._backups, self._links = await self._node.read_rows(SYSTEM_GROUP, spans)
            self._applied = applied

    def now(self) -> Reported | None:
        """Return the reports with their present ages, or `None` before the first read."""
        if self._applied is None:
            return None
        now_s = self._node.now().timestamp()
        backups = (json.loads(row.value) for row in self._backups)
        return Reported(
            {backup["kind"]: max(0.0, now_s - backup["time_us"] / 1e6) for backup in backups},
            [link_status(row, now_s) for row in self._links],
            {entry.name: now_s - entry.prepared_ms / 1000 for entry in self.prepared()},
            [stored.summary(now_s) for stored in self.subscriptions()],
            self.slots(),
        )


async def report_backup(call: Call) -> Response:
    """Record that a backup is durable, with the time that it can be restored to."""
    body, node = call.body("kind", "time_us"), call.services.node
    kind, time_us = taken(body, "kind", ""), taken(body, "time_us", 0)
    if kind not in _KINDS or time_us <= 0:
        raise UsageError('"kind" must be full or changes, and "time_us" positive')
    # A time in the future would silence the alert until then.
    time_us = min(time_us, int(node.now().timestamp() * 1e6))
    value = json.dumps({"kind": kind, "time_us": time_us}).encode()
    await node.write_rows(SYSTEM_GROUP, [RowWrite(BACKUP_REPORTS, [kind], value, None)])
    return Response.of({})
