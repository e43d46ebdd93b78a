"""Retries a statement that a change of leaders has refused or left in doubt.

    settled(lambda: db.execute("INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING"))

A starved leader loses its lease, and statements then fail with a SQLSTATE that
docs/reference/errors.md tells clients to retry. Only those are retried, a bounded number of times.
Never wrap a comparison in `settled`: a retry would discard the wrong answers before it.

A statement whose schema changed under it gets 40001 too. No client should see that, so it is not
retried.
"""

import time
from collections.abc import Callable

import psycopg
from kit.clients.frontend import Answer, Frontend

#: With 40003 the outcome is unknown. With the others, the statement had no effect.
LEADER_CHANGED = frozenset({"25006", "40001", "40003", "57P03"})
#: The start of the message of a statement whose tables changed after it was bound.
SCHEMA_CHANGED = "the schema changed"
#: The pause before each retry, in seconds. Together they outlast a minute without a leader.
PAUSES_S = tuple(min(0.02 * 2**retry, 4.0) for retry in range(22))
#: How often a test that goes on after such an error, instead of retrying, may meet one.
REFUSALS_MAX = len(PAUSES_S)


class LeaderChanged(Exception):
    """An answer had one of the SQLSTATEs in `LEADER_CHANGED`."""


def undisturbed(answer: Answer) -> Answer:
    """Return the answer, or raise `LeaderChanged` if it reports a change of leaders."""
    message = answer.error["M"] if answer.errors else ""
    if _is_retryable(answer.sqlstate, message):
        raise LeaderChanged(message)
    return answer


def settled[T](run: Callable[[], T]) -> T:
    """Call the idempotent `run`, and retry it after a change of leaders. Raises the last error."""
    for pause_s in PAUSES_S:
        try:
            return run()
        except LeaderChanged:
            pass
        except psycopg.Error as error:
            if not _is_retryable(error.sqlstate, error.diag.message_primary or ""):
                raise
        time.sleep(pause_s)
    return run()


def lift_timeout(db: Frontend) -> None:
    """Turn `statement_timeout` off. That statement is itself under the timeout, so it may fail."""
    for pause_s in PAUSES_S:
        if not (sqlstate := db.query("SET statement_timeout = 0").sqlstate):
            return
        assert sqlstate == "57014"
        time.sleep(pause_s)
    raise AssertionError("SET statement_timeout = 0 timed out every time")


def _is_retryable(sqlstate: str | None, message: str) -> bool:
    return sqlstate in LEADER_CHANGED and not message.startswith(SCHEMA_CHANGED)
