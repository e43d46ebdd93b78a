"""Expected errors. Only the SQLSTATE crosses the wire; the receiver maps it back to a class.

    PhantomError
    ├── UsageError               an invalid option, address or request
    ├── NotSupported     0A000   a feature that this release lacks
    │   └── AbsentFeature        one that PostgreSQL has
    ├── LimitExceeded    54000   a request beyond a stated limit
    ├── Refused                  not allowed in the node's or cluster's current state
    │   ├── NotFormed    55000   the data directory belongs to no cluster yet
    │   ├── InUse        55006   another process has the directory or the port
    │   ├── NoLeader     57P03   no leader was found in time
    │   └── Conflict     40001   a concurrent write won; nothing was done
    ├── DiskFull         53100   no free space; nothing was done
    ├── DiskFailed       58030   a write or sync failed, and the node exits
    ├── UnknownOutcome   40003   the operation may or may not have happened
    └── Corrupted        XX001   stored bytes failed verification

Invalid bytes from a peer raise `MalformedMessage` (in `core.messages`), which closes the
connection. A `Notice` accompanies a result.
"""

from dataclasses import dataclass
from typing import ClassVar


class PhantomError(Exception):
    """An expected error, as opposed to a bug, with PostgreSQL's SQLSTATE, hint and detail."""

    sqlstate: ClassVar[str] = "XX000"
    #: Whether PostgreSQL would not raise it. `WHEN OTHERS` in a routine then lets it pass.
    is_refusal = False

    def __init__(self, message: str, *, hint: str = "", detail: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint
        self.detail = detail
        #: The position in the statement, in characters from 1, or 0.
        self.position = 0
        #: The text of PostgreSQL's CONTEXT field.
        self.context = ""

    def __init_subclass__(cls, *, sqlstate: str | None = None) -> None:
        super().__init_subclass__()
        if sqlstate is not None:
            assert sqlstate not in _BY_SQLSTATE, f"{sqlstate} belongs to {_BY_SQLSTATE[sqlstate]}"
            cls.sqlstate = sqlstate
            _BY_SQLSTATE[sqlstate] = cls


_BY_SQLSTATE: dict[str, type[PhantomError]] = {}


def by_sqlstate(sqlstate: str, message: str, *, hint: str = "") -> PhantomError:
    """Return the error of the class that owns `sqlstate`, or a plain one that keeps the code."""
    cls = _BY_SQLSTATE.get(sqlstate)
    if cls is not None:
        return cls(message, hint=hint)
    return _with_code(sqlstate)(message, hint=hint)


def _with_code(sqlstate: str) -> type[PhantomError]:
    # Codes without a class of their own come from SQL statements and are only shown.
    return type("PhantomError", (PhantomError,), {"sqlstate": sqlstate})


class UsageError(PhantomError, sqlstate="22023"):
    """An invalid option, address or request."""


class NotSupported(PhantomError, sqlstate="0A000"):
    """A feature that this release lacks."""


class AbsentFeature(NotSupported):
    """A feature that PostgreSQL has and this release lacks."""

    is_refusal = True


class LimitExceeded(PhantomError, sqlstate="54000"):
    """A request beyond a stated limit."""


class Refused(PhantomError, sqlstate="55000"):
    """An operation that the node or cluster does not allow in its present state."""


class NotFormed(Refused):
    """A data directory that belongs to no cluster yet."""


class IdentityTaken(Refused):
    """Another process runs as this node. One must exit, or the node could vote twice."""


class InUse(Refused, sqlstate="55006"):
    """Another process has the directory, or another socket the port."""


class NoLeader(Refused, sqlstate="57P03"):
    """No leader is known, or none was found in time."""


class Conflict(Refused, sqlstate="40001"):
    """A concurrent write won; nothing was done."""


class DiskFull(PhantomError, sqlstate="53100"):
    """There is no free disk space; nothing was done."""


class DiskFailed(PhantomError):
    """A write or sync failed, and the node exits. Acknowledged writes are safe."""

    # Not registered for 58030, which an unreadable directory at startup also reports.
    sqlstate: ClassVar[str] = "58030"


class UnknownOutcome(PhantomError, sqlstate="40003"):
    """The operation may or may not have happened."""


class Corrupted(PhantomError, sqlstate="XX001"):
    """Stored bytes failed verification. The message names the file and offset."""


@dataclass(frozen=True, slots=True)
class Notice:
    """A notice with PostgreSQL's code and text, and an optional hint and detail."""

    sqlstate: str
    message: str
    hint: str = ""
    detail: str = ""
