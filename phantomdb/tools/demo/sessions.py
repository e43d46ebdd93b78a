"""The demo's psycopg connections, in autocommit mode.

`outcome` classifies a failed statement, so that the demo assumes no more than the server said.
"""

from enum import Enum

import psycopg
from psycopg.rows import TupleRow

from phantomdb.base.retries import (
    CONFLICT,
    CONNECTION_FAILED,
    NO_QUORUM,
    SESSION_ENDED,
    UNKNOWN_OUTCOME,
)
from phantomdb.base.world import Address

#: The default database.
DATABASE = "postgres"
#: A statement that takes longer is ended by the server; loads and questions take far less.
STATEMENT_TIMEOUT_S = 60
#: How long a connection may take; a node that is up answers in milliseconds.
CONNECT_TIMEOUT_S = 10

type Connection = psycopg.Connection[TupleRow]

_UNKNOWN_STATES = UNKNOWN_OUTCOME | SESSION_ENDED | CONNECTION_FAILED
_RETRY_STATES = CONFLICT | NO_QUORUM


class StatementOutcome(Enum):
    """The known effect of a failed statement."""

    REFUSED = "nothing was done"
    RETRY = "nothing was done, and a retry may succeed"
    UNKNOWN = "the outcome is unknown"


def connect(address: Address, *, statement_timeout_s: int = STATEMENT_TIMEOUT_S) -> Connection:
    """Open a connection; raises `psycopg.OperationalError`."""
    return psycopg.connect(
        host=address.host,
        port=address.port,
        user="postgres",
        dbname=DATABASE,
        sslmode="disable",
        connect_timeout=CONNECT_TIMEOUT_S,
        options=f"-c TimeZone=UTC -c statement_timeout={statement_timeout_s}s",
        autocommit=True,
        cursor_factory=psycopg.RawCursor,
    )


def outcome(error: psycopg.Error, connection: Connection | None) -> StatementOutcome:
    """Classify a failed statement, or a failed connection attempt if `connection` is `None`.

    The outcome is unknown if the error has no SQLSTATE, or if the connection was lost.
    """
    if connection is None:
        return StatementOutcome.RETRY
    state = error.sqlstate
    if state is None or state in _UNKNOWN_STATES or connection.closed:
        return StatementOutcome.UNKNOWN
    return StatementOutcome.RETRY if state in _RETRY_STATES else StatementOutcome.REFUSED


def explain(error: psycopg.Error) -> str:
    """Return an error in one line."""
    first = str(error).strip().splitlines()[0] if str(error).strip() else type(error).__name__
    return f"{error.sqlstate}: {first}" if error.sqlstate else first
