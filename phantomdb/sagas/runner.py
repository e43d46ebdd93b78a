"""Runs one claimed saga, in one thread, until it ends, pauses or is taken over.

A database step and its transition are one transaction. An external step is recorded as begun,
called, and recorded as done. Whenever a write is fenced or its outcome is unknown, the runner reads
the saga again and continues from what is stored, provided that the claim is still its own.
"""

import itertools
import logging
import math
import random
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from string.templatelib import Template
from typing import NamedTuple

import psycopg
from psycopg.pq import PipelineStatus, TransactionStatus

from phantomdb.base.callbacks import NotRun, check_ran
from phantomdb.client.errors import OutcomeUnknown
from phantomdb.client.pool import CANCEL_S, Connection, Pool
from phantomdb.client.transactions import Call, check_open, execute, is_transient
from phantomdb.sagas import machine, payload, store
from phantomdb.sagas.crashes import Crashes, WorkerLost
from phantomdb.sagas.definition import Refused, Saga, Step
from phantomdb.sagas.machine import OPEN, SagaProgress
from phantomdb.sagas.store import Event, Fenced, SagaRecord

#: A stored error message is cut off here; the log has all of it.
ERROR_CHARACTERS_MAX = 2_000
#: Pauses between attempts vary by this fraction, so that sagas which failed together spread out.
JITTER = 0.2
#: The pause before an interrupted step runs again, in seconds.
INTERRUPTED_S = 0.1
#: The pause of a suspect whose worker is running another one, in seconds.
SUSPECT_S = 0.5
#: A conflict does not count as a failure of the step, but an endless series should be visible.
RETRIES_PER_WARNING = 20

_log = logging.getLogger("phantomdb.sagas")


@dataclass(frozen=True, slots=True)
class WorkerContext:
    """The state that the runners of one worker share."""

    pool: Pool
    worker: str
    lease_s: float
    stopping: threading.Event
    #: Held by the runner whose step is isolated.
    isolation: threading.Lock = field(default_factory=threading.Lock)


class _Move(NamedTuple):
    """A transition that is ready to be stored."""

    after: SagaProgress
    event: Event | None
    pause_s: float | None = None


class _StepFailed(Exception):
    """Carries an exception of the application, its `__cause__`, past the transaction's retries."""


class _Interrupted(Exception):
    """A conflict or a failover ended an attempt, which does not count as a failure."""


