"""Runs a link: round after round, each of which exchanges a window of both clusters' commits.

A round commits in the first cluster and then in the second, and both store its windows. If the link
dies in between, the next process finishes the round with the same windows. After any error the link
reads its position again, so it never needs to know whether a commit has succeeded.
"""

import random
import secrets
import sqlite3
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from tenacity import Retrying, retry_if_exception, stop_after_delay, wait_fixed

from phantomdb.base.errors import (
    Conflict,
    PhantomError,
    Refused,
    UsageError,
)
from phantomdb.base.retries import CONNECTION_FAILED, UNAVAILABLE, WRITE_RACE, backoff
from phantomdb.base.troubles import Troubles
from phantomdb.feed import Gap, timestamp_ms
from phantomdb.regions import pairing, recopy, reports, setup, store
from phantomdb.regions.apply import Applier, is_rejection
from phantomdb.regions.reports import Reporter
from phantomdb.regions.resolution import Resolver
from phantomdb.regions.session import SqlError
from phantomdb.regions.site import RECOPY, NeedsCopy, Site, TableAltered
from phantomdb.regions.store import LinkPosition
from phantomdb.regions.tables import TABLES_MAX

#: The least time between the starts of two rounds.
ROUND_S = 0.25
#: A backlog is cut into rounds of about this many changes of each cluster, between transactions.
ROUND_CHANGES = 10_000
#: Clocks that are this close share one end for both windows, so timestamps alone decide conflicts.
#: Otherwise each window ends at its own clock, and no write waits for the slower one.
SKEW_MS = 500
#: The interval of checking the tables, and of advancing the retention holds.
UPKEEP_S = 10.0
#: A failure is reported once it has lasted this long. Until then, rounds are retried at once.
QUIET_S = 2.0
#: The interval of retries after that, and of reports on the progress of a copy.
RETRY_S = 1.0
#: How long a start waits for a leader, or for the locks of a process that was cut off.
START_S = 45.0
#: The errors for an unknown table, schema, routine, and type or role.
_UNKNOWN_NAME = ("42P01", "3F000", "42883", "42704")


class LinkSuperseded(Refused):
    """Another process runs the link now."""


class LinkRemoved(Refused):
    """The link was removed while it ran."""


