"""Starts a node's serving processes, answers their calls, and replaces all if one ends or is stuck.

A node with a Redis or search listener starts them with itself, and any other node starts one with
the first page of the console. Nothing here waits for a process without a deadline.
"""

import logging
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import NoReturn

import cbor2
import trio

from phantomdb.base.errors import Refused
from phantomdb.base.world import Address
from phantomdb.control.cluster.links import Links
from phantomdb.core import Node
from phantomdb.core.remote import VERSION, Route
from phantomdb.server.admin.login import Guesses
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.children.process import Process, RestartPauses, Stuck
from phantomdb.server.node.serving.calls import REPORT_S, CallHandler, Calls, Setup
from phantomdb.server.node.serving.counts import Counts, Report
from phantomdb.server.node.serving.layouts import Layouts

logger = logging.getLogger("phantomdb.node.serving.supervisor")

#: How long an answer may wait for room in a process's socket.
_UNREAD_S = 5.0
#: How long a process may take to exit once its sockets have closed.
EXIT_S = 0.5
#: `/metrics` waits for a fresh report in steps of this length, while the process is only waiting
#: for a processor, and for at most `_FRESH_S_MAX`.
_FRESH_S, _FRESH_S_MAX = 0.1, 2.0

#: Returns the JSON of an admin route, given its path and query.
type AdminRoute = Callable[[str, str], Awaitable[bytes]]


@dataclass(frozen=True, slots=True)
class Listening:
    """The node's name and optional listeners."""

    name: str
    #: 0 without a Redis listener.
    resp_port: int
    resp_host: str
    #: The advertised address; empty without a search listener.
    search_address: str
    #: Opens the SQL listener for the node's own children.
    children: Callable[[], Address]
    process_count: int = 1

    @property
    def modules(self) -> list[str]:
        """The modules that serve those listeners."""
        cache = ["phantomdb.server.redis.service"] if self.resp_port else []
        return cache + (["phantomdb.server.search.node"] if self.search_address else [])


@dataclass(slots=True)
class _Child:
    """A serving process. `number` and `rank` are as in `Setup`."""

    number: int
    rank: int
    process: Process
    route: Route
    calls: Calls
    is_ready: bool = False
    #: When each of its periodic tasks last succeeded, by the node's clock.
    succeeded_at: dict[str, float] = field(default_factory=dict)

    async def refresh_report(self) -> None:
        """Wait for a new report, unless the process is busy or stuck."""
        process = self.process

        async def give_up_when_busy() -> None:
            await trio.sleep(_FRESH_S)
            first, idle = process.sample(), 0
            while idle < 2 and (sample := process.sample()).cpu_s < first.cpu_s + _FRESH_S:  # noqa: PLR2004
                idle = 0 if sample.is_ready else idle + 1
                await trio.sleep(_FRESH_S)
            nursery.cancel_scope.cancel()

        with trio.move_on_after(_FRESH_S_MAX):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(give_up_when_busy)
                with suppress(EOFError):
                    await self.calls.call("report")
                nursery.cancel_scope.cancel()