class Runner:
    """The owner of one claim."""

    def __init__(self, context: WorkerContext, saga: Saga, record: SagaRecord) -> None:
        self._context = context
        self._saga = saga
        self._record = record
        self._results: dict[str, str] = {}
        self._lost_worker = record.lost_worker
        self._crashes = Crashes()
        self._holds_isolation = False
        #: Whether this runner marked the current step as begun and has not called it yet.
        self._is_first = False
        self._begin = store.begin(context.lease_s)
        #: The connection of the step that is running, and the lock of this attribute.
        self._connection: Connection | None = None
        self._connection_lock = threading.Lock()
        #: Whether the last check found a statement running past the deadline, and whether it was
        #: cancelled.
        self._is_overdue = self._was_cancelled = False

    def run(self) -> None:
        """Advance the saga for as long as this claim lasts."""
        if self._record.revision:
            self._reload()
        try:
            while self._record.worker is not None:
                try:
                    self._advance()
                except Fenced, OutcomeUnknown:
                    self._reload()
                except _Interrupted:
                    self._context.stopping.wait(INTERRUPTED_S)
                    self._reload()
        finally:
            self._end_isolation()

    def ping(self) -> None:
        """Reset the idle timeout of a slow step's transaction. Called from another thread."""
        with self._connection_lock:
            connection = self._connection
            # If psycopg holds its lock, a statement is running and the session is not idle.
            if connection is not None and connection.lock.acquire(blocking=False):
                try:
                    raw = connection.pgconn
                    is_idle = raw.transaction_status == TransactionStatus.INTRANS
                    if is_idle and raw.pipeline_status == PipelineStatus.OFF:
                        with suppress(psycopg.Error):
                            raw.exec_(b"")
                finally:
                    connection.lock.release()

    def enforce_deadline(self) -> None:
        """Cancel a step's statement that runs past the deadline. Called from another thread.

        It takes two calls in a row, so that a late step's quick statements still go through.
        """
        record = self._record
        with self._connection_lock:
            connection, was_overdue = self._connection, self._is_overdue
            self._is_overdue = (
                connection is not None
                and connection.pgconn.transaction_status == TransactionStatus.ACTIVE
                and self._left_s(machine.begin(record.progress)) <= 0
            )
            if connection is not None and was_overdue and self._is_overdue:
                self._was_cancelled = True
                with suppress(psycopg.Error):
                    connection.cancel_safe(timeout=CANCEL_S)

    def _advance(self) -> None:
        record = self._record
        steps, progress = record.steps, record.progress
        is_suspect = self._crashes.is_suspect(steps[progress.position].name)
        if not is_suspect:
            self._end_isolation()
        if steps != self._saga.shapes:
            error = (
                f"the steps of {record.name!r} version {record.version} have changed since this "
                "saga started; restore them, and give the new steps a new version"
            )
            self._write(_Move(machine.stick(progress, error), Event("failed", error=error)))
        elif self._lost_worker is not None:
            self._record_interruption()
        elif self._context.stopping.is_set() and not self._is_first:
            self._release()
        elif self._left_s(progress) <= 0:
            error = "the saga's deadline has passed"
            self._write(_Move(machine.go_back(steps, progress, error), Event("expired")))
        elif is_suspect and not (self._holds_isolation and self._crashes.is_isolated):
            self._isolate()
        elif _must_begin(record, progress):
            self._write(_Move(machine.begin(progress), None))
        else:
            is_first, self._is_first = self._is_first, False
            try:
                if steps[progress.position].external:
                    self._run_external()
                else:
                    self._run_in_transaction()
            except _StepFailed as failed:
                if self._was_cancelled:
                    self._was_cancelled = False
                    raise _Interrupted from failed  # It is no failure: the saga expires next.
                self._write(self._after_failure(failed.__cause__ or failed, is_first=is_first))

    def _record_interruption(self) -> None:
        error = f"worker {self._lost_worker} died, froze or lost the cluster"
        self._lost_worker = None
        if self._crashes.is_isolated:
            self._write(self._after_failure(WorkerLost(error), is_first=False))
        else:
            self._write(_Move(self._record.progress, Event("interrupted", error=error)))

    def _isolate(self) -> None:
        """Become this worker's one suspect, or else leave the saga to any worker."""
        if self._holds_isolation or self._context.isolation.acquire(blocking=False):
            self._holds_isolation = True
            self._write(_Move(self._record.progress, Event("isolated")))
        else:
            self._release(SUSPECT_S)

    def _end_isolation(self) -> None:
        if self._holds_isolation:
            self._holds_isolation = False
            self._context.isolation.release()

    def _release(self, pause_s: float = 0) -> None:
        self._call(lambda connection: store.release(connection, self._record, pause_s))
        self._record = replace(self._record, worker=None)

    def _run_external(self) -> None:
        lent: list[Connection] = []
        with ExitStack() as stack:

            def connect() -> Connection:
                connection = stack.enter_context(self._context.pool.borrow(math.inf))
                lent.append(connection)
                # The step may open a transaction of its own. The pool is the worker's alone.
                execute(connection, t"SET {store.idle_timeout(self._context.lease_s):q}")
                stack.enter_context(self._pinged(connection))
                return connection

            try:
                result = self._invoke(connect)
            except BaseException as error:
                if any(is_transient(error, connection) for connection in lent):
                    raise _Interrupted from error
                raise _StepFailed from error
        self._write(self._after_success(result))

    def _run_in_transaction(self) -> None:
        progress = self._record.progress
        tries = itertools.count()

        def attempt(connection: Connection) -> _Move:
            retries = next(tries)
            if retries and (self._context.stopping.is_set() or self._left_s(progress) <= 0):
                raise _Interrupted  # `Call` retries without limit; let `_advance` decide again.
            if retries and not retries % RETRIES_PER_WARNING:
                self._log(logging.WARNING, f"{retries} conflicts or lost connections in one step")
            try:
                with self._pinged(connection):
                    result = self._invoke(lambda: connection)
            except BaseException as error:
                # The step may have wrapped a conflict or a lost connection in its own exception.
                for cause in (error, error.__cause__, error.__context__):
                    if cause is not None and is_transient(cause, connection):
                        raise cause from None
                raise _StepFailed from error
            move = self._after_success(result)
            check_open(connection)
            self._store(connection, move)
            return move

        try:
            move = Call(self._context.pool, attempt, self._begin, None).result()
        except psycopg.Error as error:
            raise _StepFailed from error  # Such as a deferred constraint that failed at COMMIT.
        self._apply(move)

    def _invoke(self, connect: Callable[[], Connection]) -> str | None:
        """Call the step and return its result as JSON, or call the compensation."""
        record = self._record
        definition = self._saga.steps[record.progress.position]
        step = Step(
            saga_id=str(record.saga_id),
            name=definition.shape.name,
            attempt=record.progress.failures + 1,
            input_json=record.input_json,
            results_json=dict(self._results),
            connect=connect,
        )
        if record.progress.state == "running":
            result = definition.function(step)
            check_ran(result, "the step")
            return payload.encode(result, f"the result of step {step.name!r}")
        assert definition.compensate is not None, "steps without a compensation are skipped"
        check_ran(definition.compensate(step), "the compensation")
        return None

    def _after_success(self, result_json: str | None) -> _Move:
        record = self._record
        after = machine.succeed(record.steps, record.progress)
        # Beginning the next step in the same write saves a commit.
        is_going_on = not self._context.stopping.is_set() and self._left_s(after) > 0
        if is_going_on and _must_begin(record, after):
            after = machine.begin(after)
        return _Move(after, Event("compensated" if result_json is None else "done", result_json))

    def _after_failure(self, cause: BaseException, *, is_first: bool) -> _Move:
        steps, progress = self._record.steps, self._record.progress
        name = steps[progress.position].name
        what = f"step {name!r}" if progress.state == "running" else f"compensation of {name!r}"
        detail = _storable(cause)
        if isinstance(cause, Refused):
            after = machine.refuse(steps, progress, f"{what}: {detail}", is_first=is_first)
            return _Move(after, Event("refused", error=detail))
        retry, failures = self._saga.steps[progress.position].retry, progress.failures + 1
        self._log(logging.WARNING, f"{what} failed, attempt {failures} of {retry.attempts}", cause)
        is_final = failures >= retry.attempts or isinstance(cause, payload.InvalidPayload | NotRun)
        after = machine.fail(steps, progress, f"{what}: {detail}", is_final=is_final)
        pause_s = retry.pause_s(failures) * random.uniform(1 - JITTER, 1 + JITTER)
        pause_s = max(0, min(pause_s, self._left_s(after)))
        return _Move(after, Event("failed", error=detail), None if is_final else pause_s)

    def _left_s(self, progress: SagaProgress) -> float:
        """Return the time until the deadline, if it still applies."""
        record = self._record
        if record.deadline is None or not machine.can_go_back(record.steps, progress):
            return math.inf
        return record.deadline - time.monotonic()

    def _write(self, move: _Move) -> None:
        # The fence makes it idempotent, so a finished external step need not run again.
        self._call(lambda connection: self._store(connection, move), self._begin)
        self._apply(move)

    def _store(self, connection: Connection, move: _Move) -> None:
        after, event, pause_s = move
        actor = self._context.worker
        store.transition(connection, self._record, after, event, actor=actor, pause_s=pause_s)

    def _apply(self, move: _Move) -> None:
        """Bring the copy in memory up to a committed transition."""
        record, after = self._record, move.after
        if move.event is not None:
            name = record.steps[record.progress.position].name
            self._note(name, move.event.kind, move.event.result_json)
        is_held = after.state in OPEN and move.pause_s is None
        # If the progress is unchanged, it was an earlier worker that began the step.
        self._is_first = is_held and after.begun and not after.failures and after != record.progress
        self._record = replace(
            record,
            progress=after,
            revision=record.revision + 1,
            worker=record.worker if is_held else None,
        )
        if after.state not in (record.progress.state, "done"):
            level = logging.ERROR if after.state == "stuck" else logging.INFO
            self._log(level, f"{after.state}: {after.error}")

    def _note(self, step: str, event: str, result_json: str | None) -> None:
        """Take an entry of the history into account."""
        self._crashes = self._crashes.after(step, event)
        if result_json is not None:
            self._results[step] = result_json

    def _reload(self) -> None:
        saga_id, epoch = self._record.saga_id, self._record.epoch
        self._is_first = False
        found = self._call(lambda connection: store.lock(connection, saga_id))
        if found is None or found.epoch != epoch:
            self._log(logging.WARNING, "the lease has expired, and another worker has taken over")
            self._record = replace(self._record, worker=None)
        else:
            self._record = found
            self._results, self._crashes = {}, Crashes()
            for entry in self._call(lambda connection: store.history(connection, saga_id)):
                self._note(*entry)

    def _call[T](self, function: Callable[[Connection], T], begin: Template | None = None) -> T:
        return Call(self._context.pool, function, begin, None, is_idempotent=True).result()

    @contextmanager
    def _pinged(self, connection: Connection) -> Iterator[None]:
        self._connection = connection
        try:
            yield
        finally:
            with self._connection_lock:
                self._connection = None

    def _log(self, level: int, text: str, error: BaseException | None = None) -> None:
        _log.log(level, "%s %s: %s", self._record.name, self._record.saga_id, text, exc_info=error)


def _must_begin(record: SagaRecord, progress: SagaProgress) -> bool:
    """Whether the next thing to run is an external step that is not yet recorded as begun."""
    is_forward = progress.state == "running"
    return is_forward and record.steps[progress.position].external and not progress.begun


def _storable(error: BaseException) -> str:
    """Return an error as text that the database accepts."""
    text = f"{type(error).__name__}: {error}".removesuffix(": ")[:ERROR_CHARACTERS_MAX]
    return text.replace("\0", "\\0").encode(errors="backslashreplace").decode()
