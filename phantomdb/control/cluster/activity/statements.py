"""`pg_stat_statements`: the sum of all nodes' counters, by role, database and normalized text.

Each node counts the statements of its own clients
(`rust_core/server/session/src/driver/statistics`).
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass

import cbor2

from phantomdb.base.errors import Notice
from phantomdb.control.catalog.decisions import WARNING
from phantomdb.control.cluster.activity.peers import Peers

_HIDDEN = "<insufficient privilege>"
#: The roles whose statements the current one may read: all, for a monitor.
_VISIBLE = """
    SELECT oid::int8, rolname = 'phantom_monitor' OR rolname = 'phantom_operator'
        OR rolname = 'phantom_admin' OR (rolsuper AND rolname = current_user)
    FROM pg_catalog.pg_roles WHERE pg_catalog.pg_has_role(oid, 'USAGE')"""
_NS_PER_MS = 1e6


@dataclass(slots=True)
class Counters:
    """The executions of one statement. The fields are in the core's order."""

    role: int
    database: int
    query_id: int
    text: str
    calls: int
    errors: int
    rows: int
    rows_read: int
    total_ns: int
    min_ns: int
    max_ns: int
    #: The sum of the squared times.
    squares: float

    def add(self, other: Counters) -> None:
        """Add another node's executions of the same statement."""
        self.calls += other.calls
        self.errors += other.errors
        self.rows += other.rows
        self.rows_read += other.rows_read
        self.total_ns += other.total_ns
        self.min_ns, self.max_ns = min(self.min_ns, other.min_ns), max(self.max_ns, other.max_ns)
        self.squares += other.squares

    def row(self, *, is_visible: bool, shows_text: bool) -> list[str | None]:
        """Return its row of the view, as text."""
        mean_ns = self.total_ns / self.calls
        deviation_ns = math.sqrt(max(0.0, self.squares / self.calls - mean_ns**2))
        times = (self.total_ns, self.min_ns, self.max_ns, mean_ns, deviation_ns)
        query_id, text = (self.query_id, self.text) if is_visible else (None, _HIDDEN)
        head = (self.role, self.database, True, query_id, text if shows_text else None, self.calls)
        values = (
            *head,
            *(time_ns / _NS_PER_MS for time_ns in times),
            self.rows,
            self.rows_read,
            self.errors,
        )
        return [None if value is None else str(value) for value in values]


def merged(shares: Iterable[bytes]) -> list[Counters]:
    """Add up the nodes' counters. The statement with the most time comes first."""
    by_statement: dict[tuple[int, int, int], Counters] = {}
    for share in shares:
        _, entries, *_ = cbor2.loads(share)
        # A newer node may have appended fields.
        for new in (Counters(*entry[: len(Counters.__slots__)]) for entry in entries):
            if (
                total := by_statement.setdefault((new.role, new.database, new.query_id), new)
            ) is not new:
                total.add(new)
    return sorted(by_statement.values(), key=lambda counters: (-counters.total_ns, counters.text))


class Statements:
    """The view and its reset. Both return a warning for each node that they have missed."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        node = self._node = peers.node
        peers.topics["statements"] = lambda _: node.statement_statistics()
        peers.topics["reset of statements"] = lambda _: node.statement_statistics(resets=True)

    async def rows(
        self, role: str, *, shows_text: bool
    ) -> tuple[list[list[str | None]], list[Notice]]:
        """Return the view's rows, as a role may see them."""
        with await self._node.connect(role) as session:
            visible = dict(map(tuple, (await session.execute(_VISIBLE)).rows))
        shares, sees_all = await self._peers.gather("statements"), any(visible.values())
        rows = [
            counters.row(is_visible=sees_all or counters.role in visible, shows_text=shows_text)
            for counters in merged(shares.answers.values())
        ]
        return rows, [_missed(node, "are not included") for node in shares.missing]

    async def reset(self) -> list[Notice]:
        """Discard the counters of all nodes."""
        shares = await self._peers.gather("reset of statements")
        return [_missed(node, "may not have been reset") for node in shares.missing]


def _missed(node: str, consequence: str) -> Notice:
    return Notice(WARNING, f"{node} has not answered, so its statements {consequence}")
