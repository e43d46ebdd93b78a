"""Runs transactions and reads, and retries them when that is safe.

An attempt ends in one of three ways. It commits. It certainly does not commit, and is retried if
the cause is transient. Or its outcome is unknown, because the answer to COMMIT was lost; then it is
retried only if running it twice is harmless, which an idempotency key guarantees.
"""

import math
import random
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from string.templatelib import Template
from typing import Any, Self, cast

import psycopg
from psycopg.abc import Params
from psycopg.pq import TransactionStatus
from psycopg.rows import TupleRow, tuple_row
from psycopg.sql import SQL, Composed
from psycopg_pool import PoolTimeout

from phantomdb.base.callbacks import NotRun, check_ran, is_lazy
from phantomdb.base.retries import (
    CONFLICT,
    CONNECTION_FAILED,
    NO_LEADER,
    SERVER_FAULT,
    UNKNOWN_OUTCOME,
    backoff,
)
from phantomdb.base.sql_templates import join
from phantomdb.client import dsn as dsns
from phantomdb.client.errors import DeadlineExceeded, OutcomeUnknown, describe
from phantomdb.client.pool import Connection, Pool

Query = str | bytes | SQL | Composed | Template

#: The default limit of a call with all of its attempts, in seconds.
DEADLINE_S = 60.0
#: The pause before a retry is drawn below a bound that doubles between these two, in seconds.
BACKOFF_FIRST_S, BACKOFF_MAX_S = 0.005, 0.5
#: The server's limit for an idempotency key.
KEY_BYTES_MAX = 64
#: A token beyond every commit: a read after it is as fresh as one at the leader.
TOKEN_LATEST = 2**63 - 1

_BEGIN_BY_ISOLATION = {
    "read committed": "BEGIN ISOLATION LEVEL READ COMMITTED",
    "repeatable read": "BEGIN ISOLATION LEVEL REPEATABLE READ",
    "serializable": "BEGIN ISOLATION LEVEL SERIALIZABLE",
}
_ALREADY_COMMITTED = "PH010"
#: Errors after which the function is called again. Before COMMIT, an unknown outcome is a rollback.
_RETRIED = CONFLICT | UNKNOWN_OUTCOME
#: Errors after which a COMMIT may still have happened.
_UNCERTAIN = UNKNOWN_OUTCOME | CONNECTION_FAILED | SERVER_FAULT


@dataclass(frozen=True, slots=True)
class Receipt[T]:
    """Proof that a transaction has committed."""

    #: The function's result; `None` if `repeated`.
    value: T | None
    #: Pass it to `read(after=)` to see this commit on any replica.
    token: int
    #: How often the function was called.
    attempts: int
    #: Whether an earlier call had committed under the key, so that this one changed nothing.
    repeated: bool


class Client:
    """Transactions and reads over a pool of connections. It is thread-safe."""

    def __init__(self, dsn: str | Sequence[str], *, pool_size: int = 16, **parameters: str) -> None:
        if type(pool_size) is not int or pool_size < 1:
            raise ValueError(f"pool_size must be a positive integer, not {pool_size!r}")
        hosts, shared = dsns.parse(dsn, parameters)
        # The pool connects in the background and would report a wrong password as a timeout.
        with psycopg.connect(dsns.conninfo(hosts, shared)) as first:
            reached = dsns.host_of(first, hosts)
        self.pool = Pool(sorted(hosts, key=lambda host: host != reached), shared, pool_size)

    def __enter__(self) -> Self:
        """Return the client itself."""
        return self

    def __exit__(self, *_: object) -> None:
        """Close the client."""
        self.close()

    def close(self) -> None:
        """Close all connections."""
        self.pool.close()

    def run[T](
        self,
        function: Callable[[Connection], T],
        *,
        isolation: str | None = None,
        key: str | None = None,
        deadline_s: float | None = DEADLINE_S,
    ) -> Receipt[T]:
        """Call `function(connection)` in a transaction, again if need be, and commit it.

        Under a `key` the transaction commits at most once, however often it is run. An exception
        from the function rolls back and propagates. Raises `OutcomeUnknown` if the transaction may
        have committed, and `DeadlineExceeded` if time ran out and it has not. Raises `TypeError`,
        and commits nothing, if the function is async or a generator, or returns a coroutine.
        """
        _check_key(key)
        if is_lazy(function):
            raise NotRun("run takes a plain function, not an async function or a generator")

        def checked(connection: Connection) -> T:
            value = function(connection)
            if isinstance(value, Generator | map | filter):
                # Its items may run statements, which belong in the transaction.
                items = list(value)
                check_ran(items, "the function")
                return cast("T", iter(items))
            check_ran(value, "the function")
            return value

        call = Call(self.pool, checked, _begin(isolation), deadline_s, key=key, wants_token=True)
        return call.run()

    def read(
        self,
        sql: Query,
        parameters: Params | None = None,
        *,
        staleness: float | None = None,
        after: int | Receipt[Any] | None = None,
        deadline_s: float | None = DEADLINE_S,
    ) -> list[TupleRow]:
        """Return the rows of a read-only query, which is retried across failovers.

        Without `staleness` the read is linearizable. With it, the connected node may answer from
        a replica that is so many seconds old, provided that it has the commit `after`.
        """
        settings = _freshness(staleness, after.token if isinstance(after, Receipt) else after)

        def fetch(connection: Connection) -> list[TupleRow]:
            _set_local(connection, settings)
            return execute(connection, sql, parameters).fetchall()

        begin = "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY"
        return Call(self.pool, fetch, begin, deadline_s, is_idempotent=True).result()


