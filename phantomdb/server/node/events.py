"""Dispatches each of the reactor's events to its service, and logs it.

Until the node's core is open, only the listeners have events.
"""

import logging
from collections.abc import Callable

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.cluster.availability.event_history import EventHistory
from phantomdb.control.cluster.availability.roster import Roster
from phantomdb.control.cluster.control import Control
from phantomdb.control.cluster.disks import Disks
from phantomdb.control.cluster.greetings import Greetings
from phantomdb.control.cluster.links import Links
from phantomdb.control.cluster.orphaned_schemas import OrphanedSchemas
from phantomdb.control.consensus.elections import ElectionController
from phantomdb.control.consensus.snapshots import Snapshots
from phantomdb.control.planning.session.decisions import Decisions
from phantomdb.control.transactions.service import TransactionService
from phantomdb.core.events import (
    AcceptFailed,
    BecameLeader,
    ClientsGone,
    ClockChanged,
    CommitExpired,
    CommitReplies,
    CommitsResolved,
    ControlReceived,
    DiskChanged,
    Distrusted,
    ElectionDue,
    Event,
    FirstMessage,
    HttpRequest,
    LeaderLost,
    LinkDown,
    LinkUp,
    ListenerFull,
    LongLockWait,
    LostLeadership,
    MembersChanged,
    MemberTooFarBehind,
    NetworkChanged,
    Panic,
    SessionRequest,
    ShardsAllocated,
    SlowStatement,
    SlowStatementsLeftOut,
    SlowTurn,
    SupportWithdrawn,
    TablesLeft,
)
from phantomdb.server.admin.dispatch import AdminApi
from phantomdb.server.node.listeners.listening import Listeners
from phantomdb.server.node.logs.clocks import ClockLog
from phantomdb.server.node.logs.disks import DiskLog
from phantomdb.server.node.logs.statements import log_left_out, log_slow
from phantomdb.server.node.sharding import ShardServices
from phantomdb.server.node.stopping import Stopping

logger = logging.getLogger("phantomdb.node.events")


class ListenerEvents:
    """Handles the listeners' events, both before and after the node is open."""

    def __init__(
        self, listeners: Listeners, greetings: Greetings, stopping: Stopping, admin: AdminApi
    ) -> None:
        self._admin = admin
        self._listeners = listeners
        self._greetings = greetings
        self._stopping = stopping

    def take(self, event: Event) -> None:
        """Handle one event without waiting."""
        match event:
            case FirstMessage():
                self._greetings.heard(event)
            case HttpRequest():
                self._admin.on_request(event)
            case ListenerFull() | AcceptFailed():
                self._listeners.log_failure(event)
            case Distrusted(address, dialled, why):
                whence = "to" if dialled else "from"
                logger.warning("a link %s %s failed: %s", whence, address, why)
            case ClientsGone():
                self._stopping.clients_gone.set()
            case SlowTurn(ms, took):
                logger.warning("a reactor iteration took %d ms: %s", ms, took)
            case Panic(boundary, location, message):
                logger.error("contained a panic in the %s, at %s: %s", boundary, location, message)
            case _:
                raise AssertionError(f"unexpected {event} before the core is open")


class Events:
    """Handles the reactor's events once the node is open."""

    def __init__(
        self,
        listeners: ListenerEvents,
        links: Links,
        decisions: Decisions,
        elections: ElectionController,
        control: Control,
        *,
        snapshots: Snapshots,
        orphaned_schemas: OrphanedSchemas,
        disks: Disks,
        disk_log: DiskLog,
        roster: Roster,
        event_history: EventHistory,
        shards: ShardServices,
        transactions: TransactionService,
        on_link_changed: Callable[[LinkUp | LinkDown], None],
    ) -> None:
        self._on_link_changed = on_link_changed
        self._shards = shards
        self._transactions = transactions
        self._snapshots = snapshots
        self._roster = roster
        self._event_history = event_history
        self._listeners = listeners
        self._links = links
        self._decisions = decisions
        self._elections = elections
        self._control = control
        self._orphaned_schemas = orphaned_schemas
        self._disks = disks
        self._disk_log = disk_log
        self._clock_log = ClockLog()

    def take(self, event: Event) -> None:
        """Handle one event without waiting."""
        match event:
            case SessionRequest():
                self._decisions.wanted(event)
            case CommitReplies() | CommitsResolved() | CommitExpired() | LongLockWait():
                self._transactions.take(event)
            case LinkUp():
                self._links.on_link_up(event)
                self._on_link_changed(event)
                self._roster.linked(event.peer)
                self._shards.on_group_changed()
            case LinkDown():
                self._links.on_link_down(event)
                self._on_link_changed(event)
            case ElectionDue(groups):
                self._elections.due(groups)
            case ControlReceived():
                self._links.heard(event.peer)
                self._control.received(event)
            case DiskChanged():
                self._disks.changed(event)
                self._disk_log.changed(event)
            case ClockChanged():
                self._clock_log.changed(event)
            case ShardsAllocated():
                self._shards.on_rows_applied()
            case TablesLeft():
                self._orphaned_schemas.has_more()
            case SlowStatement():
                log_slow(event)
            case SlowStatementsLeftOut(count):
                log_left_out(count)
            case _:
                self._on_raft_event(event)

    def _on_raft_event(self, event: Event) -> None:
        match event:
            case SupportWithdrawn(peer):
                logger.info(
                    "support_withdrawn from node %d: it has stopped renewing its lease", peer
                )
            case LeaderLost(groups):
                logger.info("leader_lost %s", list(groups))
            case NetworkChanged(network):
                self._elections.network = network
                logger.info(
                    "the network profile is %s: the slowest --network of any member", network
                )
            case BecameLeader(group, term):
                logger.info("became_leader %s", [group, term])
                self._shards.on_group_changed()
                if group == SYSTEM_GROUP:
                    self._event_history.look()
            case LostLeadership(group, term, why):
                logger.info("lost_leadership %s", [group, term, why])
            case MemberTooFarBehind(group, node, first):
                logger.info("member_too_far_behind %s", [group, node, first])
                self._snapshots.look()
            case MembersChanged(group, members):
                logger.info("members_changed %s", [group, members.voters, members.learners])
                self._shards.on_group_changed()
            case _:
                self._listeners.take(event)
