"""Decides whether the cluster may give up the copies of a node that asks to rejoin.

Its files may hold the only whole rows, so the other copies are verified first. That takes longer
than a request to join, so the primary does it in the background while the node keeps asking.
"""

from collections.abc import Callable

import trio

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.control.cluster.availability.roster import Roster
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.sources import Source, verify_sources
from phantomdb.control.sharding.rebalancing.survey import Survey

#: The result of a verification counts for this long, or for as long as it took if that is more.
RESULT_S = 10.0


class Rejoins:
    """A member's checks of other nodes' rejoins."""

    def __init__(
        self, peers: Peers, survey: Survey, roster: Roster, hindrance: Callable[[], str]
    ) -> None:
        """`hindrance` returns why the cluster allows no repair now, if it does not."""
        self._peers = peers
        self._survey = survey
        self._roster = roster
        self._hindrance = hindrance
        self._pending: dict[int, list[Source]] = {}
        #: The objection, which may be empty, and its expiry, by the id of the rejoining node.
        self._results: dict[int, tuple[str, float]] = {}

    async def check(self, node: int) -> None:
        """Raise `Refused` until the primary allows the removal of a node's former id."""
        primary = self._survey.leaders().get(SYSTEM_GROUP)
        if not primary:
            raise Refused("the cluster has no primary")
        await self._peers.call(primary, "rejoin", node)

    async def on_check(self, node: int) -> list[object]:
        """Answer `check`, and schedule a verification if there is no recent one."""
        if why := self._hindrance():
            raise Refused(why)
        sources = await self._sources(node)
        objection, expiry = self._results.get(node, ("", float("-inf")))
        if trio.current_time() >= expiry:
            self._pending[node] = sources
            raise Refused(objection or "the other copies are being verified")
        if objection:
            raise Refused(objection)
        return []

    async def verify_pending(self) -> None:
        """Run the scheduled verifications."""
        for node in list(self._pending):
            began, objection = trio.current_time(), ""
            try:
                await verify_sources(self._peers, self._pending[node])
            except PhantomError as error:
                objection = error.message
            now = trio.current_time()
            self._results[node] = objection, now + max(RESULT_S, now - began)
            del self._pending[node]

    async def _sources(self, node: int) -> list[Source]:
        cluster = await self._survey.look()
        leaders = self._survey.leaders()
        damaged = {
            member.node: member.damaged_groups
            for member in self._roster.members()
            if member.node != node and self._peers.reaches(member.node)
        }
        # Groups 1 and 2 share one placement.
        placements = {placement.group: placement for placement in cluster.needed()}
        placements[ROWS_GROUP] = placements[SYSTEM_GROUP]

        sources = []
        for group, placement in placements.items():
            reported = self._survey.reports.groups.get(group)
            holders = reported.members if reported else placement
            if node not in holders.nodes:
                continue
            whole = [
                voter
                for voter in holders.voters
                if voter in damaged and group not in damaged[voter]
            ]
            if not whole:
                raise Refused(f"no other node has a whole copy of group {group}")
            if leaders.get(group) not in whole:
                raise Refused(f"group {group} has no leader with a whole copy")
            sources.append(Source(group, leaders[group], sorted(holders.nodes), whole))
        return sources
