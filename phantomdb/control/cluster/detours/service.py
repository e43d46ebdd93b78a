"""Watches this node's links, reports them to its peers, and replaces those that are broken.

A cut cable closes no socket, so a link counts as broken when it falls silent. It stays open until
its replacement is up: a peer that was merely slow loses nothing.
"""

import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

import trio

from phantomdb.base.periodic import every
from phantomdb.base.settings import Network
from phantomdb.control.cluster.detours import policy
from phantomdb.control.cluster.dialling import Dialler
from phantomdb.control.cluster.links import Links
from phantomdb.core import Node, messages
from phantomdb.core.messages import MalformedMessage
from phantomdb.core.messages.detours import DIRECT, LinkProbe, LinkReport

#: The interval between checks, and between probes.
CHECK_S = 0.5
#: The least silence that counts as a fault. Peers send control messages twice a second.
SILENT_S = 2.0
#: A link is shown as down only after this long, which is more than a restarted node needs.
SHOWN_AFTER_S = 5.0
#: A report is sent when it changes, and at this interval in case it was lost.
_REPEAT_S = 3.0
#: A probe fills several packets, because some broken paths drop only full ones.
_PADDING = bytes(32 << 10)


@dataclass(frozen=True, slots=True)
class ImpairedLink:
    """A link between two running nodes that is routed through `via`, or down if that is `None`."""

    ends: tuple[int, int]
    via: int | None


class Detours:
    """The routes of one node's links."""

    def __init__(
        self, node: Node, links: Links, dialler: Dialler, network: Callable[[], Network]
    ) -> None:
        self._node = node
        self._links = links
        self._dialler = dialler
        self._network = network
        self._reports: dict[int, LinkReport] = {}
        #: This node's last report, and when it was sent.
        self._sent: LinkReport | None = None
        self._sent_at = -math.inf
        #: By peer: since when other members have received from it, but this node has not.
        self._unheard_since: dict[int, float] = {}
        self._repairing: set[int] = set()
        #: By peer: its link's relapses, and when it was last restored.
        self._restored: dict[int, tuple[int, float]] = {}

    def on_report(self, peer: int, report: LinkReport) -> None:
        """Store a peer's report."""
        self._reports[peer] = report

    def routes(self) -> dict[int, int]:
        """Return the relay, or `DIRECT`, of each working link."""
        return self._links.routes(max(SILENT_S, self._network().support_s))

    def impaired(self) -> list[ImpairedLink]:
        """Return the impaired links of this node, and of the peers that it receives from."""
        reports = self._current_reports()
        relay_by_ends = {
            (min(node, peer), max(node, peer)): via
            for node, report in reports.items()
            for peer, via in [
                *report.routes.items(),
                *((unreached, None) for unreached in report.down),
            ]
            if via != DIRECT
        }
        return [ImpairedLink(ends, relay_by_ends[ends]) for ends in sorted(relay_by_ends)]

    def probe_of(self, target: int) -> LinkProbe:
        """Return the message that only `target` echoes."""
        return LinkProbe(self._node.cluster, target, _PADDING)

    async def run(self) -> None:
        """Watch the links until cancelled. Raises as `Links.keep` does."""
        async with trio.open_nursery() as nursery:
            await every(
                "check the links", CHECK_S, partial(self._check, nursery), sleeps_first=True
            )

    def _check(self, nursery: trio.Nursery) -> None:
        now, own_report = trio.current_time(), self._current_reports()[self._node.id]
        if own_report != self._sent or now - self._sent_at >= _REPEAT_S:
            self._sent, self._sent_at = own_report, now
            for peer in self._links.connected:
                self._node.send_control(peer, messages.encode(own_report))

        down = self._heard_members() - own_report.routes.keys()
        self._unheard_since = {peer: self._unheard_since.get(peer, now) for peer in down}
        for peer in sorted(self._watched_members() - self._repairing):
            if own_report.routes.get(peer) != DIRECT:
                self._repairing.add(peer)
                nursery.start_soon(self._repair, peer)

    def _current_reports(self) -> dict[int, LinkReport]:
        """Return this node's report, and those of the peers whose links work."""
        routes, now = self.routes(), trio.current_time()
        down = [peer for peer, since in self._unheard_since.items() if now - since >= SHOWN_AFTER_S]
        reports = {peer: report for peer, report in self._reports.items() if peer in routes}
        return reports | {self._node.id: LinkReport(routes, sorted(down - routes.keys()))}

    def _heard_members(self) -> set[int]:
        """Return the other members that this node, or one of its peers, receives from."""
        heard = {peer for report in self._current_reports().values() for peer in report.routes}
        return heard & (self._node.members.keys() - {self._node.id})

    def _watched_members(self) -> set[int]:
        """Return the members whose links may need repair: those that are heard or still linked."""
        return self._heard_members() | (self._node.members.keys() & self._links.connected)

    async def _repair(self, peer: int) -> None:
        """Probe and dial a peer until its link is direct and works, or is no longer watched."""
        relapses, restored_at = self._restored.get(peer, (0, -math.inf))
        relapses = relapses + 1 if trio.current_time() - restored_at < policy.RETURN_MAX_S else 0
        attempts, was_replaced = 0, False
        reachable_since: float | None = None
        while True:
            is_reachable = await self._probe(peer)
            now, via = trio.current_time(), self.routes().get(peer)
            routes = {node: report.routes for node, report in self._current_reports().items()}
            if via == DIRECT or peer not in self._watched_members():
                break
            was_replaced |= via is not None
            reachable_since = (reachable_since or now) if is_reachable else None
            link = policy.LinkState(
                is_lower_end=self._node.id < peer,
                is_open=peer in self._links.connected,
                broken_s=None if via else now - self._unheard_since.get(peer, now),
                reachable_s=None if reachable_since is None else now - reachable_since,
                attempts=attempts,
                relapses=relapses,
            )
            route = policy.choose(link, policy.relays_between(self._node.id, peer, routes))
            if route is not None:
                await self._links.connect(peer, route)
                has_failed = self.routes().get(peer) != route
                attempts, was_replaced = attempts + has_failed, was_replaced or not has_failed
                reachable_since = None
        if was_replaced:
            self._restored[peer] = relapses, trio.current_time()
        self._repairing.discard(peer)

    async def _probe(self, peer: int) -> bool:
        """Return whether a peer answers on the direct path. Takes at least `CHECK_S`."""
        probe, ends_at = self.probe_of(peer), trio.current_time() + CHECK_S
        is_reachable = False
        with trio.move_on_after(self._network().support_s):
            for address in self._links.addresses(peer):
                with suppress(OSError, MalformedMessage):
                    is_reachable = is_reachable or await self._dialler.ask(address, probe) == probe
        await trio.sleep_until(ends_at)
        return is_reachable
