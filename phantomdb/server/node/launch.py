"""Starts a node from its settings, runs it, and stops it on a signal.

The order is: the reactor with the peer and admin listeners, cluster formation, the core, the links,
the leaders, the client listeners, and the ready line. All sockets are bound first, so that a port
in use is reported before the data directory is touched. SQL clients get 57P03 until the ready
line.
"""

import json
import logging
import math
from collections.abc import Awaitable, Callable
from dataclasses import asdict
from datetime import datetime
from functools import partial

import trio

from phantomdb.base.errors import Corrupted, NotFormed, PhantomError
from phantomdb.base.periodic import every
from phantomdb.base.settings import NodeSettings, Slots
from phantomdb.base.world import Address, Request, World
from phantomdb.control.cluster.dialling import Dialler
from phantomdb.control.cluster.formation import LocalIdentity
from phantomdb.control.cluster.greetings import Greetings, MemberServices
from phantomdb.control.cluster.joining.admission import Admission
from phantomdb.control.cluster.joining.directory import Joining
from phantomdb.control.cluster.joining.discovery import Discovery, lan_names
from phantomdb.control.cluster.membership import Member, Membership
from phantomdb.control.cluster.reports import REPORT_S
from phantomdb.core import Node, Reactor
from phantomdb.core.events import Event, FirstMessage, HttpRequest
from phantomdb.server.admin.calls import Services
from phantomdb.server.admin.dispatch import AdminApi
from phantomdb.server.console.service import Console, NodeFacts
from phantomdb.server.node import scratch
from phantomdb.server.node.events import ListenerEvents
from phantomdb.server.node.health import NodeHealth, Starting
from phantomdb.server.node.listeners.addresses import advertised, check_reachable, is_any
from phantomdb.server.node.listeners.certificates import Certificates
from phantomdb.server.node.listeners.listening import Listeners, check_descriptors
from phantomdb.server.node.parts import NodeServices
from phantomdb.server.node.replacement import Replacement
from phantomdb.server.node.serving.supervisor import Listening
from phantomdb.server.node.stopping import Stopping

logger = logging.getLogger("phantomdb.node.launch")

#: How often a starting node extends systemd's timeout, and by how much.
EXTEND_EVERY_S, EXTENSION_S = 5.0, 60.0
#: The extension for recovery, which blocks the control plane, so that it cannot be renewed.
RECOVERY_S = 3_600.0


def _reachable(bound: Address, pg: Address) -> Address:
    """Return a listener's address for clients. A wildcard host becomes that of `pg`."""
    return Address(pg.host, bound.port) if is_any(bound.host) else bound


