"""The last lines of the log, for diagnostics.

The command line installs this handler before it loads the node, so this module imports none of it.
"""

import logging
import traceback
from collections import deque
from datetime import UTC, datetime
from pathlib import PurePath

LINES_MAX = 1_000
_VALUES_MAX = 16


class RecentLog(logging.Handler):
    """Keeps the last lines of the log without their texts, which may quote rows or statements.

    A line has the message's constant template and its numbers. An exception has its type and stack.
    """

    def __init__(self) -> None:
        super().__init__()
        self.lines: deque[dict[str, object]] = deque(maxlen=LINES_MAX)

    def emit(self, record: logging.LogRecord) -> None:
        """Keep one line."""
        # A library may format its messages itself.
        is_constant = record.name.startswith("phantomdb.") and isinstance(record.msg, str)
        line = {
            "time": datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname.lower(),
            "logger": record.name,
            "template": record.msg if is_constant else "?",
            "values": _numbers(record.args) if is_constant else [],
        }
        if record.exc_info and record.exc_info[0]:
            line["exception"] = record.exc_info[0].__name__
            line["stack"] = [
                f"{PurePath(frame.f_code.co_filename).name}:{number} {frame.f_code.co_qualname}"
                for frame, number in traceback.walk_tb(record.exc_info[2])
            ]
        self.lines.append(line)


#: The lines of this process, once the root logger has this handler.
RECENT_LOG = RecentLog()


def _numbers(value: object) -> object:
    if isinstance(value, list | tuple):
        return [_numbers(element) for element in value[:_VALUES_MAX]]
    return value if isinstance(value, int | float) else "?"
