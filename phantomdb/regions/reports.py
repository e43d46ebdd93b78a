"""Sends the link's state and lag to a cluster, which shows them in `region status`.

Each cluster has its own thread, so it is informed while the link waits for the other one.
"""

import logging
import threading
import time
from dataclasses import replace

from phantomdb.base.errors import PhantomError
from phantomdb.base.troubles import LastingTrouble, Troubles
from phantomdb.regions.site import Site

logger = logging.getLogger("phantomdb.regions")

REPORT_S = 1.0
_ROUTE = "/v1/regions/links"
_TIMEOUT_S = 3.0
_REASON_CHARACTERS_MAX = 1_000


class Reporter:
    """The link's status in one cluster. The link sets the attributes."""

    def __init__(self, name: str, site: Site, other: Site) -> None:
        self._name = name
        self._site = site
        self._other = other
        self._tables = sorted(site.tables)
        self.state, self.reason = "running", ""
        self.rows = self.conflicts = 0
        #: The monotonic time up to which all of the other cluster's commits have arrived.
        self.current_at: float | None = None
        self._trouble = LastingTrouble(logger, f"report on link {name} to {site}")
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self) -> None:
        """Report regularly."""
        self._thread.start()

    def stop(self) -> None:
        """End the regular reports."""
        self._stopped.set()
        self._thread.join(_TIMEOUT_S)

    def _run(self) -> None:
        while not self._stopped.is_set():
            self.send()
            self._stopped.wait(REPORT_S)

    def send(self) -> None:
        """Report once, and warn if reports keep failing."""
        try:
            self._put()
        except PhantomError as error:
            self._trouble.on_failure(error, time.monotonic())
        else:
            self._trouble.on_success()

    def send_last(self) -> None:
        """Report how the link has ended, or warn that its status stays out of date."""
        with Troubles(logger).logged(f"report the end of link {self._name} to {self._site}"):
            self._put()

    def _put(self) -> None:
        lag_s = None if self.current_at is None else time.monotonic() - self.current_at
        report = {
            "name": self._name,
            "database": self._site.database,
            "other": str(self._other),
            "tables": self._tables,
            "state": self.state,
            "reason": self.reason[:_REASON_CHARACTERS_MAX],
            "lag_ms": None if lag_s is None else round(lag_s * 1_000),
            "rows": self.rows,
            "conflicts": self.conflicts,
        }
        replace(self._site.feed.admin, timeout_s=_TIMEOUT_S).ask("PUT", _ROUTE, report)


def forget(site: Site, name: str) -> None:
    """Remove a link from a cluster's status."""
    site.feed.admin.ask("DELETE", _ROUTE, {"name": name, "database": site.database})
