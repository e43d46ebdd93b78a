"""A node's background tasks: publishing addresses, and dropping orphaned temporary schemas.

A failed task is retried. Each distinct failure is logged once.
"""

import logging
from collections.abc import Awaitable, Callable

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.cluster.membership import Membership
from phantomdb.cluster.orphaned_schemas import OrphanedSchemas

logger = logging.getLogger(__name__)

#: Between two looks at what other nodes say of themselves, in seconds.
HOUSEKEEPING_S = 5.0
#: The same while some node has not said where its listeners are, in seconds.
ACQUAINT_S = 0.5
#: Before it is tried again to write this node's own row, in seconds.
ANNOUNCE_AGAIN_S = 1.0
#: Between two looks at what operators have set and at what is to be written down, in seconds.
KEEP_S = 0.5


class Housekeeper:
    """Keeps one node's house."""

    def __init__(self, membership: Membership, orphaned_schemas: OrphanedSchemas) -> None:
        self._membership = membership
        self._orphaned_schemas = orphaned_schemas
        #: What failed last, by what was tried.
        self._trouble: dict[str, str] = {}

    async def announce(self) -> None:
        """Write this node's own row: where its listeners are."""
        await self.see_to("tell where this node's listeners are", self._membership.announce)

    async def run(self) -> None:
        """Learn of others, for ever."""
        while True:
            await self._tried("learn where other nodes' listeners are", self._membership.learn)
            is_complete = self._membership.is_complete
            await trio.sleep(HOUSEKEEPING_S if is_complete else ACQUAINT_S)

    async def clear(self) -> None:
        """Drop the temporary tables of sessions that have ended, for ever."""
        while True:
            await self._tried("drop what sessions have left", self._orphaned_schemas.drop)
            with trio.move_on_after(HOUSEKEEPING_S):
                await self._orphaned_schemas.wait()

    async def keep(self, what: str, act: Callable[[], Awaitable[None]]) -> None:
        """Do something that mostly finds nothing to do, again and again."""
        while True:
            await self._tried(what, act)
            await trio.sleep(KEEP_S)

    async def see_to(self, what: str, act: Callable[[], Awaitable[None]]) -> None:
        """Do something until it has gone well."""
        while not await self._tried(what, act):
            await trio.sleep(ANNOUNCE_AGAIN_S)

    async def _tried(self, what: str, act: Callable[[], Awaitable[None]]) -> bool:
        """Do something that may fail for now; whether it went well."""
        try:
            await act()
        except PhantomError as error:
            trouble = f"{error.sqlstate}: {error.message}"
            if self._trouble.get(what) != trouble:
                logger.warning("cannot %s yet: %s", what, trouble)
            self._trouble[what] = trouble
            return False
        if self._trouble.pop(what, None) is not None:
            logger.info("could %s again", what)
        return True
