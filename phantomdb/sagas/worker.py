"""A worker: claims sagas that are due, runs each in a thread, and renews their leases."""

import logging
import math
import os
import queue
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from string.templatelib import Template
from uuid import UUID

import psycopg
import trio

from phantomdb.client.errors import DeadlineExceeded, describe
from phantomdb.client.pool import Connection, Pool
from phantomdb.client.transactions import Call
from phantomdb.sagas import store
from phantomdb.sagas.definition import Saga
from phantomdb.sagas.runner import Runner, WorkerContext
from phantomdb.sagas.store import SagaRecord

#: The pause between polls doubles from the first to the second while nothing is due, in seconds.
POLL_MIN_S, POLL_MAX_S = 0.01, 0.2
#: Sagas that one transaction claims. Each may bring an input of 1 MiB.
CLAIM_MAX = 32
#: A worker's connections for claims and renewals, in addition to one for each running step.
SPARE_CONNECTIONS = 4
LEASE_MAX_S = 86_400
#: Renewals in the time of one lease: two in a row may fail.
RENEWALS = 3
#: The interval of checks for a statement that runs past its saga's deadline, in seconds.
OVERDUE_S = 0.5
#: How long a claim or a renewal is retried, in seconds.
STATEMENT_S = 15.0
#: Between two checks for versions that this worker does not have, in seconds.
VERSIONS_S = 10.0
#: Searches for expired sagas in the time of one `keep_s`. Each reads the whole table.
PRUNINGS = 10
#: The least pause between two such searches, in seconds.
PRUNE_MIN_S = 10.0

_log = logging.getLogger("phantomdb.sagas")


