"""Allocates unique OIDs for tables and other objects.

The counter is a row of the system group. A node takes a range of it at a time, and forgets what is
left when it stops.
"""

from collections.abc import Sequence
from contextlib import suppress

import trio

from phantomdb.base.errors import Conflict
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.base.retries import retrying
from phantomdb.control.catalog.keys import (
    COUNTERS,
    OID_COUNTER,
    Key,
    number_value,
    value_number,
)
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite

#: The number of OIDs that a node reserves at once.
RANGE = 64
#: Attempts at a reservation that conflicts with those of other nodes.
TRIES = 20


class ObjectNumbers:
    """The range of OIDs that this node has reserved."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._reserved = range(0)
        self._lock = trio.Lock()

    async def take(self, count: int) -> Sequence[int]:
        """Return consecutive OIDs that are unique in the cluster.

        Raises `Conflict` after `TRIES` conflicts with other nodes, or `NoLeader`. Cancellation may
        leave some OIDs unused.
        """
        async with self._lock:
            if len(self._reserved) < count:
                self._reserved = await self._next_range(max(count, RANGE))
            taken, self._reserved = self._reserved[:count], self._reserved[count:]
            return taken

    async def _next_range(self, count: int) -> range:
        key: Key = [OID_COUNTER]
        with suppress(Conflict):
            async for attempt in retrying(Conflict, attempts=TRIES, pause_s=0):
                [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(COUNTERS, key)])
                first = value_number(rows[0].value) if rows else FIRST_USER_OID
                version = rows[0].version if rows else 0
                write = RowWrite(COUNTERS, key, number_value(first + count), seen=version)
                with attempt:
                    await self._node.write_rows(SYSTEM_GROUP, [write])
            return range(first, first + count)
        raise Conflict("cannot allocate OIDs: too many concurrent requests")
