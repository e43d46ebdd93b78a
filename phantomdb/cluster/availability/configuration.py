"""What operators have set for the whole cluster: one row, which each node reads when it changes."""

import json
from dataclasses import asdict, dataclass, field, fields

from phantomdb.catalog.keys import CONFIGURATION, SYSTEM_GROUP
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite


@dataclass(frozen=True, slots=True)
class Configuration:
    """All of it."""

    #: Maintenance: nodes move no leadership that works, unless somebody asks for it now.
    is_paused: bool = False
    #: What a candidate may miss: writes wait while it catches up.
    lag_bytes_max: int = 1 << 20
    #: Settings that all sessions begin with.
    parameters: dict[str, str] = field(default_factory=dict)
    #: A switchover to come, as `/cluster` shows it: `at`, `from`, and perhaps `to`.
    scheduled: dict[str, str] = field(default_factory=dict)

    def write(self, seen: int) -> RowWrite:
        """Return what puts it in the place of the one of that version."""
        return RowWrite(CONFIGURATION, [0], json.dumps(asdict(self)).encode(), seen)


class Configured:
    """The configuration as one node knows it."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._version = 0
        self._applied: int | None = None
        self.known = Configuration()

    async def read(self) -> tuple[Configuration, int]:
        """Return the newest and its version; raises what `Node.read_rows` does."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(CONFIGURATION, [0])])
        if rows and rows[0].version > self._version:
            said = json.loads(rows[0].value)
            # A newer node may have added fields.
            names = {it.name for it in fields(Configuration)} & said.keys()
            self.known = Configuration(**{name: said[name] for name in names})
            self._version = rows[0].version
        return self.known, self._version

    async def follow(self) -> None:
        """Read it if anything has happened in its group: a cluster at rest is asked nothing."""
        applied = self._node.group(SYSTEM_GROUP).applied
        if applied != self._applied:
            await self.read()
            self._applied = applied
