"""Counts the bytes of all groups' Raft logs, which give the LSN while no slot reads the journal."""

from typing import NamedTuple

import trio

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.sharding.rebalancing.survey import Survey

#: How long a node that has just started waits for the reports of the shards that it lacks.
_REPORTS_S = 3.0
_POLL_S = 0.05


class Count(NamedTuple):
    """The bytes of all groups, and the part that this node's replicas have."""

    total: int
    own: int


class LogPosition:
    """A sum that neither falls when a shard leaves this node, nor depends on where shards are."""

    def __init__(self, survey: Survey) -> None:
        self._survey = survey
        #: The highest position that each group has had in a sum.
        self._highest: dict[int, int] = {}
        self._is_complete = False
        self._has_waited = False

    def count(self) -> Count:
        """Return the sum. It lags as this node's replicas do."""
        node, reports = self._survey.node, self._survey.reports
        local_groups = node.status()
        positions = {group: report.position or 0 for group, report in reports.groups.items()}
        for group in local_groups:
            is_arriving = group.id > ROWS_GROUP and node.id not in group.committed.voters
            reported = positions.get(group.id, 0) if is_arriving else 0
            positions[group.id] = max(group.position, reported)
        for number, position in positions.items():
            self._highest[number] = max(position, self._highest.get(number, 0))

        placed = self._survey.store.placements.keys()
        self._is_complete |= bool(placed) and placed <= self._highest.keys()
        return Count(sum(self._highest.values()), sum(group.position for group in local_groups))

    async def wait_complete(self) -> bool:
        """Return whether the sum has included every group. Only the first calls wait for that."""
        self.count()
        with trio.move_on_after(_REPORTS_S):
            while not (self._is_complete or self._has_waited):
                await trio.sleep(_POLL_S)
                self.count()
        self._has_waited = True
        return self._is_complete