class Supervisor:
    """Keeps the serving processes running, once they are needed."""

    def __init__(
        self,
        node: Node,
        listening: Listening,
        links: Links,
        layouts: Layouts,
        search_metrics: SearchMetrics,
    ) -> None:
        self._node = node
        self._listening = listening
        self._links = links
        self._layouts = layouts
        self._counts = Counts(search_metrics)
        self._search_guesses = Guesses()
        self._is_needed = trio.Event()
        self._is_open = trio.Event()
        #: Set once the first processes are ready, or have ended.
        self._has_started = trio.Event()
        #: By rank.
        self._current: list[_Child] = []
        self._numbers = count(1)
        #: Set, and replaced, when `_current` gets a value.
        self._replaced = trio.Event()
        self._points: list[str] = []
        #: The processor time of the former processes, and of the current ones.
        self._retired_s = self._used_s = 0.0
        self._visits = count(1)
        self._routes: dict[int, AdminRoute] = {}
        #: The handlers of the process's calls, by topic.
        self.on_call: dict[str, CallHandler] = {
            "route": self._route,
            "secondary_counts": self._secondary_counts,
        }
        if listening.modules:
            self._is_needed.set()

    async def run(self) -> None:
        """Run until cancelled, and then end the process."""
        await self._is_needed.wait()
        pauses = RestartPauses()
        while True:
            try:
                why = await self._run_all(pauses.pause_s)
            except OSError as error:
                why = f"cannot be started: {error}"
                await trio.sleep(pauses.pause_s)
            pause_s = next(pauses)
            self._counts.retire()
            self._retired_s, self._used_s = self._retired_s + self._used_s, 0.0
            self._has_started.set()
            logger.error("serving_restarted: the process %s; the next starts in %g s", why, pause_s)

    async def open(self) -> None:
        """Let the process use the node, and wait for its start if the node has a listener."""
        self._is_open.set()
        if self._listening.modules:
            await self._has_started.wait()

    def on_link_changed(self, peer: int) -> None:
        """Tell the process which nodes are linked, after a link to `peer` has come or gone."""
        for child in self._current:
            child.calls.note("links", sorted(self._links.connected), peer)

    def cache_stats(self) -> dict[str, int]:
        """Return the metrics of the Redis listener, as of the last report; none without one."""
        return self._counts.cache(self._node.resp.counters()) if self._listening.resp_port else {}

    def used_s(self) -> float:
        """Return the processor time of all serving processes so far."""
        self._used_s = max(
            self._used_s, sum(child.process.sample().cpu_s for child in self._current)
        )
        return self._retired_s + self._used_s

    def stats(self) -> dict[str, int]:
        """Return the metrics of the process itself."""
        counts = self._counts
        return {
            "serving_up": int(self._is_ready()),
            "serving_restarts": counts.restarts,
            "serving_interrupts": counts.interrupts,
        }

    def success_ages_s(self) -> dict[str, float]:
        """Return the time since each periodic task's last success; the longest of any process."""
        now, ages_s = trio.current_time(), dict[str, float]()
        for child in self._current:
            for task, succeeded_at in child.succeeded_at.items():
                ages_s[task] = max(ages_s.get(task, 0), now - succeeded_at)
        return ages_s

    async def refresh_stats(self, first_rank: int = 0) -> None:
        """Wait for new reports of the processes from a rank on, unless they are busy or stuck."""
        async with trio.open_nursery() as nursery:
            for child in self._current[first_rank:]:
                if child.is_ready:
                    nursery.start_soon(child.refresh_report)

    async def _secondary_counts(self) -> dict[str, int]:
        await self.refresh_stats(first_rank=1)
        return self._counts.cache_counts(first_rank=1)

    async def page(self, visit: Mapping[str, object], route: AdminRoute) -> bytes:
        """Render a page of the console. Raises `Refused` if the process ends meanwhile."""
        self._is_needed.set()
        while not self._current:
            await self._replaced.wait()
        number = next(self._visits)
        self._routes[number] = route
        try:
            return bytes(await self._current[0].calls.call("page", number, visit))
        except EOFError:
            raise Refused("the console is restarting", hint="Load the page again.") from None
        finally:
            del self._routes[number]

    async def _route(self, number: int, path: str, query: str) -> bytes:
        if number not in self._routes:
            raise Refused("the request has ended")
        return await self._routes[number](path, query)

    async def _run_all(self, pause_s: float) -> str:
        """Run the processes after a pause, during which clients wait. Return why one has ended."""
        children: list[_Child] = []
        ended: list[tuple[_Child, str | None]] = []
        processes = [
            Process(__package__, core_sockets=2, report_s=REPORT_S)
            for _ in range(self._listening.process_count)
        ]

        async def run(child: _Child) -> None:
            ended.append((child, await self._run_one(child, pause_s)))
            nursery.cancel_scope.cancel()

        try:
            async with trio.open_nursery() as nursery:
                for rank, process in enumerate(processes):
                    children.append(self._connect(process, rank, nursery))
                    nursery.start_soon(run, children[-1])
                self._current = children
                self._replaced.set()
                self._replaced = trio.Event()
                self.on_link_changed(0)
        finally:
            self._current = []
            for child in children:
                child.calls.close()
                child.route.close()
            patience_s = 0 if any(why for _, why in ended) else EXIT_S
            exits = [await process.end(patience_s) for process in processes]
        first, why = ended[0]
        return why or exits[first.rank]

    def _connect(self, process: Process, rank: int, nursery: trio.Nursery) -> _Child:
        number = next(self._numbers)
        route = Route(self._node.reactor, *process.detach(), number, is_main=rank == 0)
        calls = Calls(route.send, nursery)
        calls.on_call |= self.on_call
        return _Child(number, rank, process, route, calls)

    async def _run_one(self, child: _Child, pause_s: float) -> str | None:
        """Run a process until it must be killed, and return why; `None` if it is exiting."""
        try:
            await trio.sleep(pause_s)
            pid = child.process.start([self._listening.name, *self._listening.modules])
            logger.info("started the serving process %d", pid)
            await self._watch(child)
        except EOFError:
            return None
        except Stuck as stuck:
            return str(stuck)
        except OSError as error:
            return f"cannot be started: {error}"
        except Exception:
            # Nothing that the process sends may end the node.
            logger.exception("a message of the serving process failed")
            return "sent an invalid message"

    async def _watch(self, child: _Child) -> NoReturn:
        """Handle a process's messages. Raises `EOFError` or `Stuck`."""
        process, calls, watchdog = child.process, child.calls, child.process.watchdog
        answers: list[object] = []

        def on_report(cpu_s: float, fields: list[object]) -> None:
            watchdog.heard(cpu_s)
            self._on_report(Report(*fields), child)  # type: ignore[arg-type]

        calls.on_note |= {
            "setup": lambda: answers.append(self._setup(child.number, child.rank)),
            "layout": lambda known: answers.append(self._layouts.current(known)),
            "guess": lambda host, is_right: answers.append(
                self._search_guesses.admit(host, trio.current_time(), is_right=is_right)
            ),
            "alive": watchdog.heard,
            "report": on_report,
            "ready": lambda: self._on_ready(child),
        }
        await self._is_open.wait()
        while True:
            for frame in await process.receive():
                calls.take(frame)
            if answers:
                with trio.move_on_after(_UNREAD_S) as unread:
                    await process.control.send_async(cbor2.dumps(answers.pop()))
                if unread.cancelled_caught:
                    raise Stuck("does not read its socket")

    def _setup(self, number: int, rank: int) -> Setup:
        node, listening = self._node, self._listening
        return Setup(
            VERSION,
            number,
            rank,
            listening.process_count,
            (node.cluster, node.id, node.incarnation),
            listening.resp_port,
            listening.resp_host,
            node.resp.has_shortcut,
            listening.search_address,
            self._points,
        )

    def _on_report(self, report: Report, child: _Child) -> None:
        self._counts.add(report, child.rank)
        now = trio.current_time()
        child.succeeded_at = {task: now - age_s for task, age_s in report.success_ages_s.items()}
        if report.points is not None and child.rank == 0:
            self._points = report.points

    def _on_ready(self, child: _Child) -> None:
        child.is_ready = True
        if self._is_ready():
            self._has_started.set()

    def _is_ready(self) -> bool:
        return bool(self._current) and all(child.is_ready for child in self._current)
