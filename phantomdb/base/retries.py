"""Classes of SQLSTATEs by what a caller may do next, and the retry loop of nodes.

Callers retry different errors, because they know different things: a read can always be repeated,
and an INCR only if it provably had no effect. Each caller names the classes that it means.
"""

import math
from collections.abc import Callable, Iterable, Iterator
from itertools import repeat
from typing import Self

lazy import trio  # Programs outside nodes use only the classes.

from phantomdb.base.errors import PhantomError
from phantomdb.base.world import Random


class SqlStates:
    """A set of SQLSTATEs. A member of two characters stands for all codes that begin with it."""

    def __init__(self, *prefixes: str) -> None:
        self._prefixes = prefixes

    def __contains__(self, sqlstate: str | None) -> bool:
        return sqlstate is not None and sqlstate.startswith(self._prefixes)

    def __or__(self, other: SqlStates) -> SqlStates:
        return SqlStates(*self._prefixes, *other._prefixes)


# After these, the statement has had no effect.

#: A serialization failure or a deadlock. The whole transaction must run again.
CONFLICT = SqlStates("40001", "40P01")
#: A conflict, or a key that another transaction has inserted since this one looked for it.
WRITE_RACE = CONFLICT | SqlStates("23505")
LOCK_TIMEOUT = SqlStates("55P03")
#: The node is starting, or has found no leader. Another node may succeed.
NO_LEADER = SqlStates("57P03")
#: The same, or a write has found no leader. A write in a read-only transaction has that code too.
NO_QUORUM = NO_LEADER | SqlStates("25006")
#: No memory or no session is free.
OVERLOADED = SqlStates("53200", "53300")

# After these, a commit may or may not have happened.

UNKNOWN_OUTCOME = SqlStates("40003")
CONNECTION_FAILED = SqlStates("08")
#: The node has ended the session, as it does when it stops.
SESSION_ENDED = SqlStates("57P01", "57P02")
#: A timeout, or a client's cancel request.
CANCELLED = SqlStates("57014")
INTERNAL_ERROR = SqlStates("XX000")
#: An I/O error, an internal error or corrupt data.
SERVER_FAULT = SqlStates("58", "XX")

# These include unknown outcomes, so only an idempotent request may be repeated after them.

#: A node's admin API cannot be reached, or cannot reach a leader.
UNAVAILABLE = SqlStates("08001") | NO_LEADER | UNKNOWN_OUTCOME
#: Errors of the admin API that a later attempt or another node may not have.
TRANSIENT_ADMIN = UNAVAILABLE | CONFLICT | SESSION_ENDED | CANCELLED | OVERLOADED
#: The same for a SQL session. It includes every rollback (40), lack of resources (53) and
#: intervention (57), and the timeout of an idle transaction.
TRANSIENT_SQL = (
    CONNECTION_FAILED | NO_QUORUM | WRITE_RACE | LOCK_TIMEOUT | SqlStates("40", "53", "57", "25P03")
)


def doubling(first_s: float = 0.001, max_s: float = 0.1) -> Iterator[float]:
    """Yield pauses without end, which double up to `max_s`."""
    pause_s = first_s
    while True:
        yield pause_s
        pause_s = min(2 * pause_s, max_s)


def backoff(random: Random, first_s: float = 0.001, max_s: float = 0.1) -> Iterator[float]:
    """Yield pauses without end. Each is random, below a bound that doubles up to `max_s`."""
    return (bound_s * random.random() for bound_s in doubling(first_s, max_s))


#: The errors to retry: by SQLSTATE, by class, or by a predicate on a `PhantomError`.
type Retryable = (
    SqlStates | type[Exception] | tuple[type[Exception], ...] | Callable[[PhantomError], bool]
)


def retrying(
    errors: Retryable,
    *,
    attempts: float = math.inf,
    deadline_s: float = math.inf,
    pause_s: float | Iterable[float] | None = None,
) -> Attempts:
    """Repeat a block while it raises one of `errors`.

        async for attempt in retrying(TRANSIENT_SQL, deadline_s=10):
            with attempt:
                await session.execute(statement)

    The loop ends with the first success. The block's error is raised once there were `attempts`,
    `deadline_s` has passed, or the pauses have run out. The deadline interrupts no attempt.
    The pauses are `doubling()` by default; with 0, the next attempt begins at once.
    """
    if isinstance(pause_s, int | float):
        pause_s = repeat(pause_s)
    pauses = doubling() if pause_s is None else iter(pause_s)
    return Attempts(errors, attempts, trio.current_time() + deadline_s, pauses)


class Attempts:
    """The state of one `retrying` loop. It is also the context manager of the current attempt."""

    def __init__(
        self, errors: Retryable, count_max: float, deadline: float, pauses: Iterator[float]
    ) -> None:
        self._errors = errors
        self._count_max = count_max
        self._deadline = deadline
        self._pauses = pauses
        #: The number of the current attempt, from 1.
        self.number = 0
        #: After the block: the error that will be retried and the pause before that, if it failed.
        self.error: Exception | None = None
        self.pause_s = 0.0

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Self:
        if self.number and self.error is None:
            raise StopAsyncIteration
        if self.pause_s:
            await trio.sleep(self.pause_s)
        self.number += 1
        self.error = None
        return self

    def __enter__(self) -> None:
        pass

    def __exit__(self, _class: object, error: BaseException | None, _traceback: object) -> bool:
        if not isinstance(error, Exception) or not self._is_retryable(error):
            return False
        if self.number >= self._count_max or trio.current_time() >= self._deadline:
            return False
        if (pause_s := next(self._pauses, None)) is None:
            return False
        self.error, self.pause_s = error, pause_s
        return True

    def _is_retryable(self, error: Exception) -> bool:
        errors = self._errors
        if isinstance(errors, type | tuple):
            return isinstance(error, errors)
        if not isinstance(error, PhantomError):
            return False
        return error.sqlstate in errors if isinstance(errors, SqlStates) else errors(error)
