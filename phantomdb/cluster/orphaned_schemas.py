"""Temporary tables whose sessions have ended: which schemas are to go, and who drops them.

A schema says which session of which life of which node it belongs to. A node drops what its own
sessions have left, also those of its former lives. For a node that does not come back the leader of
the rows does it. Should that node live after all, its sessions end before they notice: a session
without its schema runs nothing more (`rust_core/node/src/session/temporary.rs`).
"""

from collections.abc import Callable, Collection

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.catalog.keys import FIRST_SET
from phantomdb.core import Node
from phantomdb.core.node import TemporarySchema

#: A node that the leader had no link to for so long is given up, and its sessions with it, in
#: seconds.
GIVEN_UP_S = 30.0
#: Two looks that are further apart say nothing of the time between them: this node may have been
#: paused, and others back long since.
LATE_S = 15.0


def is_left(schema: TemporarySchema, own: int, given_up: Collection[int]) -> bool:
    """Return whether node `own` is to drop a schema; it has `given_up` some others."""
    if schema.node == own:
        return not schema.lives
    return schema.node in given_up


class Absences:
    """Since when members are away, as one node sees it."""

    def __init__(self, members: Collection[int]) -> None:
        self._members = members
        self._since: dict[int, float] = {}
        self._looked = 0.0

    def given_up(self, connected: Collection[int], now: float) -> frozenset[int]:
        """Return who has been away for too long; to be asked again and again."""
        if now - self._looked > LATE_S:
            self._since = {}
        self._looked = now
        away = [number for number in self._members if number not in connected]
        self._since = {number: self._since.get(number, now) for number in away}
        return frozenset(it for it in away if now - self._since[it] >= GIVEN_UP_S)


class OrphanedSchemas:
    """Drops what sessions have left."""

    def __init__(self, node: Node, connected: Callable[[], Collection[int]]) -> None:
        """`connected` are the peers that are linked."""
        self._node = node
        self._connected = connected
        self._absences = Absences([number for number in node.members if number != node.id])
        self._has_more = trio.Event()

    def has_more(self) -> None:
        """Take note that a session has ended that may have left something."""
        self._has_more.set()

    async def wait(self) -> None:
        """Return when one has."""
        await self._has_more.wait()

    async def drop(self) -> None:
        """Drop what is there to be dropped.

        Raises `PhantomError` if some of it cannot go just now: the others have gone all the same.
        Cancelled, it may have dropped some.
        """
        self._has_more = trio.Event()
        node = self._node
        given_up = self._absences.given_up(self._connected(), trio.current_time())
        if node.groups[FIRST_SET] not in node.led():
            given_up = frozenset()
        refusal: PhantomError | None = None
        for schema in await node.temporary_schemas():
            if is_left(schema, node.id, given_up):
                try:
                    await node.run(f"DROP SCHEMA IF EXISTS {schema.name} CASCADE")
                except PhantomError as error:
                    refusal = error
        if refusal is not None:
            raise refusal