class Link:
    """One process of a link. `announce` gets each new state with a sentence about it."""

    def __init__(
        self,
        name: str,
        sites: Sequence[Site],
        tables: Sequence[str],
        resolver: Resolver | None,
        announce: Callable[[str, str], None],
    ) -> None:
        if len(tables) > TABLES_MAX:
            raise UsageError(f"a link has at most {TABLES_MAX} tables")
        self._name = name
        self._sites = list(sites)
        self._tables = list(tables)
        self._resolver = resolver
        self._announce = announce
        self._runner = secrets.token_hex(8)
        self._reporters: list[Reporter] = []
        #: The rows of `links` in both clusters; empty if they must be read again.
        self._positions: list[LinkPosition] = []
        self._state = ("", "")
        self._upkeep_at = self._progress_at = 0.0
        self._conflict_pauses = backoff(random)
        #: True from the rejection of a row until a round has committed.
        self._follows_rejection = False

    def run(self, *, recopies: bool = False, prefer: str = "", repairs: bool = False) -> None:
        """Run until interrupted. Raises `PhantomError` if the link cannot start or go on.

        In a copy, `prefer` decides the rows that no history does: `this` is the first of the given
        sites, `other` the second, and `later` the row with the later timestamp. With `repairs`, the
        tables may have foreign keys and unique indexes.
        """
        if repairs and self._resolver:
            hint = "A resolver could restore the rows that a repair removes, without end."
            raise UsageError("a link cannot have both --repair and --resolver", hint=hint)
        for each in self._sites:
            each.repairs = repairs
        try:
            if site := {"this": self._sites[0], "other": self._sites[1]}.get(prefer):
                prefer = site.feed.cluster_id()
            self._start(prefer, recopies=recopies)
            self._report_while(self._keep_running)
        finally:
            for site in self._sites:
                site.close()

    def _start(self, prefer: str, *, recopies: bool) -> None:
        self._sites = setup.in_order(self._sites)
        for attempt in Retrying(
            retry=retry_if_exception(_is_worth_waiting_at_start),
            stop=stop_after_delay(START_S),
            wait=wait_fixed(ROUND_S),
            reraise=True,
        ):
            with attempt:
                self._tables = setup.inspect(self._sites, self._tables)
                setup.begin(self._name, self._sites, self._runner, recopies=recopies, prefer=prefer)

    def _report_while(self, act: Callable[[], None]) -> None:
        first, second = self._sites
        self._reporters = [Reporter(self._name, first, second), Reporter(self._name, second, first)]
        for reporter in self._reporters:
            reporter.start()
        ending: BaseException | None = None
        try:
            act()
        except BaseException as error:
            ending = error
            raise
        finally:
            for site, reporter in zip(self._sites, self._reporters, strict=True):
                reporter.stop()
                reporter.state, reporter.reason = "stopped", ""
                if isinstance(ending, NeedsCopy):
                    reporter.state, reporter.reason = "paused", f"{ending.message}. {ending.hint}"
                if isinstance(ending, LinkRemoved):
                    with Troubles(reports.logger).logged(f"remove link {self._name} from {site}"):
                        reports.forget(site, self._name)
                elif not isinstance(ending, LinkSuperseded):
                    reporter.send_last()

    def _keep_running(self) -> None:
        failing_since: float | None = None
        while True:
            began = time.monotonic()
            try:
                is_behind = self._round()
            except NeedsCopy, LinkSuperseded, LinkRemoved:
                raise
            except (PhantomError, sqlite3.Error) as error:
                self._positions, failing_since = [], failing_since or began
                self._follows_rejection |= is_rejection(error)
                is_lasting = time.monotonic() - failing_since > QUIET_S
                self._on_failure(error, is_lasting=is_lasting)
            else:
                failing_since, self._conflict_pauses = None, backoff(random)
                time.sleep(0 if is_behind else max(0, began + ROUND_S - time.monotonic()))

    def _on_failure(self, error: Exception, *, is_lasting: bool) -> None:
        if not isinstance(error, PhantomError):
            for site in self._sites:
                site.forget()
            error = Refused(f"the link's temporary file has failed: {error}", hint="See TMPDIR.")
        if error.sqlstate in _UNKNOWN_NAME:
            for site in self._sites:
                if any(table.has_object_names for table in site.tables.values()):
                    site.forget()  # Its spool may have a name from before a rename.
        if not _is_transient(error):
            self._set_state("paused", f"{error.message}. {error.hint}".strip())
        elif is_lasting:
            self._set_state("waiting", error.message)
        if not _is_conflict(error) or is_lasting:
            self._upkeep_at = 0.0  # The tables may have changed.
            time.sleep(RETRY_S if is_lasting else ROUND_S)
        else:
            time.sleep(next(self._conflict_pauses))

    def _set_state(self, state: str, detail: str) -> None:
        for reporter in self._reporters:
            reporter.state, reporter.reason = state, "" if state == "running" else detail
        if (state, detail) != self._state:
            self._state = state, detail
            self._announce(state, detail)

    def _round(self) -> bool:
        """Run a round. Returns whether changes are left that it could not take."""
        if not self._positions:
            self._load()
        has_upkeep = time.monotonic() >= self._upkeep_at
        if has_upkeep:
            setup.inspect(self._sites, self._tables)
            if stored := self._positions[0].pairing:
                pairing.check(stored, self._sites)
        self._fill_spools()
        began, nows = time.monotonic(), [site.feed.now() for site in self._sites]
        for site, now in zip(self._sites, nows, strict=True):
            site.read(self._name, now)
        uptos, is_behind = self._windows(nows)
        has_changes = any(
            site.spool.count(upto) for site, upto in zip(self._sites, uptos, strict=True)
        )
        first, second = self._positions
        if has_changes or has_upkeep or first.round > second.round or not second.round:
            self._exchange(uptos)
        for site, now, reporter in zip(self._sites, nows, self._reporters[::-1], strict=True):
            oldest = min(site.spool.timestamp_at(0), now)
            reporter.current_at = began - (timestamp_ms(now) - timestamp_ms(oldest)) / 1_000
        if has_upkeep:
            for site, cursor in zip(self._sites, self._cursors(), strict=True):
                site.hold(self._name, cursor)
                store.clear_applied(site.sql, self._name)
            self._upkeep_at = time.monotonic() + UPKEEP_S
        between = " and ".join(map(str, self._sites))
        self._set_state("running", f"{', '.join(self._tables)} between {between}")
        return is_behind

    def _load(self) -> None:
        """Read the position. Raises unless this process still runs the link."""
        found = []
        for site in self._sites:
            if (position := store.positions(site.sql).get(self._name)) is None:
                raise LinkRemoved(f"link {self._name} was removed from {site}")
            if position.runner != self._runner:
                raise LinkSuperseded(f"another process has taken over link {self._name}")
            found.append(position)
        if found[0].round - found[1].round not in (0, 1):
            raise NeedsCopy("the clusters disagree about the link's position", hint=RECOPY)
        self._positions = found
        self._on_committed()

    def _cursors(self) -> tuple[int, int]:
        """Return the ends of the last windows that both clusters have applied."""
        return self._positions[1].remote_ts, self._positions[1].local_ts

    def _on_committed(self) -> None:
        for site in self._sites:
            site.is_paired = self._positions[0].pairing is not None
        for reporter, position in zip(self._reporters, self._positions, strict=True):
            reporter.rows, reporter.conflicts = position.row_count, position.conflict_count
        if self._positions[1].round:
            for site, cursor in zip(self._sites, self._cursors(), strict=True):
                site.spool.trim(cursor)

    def _fill_spools(self) -> None:
        if not self._positions[1].round and any(site.frontier is None for site in self._sites):
            self._read_copy()
        for site, cursor in zip(self._sites, self._cursors(), strict=True):
            if site.frontier is None:
                site.frontier = cursor

    def _read_copy(self) -> None:
        """Fill both spools with the rows that round 1 sends."""
        for site in self._sites:
            site.forget()
        for site, cursor in zip(self._sites, self._cursors(), strict=True):
            self._set_state("copying", f"reading the tables of {site}")
            site.read_state(cursor)
        if self._positions[1].recopy is None:
            return
        self._set_state("copying", "comparing the rows of both clusters")
        try:
            recopy.merge(self._name, self._sites, self._cursors(), self._positions[1].recopy_plan)
        except Gap as gap:
            # Both halves of round 1 must decide alike, so the copy begins anew.
            self._set_state("copying", f"the last common state is lost: {gap.message}")
            self._load()
            setup.copy(self._name, self._sites, self._runner, "", has_history=False)
            self._load()
            self._read_copy()

    def _windows(self, nows: Sequence[int]) -> tuple[Sequence[int], bool]:
        """Return where the round's windows end, and whether that leaves a backlog."""
        first, second = self._positions
        if first.round > second.round or not second.round:
            return (first.local_ts, first.remote_ts), True
        if timestamp_ms(max(nows)) - timestamp_ms(min(nows)) <= SKEW_MS:
            nows = [min(nows)] * 2
        cut = min(site.spool.timestamp_at(ROUND_CHANGES) for site in self._sites)
        uptos = [max(at, min(now, cut)) for at, now in zip(self._cursors(), nows, strict=True)]
        return uptos, cut < max(nows)

    def _exchange(self, uptos: Sequence[int]) -> None:
        """Commit the next round in each cluster that lacks it."""
        first, second = self._positions
        number = second.round + 1
        merges = first.merges if first.round == number else self._resolver is not None
        for own, other in ((0, 1), (1, 0)):
            if (old := self._positions[own]).round == number:
                continue
            site, source = self._sites[own], self._sites[other]
            new = replace(
                old, round=number, local_ts=uptos[own], remote_ts=uptos[other], merges=merges
            )
            new = replace(new, pairing=pairing.describe(self._sites))
            progress = self._copy_progress(site, source, new) if number == 1 else lambda _: None
            applier = Applier(
                site, source, new, own == 0, self._resolver, progress, self._follows_rejection
            )
            self._positions[own] = applier.run()
            if applier.failures:
                what = (
                    f"the resolver failed on {len(applier.failures)} rows, so the later write won"
                )
                self._announce("running", f"{what}: {applier.failures[0]}")
        self._follows_rejection = False
        self._on_committed()

    def _copy_progress(self, site: Site, source: Site, new: LinkPosition) -> Callable[[int], None]:
        total = source.spool.count(new.remote_ts)
        # Writes have piled up during the copy. They are read now, before the transaction begins.
        site.read(self._name)

        def show(done: int) -> None:
            if done == total or time.monotonic() >= self._progress_at:
                self._progress_at = time.monotonic() + RETRY_S
                self._set_state("copying", f"{done:,} of {total:,} rows from {source} to {site}")

        return show


def _is_worth_waiting_at_start(error: BaseException) -> bool:
    if not isinstance(error, PhantomError):
        return False
    # A failed connection may be a wrong address or password.
    return _is_transient(error) and error.sqlstate not in CONNECTION_FAILED


def _is_transient(error: PhantomError) -> bool:
    if isinstance(error, SqlError):
        return error.is_transient
    return isinstance(error, Conflict) or error.sqlstate in UNAVAILABLE


def _is_conflict(error: PhantomError) -> bool:
    """Whether the round has only lost a race with the application's writes."""
    return not isinstance(error, TableAltered) and error.sqlstate in WRITE_RACE
