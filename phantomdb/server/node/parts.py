"""Builds the services of a node whose core is open, each with its dependencies."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from importlib.metadata import version

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.periodic import FREQUENT_S, every, success_ages_s, until_done
from phantomdb.base.settings import NodeSettings
from phantomdb.base.world import World
from phantomdb.control.cluster.activity import peers as activity
from phantomdb.control.cluster.activity.citus import CitusActivity
from phantomdb.control.cluster.activity.databases import DatabaseUsers
from phantomdb.control.cluster.activity.sessions import Sessions
from phantomdb.control.cluster.activity.statements import Statements
from phantomdb.control.cluster.analyzer import Analyzer
from phantomdb.control.cluster.availability.configuration import CachedConfiguration
from phantomdb.control.cluster.availability.event_history import EventHistory
from phantomdb.control.cluster.availability.roster import Roster
from phantomdb.control.cluster.availability.switchover import Switcher
from phantomdb.control.cluster.control import Control
from phantomdb.control.cluster.detours.relay import Relay
from phantomdb.control.cluster.detours.service import Detours
from phantomdb.control.cluster.dialling import Dialler
from phantomdb.control.cluster.disks import Disks
from phantomdb.control.cluster.formation import LocalIdentity
from phantomdb.control.cluster.links import AddressSources, Links
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.orphaned_schemas import OrphanedSchemas
from phantomdb.control.cluster.reports import Reports
from phantomdb.control.cluster.trends import SAVE_S, Trends
from phantomdb.control.consensus.elections import ElectionController
from phantomdb.control.consensus.snapshots import Snapshots
from phantomdb.control.corrections.migration import Migration
from phantomdb.control.planning.session.decisions import Decisions
from phantomdb.control.planning.session.prefixes import PrefixBarrier
from phantomdb.control.publications.service import SlotService
from phantomdb.control.repair.record import Record
from phantomdb.control.scaling.monitor import Monitor
from phantomdb.control.scaling.operations import Operations as ScalingOperations
from phantomdb.control.sharding.rebalancing import splitting
from phantomdb.control.sharding.rebalancing.functions import ClusterFunctions
from phantomdb.control.sharding.rebalancing.primary import PrimaryRegion
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.control.subscriptions.store import Store as SubscriptionStore
from phantomdb.control.transactions.prepared.service import PreparedTransactions
from phantomdb.control.transactions.service import TransactionService
from phantomdb.core import Node, Reactor
from phantomdb.core.events import LinkDown, LinkUp
from phantomdb.core.messages import NodeReport
from phantomdb.server.admin.changes.recent import read_recent
from phantomdb.server.node.arrival import Arrival
from phantomdb.server.node.events import Events, ListenerEvents
from phantomdb.server.node.health import NodeHealth
from phantomdb.server.node.logs.disks import DiskLog
from phantomdb.server.node.repairs import RepairServices
from phantomdb.server.node.serving.layouts import Layouts
from phantomdb.server.node.serving.supervisor import Listening, Supervisor
from phantomdb.server.node.sharding import ShardServices
from phantomdb.server.node.stopping import Stopping
from phantomdb.server.node.subscriptions.decoder import DecoderSupervisor
from phantomdb.server.node.subscriptions.service import SubscriptionCalls
from phantomdb.server.node.subscriptions.supervisor import Supervisor as SubscriptionSupervisor
from phantomdb.server.search.shards.peers import Peers
from phantomdb.server.search.shards.replicas import Replicas


def _first_report(software: str, read_port: int, settings: NodeSettings) -> NodeReport:
    return NodeReport(
        "starting",
        software,
        position=0,
        has_caught_up=False,
        lag_bytes=0,
        lag_ms=0,
        read_port=read_port,
        tags=dict(settings.tags),
    )


class NodeServices:
    """The services of one node."""

    def __init__(
        self,
        node: Node,
        reactor: Reactor,
        world: World,
        settings: NodeSettings,
        *,
        own: LocalIdentity,
        read_port: int,
        listening: Listening,
        stopping: Stopping,
        record: Record,
    ) -> None:
        software = version("phantomdb")
        self.node = node
        self._reactor = reactor
        self._labels = None if settings.labels is None else dict(settings.labels)

        # Links to the peers, and the services that need only those.
        self.membership = Membership(node, own)
        self.links, self._detours, self.relay = self._make_links(world, settings, own, software)
        disks = self._disks = Disks(node)
        self._disk_log = DiskLog(disks)
        self._reports = Reports(node, disks)
        self._orphaned_schemas = OrphanedSchemas(
            node, lambda: self.links.connected, self.membership.is_removed
        )
        self._analyzer = Analyzer(node, settings.auto_analyze_s)
        self.trends = Trends(node, self.membership.own.name)
        self._migration = Migration(node, world.random)
        self._transactions = TransactionService(node)
        self._prepared = PreparedTransactions(node)
        self._snapshots = Snapshots(
            node, lambda: self.links.connected, settings.snapshot_bytes_per_s
        )

        # Availability and sharding, which depend on the members' reports.
        first = _first_report(software, read_port, settings)
        roster = self.roster = Roster(node, disks, self.links, first)
        self.configured = CachedConfiguration(node)
        self.switcher = Switcher(node, roster, self.configured)
        self.event_history = EventHistory(node, roster)
        survey = self._make_survey(settings)
        self.shards = ShardServices(survey, roster, self._publish)
        self._splitter = splitting.Splitter(
            survey, disks.of, settings.split_above_bytes, splits_hot=settings.splits_hot
        )
        self._primary_region = PrimaryRegion(survey, self.switcher)
        stopping.transfer_targets = self._transfer_targets
        self._elections = self._make_elections(world, settings, stopping)

        # Services for clients and operators.
        self.health = NodeHealth(
            node,
            self.membership,
            survey,
            disks,
            roster=roster,
            configured=self.configured,
            network=lambda: self._elections.network,
        )
        self.repairs = self._make_repairs(survey, world, settings, record)
        self.health.reported.prepared = lambda: self._prepared.known
        self.health.impaired_links = self._detours.impaired
        #: Serves other nodes' searches while this node has no serving process.
        self._search_peers = Peers(node, lambda: self.links.connected, world.random)
        self.serving = self._make_serving(listening, Layouts(survey, roster), survey)
        self.scaling = self._make_scaling(survey, world)
        self._activity = activity.Peers(node, lambda: self.links.connected)
        self.sessions = Sessions(self._activity)
        self._make_logical_replication(listening, survey)

    def _make_survey(self, settings: NodeSettings) -> Survey:
        return Survey(
            self.node,
            self.membership,
            self._reports,
            self.roster,
            self.configured,
            links=self.links,
            balance_after_s=settings.balance_after_s,
        )

    def _make_logical_replication(self, listening: Listening, survey: Survey) -> None:
        store = SubscriptionStore(self.node)
        self.health.reported.subscriptions = lambda: store.known
        self._subscriptions = SubscriptionSupervisor(
            self.node, listening.name, store, listening.children
        )
        self._slots = SlotService(survey)
        self.health.reported.slots = self._slots.summaries
        self._decoder = DecoderSupervisor(self._slots, listening.name)
        self.health.decoder_problem = self._decoder.problem

    async def _check_droppable(self, database: int, name: str) -> None:
        await self._subscriptions.store.check_none_in(database, name)
        await self._slots.slots.inactive_in(database, name)

    def _make_links(
        self, world: World, settings: NodeSettings, own: LocalIdentity, software: str
    ) -> tuple[Links, Detours, Relay]:
        dialler = Dialler(self._reactor, world.network)
        links = Links(
            self.node,
            self._reactor,
            dialler,
            world.random,
            settings.limits,
            software,
            where=AddressSources(own.peer, self.membership.peer_address, settings.join),
            membership=self.membership,
        )
        detours = Detours(self.node, links, dialler, lambda: self._elections.network)
        return links, detours, Relay(self.node, links, detours, dialler)

    def _make_elections(
        self, world: World, settings: NodeSettings, stopping: Stopping
    ) -> ElectionController:
        def is_fit() -> bool:
            own = self.roster.own
            is_unwilling = stopping.begun.is_set() or own.is_nofailover or own.damaged_groups
            return self._disks.is_fit() and not is_unwilling

        return ElectionController(
            world,
            self.node.id,
            lambda: {group.id: group.voters for group in self.node.status()},
            self.node.campaign,
            is_fit,
            network=settings.network,
        )

    def _make_repairs(
        self, survey: Survey, world: World, settings: NodeSettings, record: Record
    ) -> RepairServices:
        repairs = RepairServices(
            survey,
            self.roster,
            self.links,
            world.random,
            record=record,
            scrub_interval_s=settings.scrub_interval_s,
        )
        repairs.healer.on_damage = self.shards.on_damage
        self.health.repair_stats = repairs.stats
        self._snapshots.is_outvoted = lambda group: str(group) in record.diverged
        self._snapshots.is_disputed = lambda group: str(group) in record.disputed
        self._snapshots.before_purge = repairs.healer.before_purge
        return repairs

    def _make_scaling(self, survey: Survey, world: World) -> ScalingOperations:
        monitor = Monitor(survey, self.roster, world.processors)
        monitor.other_clients = lambda: self.health.cache_stats().get("resp_clients", 0)
        monitor.other_used_s = self.serving.used_s
        scaling = ScalingOperations(monitor, self.shards.operations)
        self.health.paused_policies = lambda: scaling.store.state.paused_count
        return scaling

    def _make_serving(self, listening: Listening, layouts: Layouts, survey: Survey) -> Supervisor:
        node, health = self.node, self.health
        metrics = health.search_metrics
        Replicas(node, layouts.lag_ms, metrics, listening.search_address).serve(self._search_peers)
        serving = Supervisor(node, listening, self.links, layouts, metrics)
        serving.on_call["changes"] = partial(read_recent, survey)
        health.cache_stats, health.serving_stats = serving.cache_stats, serving.stats
        health.success_ages_s = lambda: serving.success_ages_s() | success_ages_s()
        return serving

    def _on_link_changed(self, event: LinkUp | LinkDown) -> None:
        # A link that fails during its handshake does not affect the one that is up.
        if isinstance(event, LinkUp) or event.peer not in self.links.connected:
            self._search_peers.on_link_changed(event.peer)
            self.serving.on_link_changed(event.peer)
            self.repairs.peers.on_link_changed(event.peer)

    def events(self, listeners: ListenerEvents, nursery: trio.Nursery) -> Events:
        """Return the dispatcher that passes each event to its service."""
        control = Control(
            self._reports,
            self._disks,
            self.roster,
            self.switcher,
            self.membership,
            snapshots=self._snapshots,
        )
        functions = ClusterFunctions(
            self.shards.operations,
            self._publish,
            Statements(self._activity),
            CitusActivity(self._activity),
            self._prepared,
        )
        functions.add(SubscriptionCalls(self._subscriptions).handlers)
        functions.add(self._slots.handlers)
        control.on_repair_message = partial(self.repairs.peers.on_message, nursery)
        control.on_load_report = self.shards.loads.heard
        control.on_link_report = self._detours.on_report
        control.on_activity_message = partial(self._activity.on_message, nursery)
        control.on_search_message = partial(self._search_peers.on_message, nursery)
        prefixes = PrefixBarrier(self.node, nursery, lambda: self.links.connected)
        control.on_catalog_message = prefixes.on_message
        return Events(
            listeners,
            self.links,
            Decisions(
                self.node,
                nursery,
                self.shards.groups.place_change,
                functions.answer,
                prefixes,
                decide=self._migration.decide,
                prepared=self._prepared,
                check_droppable=self._check_droppable,
                drop_slots=self._slots.slots.drop_all_in,
                sessions=DatabaseUsers(self._activity),
                replicate=partial(self._slots.on_request, nursery),
            ),
            self._elections,
            control,
            snapshots=self._snapshots,
            orphaned_schemas=self._orphaned_schemas,
            disks=self._disks,
            disk_log=self._disk_log,
            roster=self.roster,
            event_history=self.event_history,
            shards=self.shards,
            transactions=self._transactions,
            on_link_changed=self._on_link_changed,
        )

    async def start(self, nursery: trio.Nursery) -> None:
        """Start all services. Returns once statements can run with the cluster's settings."""
        nursery.start_soon(self.serving.run)
        nursery.start_soon(self._elections.run)
        nursery.start_soon(self._snapshots.run)
        nursery.start_soon(self._transactions.run)
        nursery.start_soon(self.links.run)
        nursery.start_soon(self._detours.run)
        nursery.start_soon(self._reports.run, lambda: self.links.connected)
        nursery.start_soon(self.shards.loads.run, lambda: self.links.connected)
        nursery.start_soon(self.scaling.monitor.run)
        self.shards.start_replicas(nursery)
        self.repairs.start_healing(nursery)
        arrival = Arrival(self.node, self.membership, self.roster, self.health)
        await arrival.run(nursery, self._labels)
        nursery.start_soon(self.membership.keep_learning)
        if self.node.incarnation == 1:
            # New sessions could otherwise inherit the temporary schemas of a restored backup.
            with suppress(PhantomError):  # The periodic task tries again, and logs.
                await self._orphaned_schemas.drop()
        nursery.start_soon(self._orphaned_schemas.run)
        nursery.start_soon(self._disk_log.run)
        nursery.start_soon(self.switcher.run)
        nursery.start_soon(self._analyzer.run)
        reading = "read the cluster's configuration"
        await until_done(reading, self.configured.follow)
        await until_done("check for outdated indexes", self._migration.clear_indexes)
        await self.shards.start(nursery)
        nursery.start_soon(every, "split shards", splitting.CHECK_S, self._splitter.step)
        nursery.start_soon(every, "save the history of figures", SAVE_S, self.trends.save)
        frequent: dict[str, Callable[[], Awaitable[None]]] = {
            reading: self.configured.follow,
            "read the reports of backups": self.health.reported.follow,
            "read the prepared transactions": self._prepared.follow,
            "finish prepared transactions": self._prepared.sweep,
            "switch over": self.switcher.look,
            "move the primary to its region": self._primary_region.step,
            "record cluster events": self.event_history.write,
            "decide on scaling": self.scaling.controller.step,
            "read the subscriptions": partial(self._subscriptions.step, nursery),
            "read the replication slots": self._slots.step,
            "decode published changes": self._decoder.decode,
        }
        for what, task in frequent.items():
            nursery.start_soon(every, what, FREQUENT_S, task)
        nursery.start_soon(self._decoder.keep_sweeping)
        nursery.start_soon(self._migration.run)
        self.repairs.start_scrubbing(nursery)
        await self.serving.open()

    def _publish(self) -> None:
        """Give the core this node's description now, without waiting for the next report."""
        report = self.roster.own.report
        assert report is not None, "this node has a report"
        self._reactor.describe(self.health.profile(report.phase))

    def _transfer_targets(self, groups: list[int]) -> dict[int, int]:
        preferred = self.shards.transfer_targets(groups)
        return dict.fromkeys(groups, self.switcher.transfer_target()) | preferred
