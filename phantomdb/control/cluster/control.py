"""Dispatches control messages from peers.

A peer may be faulty or run another version, so an invalid message is logged and ignored.
"""

import logging
from collections.abc import Callable

from phantomdb.control.cluster.availability.roster import Roster
from phantomdb.control.cluster.availability.switchover import Switcher
from phantomdb.control.cluster.disks import Disks
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.reports import Reports
from phantomdb.control.consensus.snapshots import Snapshots
from phantomdb.core import messages
from phantomdb.core.events import ControlReceived
from phantomdb.core.messages import (
    DiskReport,
    GroupReport,
    HandOver,
    LoadReport,
    MalformedMessage,
    NodeReport,
)
from phantomdb.core.messages.activity import ActivityMessage, ActivityPart, ActivityWanted
from phantomdb.core.messages.cache import CacheAnswer, CacheRequest
from phantomdb.core.messages.catalog import CatalogApplied, CatalogMessage, CatalogWanted
from phantomdb.core.messages.detours import LinkReport
from phantomdb.core.messages.membership import NodeListUpdate
from phantomdb.core.messages.repair import RepairAnswer, RepairMessage, RepairRequest
from phantomdb.core.messages.search import SearchPart
from phantomdb.core.messages.snapshots import SnapshotMessage

logger = logging.getLogger("phantomdb.cluster.control")


class Control:
    """Passes each control message to its handler."""

    def __init__(
        self,
        reports: Reports,
        disks: Disks,
        roster: Roster,
        switcher: Switcher,
        membership: Membership,
        *,
        snapshots: Snapshots,
    ) -> None:
        self._snapshots = snapshots
        self._membership = membership
        self._roster = roster
        self._switcher = switcher
        self._reports = reports
        self._disks = disks
        #: Each peer's last report of groups, which is large and repeats while they are idle.
        self._decoded: dict[int, tuple[bytes, GroupReport]] = {}
        self.on_catalog_message: Callable[[int, CatalogMessage], None] = lambda *_: None
        self.on_activity_message: Callable[[int, ActivityMessage], None] = lambda *_: None
        self.on_repair_message: Callable[[int, RepairMessage], None] = lambda *_: None
        self.on_link_report: Callable[[int, LinkReport], None] = lambda *_: None
        self.on_load_report: Callable[[int, LoadReport], None] = lambda *_: None
        self.on_search_message: Callable[[int, SearchPart], None] = lambda *_: None

    def received(self, event: ControlReceived) -> None:
        """Handle one message."""
        try:
            self._dispatch(event.peer, event.message)
        except (MalformedMessage, TypeError, ValueError) as error:
            logger.warning("peer %d: %s", event.peer, error)

    def _dispatch(self, peer: int, message: bytes) -> None:
        last = self._decoded.get(peer)
        match last[1] if last and last[0] == message else messages.decode(message):
            case GroupReport() as report:
                self._decoded[peer] = message, report
                self._roster.on_group_reports(self._reports.heard(peer, report))
            case NodeReport() as report:
                self._roster.heard(peer, report)
            case LinkReport() as report:
                self.on_link_report(peer, report)
            case LoadReport() as report:
                self.on_load_report(peer, report)
            case HandOver() as request:
                self._switcher.heard(request)
            case DiskReport() as report:
                self._disks.heard(peer, report)
            case NodeListUpdate() as update:
                self._membership.on_update(update)
            case other:
                self._dispatch_call(peer, other)

    def _dispatch_call(self, peer: int, message: messages.Message) -> None:
        """Pass on a request of a service, or its answer."""
        match message:
            case RepairRequest() | RepairAnswer():
                self.on_repair_message(peer, message)
            case SearchPart() as part:
                self.on_search_message(peer, part)
            case CatalogWanted() | CatalogApplied() as barrier:
                self.on_catalog_message(peer, barrier)
            case ActivityWanted() | ActivityPart() as activity:
                self.on_activity_message(peer, activity)
            case CacheRequest() | CacheAnswer():
                pass  # They go to the serving process, while the node has one with a cache.
            case other if isinstance(other, SnapshotMessage):
                self._snapshots.on_message(peer, other)
            case _:
                pass  # Formation and handshake messages belong on a new connection.