class Launcher:
    """Starts one node, runs it, stops it."""

    def __init__(
        self, settings: NodeSettings, world: World, *, cores: int, descriptors: int
    ) -> None:
        self._settings = settings
        self._world = world
        self._cores = cores
        self._descriptors = descriptors
        self._session_threads = settings.session_threads_on(cores)
        self._serving_processes = settings.serving_processes_on(cores)
        self._slots = Slots.of(descriptors, self._session_threads, self._serving_processes)
        self._stopping = Stopping(settings.limits)
        self._console = Console()
        self._joining: Joining | None = None
        self._replacement = Replacement(settings, world)
        self._node: Node | None = None
        self._parts: NodeServices | None = None
        self._backlog: list[Event] = []
        self._is_serving = False
        self._health: Starting | NodeHealth
        self._certificates: Certificates
        self._reactor: Reactor
        #: The time of a scheduled restart, if any.
        self.restarts_at: datetime | None = None
        self.restart_grace_s: float | None = None
        self._extended_at = -math.inf
        #: Whether to execute the process again once `run` has returned.
        self.restarts = False

    def stop(self, *, grace_s: float | None = None, restarts: bool = False) -> None:
        """Begin a graceful shutdown. A restart never overrides a request to stop for good."""
        self.restarts = restarts and (self.restarts or not self._stopping.begun.is_set())
        self._stopping.begin(grace_s)

    def restarts_after(self, error: PhantomError) -> bool:
        """Whether to execute the process again after `run` has failed, so that it can rejoin."""
        is_wanted = self._node is not None and (self.restarts or not self._stopping.begun.is_set())
        return isinstance(error, Corrupted) and is_wanted and self._replacement.allows_restart()

    def reload(self) -> None:
        """Reload the certificates, which are all that can change while the node runs."""
        logger.info("reload requested: checking the certificates; other settings need a restart")
        self._certificates.renew(self._reactor)

    async def run(self, say_ready: Callable[[str], None]) -> None:
        """Run until a signal or an operator ends it; `say_ready` is called with the ready line."""
        settings = self._settings
        check_reachable(settings)
        check_descriptors(self._descriptors, self._session_threads, self._serving_processes)
        self._certificates = Certificates(settings)
        listeners = Listeners.open(settings, self._world)
        try:
            await self._run(listeners, say_ready)
        finally:
            listeners.close()

    async def _run(self, listeners: Listeners, say_ready: Callable[[str], None]) -> None:
        reactor = self._reactor = Reactor.start(
            self._world,
            self._settings.limits,
            self._slots,
            self._certificates.security,
            listeners=[[listener.detach() for listener in kind] for kind in listeners.by_kind],
        )
        try:
            with self._world.on_terminate() as terminated, self._world.on_request() as asked:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._stop_on, terminated, reactor, nursery.cancel_scope)
                    nursery.start_soon(self._on_requests, asked)
                    nursery.start_soon(self._certificates.watch, reactor)
                    await self._start(nursery, listeners, reactor, say_ready)
        finally:
            reactor.stop(self._stopping.patience_s())
            if self._node is not None:
                logger.info("stopped")

    async def _start(
        self,
        nursery: trio.Nursery,
        listeners: Listeners,
        reactor: Reactor,
        say_ready: Callable[[str], None],
    ) -> None:
        settings, world = self._settings, self._world
        own = self._own(listeners)
        dialler = Dialler(reactor, world.network)
        bound = listeners.peers[0].address
        discovery = Discovery(world.network, settings.join, settings.discovery, bound)
        joining = self._joining = Joining(
            settings, world.random, lambda: self._open_checked(reactor), dialler.ask, discovery
        )
        self._health = Starting(
            own.name,
            own.pg,
            own.admin,
            settings.network,
            missing=lambda: joining.missing | self._replacement.missing,
        )
        greetings = Greetings(reactor, joining.answer)
        admin = AdminApi(reactor, nursery, lambda: self._health, self)
        admin.console = self._console.answer
        listener_events = ListenerEvents(listeners, greetings, self._stopping, admin)
        reactor.on_event = listener_events.take
        nursery.start_soon(reactor.run)
        nursery.start_soon(every, "publish the node's state", REPORT_S, self._publish_state)

        node = self._node = await self._replacement.open_or_rejoin(joining.join, own, dialler.ask)
        scratch.prepare(settings.directory)
        node.resp.has_shortcut = settings.resp_shortcut
        read_port = listeners.readers[0].address.port if listeners.readers else 0
        parts = self._parts = NodeServices(
            node,
            reactor,
            world,
            settings,
            own=own,
            read_port=read_port,
            listening=self._serving(listeners, own),
            record=self._replacement.record,
            stopping=self._stopping,
        )
        self._health = parts.health
        parts.repairs.healer.restart = partial(self.stop, restarts=True)
        parts.health.certificate_left_s = lambda: self._certificates.security.left_s
        self._check_member(parts.membership)
        self._open_admin(admin, parts, nursery)
        reactor.on_event = parts.events(listener_events, nursery).take
        for event in self._backlog:
            reactor.on_event(event)
        admission = Admission(node, parts.membership, parts.roster, lan_names(settings.discovery))
        admission.check_rejoin = parts.repairs.rejoins.check
        greetings.services = MemberServices(
            parts.links, parts.membership, admission, parts.relay, nursery
        )
        nursery.start_soon(self._stop_when_removed, parts.membership)
        nursery.start_soon(discovery.announce)
        await parts.start(nursery)
        if self._stopping.begun.is_set():
            return
        self._is_serving = True
        reactor.open_clients()
        self._publish_state()
        self._say(parts.membership.own, listeners, say_ready)

    def _check_member(self, membership: Membership) -> None:
        """Raise `PhantomError` unless the open node may run under its name and its id."""
        self._certificates.check_member(membership.own.name)
        self._replacement.check_not_admitted(membership.nodes)
        membership.check_not_removed()

    def _serving(self, listeners: Listeners, own: LocalIdentity) -> Listening:
        return Listening(
            self._settings.name,
            listeners.resp[0].address.port if listeners.resp else 0,
            _reachable(listeners.resp[0].address, own.pg).host if listeners.resp else "",
            str(_reachable(listeners.search[0].address, own.pg)) if listeners.search else "",
            listeners.children.listen,
            self._serving_processes,
        )

    def _open_admin(self, admin: AdminApi, parts: NodeServices, nursery: trio.Nursery) -> None:
        """Give the admin API and the console the services of the open node."""
        services = admin.services = Services(
            parts.node,
            parts.configured,
            parts.switcher,
            self,
            self._world.random,
            parts.shards.operations,
            parts.scaling,
            parts.sessions,
            parts.trends,
            parts.repairs.verifier,
        )
        serving = parts.serving
        admin.refresh_metrics = serving.refresh_stats
        facts = NodeFacts(
            services,
            parts.health,
            serving.refresh_stats,
            serving.cache_stats,
            serving.page,
            parts.health.reported,
        )
        nursery.start_soon(self._console.run, facts)

    def _own(self, listeners: Listeners) -> LocalIdentity:
        """Return this node's name and advertised addresses."""
        settings, network = self._settings, self._world.network

        def published(bound: Address, advertise: Address | None) -> Address:
            return advertised(bound, advertise, settings.join, network.is_own, network.host_name)

        return LocalIdentity(
            b"",
            settings.name,
            published(listeners.peers[0].address, settings.advertise_peer),
            published(listeners.clients[0].address, settings.advertise_pg),
            published(listeners.admin.address, settings.advertise_admin),
        )

    def _open_checked(self, reactor: Reactor) -> Node:
        """Open the data directory, unless its record shows that it has lost data."""
        self._replacement.check_current()
        try:
            return self._open_core(reactor)
        except NotFormed:
            self._replacement.check_new()
            raise

    def _open_core(self, reactor: Reactor) -> Node:
        """Open the data directory. The core's events wait in the backlog for `NodeServices`."""
        settings = self._settings
        self._world.extend_start(RECOVERY_S, "opening the data directory")
        node = Node.open(
            settings.directory,
            reactor,
            self._world,
            memory_bytes=settings.memory_bytes,
            sql_memory_bytes=settings.sql_memory_bytes,
            cores=self._cores,
            sessions_max=self._slots.sessions(settings.limits),
            slow_statement_ms=settings.slow_statement_ms,
            tracked_statements=settings.tracked_statements,
            session_threads=self._session_threads,
            open_tables_max=self._slots.table_files,
            log_bytes=settings.log_bytes,
            network=settings.network,
        )
        on_listener_event = reactor.on_event

        def on_event(event: Event) -> None:
            if isinstance(event, FirstMessage | HttpRequest):
                on_listener_event(event)
            else:
                self._backlog.append(event)

        reactor.on_event = on_event
        return node

    async def _stop_when_removed(self, membership: Membership) -> None:
        """Shut down gracefully on removal. A node that does not serve yet fails to start."""
        await membership.wait_for_removal()
        self._replacement.check_not_admitted(membership.nodes)
        if not self._is_serving:
            membership.check_not_removed()
        logger.warning("this node was removed from the cluster, and stops")
        self.stop()

    def _publish_state(self) -> None:
        """Publish this node's current state to the reactor and to the other nodes."""
        phase = "serving" if self._is_serving else "starting"
        phase = "stopping" if self._stopping.begun.is_set() else phase
        if parts := self._parts:
            parts.roster.send_report(phase)
            parts.roster.note_absences()
            parts.event_history.look()
            self._stopping.watch(parts.node)
            is_due = self.restarts_at is not None and self.restarts_at <= parts.node.now()
            if is_due and phase == "serving" and not parts.configured.known.is_paused:
                self.stop(grace_s=self.restart_grace_s, restarts=True)
        profile = self._health.profile(phase)
        self._reactor.describe(profile)
        if phase == "starting" and trio.current_time() >= self._extended_at + EXTEND_EVERY_S:
            self._extended_at = trio.current_time()
            self._world.extend_start(EXTENSION_S, json.loads(profile.why or '"starting"'))

    def _say(self, own: Member, listeners: Listeners, say_ready: Callable[[str], None]) -> None:
        sessions = self._slots.sessions(self._settings.limits)
        logger.info("serving at most %d sessions", sessions)
        ready = {"node": own.name, "pg": own.pg, "peer": own.peer, "admin": own.admin}
        for name, optional in (("resp", listeners.resp), ("search", listeners.search)):
            for listener in optional:
                ready[name] = str(_reachable(listener.address, Address.parse(own.pg)))
        try:
            say_ready(json.dumps(ready))
        except OSError as error:
            logger.warning("cannot write the ready line: %s", error.strerror)

    async def _on_requests(self, asked: Callable[[], Awaitable[Request]]) -> None:
        """Handle SIGHUP and SIGUSR1 until cancelled."""
        while True:
            if await asked() is Request.RELOAD:
                self.reload()
            elif self._node is None:
                missing = self._joining.missing if self._joining else {}
                logger.info("status report: not formed yet; missing %s", missing)
            else:
                groups = [asdict(group) for group in self._node.status()]
                report = {"groups": groups, "counts": self._node.stats()}
                logger.info("status report: %s", json.dumps(report))

    async def _stop_on(
        self,
        terminated: Callable[[], Awaitable[None]],
        reactor: Reactor,
        scope: trio.CancelScope,
    ) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._stop_on_signal, terminated)
            await self._stopping.begun.wait()
            nursery.cancel_scope.cancel()
        logger.info("shutdown requested")
        self._publish_state()
        links = self._parts.links if self._parts else None
        skip = partial(self._stop_on_signal, terminated)
        await self._stopping.run(reactor, self._node, links, skip=skip)
        scope.cancel()

    async def _stop_on_signal(self, terminated: Callable[[], Awaitable[None]]) -> None:
        await terminated()
        self.stop()
