"""What peers say beside consensus: each message goes to whom it concerns.

A peer may be of another version, or broken: what is no message of ours costs a line of the log and
nothing else.
"""

import logging

from phantomdb.cluster.availability.roster import Roster
from phantomdb.cluster.availability.switchover import Switcher
from phantomdb.cluster.disks import Disks
from phantomdb.cluster.reports import Reports
from phantomdb.core.events import ControlReceived
from phantomdb.wire import messages
from phantomdb.wire.messages import DiskReport, GroupReport, HandOver, MalformedMessage, NodeReport

logger = logging.getLogger(__name__)


class Control:
    """Takes messages of the control plane."""

    def __init__(self, reports: Reports, disks: Disks, roster: Roster, switcher: Switcher) -> None:
        self._roster = roster
        self._switcher = switcher
        self._reports = reports
        self._disks = disks

    def received(self, event: ControlReceived) -> None:
        """Take one."""
        try:
            self._take(event.peer, event.message)
        except (MalformedMessage, TypeError, ValueError) as error:
            logger.warning("peer %d: %s", event.peer, error)

    def _take(self, peer: int, message: bytes) -> None:
        match messages.decode(message):
            case GroupReport() as report:
                self._reports.heard(report)
                self._roster.heard_of_groups(report)
            case NodeReport() as report:
                self._roster.heard(peer, report)
            case HandOver() as wish:
                self._switcher.heard(wish)
            case DiskReport() as report:
                self._disks.heard(peer, report)
            case _:
                pass  # Of formation or of a handshake: it has its own listener.
