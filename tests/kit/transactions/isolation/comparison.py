"""Compares a spec on PhantomDB and PostgreSQL, and gives each difference its kind.

Other results after another order of waiting, or beside a 40001, need a *witness*: an order of the
surviving transactions' steps in which PostgreSQL returns the same results and stores the same rows.
A run with a refused step is compared with one in which that step fails in PostgreSQL too.
"""

import hashlib
import itertools
import re
from collections import Counter
from contextlib import ExitStack

from kit.transactions.isolation.runner import Run, Runner, SetupFailed
from kit.transactions.isolation.specs import Spec, Step

UNSUPPORTED, SERIALIZATION_FAILURE = "0A000", "40001"
TIMEOUTS = {"55P03", "57014"}
#: The kind of a difference that no list may excuse.
UNEXPLAINED = "unexplained"
WATCHER = re.compile(r"\s*SELECT [^;]*FROM pg_class\b")
REFUSAL = "DO $$ BEGIN RAISE feature_not_supported; END $$"
#: Serial orders are tried for up to this many sessions.
SERIAL_SESSIONS_MAX = 4
#: The most rows of a result or a table in a report.
ROWS_SHOWN = 20


class Comparison:
    """The differences of one spec."""

    def __init__(self, spec: Spec) -> None:
        self._spec = spec
        self._counts = Counter()
        self._refusals = set()
        self._pinned = b""
        self._replays = {}
        #: The differing permutations, for a reader.
        self.report: list[str] = []

    def run(self, port: int, oracle_port: int) -> dict:
        """Return the spec's entry for the list of differences, which is empty if there are none."""
        with ExitStack() as stack:
            ours = Runner(self._spec, port, stack, is_oracle=False)
            oracle = Runner(self._spec, oracle_port, stack, is_oracle=True)
            for permutation in self._spec.permutations:
                steps = dict(enumerate([*permutation, *self._last_steps()]))
                try:
                    found = ours.run(steps)
                except SetupFailed as error:
                    sqlstate, message = error.args
                    if sqlstate != UNSUPPORTED:
                        raise
                    self._refusals.add(message)
                    break
                self._compare(steps, found, oracle)

        entry = dict(sorted(self._counts.items()))
        if self._refusals:
            entry["refusals"] = sorted(self._refusals)
        if self._pinned:
            entry["digest"] = hashlib.sha256(self._pinned).hexdigest()[:12]
        return entry

    def _last_steps(self):
        """A spec may stop where PostgreSQL fails a transaction. Its commit must be tried too."""
        for name, script in self._spec.sessions.items():
            yield from (Step("teardown", name, sql) for sql in script.teardown)
            yield Step("end", name, "COMMIT")

    def _compare(self, steps: dict[int, Step], found: Run, oracle: Runner) -> None:
        wanted = oracle.run(steps)
        if _only_order_of_notices_differs(found, wanted):
            # Notices show the order of a scan, which SQL leaves to the storage.
            wanted = oracle.run(steps, in_key_order=True)
        refused = [
            at
            for at in found.errors
            if found.results[at].sqlstate == UNSUPPORTED != wanted.results[at].sqlstate
        ]
        if refused:
            self._counts["refused"] += 1
            self._refusals |= {re.sub(r"\d{3,}", "N", found.errors[at]) for at in refused}
            steps = steps | {at: steps[at]._replace(sql=REFUSAL) for at in refused}
            wanted = oracle.run(steps)

        if (found.results, found.tables) == (wanted.results, wanted.tables):
            if (found.waits, found.notices) == (wanted.waits, wanted.notices):
                return
            kind = self._kind_with_equal_results(found, wanted)
        elif (cause := _cause(found, wanted)) and self._has_witness(steps, found, wanted, oracle):
            kind = cause
        elif _only_watchers_differ(steps, found, wanted):
            kind = "watched"
        else:
            kind = UNEXPLAINED
        if kind in {"watched", "restart"} or (kind == "waiting" and _has_timeout(found, wanted)):
            outcome = sorted(found.results.items()), sorted(found.tables.items())
            self._pinned += repr(outcome).encode()
        self._counts[kind] += 1
        self.report.append("\n".join(_describe(kind, steps, found, wanted)))

    def _kind_with_equal_results(self, found: Run, wanted: Run) -> str:
        if found.waits != wanted.waits:
            return "waiting"
        differing = sorted(at for at in found.results if found.notices[at] != wanted.notices[at])
        if not all(at in found.waits for at in differing):
            return UNEXPLAINED
        self._pinned += repr([found.notices[at] for at in differing]).encode()
        return "restart"

    def _has_witness(self, steps: dict[int, Step], found: Run, wanted: Run, oracle: Runner) -> bool:
        """Try the order in which the steps have ended, and the sessions one after another.

        A step that waits only in PostgreSQL is also tried before those of all other sessions.
        """
        results = found.results
        failed = {
            steps[at].session for at in steps if results[at].sqlstate == SERIALIZATION_FAILURE
        }
        survivors = [name for name in self._spec.sessions if name not in failed]
        orders = [[at for at in results if steps[at].session in survivors]]
        for passing in wanted.waits.keys() - found.waits.keys():
            session = steps[passing].session
            first = [at for at in orders[0] if steps[at].session == session and at <= passing]
            orders.append(first + [at for at in orders[0] if at not in first])
        if len(survivors) <= SERIAL_SESSIONS_MAX and _cause(found, wanted) != "restart":
            orders += [
                [at for name in names for at in steps if steps[at].session == name]
                for names in itertools.permutations(survivors)
            ]

        # Serial orders recur, so their replays are usually known.
        for order in reversed(orders):
            replayed = tuple(steps[at] for at in order)
            if replayed not in self._replays:
                self._replays[replayed] = oracle.run(dict(enumerate(replayed)))
            replay = self._replays[replayed]
            expected = dict(enumerate(results[at] for at in order))
            if (replay.results, replay.tables) == (expected, found.tables):
                return True
        return False


