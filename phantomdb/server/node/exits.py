"""The exit code of `phantomdb start` for each class of error."""

from phantomdb.base.errors import (
    Corrupted,
    DiskFailed,
    DiskFull,
    InUse,
    NotSupported,
    PhantomError,
    UsageError,
)
from phantomdb.server.node.listeners.listening import PortInUse

#: The first matching class decides. A clean stop is 0, and any other error 3.
EXIT_CODES: tuple[tuple[type[PhantomError], int], ...] = (
    (UsageError, 2),
    (PortInUse, 8),
    (InUse, 5),
    (Corrupted, 6),
    (DiskFull, 7),
    (DiskFailed, 7),
    (NotSupported, 9),
)


def exit_code(error: PhantomError) -> int:
    """Return the exit code for an error that ends a node; 3 is "refused"."""
    for cls, code in EXIT_CODES:
        if isinstance(error, cls):
            return code
    return 3