class Worker:
    """Runs up to `concurrency` sagas at a time. Their tables must exist."""

    def __init__(
        self, pool: Pool, sagas: Sequence[Saga], *, lease_s: float, concurrency: int
    ) -> None:
        self.name = f"{socket.gethostname()}:{os.getpid()}"
        self._context = WorkerContext(pool, self.name, lease_s, threading.Event())
        self._sagas = {(saga.name, saga.version): saga for saga in sagas}
        self._concurrency = concurrency
        self._running: list[UUID] = []
        self._changed = trio.Event()
        # `concurrency` bounds the threads; a renewal must never queue behind steps.
        self._threads = trio.CapacityLimiter(math.inf)

    def stop(self) -> None:
        """Make `run` return once the current steps have finished and their sagas are released."""
        self._context.stopping.set()
        self._changed.set()

    async def run(self) -> None:
        """Work until `stop`.

        Cancellation abandons the running steps as a crash would: other workers take their sagas
        when the leases expire.
        """
        async with trio.open_nursery() as background:
            background.start_soon(self._report_unknown_versions)
            for saga in self._sagas.values():
                if saga.keep_s is not None:
                    background.start_soon(self._prune, saga, saga.keep_s)
            async with trio.open_nursery() as sagas:
                await self._poll(sagas)
            background.cancel_scope.cancel()

    async def _poll(self, nursery: trio.Nursery) -> None:
        pause_s = POLL_MIN_S
        while not self._context.stopping.is_set():
            count = min(self._concurrency - len(self._running), CLAIM_MAX)
            if not count:
                self._changed = trio.Event()
                await self._changed.wait()
                continue
            claim = partial(
                store.claim,
                worker=self.name,
                sagas=list(self._sagas.values()),
                running=list(self._running),
                count=count,
                lease_s=self._context.lease_s,
            )
            records = await self._try("claim sagas", claim, store.begin(self._context.lease_s))
            for record in records or ():
                self._running.append(record.saga_id)
                nursery.start_soon(self._run_saga, record)
            pause_s = POLL_MIN_S if records else min(2 * pause_s, POLL_MAX_S)
            if records is None:
                await trio.sleep(1)
            elif len(records) < count:
                await trio.sleep(pause_s)

    async def _run_saga(self, record: SagaRecord) -> None:
        runner = Runner(self._context, self._sagas[record.name, record.version], record)
        renew = partial(store.renew, record=record, lease_s=self._context.lease_s)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._repeat, partial(self._try, "renew a lease", renew))
            nursery.start_soon(self._repeat, partial(self._in_thread, runner.ping))
            if record.deadline is not None:
                nursery.start_soon(self._enforce_deadline, runner, record.deadline)
            try:
                await self._in_thread(runner.run)
            except Exception:  # noqa: BLE001 - one saga must not end the worker
                _log.exception(
                    "%s %s: abandoned until its lease expires", record.name, record.saga_id
                )
            nursery.cancel_scope.cancel()
        self._running.remove(record.saga_id)
        self._changed.set()

    async def _enforce_deadline(self, runner: Runner, deadline: float) -> None:
        await trio.sleep(max(0.0, deadline - time.monotonic()))
        while True:
            await self._in_thread(runner.enforce_deadline)
            await trio.sleep(OVERDUE_S)

    async def _repeat(self, action: Callable[[], Awaitable[object]]) -> None:
        while True:
            await trio.sleep(self._context.lease_s / RENEWALS)
            await action()

    async def _report_unknown_versions(self) -> None:
        reported: set[tuple[str, int]] = set()
        find = partial(store.unknown_versions, sagas=list(self._sagas.values()))
        while True:
            for name, version, count in await self._try("check versions", find) or ():
                if (name, version) not in reported:
                    reported.add((name, version))
                    text = "unknown version %d of saga %r: %d waiting for a worker that defines it"
                    _log.warning(text, version, name, count)
            await trio.sleep(VERSIONS_S)

    async def _prune(self, saga: Saga, keep_s: float) -> None:
        prune = partial(store.prune, age_s=keep_s, name=saga.name, version=saga.version)
        begin = store.begin(self._context.lease_s)
        while True:
            after: UUID | None = UUID(int=0)
            while after is not None:
                batch = await self._try("delete expired sagas", partial(prune, after=after), begin)
                after = batch[1] if batch else None
            await trio.sleep(max(keep_s / PRUNINGS, PRUNE_MIN_S))

    async def _try[T](
        self, what: str, statement: Callable[[Connection], T], begin: Template | None = None
    ) -> T | None:
        """Run repeatable statements. A worker outlives outages, so errors are only logged."""
        call = Call(self._context.pool, statement, begin, STATEMENT_S, is_idempotent=True)
        try:
            return await self._in_thread(call.result)
        except (psycopg.Error, DeadlineExceeded) as error:
            _log.warning("cannot %s: %s", what, describe(error))
            return None

    async def _in_thread[T](self, function: Callable[[], T]) -> T:
        return await trio.to_thread.run_sync(
            function, abandon_on_cancel=True, limiter=self._threads
        )


@contextmanager
def in_background(
    pool: Pool, sagas: Sequence[Saga], *, lease_s: float, concurrency: int
) -> Iterator[None]:
    """Run a worker in a thread, with connections of its own. Leaving waits for running steps."""
    if not (0 < lease_s <= LEASE_MAX_S and concurrency >= 1):
        raise ValueError("concurrency must be positive, and lease_s too, up to a day")
    tokens: queue.SimpleQueue[trio.lowlevel.TrioToken] = queue.SimpleQueue()
    with closing(pool.sibling(concurrency + SPARE_CONNECTIONS)) as own:
        worker = Worker(own, sagas, lease_s=lease_s, concurrency=concurrency)

        async def run() -> None:
            tokens.put(trio.lowlevel.current_trio_token())
            await worker.run()

        thread = threading.Thread(target=trio.run, args=(run,), name="saga-worker", daemon=True)
        thread.start()
        token = tokens.get()
        try:
            yield
        finally:
            token.run_sync_soon(worker.stop)
            thread.join()