def _only_order_of_notices_differs(found: Run, wanted: Run) -> bool:
    return (
        (found.results, found.tables, found.waits) == (wanted.results, wanted.tables, wanted.waits)
        and found.notices != wanted.notices
        and all(sorted(found.notices[at]) == sorted(wanted.notices[at]) for at in found.notices)
    )


def _only_watchers_differ(steps: dict[int, Step], found: Run, wanted: Run) -> bool:
    """Say whether all that differs is what `pg_class` shows of a step that PostgreSQL delays."""
    differing = [steps[at].sql for at in steps if found.results[at] != wanted.results[at]]
    return (
        bool(wanted.waits.keys() - found.waits.keys())
        and found.tables == wanted.tables
        and all(map(WATCHER.match, differing))
    )


def _has_timeout(*runs: Run) -> bool:
    return any(it.sqlstate in TIMEOUTS for run in runs for it in run.results.values())


def _cause(found: Run, wanted: Run) -> str | None:
    """Return the kind that other results have, provided that they have a witness."""
    failures = {it.sqlstate for run in (found, wanted) for it in run.results.values()}
    if SERIALIZATION_FAILURE in failures:
        return SERIALIZATION_FAILURE
    if found.waits != wanted.waits or _has_timeout(found, wanted):
        return "waiting"
    return "restart" if found.waits else None


def _describe(kind: str, steps: dict[int, Step], found: Run, wanted: Run):
    def of_step(run, at):
        sqlstate, tags, rows = run.results[at]
        wait = at in run.waits and f"after {steps[run.waits[at]].name}:"
        parts = wait, sqlstate, run.errors.get(at), *tags, rows[:ROWS_SHOWN], run.notices[at]
        return " ".join(str(part) for part in parts if part)

    yield f"{kind}: {' '.join(step.name for step in steps.values())}"
    for at, step in steps.items():
        if of_step(found, at) != of_step(wanted, at):
            yield f"  {step.name}: {' '.join(step.sql.split())}"
            yield f"    PhantomDB  {of_step(found, at)}"
            yield f"    PostgreSQL {of_step(wanted, at)}"
    for table in sorted(found.tables | wanted.tables):
        if found.tables.get(table) != wanted.tables.get(table):
            ours, theirs = (Counter(run.tables.get(table, ())) for run in (found, wanted))
            yield f"  rows of {table}"
            yield f"    PhantomDB  {list(ours - theirs)[:ROWS_SHOWN]}"
            yield f"    PostgreSQL {list(theirs - ours)[:ROWS_SHOWN]}"
