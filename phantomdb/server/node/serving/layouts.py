"""Describes the cluster for the serving process, from the control plane's own view."""

import math

from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.control.cluster.availability.roster import Roster
from phantomdb.control.cluster.reports import REPORT_S
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.server.search.shards.layout import ClusterLayout, GroupLayout


class Layouts:
    """The source of `ClusterLayout`s."""

    def __init__(self, survey: Survey, roster: Roster) -> None:
        self._survey = survey
        self._roster = roster

    def lag_ms(self) -> float:
        """Return an upper bound of this node's replication lag, which each report measures."""
        lag = self._roster.own.lag
        return math.inf if lag is None else lag.ms + 1_000 * REPORT_S

    def current(self, known: list[int]) -> ClusterLayout:
        """Return the view, without its groups if they still have the version `known`."""
        survey = self._survey
        store, members = survey.store, survey.node.members
        version = [store.version, store.end, survey.reports.version, *members]
        groups = None
        if version != known:
            numbers = {SYSTEM_GROUP, ROWS_GROUP, *store.placements, *survey.reports.groups}
            groups = {number: self._group(number) for number in sorted(numbers)}
        names = {entry.id: entry.name for entry in survey.membership.nodes.entries}
        return ClusterLayout(members, names, survey.leaders(), self.lag_ms(), version, groups)

    def _group(self, number: int) -> GroupLayout:
        survey = self._survey
        placement, reported = survey.store.placements.get(number), survey.reports.groups.get(number)
        holders = survey.holders(number)
        return GroupLayout(
            holders,
            sorted(placement.nodes) if placement else holders,
            sorted(reported.members.voters) if reported else (),
        )
