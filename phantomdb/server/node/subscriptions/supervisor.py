"""Runs a worker for each enabled subscription, on the node that leads the local tables.

Two nodes may both do so for a moment. That is safe: only the last worker to claim a position can
commit.
"""

import logging
from collections.abc import Callable
from dataclasses import replace

import trio

from phantomdb.base.decoding import convert
from phantomdb.base.errors import PhantomError, Refused
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.periodic import Wakeup, every
from phantomdb.base.retries import retrying
from phantomdb.base.world import Address
from phantomdb.control.subscriptions.store import Report, Store, Stored
from phantomdb.core import Node
from phantomdb.logical.jobs import Failure, Progress
from phantomdb.logical.pgoutput import format_lsn
from phantomdb.server.children.process import RestartPauses
from phantomdb.server.node.subscriptions.child import Child

logger = logging.getLogger("phantomdb.subscriptions")

#: The interval of stored reports. A change of state is stored at once.
_REPORT_S = 2.0
#: A worker logs in as the owner, or as another superuser if the owner cannot.
_LOGIN = """
    SELECT d.datname, r.rolname FROM pg_catalog.pg_database d, pg_catalog.pg_roles r
    WHERE d.oid = $1 AND r.rolsuper AND r.rolcanlogin ORDER BY r.oid <> $2, r.oid LIMIT 1
"""


class Supervisor:
    """Starts and ends this node's workers."""

    def __init__(self, node: Node, name: str, store: Store, listen: Callable[[], Address]) -> None:
        """`listen` opens the node's listener for its children, and returns its address."""
        self.node = node
        self.name = name
        self.store = store
        self.listen = listen
        #: The running workers, by OID and generation.
        self._running: dict[tuple[int, int], trio.CancelScope] = {}

    async def step(self, nursery: trio.Nursery) -> None:
        """Make the workers match the definitions. Raises as `Node.read_rows` does."""
        # A node that has lost its quorum must release its slots without reading first.
        self._end_unwanted()
        await self.store.follow()
        self._end_unwanted()
        for key, stored in self._wanted().items():
            if key not in self._running:
                self._running[key] = trio.CancelScope()
                nursery.start_soon(_Supervised(self, stored).run, self._running[key])

    def _wanted(self) -> dict[tuple[int, int], Stored]:
        enabled = [stored for stored in self.store.known if stored.subscription.is_enabled]
        if not enabled or ROWS_GROUP not in self.node.led():
            return {}
        return {
            (stored.subscription.oid, stored.subscription.generation): stored for stored in enabled
        }

    def _end_unwanted(self) -> None:
        for key in sorted(self._running.keys() - self._wanted().keys()):
            self._running.pop(key).cancel()


class _Supervised:
    """The worker of one generation of a subscription, across restarts."""

    def __init__(self, supervisor: Supervisor, stored: Stored) -> None:
        self._supervisor = supervisor
        self._stored = stored
        self._subscription = stored.subscription
        self._database = stored.report.database
        self._progress = Progress()
        self._has_changed = Wakeup()

    async def run(self, scope: trio.CancelScope) -> None:
        with scope:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._keep_reporting)
                await self._keep_running()
                scope.cancel()

    async def _keep_running(self) -> None:
        # Nothing that the process sends may end the node.
        async for attempt in retrying(Exception, pause_s=RestartPauses()):
            with attempt:
                async with Child(self._supervisor.name) as child:
                    child.on_progress = self._on_progress
                    failure = await child.ask("work", self._subscription, await self._login())
                await self._pause(convert(failure, Failure))
            if isinstance(error := attempt.error, PhantomError):
                self._on_progress(Progress("retrying", error.message))
            elif error:
                logger.error("the worker of a subscription cannot be supervised", exc_info=error)

    async def _login(self) -> dict[str, str]:
        subscription = self._subscription
        with await self._supervisor.node.connect() as db:
            rows = (await db.execute(_LOGIN, subscription.database, subscription.owner)).rows
        if not rows:
            raise Refused("no superuser can log in to the subscription's database")
        [[self._database, role]] = rows
        address = self._supervisor.listen()
        return {
            "host": address.host,
            "port": str(address.port),
            "dbname": self._database,
            "user": role,
            "application_name": "phantomdb subscription",
        }

    async def _pause(self, failure: Failure) -> None:
        old = self._subscription
        was_copying = self._progress.state == "copying"
        paused = replace(
            old,
            is_enabled=False,
            failure=failure,
            copy_errors=old.copy_errors + was_copying,
            apply_errors=old.apply_errors + (not was_copying),
        )
        # A conflict's message quotes rows, which do not belong in the log.
        why = failure.message
        if failure.table or failure.lsn:
            where = f"at {format_lsn(failure.lsn)}" if failure.lsn else "in its copy"
            why = f"error {failure.sqlstate} of {failure.table or 'a commit'} {where}"

        # Dropping a subscription can fail its worker. This write then fails, and is not logged.
        store, is_written = self._supervisor.store, False
        try:
            await store.change(self._stored, paused)
            is_written = True
        finally:
            # The supervisor cancels this task once it reads the pause, perhaps before the reply.
            read = (stored.subscription for stored in store.known)
            if is_written or any(
                (subscription.oid, subscription.failure) == (old.oid, failure)
                for subscription in read
            ):
                logger.error("subscription_paused %s: %s", old.name, why)

    def _on_progress(self, progress: Progress) -> None:
        name = self._subscription.name
        if progress.lag_error and progress.lag_error != self._progress.lag_error:
            logger.warning("subscription %s cannot measure its lag: %s", name, progress.lag_error)
        if (progress.state, progress.error) != (self._progress.state, self._progress.error):
            self._has_changed.set()
            if progress.state == "retrying":
                logger.warning("subscription %s is retrying: %s", name, progress.error)
            else:
                logger.info("subscription %s is %s", name, progress.state)
        self._progress = progress

    async def _keep_reporting(self) -> None:
        await every(
            "report on subscription",
            _REPORT_S,
            self._report,
            subject=self._subscription.name,
            wake=self._has_changed.wait,
            sleeps_first=True,
            logger=logger,
        )

    async def _report(self) -> None:
        supervisor = self._supervisor
        report = Report(
            self._subscription.oid,
            self._subscription.generation,
            supervisor.node.now().timestamp(),
            supervisor.name,
            self._database,
            self._progress,
        )
        await supervisor.store.report(report)
