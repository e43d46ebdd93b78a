"""The Redis service of a node: builds its parts, takes the core's events, and runs its tasks."""

import logging
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import asdict
from functools import partial

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.periodic import RETRY_S, every
from phantomdb.base.troubles import Troubles
from phantomdb.base.world import Random
from phantomdb.core import Node
from phantomdb.core.remote import SharedCommands
from phantomdb.core.resp import (
    RespBindings,
    RespClosed,
    RespCommands,
    RespEnded,
    RespEvent,
    RespOpened,
)
from phantomdb.core.security import KnownRole
from phantomdb.core.sql.pool import SUPERUSER, Pool
from phantomdb.server.redis.broker import Broker
from phantomdb.server.redis.clients import dispatch
from phantomdb.server.redis.clients.logins import Logins
from phantomdb.server.redis.clients.shared import SharedClient, shared_commands
from phantomdb.server.redis.clients.state import Client, Server
from phantomdb.server.redis.commands import execute
from phantomdb.server.redis.commands.table import Args
from phantomdb.server.redis.maintenance import REFRESH_S, SWEEP_S, Maintenance
from phantomdb.server.redis.peers import Peers
from phantomdb.server.redis.replies import ReplyError, encode, encode_scalar
from phantomdb.server.redis.scripts import evaluation
from phantomdb.server.redis.scripts.evaluation import Evaluator
from phantomdb.server.redis.scripts.library import Library
from phantomdb.server.redis.store.bindings import FILL_S, Bindings, Misses, select_json
from phantomdb.server.redis.store.job import Job, Request
from phantomdb.server.redis.store.keyspace import Store
from phantomdb.server.redis.store.runner import Runner
from phantomdb.server.redis.store.tables import Tables
from phantomdb.server.redis.store.transaction import Access
from phantomdb.server.redis.store.waiters import Waiters
from phantomdb.server.redis.topology import Listener, Topology
from phantomdb.server.redis.tracking.changed_keys import ChangedKeys, ReadChanges
from phantomdb.server.redis.tracking.invalidator import Invalidator

logger = logging.getLogger("phantomdb.caching.service")

#: The interval at which the roles of open connections are read again.
ROLES_S = 1.0
#: The interval at which a node announces its address, and looks for a new primary.
ANNOUNCE_S = 1.0
#: A longer reply is encoded in a task of its own, so that its lane's task does not take long.
_SHORT_REPLY_BYTES = 64 << 10


