"""The log of slow statements: a line for each that is told of.

Values of parameters are not in it, for they are rows, and who may read a log need not be allowed to
read those. The text is as its client wrote it.
"""

import logging
from dataclasses import asdict

from phantomdb.core.events import SlowStatement

logger = logging.getLogger(__name__)


def log_slow(slow: SlowStatement) -> None:
    """Write one."""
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
    """Say how many more there were within a second."""
    logger.warning(
        "%d more slow statements within a second", count, extra={"fields": {"left_out": count}}
    )
