"""Logs the failures of background jobs, without repeating them at each attempt."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from phantomdb.base.errors import PhantomError

#: The most failing jobs that are remembered. Some never run again, as for a dropped table.
JOBS_MAX = 10_000
#: Failures that last this long are not explained by a failover.
LASTING_S = 10.0


class Troubles:
    """The last failure of each of some jobs."""

    def __init__(
        self, logger: logging.Logger, errors: tuple[type[Exception], ...] = (PhantomError,)
    ) -> None:
        """`errors` are caught. `Exception` among them adds bugs, which get a traceback."""
        self._logger = logger
        self._errors = errors
        self._expected = tuple(error for error in errors if error is not Exception)
        self._last: dict[str, str] = {}

    @contextmanager
    def logged(self, what: str) -> Iterator[None]:
        """Catch an error of the block, and `record` the outcome."""
        try:
            yield
        except self._errors as error:
            self.record(what, error)
        else:
            self.record(what, None)

    def record(self, what: str, error: Exception | None) -> None:
        """Log a failure unless it repeats, or a success after one. `what` follows "cannot"."""
        last = self._last.pop(what, None)
        if error is None:
            if last is not None:
                self._logger.info("can %s again", what)
            return

        trouble = (
            f"{error.sqlstate}: {error.message}" if isinstance(error, PhantomError) else str(error)
        )
        if trouble != last and isinstance(error, self._expected):
            self._logger.warning("cannot %s yet: %s", what, trouble)
        elif trouble != last:
            self._logger.error("cannot %s because of a bug", what, exc_info=error)
        self._last[what] = trouble
        if len(self._last) > JOBS_MAX:
            del self._last[next(iter(self._last))]


class LastingTrouble:
    """The failures of a job for which brief ones are normal, as in a failover."""

    def __init__(self, logger: logging.Logger, what: str) -> None:
        """`what` follows "cannot"."""
        self._logger = logger
        self._what = what
        self._since_s: float | None = None
        self._has_warned = False

    def on_failure(self, error: PhantomError, now_s: float) -> None:
        """Warn once when all attempts have failed for `LASTING_S`, whatever their errors."""
        if self._since_s is None:
            self._since_s = now_s
        if not self._has_warned and now_s >= self._since_s + LASTING_S:
            self._has_warned = True
            self._logger.warning("cannot %s yet: %s: %s", self._what, error.sqlstate, error.message)

    def on_success(self) -> None:
        """Forget the failures so far."""
        if self._has_warned:
            self._logger.info("can %s again", self._what)
        self._since_s = None
        self._has_warned = False
