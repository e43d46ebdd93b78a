"""`RemoteNode`: the state and the commands of a node, in its serving process."""

import math
from collections.abc import Callable
from typing import cast

import cbor2
import trio

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.core.node import Node
from phantomdb.core.remote.reactor import RemoteReactor
from phantomdb.core.resp import Resp
from phantomdb.core.status import StatusCache

#: For how long the core's counters are not read again.
_STATS_S = 0.05


class RemoteNode(Node):
    """The node of the parent process."""

    def __init__(
        self,
        reactor: RemoteReactor,
        identity: tuple[int, int, int],
        members: Callable[[], dict[int, tuple[str, str]]],
        wall_ns: Callable[[], int],
    ) -> None:
        """`identity` is the cluster, the node's id and its incarnation."""
        self._reactor = self.reactor = self._remote = reactor
        self._core = reactor.core
        self.resp = Resp(cast("_core.Resp", reactor.connection))
        self.cluster, self.id, self.incarnation = identity
        self._members = members
        self._wall_ns = wall_ns
        self._status = StatusCache(self._core.status)
        self._stats: dict[str, int] = {}
        self._stats_until = -math.inf

    @property
    def members(self) -> dict[int, tuple[str, str]]:  # type: ignore[override]  # Only the node sets it.
        """Node id to (name, peer address)."""
        return self._members()

    def stats(self) -> dict[str, int]:
        """Return the core's counters. Only the clocks and the catalog's version are current."""
        if (now := trio.current_time()) >= self._stats_until:
            self._stats, self._stats_until = dict(cbor2.loads(self._core.stats())), now + _STATS_S
        stats = self._stats
        passed_ms = self._wall_ns() // 1_000_000 - stats["wall_clock_ms"]
        stats["wall_clock_ms"] += passed_ms
        stats["clock_ms"] += passed_ms
        stats["agreed_wall_ms"] += passed_ms
        stats["catalog_version"] = self._remote.catalog_version
        return stats.copy()
