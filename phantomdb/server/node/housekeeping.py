"""A node's background tasks: publishing addresses, and dropping orphaned temporary schemas.

A failed task is retried. Each distinct failure is logged once.
"""

import logging
from collections.abc import Awaitable, Callable, Mapping
from functools import partial

import trio

from phantomdb.base.troubles import Troubles
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.orphaned_schemas import OrphanedSchemas
from phantomdb.core.ticks import sleep_to_tick

logger = logging.getLogger("phantomdb.node.housekeeping")

#: The interval between reads of the members' rows, and between checks for orphaned schemas.
HOUSEKEEPING_S = 5.0
#: The shorter interval while some member's addresses are unknown.
ACQUAINT_S = 0.5
#: The delay before retrying a task that must succeed once.
ANNOUNCE_AGAIN_S = 1.0
#: The interval of frequent tasks, such as refreshing the configuration.
KEEP_S = 0.5


class Housekeeper:
    """Runs and retries a node's background tasks."""

    def __init__(self, membership: Membership, orphaned_schemas: OrphanedSchemas) -> None:
        self._membership = membership
        self._orphaned_schemas = orphaned_schemas
        self._troubles = Troubles(logger)

    async def announce(self) -> None:
        """Publish this node's addresses, retrying until that succeeds."""
        await self.see_to("publish this node's addresses", self._membership.announce)

    async def register(self, labels: Mapping[str, str] | None) -> None:
        """Update this node's entry in the list of nodes, retrying until that succeeds."""
        register = partial(self._membership.register, labels)
        await self.see_to("update this node's entry in the list of nodes", register)

    async def run(self) -> None:
        """Refresh the other members' addresses until cancelled."""
        while True:
            version = self._membership.nodes.version
            await self._tried("read the other members' addresses", self._membership.learn)
            with trio.move_on_after(HOUSEKEEPING_S if self._membership.is_complete else ACQUAINT_S):
                await self._membership.changed(version)

    async def clear_once(self) -> None:
        """Try once to drop the orphaned temporary schemas."""
        await self._tried("drop orphaned temporary schemas", self._orphaned_schemas.drop)

    async def clear(self) -> None:
        """Drop orphaned temporary schemas until cancelled."""
        while True:
            await self.clear_once()
            with trio.move_on_after(HOUSEKEEPING_S):
                await self._orphaned_schemas.wait()

    async def keep(
        self, what: str, act: Callable[[], Awaitable[None]], every_s: float = KEEP_S
    ) -> None:
        """Run a cheap task on the node's ticks until cancelled. `what` names it in the log."""
        while True:
            await self._tried(what, act)
            await sleep_to_tick(every_s)

    async def see_to(self, what: str, act: Callable[[], Awaitable[None]]) -> None:
        """Retry a task until it succeeds. `what` names it in the log."""
        while not await self._tried(what, act):
            await trio.sleep(ANNOUNCE_AGAIN_S)

    async def _tried(self, what: str, act: Callable[[], Awaitable[None]]) -> bool:
        """Run a task once, and return whether it succeeded."""
        with self._troubles.logged(what):
            await act()
            return True
        return False