class Call[T]:
    """One transaction with all of its attempts.

    `begin` is the statement that opens it. Without one the function runs in autocommit mode, which
    saves two round trips for a single statement; it must then be idempotent.
    """

    def __init__(
        self,
        pool: Pool,
        function: Callable[[Connection], T],
        begin: Query | None,
        deadline_s: float | None,
        *,
        key: str | None = None,
        is_idempotent: bool = False,
        wants_token: bool = False,
    ) -> None:
        assert begin or is_idempotent, "autocommit cannot tell whether a failed attempt wrote"
        if deadline_s is not None and not deadline_s > 0:
            raise ValueError(f"deadline_s must be positive or None, not {deadline_s!r}")
        self._pool = pool
        self._function = function
        self._begin = begin
        self._deadline_s = math.inf if deadline_s is None else deadline_s
        self._deadline = time.monotonic() + self._deadline_s
        self._key = key
        self._may_repeat = is_idempotent or key is not None
        self._is_idempotent = is_idempotent
        self._wants_token = wants_token
        self._attempts = 0
        #: The result of the last attempt whose outcome is unknown, if there was one.
        self._in_doubt: tuple[T] | None = None

    def result(self) -> T:
        """Run a call that has no key, and return the function's result."""
        assert self._key is None, "a repeated call has no result"
        return self.run().value  # type: ignore[return-value]

    def run(self) -> Receipt[T]:
        """Make attempts until one commits, fails for good, or the deadline passes."""
        pauses = backoff(random, BACKOFF_FIRST_S, BACKOFF_MAX_S)
        cause: Exception | None = None
        while time.monotonic() < self._deadline:
            try:
                ended = self._attempt()
            except Exception as error:
                # A violated constraint proves that the key was free. Other errors may have come
                # before the server looked at it.
                if self._is_in_doubt and not isinstance(error, psycopg.IntegrityError):
                    raise self._unknown(error) from error
                raise
            if isinstance(ended, Receipt):
                return ended
            cause = ended
            if self._in_doubt and not self._may_repeat:
                break
            time.sleep(max(0, min(next(pauses), self._deadline - time.monotonic())))
        if self._is_in_doubt:
            raise self._unknown(cause) from cause
        last = f"; the last error was {describe(cause)}" if cause else ""
        message = f"deadline of {self._deadline_s:g} s exceeded after {self._attempts} attempts"
        raise DeadlineExceeded(message + last) from cause

    @property
    def _is_in_doubt(self) -> bool:
        return self._in_doubt is not None and not self._is_idempotent

    def _attempt(self) -> Receipt[T] | psycopg.Error:
        """Return a receipt, or the transient error that ended the attempt."""
        is_lent = False
        try:
            with self._pool.borrow(self._deadline) as connection:
                is_lent = True
                return self._attempt_on(connection)
        except PoolTimeout as error:
            if is_lent:
                raise  # It came from the function, and so from another pool.
            return error

    def _attempt_on(self, connection: Connection) -> Receipt[T] | psycopg.Error:
        committing: tuple[T] | None = None
        try:
            if self._begin:
                execute(connection, self._begin)
            if self._key is not None:
                _set_local(connection, {"phantom.idempotency_key": self._key})
            self._attempts += 1
            value = self._function(connection)
            if self._begin:
                check_open(connection)
                committing = (value,)
                execute(connection, "COMMIT")
        except psycopg.Error as error:
            code = error.sqlstate or ""
            if code == _ALREADY_COMMITTED and self._key is not None:
                # The server does not report that commit's token.
                earlier = self._in_doubt[0] if self._in_doubt else None
                return Receipt(earlier, TOKEN_LATEST, self._attempts, not self._in_doubt)
            if committing and (connection.broken or code in _UNCERTAIN):
                self._in_doubt = committing
            elif _has_no_leader(error) and not connection.closed:
                self._pool.avoid(connection.node)
            elif not connection.broken and code not in _RETRIED:
                raise
            return error
        return Receipt(value, self._token(connection), self._attempts, repeated=False)

    def _token(self, connection: Connection) -> int:
        if self._wants_token:
            with suppress(psycopg.Error):  # The commit stands, whatever happens now.
                [(token,)] = execute(connection, "SELECT phantom_session_token()")
                return int(token)
        return TOKEN_LATEST

    def _unknown(self, cause: Exception | None) -> OutcomeUnknown:
        hint = (
            "Pass key= to have such a transaction retried safely."
            if self._key is None
            else f"Run it again with the key {self._key!r}: it commits at most once."
        )
        why = f" ({describe(cause)})" if cause else ""
        return OutcomeUnknown(f"the transaction may or may not have committed{why}", hint=hint)


