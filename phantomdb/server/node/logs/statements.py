"""The slow statement log.

A line has the statement's text but no parameter values. Those are user data, which readers of the
log may not be allowed to see.
"""

import logging
from dataclasses import asdict

from phantomdb.core.events import SlowStatement

logger = logging.getLogger("phantomdb.node.logs.statements")


def log_slow(slow: SlowStatement) -> None:
    """Log one slow statement."""
    how = f", failed with {slow.sqlstate}" if slow.sqlstate else ""
    waits = sorted(slow.waited_ms.items(), key=lambda wait: -wait[1])
    waited = ", ".join(f"{what} {ms} ms" for what, ms in waits) or "nothing"
    fields = asdict(slow)
    logger.warning(
        "a statement took %d ms%s; it waited for: %s",
        fields.pop("ms"),
        how,
        waited,
        extra={"fields": {"duration_ms": slow.ms} | fields},
    )


def log_left_out(count: int) -> None:
    """Log how many slow statements the rate limit has omitted."""
    logger.warning(
        "%d more slow statements within a second", count, extra={"fields": {"left_out": count}}
    )
