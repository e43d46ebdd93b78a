"""The state of this node's disk, and the latest reports of the others'.

This module makes no decisions. The core monitors the local disk, and refuses writes and transfers
leaderships by itself.
"""

from phantomdb.core import Node
from phantomdb.core.events import DiskChanged
from phantomdb.core.messages import DiskReport

#: A disk with an operation pending for longer than this is stalled, and not merely slow.
STALL_MS = 1_000
#: Stands in for a node that has not reported yet.
_UNKNOWN = DiskReport(is_short=False, free=0, total=0, reserve=0)


class Disks:
    """The disks of a cluster's nodes."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._is_short = False
        self._reports: dict[int, DiskReport] = {}

    def changed(self, disk: DiskChanged) -> None:
        """Record a change in the local disk's free space."""
        self._is_short = disk.room != "enough"

    def has_free_space(self) -> bool:
        """Whether this node's own disk is above its reserve."""
        return not self._is_short

    def stalled_s(self) -> float:
        """Return how long the local disk has been stalled, or 0 if it is not."""
        report = self.report()
        return report.pending_ms / 1_000 if is_stalled(report) else 0.0

    def is_fit(self) -> bool:
        """Whether the local disk is fit for a leader: neither full nor stalled."""
        return self.has_free_space() and not self.stalled_s()

    def heard(self, node: int, report: DiskReport) -> None:
        """Store another node's report."""
        self._reports[node] = report

    def report(self) -> DiskReport:
        """Return a current report of the local disk."""
        stats = self._node.stats()
        return DiskReport(
            is_short=bool(stats["disk_short"]),
            free=stats["disk_free_bytes"],
            total=stats["disk_total_bytes"],
            reserve=stats["disk_reserve_bytes"],
            pending_ms=stats["disk_pending_ms"],
            sql_held=stats["sql_memory_bytes"],
            sql_limit=stats["sql_memory_limit_bytes"],
        )

    def of(self, node: int) -> DiskReport:
        """Return the newest report of a node."""
        return self.report() if node == self._node.id else self._reports.get(node, _UNKNOWN)


def is_stalled(report: DiskReport) -> bool:
    """Whether a report shows an unresponsive disk."""
    return report.pending_ms > STALL_MS
