"""One node's copy of the row about scaling. Every write is conditional on the row's version."""

from collections.abc import Sequence

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import DECISIONS, SCALING
from phantomdb.control.cluster.journal import Entry, Journal
from phantomdb.control.scaling.state import Scaling
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite


def decision(policy: str, what: str, why: str) -> Entry:
    """Return a decision row about a policy."""
    what = f"policy {policy}: {what}"
    return {"kind": "scale", "subject": policy, "policy": policy, "what": what, "why": why}


class ScalingStore:
    """Reads and writes the row. Its methods raise as `Node.read_rows` and `write_rows` do."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._applied: int | None = None
        self.state = Scaling()
        #: The row's version; 0 if there is none.
        self.version = 0

    async def read(self) -> tuple[Scaling, int]:
        """Return the latest state and its version."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(SCALING, [0])])
        if rows and rows[0].version > self.version:
            self.state, self.version = Scaling.decode(rows[0].value), rows[0].version
        return self.state, self.version

    async def follow(self) -> None:
        """Refresh the copy if the system group has changed, so an idle cluster does no reads."""
        applied = self._node.group(SYSTEM_GROUP).applied
        if applied != self._applied:
            await self.read()
            self._applied = applied

    async def writes(self, state: Scaling, seen: int, entry: Entry | None = None) -> list[RowWrite]:
        """Return the writes that replace version `seen` of the row, and record a decision."""
        recorded = await Journal(self._node, DECISIONS).writes(entry) if entry else []
        return [RowWrite(SCALING, [0], state.encode(), seen), *recorded]

    async def commit(self, writes: Sequence[RowWrite]) -> None:
        """Write rows, and read the state back."""
        await self._node.write_rows(SYSTEM_GROUP, writes)
        await self.read()
