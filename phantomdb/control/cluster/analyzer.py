"""Runs ANALYZE on the tables that have changed enough (`cluster.churn`).

Only the node that leads the local tables does so. New statistics raise the catalog's version, so
cached plans follow them.
"""

import logging

import trio

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.periodic import every
from phantomdb.base.troubles import Troubles
from phantomdb.control.cluster.churn import Churn, due, pause_s
from phantomdb.core import Node

logger = logging.getLogger("phantomdb.node.analyzer")

#: Once in this many rounds, tables without counted writes are measured too.
SURVEY_ROUNDS = 60
#: The limit of one ANALYZE, whose time does not grow with its table.
ANALYZE_S = 300.0


class Analyzer:
    """Keeps the statistics of all databases current."""

    def __init__(self, node: Node, interval_s: float) -> None:
        """Look every `interval_s`, or never if that is 0."""
        self._node = node
        self._interval_s = interval_s
        self._last_oid = 0
        #: The rounds since this node has taken charge.
        self._rounds = 0
        self._troubles = Troubles(logger)

    async def run(self) -> None:
        """Analyse stale tables until cancelled."""
        if self._interval_s:
            await every("analyze tables", self._interval_s, self._check, sleeps_first=True)

    async def _check(self) -> None:
        if self._is_in_charge():
            await self._round(of_all=self._rounds % SURVEY_ROUNDS == 0)
            self._rounds += 1
        else:
            self._rounds = 0

    def _is_in_charge(self) -> bool:
        return ROWS_GROUP in self._node.led()

    async def _round(self, *, of_all: bool) -> None:
        tables = (Churn(*fields) for fields in await self._node.churn(of_all=of_all))
        for table in due(tables, self._last_oid):
            if not self._is_in_charge():
                return
            began, self._last_oid = trio.current_time(), table.oid
            # After a failure the table is still due in the next round.
            with self._troubles.logged(f"analyze table {table.oid}"):
                await self._analyze(table)
            await trio.sleep(min(pause_s(trio.current_time() - began), ANALYZE_S))

    async def _analyze(self, table: Churn) -> None:
        with await self._node.connect(timeout_s=ANALYZE_S, database=table.database) as db:
            # ANALYZE gives way to schema changes. The core names tables by OID in this reserved
            # schema.
            await db.execute("SET lock_timeout = 100")
            await db.execute(t"ANALYZE pg_statistic.{str(table.oid):i}")
