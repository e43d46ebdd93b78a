"""The error that pauses a subscription at a table or a transaction."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from phantomdb.base.errors import PhantomError
from phantomdb.logical.jobs import Failure
from phantomdb.logical.pgoutput import format_lsn
from phantomdb.logical.subscriber.connection import SqlError

#: A key, a message and a detail are each cut to this many characters.
_SHOWN_MAX = 500


class ApplyError(Exception):
    """A change that cannot be applied. `lsn` is its transaction's commit, or 0 in a copy."""

    def __init__(
        self, cause: PhantomError, action: str, table: str | None, lsn: int, key: str | None = None
    ) -> None:
        if key is None and (found := re.match(r"Key (\(.*\)) already exists", cause.detail)):
            key = found[1]
        key = key and _cut(key)
        message = "".join(
            [
                action,
                f" of table {table}" if table else "",
                " failed",
                f" for key {key}" if key else "",
                f" in the transaction at {format_lsn(lsn)}" if lsn else "",
                f": {_cut(cause.message)}. {_cut(cause.detail)}",
            ]
        )
        super().__init__(action)
        self.failure = Failure(message.rstrip(), cause.sqlstate, table, key, lsn)


def _cut(text: str) -> str:
    return text if len(text) <= _SHOWN_MAX else text[:_SHOWN_MAX] + "..."


def is_transient(error: Exception) -> bool:
    """Whether the worker retries after an error, instead of pausing."""
    return isinstance(error, SqlError) and error.is_transient


@contextmanager
def attributed(action: str, table: str | None, lsn: int, key: str | None = None) -> Iterator[None]:
    """Turn the block's lasting error into an `ApplyError`."""
    try:
        yield
    except PhantomError as error:
        if is_transient(error):
            raise
        raise ApplyError(error, action, table, lsn, key) from None
