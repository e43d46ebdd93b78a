"""Drops the temporary schemas of sessions that have ended.

A schema's name identifies its node, incarnation and session. Each node drops its own orphans,
including those from before a restart. The rows' leader drops those of a node that stays
unreachable. If that node is in fact alive, its sessions end before they can run another statement
(`rust_core/node/src/session/temporary.rs`).
"""

from collections.abc import Callable, Collection

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.catalog.keys import FIRST_SET
from phantomdb.core import Node
from phantomdb.core.node import TemporarySchema

#: After this long without a link to a node, the leader drops its sessions' schemas.
GIVEN_UP_S = 30.0
#: A longer gap between two checks resets all absences: this node may have been paused.
LATE_S = 15.0


def is_left(schema: TemporarySchema, own: int, given_up: Collection[int]) -> bool:
    """Whether node `own` should drop a schema, given the nodes that it has `given_up` on."""
    if schema.node == own:
        return not schema.lives
    return schema.node in given_up


class Absences:
    """Tracks how long each member has been disconnected from this node."""

    def __init__(self, members: Collection[int]) -> None:
        self._members = members
        self._since: dict[int, float] = {}
        self._looked = 0.0

    def given_up(self, connected: Collection[int], now: float) -> frozenset[int]:
        """Return the members that have been disconnected too long. Call this regularly."""
        if now - self._looked > LATE_S:
            self._since = {}
        self._looked = now
        away = [number for number in self._members if number not in connected]
        self._since = {number: self._since.get(number, now) for number in away}
        return frozenset(it for it in away if now - self._since[it] >= GIVEN_UP_S)


class OrphanedSchemas:
    """Finds and drops orphaned temporary schemas."""

    def __init__(self, node: Node, connected: Callable[[], Collection[int]]) -> None:
        """`connected` returns the peers that currently have a link."""
        self._node = node
        self._connected = connected
        self._absences = Absences([number for number in node.members if number != node.id])
        self._has_more = trio.Event()

    def has_more(self) -> None:
        """Signal that a session with a temporary schema has ended."""
        self._has_more.set()

    async def wait(self) -> None:
        """Wait for `has_more`."""
        await self._has_more.wait()

    async def drop(self) -> None:
        """Drop all orphaned schemas. If cancelled, it may have dropped some.

        If one cannot be dropped, this drops the others and then raises `PhantomError`.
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
