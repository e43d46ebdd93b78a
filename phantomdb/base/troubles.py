"""Logs the failures of background jobs, without repeating them at each attempt."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from phantomdb.base.errors import PhantomError

#: The most failing jobs that are remembered. Some never run again, as for a dropped table.
JOBS_MAX = 10_000


class Troubles:
    """The last failure of each of some jobs."""

    def __init__(self, logger: logging.Logger) -> None:
        self._logger = logger
        self._last: dict[str, str] = {}

    @contextmanager
    def logged(self, what: str) -> Iterator[None]:
        """Catch a `PhantomError`, and warn unless it repeats. `what` follows "cannot"."""
        try:
            yield
        except PhantomError as error:
            trouble = f"{error.sqlstate}: {error.message}"
            if self._last.pop(what, None) != trouble:
                self._logger.warning("cannot %s yet: %s", what, trouble)
            self._last[what] = trouble
            if len(self._last) > JOBS_MAX:
                del self._last[next(iter(self._last))]
        else:
            if self._last.pop(what, None) is not None:
                self._logger.info("can %s again", what)
