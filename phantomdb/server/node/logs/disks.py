"""Logs when this node's disk fills up, stalls or recovers.

This module makes no decisions: the core refuses writes and transfers leaderships by itself.
"""

import logging

from phantomdb.base.periodic import every
from phantomdb.control.cluster.disks import Disks
from phantomdb.core.events import DiskChanged

logger = logging.getLogger("phantomdb.node.logs.disks")

#: The interval between checks for a stalled disk.
LOOK_S = 0.5


class DiskLog:
    """Logs changes in the disk's state."""

    def __init__(self, disks: Disks) -> None:
        self._disks = disks
        self._is_stalled = False

    def changed(self, disk: DiskChanged) -> None:
        """Log that free space has crossed a threshold."""
        sizes = f"{disk.free} of {disk.total} bytes are free, {disk.reserve} are kept in reserve"
        if disk.room == "enough":
            logger.info("the disk has free space again: %s; writes are accepted", sizes)
        elif disk.room == "short":
            logger.warning(
                "the disk is full: %s; reads continue, and writes need a majority with free space",
                sizes,
            )
        elif disk.room == "scarce":
            logger.error(
                "half of the disk's reserve is used: %s; this node no longer counts for deletes",
                sizes,
            )
        else:
            logger.error("the disk is almost used up: %s; this node stores no new rows", sizes)

    async def run(self) -> None:
        """Check for stalls until cancelled."""
        await every("check the disk", LOOK_S, self.look, sleeps_first=True)

    def look(self) -> None:
        """Log if the disk has stalled or recovered since the last call."""
        waited_s = self._disks.stalled_s()
        if waited_s and not self._is_stalled:
            logger.error(
                "the disk has not responded for %.1f s: this node is not ready, and others lead",
                waited_s,
            )
        elif self._is_stalled and not waited_s:
            logger.warning("the disk is responding again")
        self._is_stalled = bool(waited_s)
