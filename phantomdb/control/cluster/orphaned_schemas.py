"""Drops the temporary schemas of sessions that have ended.

A schema's name identifies its node, incarnation and session. Each node drops its own orphans,
including those from before a restart. The leader of the local tables drops those of a node that was
removed or stays unreachable. If that node is in fact alive, its sessions end before they can run
another statement (`rust_core/server/session/src/driver/temporary.rs`).
"""

from collections.abc import Callable, Collection

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.periodic import Wakeup, every
from phantomdb.base.sql_templates import render_text
from phantomdb.control.cluster.availability.absences import Absences
from phantomdb.core import Node
from phantomdb.core.node import TemporarySchema

#: After this long without a link to a node, the leader drops its sessions' schemas.
GIVEN_UP_S = 30.0
#: The interval between checks, while no session with a temporary schema ends.
CHECK_S = 5.0


def should_drop(schema: TemporarySchema, own: int, given_up: Collection[int]) -> bool:
    """Whether node `own` should drop a schema, given the nodes that it has `given_up` on."""
    if schema.node == own:
        return not schema.lives
    return schema.node in given_up


class OrphanedSchemas:
    """Finds and drops orphaned temporary schemas."""

    def __init__(
        self,
        node: Node,
        connected: Callable[[], Collection[int]],
        is_removed: Callable[[int], bool],
    ) -> None:
        """`connected` returns the peers that currently have a link."""
        self._is_removed = is_removed
        self._node = node
        self._connected = connected
        self._absences = Absences()
        self._has_more = Wakeup()

    def has_more(self) -> None:
        """Signal that a session with a temporary schema has ended."""
        self._has_more.set()

    async def run(self) -> None:
        """Drop orphaned schemas until cancelled."""
        await every("drop orphaned temporary schemas", CHECK_S, self.drop, wake=self._has_more.wait)

    async def drop(self) -> None:
        """Drop all orphaned schemas. If cancelled, it may have dropped some.

        If one cannot be dropped, this drops the others and then raises `PhantomError`.
        """
        node = self._node
        away = node.members.keys() - {node.id, *self._connected()}
        self._absences.look(away, trio.current_time())
        schemas = await node.temporary_schemas()
        given_up = {number for number in away if self._absences.away_s(number) >= GIVEN_UP_S}
        given_up |= {schema.node for schema in schemas if self._is_removed(schema.node)}
        if len(node.members) == 1:
            # A restored cluster has the schemas of nodes that were never its members.
            given_up = {schema.node for schema in schemas}
        if ROWS_GROUP not in node.led():
            given_up = set()
        refusal: PhantomError | None = None
        for schema in schemas:
            if should_drop(schema, node.id, given_up):
                try:
                    await node.run(render_text(t"DROP SCHEMA IF EXISTS {schema.name:i} CASCADE"))
                except PhantomError as error:
                    refusal = error
        if refusal is not None:
            raise refusal