def execute(
    connection: psycopg.Connection[Any], sql: Query, parameters: Params | None = None
) -> psycopg.Cursor[TupleRow]:
    """Run a statement with a plain cursor, whatever factories the application has set."""
    cursor = psycopg.Cursor(connection, row_factory=tuple_row)
    return cursor.execute(sql, parameters)  # type: ignore[arg-type]  # A template has none.


def cursor_for(
    connection: psycopg.Connection[TupleRow], statement: Template | str
) -> psycopg.Cursor[TupleRow]:
    """Return a cursor for a template, or for a plain string whose parameters are written `$1`."""
    return (psycopg.Cursor if isinstance(statement, Template) else psycopg.RawCursor)(connection)


def is_transient(error: BaseException, connection: Connection) -> bool:
    """Whether an error inside a transaction is one that `Call` retries."""
    return isinstance(error, psycopg.Error) and (
        connection.broken or error.sqlstate in _RETRIED or _has_no_leader(error)
    )


def _has_no_leader(error: psycopg.Error) -> bool:
    if error.sqlstate == "25006":  # A write in a read-only transaction has the same code.
        return "read-only" not in (error.diag.message_primary or "")
    return error.sqlstate in NO_LEADER


def check_open(connection: Connection) -> None:
    """Raise unless the transaction can commit. COMMIT itself would silently roll back."""
    status = connection.pgconn.transaction_status
    if status == TransactionStatus.INERROR:
        raise psycopg.errors.InFailedSqlTransaction(
            "the function caught a database error and returned, so its transaction is rolled back; "
            "let the error propagate, or put the statement in `with connection.transaction():`"
        )
    if status == TransactionStatus.IDLE:
        raise psycopg.ProgrammingError("the function must not send COMMIT or ROLLBACK itself")
    if status == TransactionStatus.UNKNOWN:
        raise psycopg.OperationalError("the connection was closed before COMMIT")


def _set_local(connection: Connection, settings: Mapping[str, str]) -> None:
    if settings:
        calls = (t"set_config({name:l}, {value}, true)" for name, value in settings.items())
        execute(connection, t"SELECT {join(', ', calls):q}")


def _begin(isolation: str | None) -> str:
    if isolation is None:
        return "BEGIN"
    level = str(isolation).lower().replace("_", " ")
    if level not in _BEGIN_BY_ISOLATION:
        levels = tuple(_BEGIN_BY_ISOLATION)
        raise ValueError(f"isolation must be one of {levels}, not {isolation!r}")
    return _BEGIN_BY_ISOLATION[level]


def _check_key(key: object) -> None:
    if key is None:
        return
    if not isinstance(key, str):
        raise TypeError(f"key must be a string, not {type(key).__name__}")
    if not 0 < len(key.encode()) <= KEY_BYTES_MAX or "\0" in key:
        raise ValueError(f"key must have 1 to {KEY_BYTES_MAX} bytes and no NUL, not {key[:80]!r}")


def _freshness(staleness: float | None, token: int | None) -> dict[str, str]:
    if token is not None and not (str(token).isdecimal() and int(token) <= TOKEN_LATEST):
        raise ValueError(f"after must be the token of a receipt, not {token!r}")
    if staleness is None:
        return {}
    if not staleness >= 0:
        raise ValueError(f"staleness must be a number of seconds, not {staleness!r}")
    return {
        "phantom.follower_reads": "nearest" if staleness == math.inf else "bounded",
        "phantom.read_staleness": str(int(min(staleness * 1_000, 2**31 - 1))),
        "phantom.session_token": str(token or 0),
    }
