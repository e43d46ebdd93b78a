"""Logs the waits and jumps of this node's clock.

The core makes those decisions (`rust_core/replication/groups/src/replication/clock`). Wall clocks
are never compared, so a wrong one does not show in this log.
"""

import logging

import trio

from phantomdb.core.events import ClockChanged

logger = logging.getLogger("phantomdb.node.logs.clocks")

#: A wait up to this long is normal at startup, and is not logged as a warning.
USUAL_WAIT_MS = 2_000


class ClockLog:
    """Logs the core's clock events."""

    def __init__(self) -> None:
        self._waits_since: float | None = None

    def changed(self, event: ClockChanged) -> None:
        """Log one event."""
        what, ms = event.what, event.ms
        if what in {"starts", "asks", "waits"}:
            self._waits_since = trio.current_time()
        if what == "starts":
            level = logging.INFO if ms <= USUAL_WAIT_MS else logging.WARNING
            logger.log(
                level,
                "the clock waits up to %.1f s to pass timestamps issued before the restart",
                ms / 1e3,
            )
        elif what == "asks":
            logger.info("the clock waits for a majority of the nodes, to adopt their time")
        elif what == "waits":
            logger.warning(
                "the clock is ahead of the other nodes' and waits %.1f s, until they catch up;"
                " meanwhile this node serves nothing",
                ms / 1e3,
            )
        elif what == "settled":
            logger.info("the clock resumed after %.1f s", self._waited_s())
        else:
            logger.info("the clock jumped %.1f s forward, to the other nodes' time", ms / 1e3)

    def _waited_s(self) -> float:
        since, self._waits_since = self._waits_since, None
        return trio.current_time() - since if since is not None else 0.0