class CacheService:
    """Serves the Redis clients of one node."""

    def __init__(
        self,
        node: Node,
        random: Random,
        linked: Callable[[], Collection[int]],
        *,
        address: tuple[str, int],
        is_restart: bool,
        read_changes: ReadChanges,
    ) -> None:
        """`linked` returns the connected peers.

        `address` is the listener's, for clients.
        """
        self._node = node
        self._nursery: trio.Nursery | None = None
        #: In a secondary process, the catalog's version at the last commands of each role.
        self._role_versions: dict[str, int] = {}
        peers = self.peers = Peers(node.id, linked, node.send_control)
        pool, waiters = Pool(node, SUPERUSER), Waiters(peers)
        broker, shard_broker = (Broker(peers, node.resp.push, prefix) for prefix in ("", "s"))
        tables = Tables(pool)
        # Clients may still hold misses from before a restart.
        misses = Misses(trio.current_time() + FILL_S * is_restart)
        store = Store(tables, Bindings(pool, misses), random, self._publish_event)

        maintenance = Maintenance(node.resp, pool, store, peers)
        runner, scripts = Runner(node, store, waiters), Library(pool, tables, peers)
        evaluator = Evaluator(scripts, {b"publish": broker, b"spublish": shard_broker}, waiters)
        changes = ChangedKeys(node, pool, store.bindings, read_changes)
        clients: dict[int, Client] = {}
        self._server = Server(
            node,
            Topology(node, peers, *address, lambda: len(linked())),
            pool,
            store,
            runner,
            Logins(node, runner.close_sessions),
            broker,
            shard_broker,
            waiters,
            scripts,
            evaluator,
            maintenance,
            Invalidator(changes, store.bindings, clients.get, node.resp.push),
            execute.COMMANDS | evaluation.TABLE.commands,
            dispatch.COMMANDS,
            clients=clients,
        )
        self._server.topology.on_switch = self._publish_switch

    async def run(self, task_status: trio.TaskStatus[None]) -> None:
        """Run until cancelled. Has started after one attempt to create and read the settings."""
        server, maintenance = self._server, self._server.maintenance
        async with trio.open_nursery() as self._nursery:
            server.runner.start(self._nursery)
            with Troubles(logger).logged("read the cache's settings"):
                await maintenance.load()

            for what, interval_s, step in (
                ("read the cache's settings", REFRESH_S, maintenance.load),
                ("delete expired keys", SWEEP_S, maintenance.sweep_keys),
                ("delete orphaned items", SWEEP_S, maintenance.sweep_items),
                ("read the roles of Redis clients", ROLES_S, self._refresh_roles),
            ):
                self._repeat(what, interval_s, step, sleeps_first=True)
            on_change = partial(self._repeat, wake=maintenance.wait_for_change)
            on_change(
                "report the cache's writes", maintenance.report_interval_s, maintenance.report
            )
            on_change("evict keys", maintenance.eviction_interval_s, maintenance.evict)
            self._repeat("announce the Redis listener", ANNOUNCE_S, server.topology.announce)
            self._repeat("invalidate tracked keys", 0, server.invalidator.poll)  # It paces itself.
            task_status.started()

    def use_secondaries(
        self,
        share: Callable[[Sequence[bytes]], None],
        counts: Callable[[], Awaitable[dict[str, int]]],
    ) -> None:
        """Call `share` with the commands that other processes may run, whenever they may change."""
        server = self._server
        server.secondary_counts = counts
        server.maintenance.on_change = lambda: share(shared_commands(server))

    def start_secondary(self, nursery: trio.Nursery) -> None:
        """Replace `run` in a process that only takes shared commands."""
        self._nursery = nursery
        self._server.runner.start(nursery)
        self._repeat("read the shards of keys", REFRESH_S, self._server.store.tables.read_shards)

    def take_shared(self, event: SharedCommands, catalog_version: int) -> None:
        """Start a batch in a secondary process, without waiting."""
        client = SharedClient(self._server, event.connection, event.mode)
        # This process sees no logins, so any change may have given the name to another role.
        if client.role != SUPERUSER and self._role_versions.get(client.role) != catalog_version:
            self._role_versions[client.role] = catalog_version
            self._server.runner.close_sessions(client.role)
        self._start(client, event.commands)

    def take(self, event: RespEvent) -> None:
        """Handle an event, without waiting."""
        server = self._server
        if isinstance(event, RespBindings):
            server.store.bindings.replace(event.bindings)
            texts = {
                binding.key_prefix: select_json(binding)
                for binding in event.bindings
                if binding.key_prefix
            }
            self._node.resp.set_bound_gets(event.number, texts)
            server.maintenance.on_change()
            return
        assert self._nursery is not None, "the core admits clients only after `run` has started"
        match event:
            case RespOpened():
                client = server.clients[event.connection] = Client(server, event)
                server.store.counts.connections += 1
                self._nursery.start_soon(self._greet, client)
            case RespCommands():
                self._start(server.clients[event.connection], event.commands)
            case RespEnded():
                server.clients[event.connection].end()
            case RespClosed():
                client = server.clients.pop(event.connection)
                server.maintenance.shortcut_users.remove(client.number)
                server.invalidator.stop(client)
                client.end()
                client.unsubscribe_all()

    def stats(self) -> tuple[dict[str, int], dict[str, int]]:
        """Return this process's counters and gauges, for metrics."""
        server = self._server
        gauges = {
            "clients": len(server.clients),
            "blocked_clients": server.waiters.count,
            "full": int(server.store.is_full),
        }
        return asdict(server.store.counts), gauges

    async def _greet(self, client: Client) -> None:
        with suppress(PhantomError):
            client.login = await self._server.logins.without_password(client.opened)
        client.end_batch(b"")

    def _start(self, client: Client, batch: list[Args]) -> None:
        """Start a batch. A single command on keys needs no task: its lane's task answers it."""
        client.begin_batch()
        if (job := dispatch.lone_job(client, batch)) is None:
            self._server.budget.renew()  # The core's events have just been dispatched.
            self._serve_in_task(client, partial(dispatch.run_batch, client, batch))
            return
        request = Request([job], partial(self._answer, client, job))
        budget = client.new_budget(writes=job.access is Access.WRITE)
        self._server.runner.submit(client.role, request, budget)

    def _answer(self, client: Client, job: Job) -> None:
        is_long = isinstance(job.reply, bytes) and len(job.reply) > _SHORT_REPLY_BYTES
        if not is_long and (encoded := encode_scalar(job.reply)):
            client.end_batch(encoded)
        else:
            self._serve_in_task(client, partial(dispatch.write_reply, client, job.reply))

    def _serve_in_task(self, client: Client, work: Callable[[], Awaitable[None]]) -> None:
        assert self._nursery is not None, "the core admits clients only after `run` has started"
        self._nursery.start_soon(self._serve, client, work, name="client")

    async def _serve(self, client: Client, work: Callable[[], Awaitable[None]]) -> None:
        resp = self._node.resp
        try:
            await work()
        except Exception:
            # One client's command must not end the node.
            logger.exception("the Redis command %s failed", client.last_command)
            error = ReplyError("UNKNOWN outcome: internal error; see the node's log")
            client.flush(encode(error, client.protocol))
            client.is_closing = True
        if client.number not in self._server.clients:
            client.unsubscribe_all()
        if client.is_closing:
            client.flush()
            resp.close(client.number)
        else:
            client.end_batch(client.take_output())

    async def _refresh_roles(self) -> None:
        """Apply revocations, and close the connections that a role may no longer have."""
        found: dict[tuple[int, str], KnownRole | None] = {}
        for client in list(self._server.clients.values()):
            login = client.login
            if login is None or login.known is None:
                continue
            key = (login.known.oid, login.whence.rpartition(":")[0])
            if key not in found:
                found[key] = await self._server.logins.look_up(login)
            if known := found[key]:
                login.known = known
            if client.login is login and (not known or client.has_lost_channels()):
                client.kill()

    def _publish_switch(self, former: Listener, new: Listener) -> None:
        """Tell clients of Sentinel about a new primary."""
        server = self._server
        if name := server.maintenance.settings.values["sentinel-master-name"].encode():
            addresses = (b"%b %d" % (listener.host, listener.port) for listener in (former, new))
            server.broker.deliver(b"+switch-master", b" ".join([name, *addresses]))

    def _publish_event(self, number: int, event: str, keys: list[bytes]) -> None:
        """Publish the keyspace notifications that the settings enable."""
        if event not in self._server.store.published_events:
            return
        channels, name = self._server.maintenance.settings.event_flags, event.encode()
        publish = self._server.broker.publish_without_waiting
        for key in keys:
            if "K" in channels:
                publish(b"__keyspace@%d__:%b" % (number, key), name)
            if "E" in channels:
                publish(b"__keyevent@%d__:%b" % (number, name), key)

    def _repeat(
        self,
        what: str,
        interval_s: float | Callable[[], float],
        step: Callable[[], Awaitable[None] | None],
        *,
        wake: Callable[[], Awaitable[None]] = trio.sleep_forever,
        sleeps_first: bool = False,
    ) -> None:
        """Start a periodic task. A dropped table may cause its failure, so tables are looked up."""

        async def run_step() -> None:
            try:
                if (running := step()) is not None:
                    await running
            except PhantomError:
                self._server.store.tables.forget()
                raise

        assert self._nursery is not None, "tasks start in `run` or `start_secondary`"
        task = partial(every, wake=wake, sleeps_first=sleeps_first, retry_s=RETRY_S, logger=logger)
        self._nursery.start_soon(task, what, interval_s, run_step, name=what)
