"""Errors of the client library. They can be imported without psycopg."""

from phantomdb.base.errors import PhantomError, UnknownOutcome


class OutcomeUnknown(UnknownOutcome):
    """The transaction may or may not have committed. Under a key it is safe to run it again."""


class DeadlineExceeded(PhantomError, TimeoutError):
    """The deadline passed, and the transaction has not committed."""


def describe(error: BaseException) -> str:
    """Return the type and the first line of an error."""
    lines = str(error).strip().splitlines()
    return f"{type(error).__name__}: {lines[0]}" if lines else type(error).__name__
