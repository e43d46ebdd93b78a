"""Moves the primary into the preferred region, by an ordinary switchover.

The move must have been due for a while, and repeated moves wait longer each time, as those of
shard leaders do.
"""

from contextlib import suppress

import trio

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.cluster.availability.switchover import NoSwitchover, Switcher, Switchover
from phantomdb.control.sharding.leaders import Backoff
from phantomdb.control.sharding.rebalancing.survey import Survey


class PrimaryRegion:
    """Acts only on a primary outside the preferred region."""

    def __init__(self, survey: Survey, switcher: Switcher) -> None:
        self._survey = survey
        self._switcher = switcher
        self._backoff = Backoff()

    async def step(self) -> None:
        """Switch over if that is due. Raises as `Switcher.switch_over` does."""
        plan = self._plan()
        if self._backoff.admit([plan.candidate.node] if plan else [], trio.current_time()) and plan:
            region = self._survey.store.state.policy.prefer
            await self._switcher.switch_over(plan, f"leaders belong in {region}")

    def _plan(self) -> Switchover | None:
        survey, preferred = self._survey, self._survey.preferred_nodes()
        node = survey.node
        if not preferred or node.id in preferred or node.group(SYSTEM_GROUP).leader != node.id:
            return None
        # A large transaction would have to start over.
        if survey.configured.known.is_paused or node.stats()["open_intents"]:
            return None
        for candidate in sorted(preferred):
            with suppress(NoSwitchover):
                name = survey.membership.nodes.name_of(candidate)
                return self._switcher.plan(leader="", candidate=name)
        return None
