"""Runs the decoder while there are replication slots, on the node that leads the local tables."""

import logging

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.periodic import every
from phantomdb.control.publications.rounds import Rounds, sweep
from phantomdb.control.publications.service import SlotService
from phantomdb.server.children.process import RestartPauses
from phantomdb.server.node.subscriptions.child import Child

logger = logging.getLogger("phantomdb.publications")

#: The pause between two rounds, which grows while nothing is published.
_PAUSE_S_MIN, _PAUSE_S_MAX = 0.02, 0.2
_SWEEP_S = 60
#: The longest pause after a slow round without results.
_WASTED_S_MAX = 5.0
#: The cluster is unhealthy from this many failures in a row, or from this lag.
_FAILURES_MAX = 3
_LAG_S_MAX = 60.0


class DecoderSupervisor:
    """Decodes and sweeps. The node calls `decode` periodically."""

    def __init__(self, service: SlotService, node_name: str) -> None:
        self._service = service
        self._node = service.node
        self._node_name = node_name
        self._swept_index = 0
        self._restarts = RestartPauses()
        #: How many decoders in a row have failed without finishing a round.
        self._failures = 0

    def problem(self) -> str:
        """Return why slots get no changes, or "". Only the decoding node knows of failures."""
        if self._failures >= _FAILURES_MAX:
            return "logical decoding keeps failing"
        lag_s = self._service.decoding_lag_s()
        return f"logical decoding is {lag_s:,.0f} s behind" if lag_s > _LAG_S_MAX else ""

    def _is_primary(self) -> bool:
        group = self._node.find_group(ROWS_GROUP)
        return group is not None and group.leader == self._node.id

    async def decode(self) -> None:
        """Run rounds until no slot needs them, or another node leads. Raises `PhantomError`."""
        service = self._service
        head = service.journal.head
        has_slots = any(slot.is_temporary or not slot.loss for slot in service.slots.known)
        has_work = has_slots or head.mark or head.first_chunk < head.end_chunk
        if not (has_work and self._is_primary()):
            self._failures = 0
            return
        if self._failures:
            await trio.sleep(next(self._restarts))
        try:
            async with Child(self._node_name, "the decoder's process") as child:
                await self._repeat(Rounds(service, child.request))
        except PhantomError:
            self._failures += 1
            raise
        except Exception:
            self._failures += 1
            # Nothing that the process sends may end the node.
            logger.exception("the decoder cannot be supervised")

    async def _repeat(self, rounds: Rounds) -> None:
        pause_s = 0.0
        while self._is_primary():
            started_at = trio.current_time()
            has_work = await rounds.step()
            self._restarts.pause_s = 0.0
            self._failures = 0
            if has_work is None:
                return
            pause_s = _PAUSE_S_MIN if has_work else min(pause_s + _PAUSE_S_MIN, _PAUSE_S_MAX)
            # A round without results is slow if it scans the rows of a large open transaction.
            wasted_s = 0.0 if has_work else min(trio.current_time() - started_at, _WASTED_S_MAX)
            await trio.sleep(max(pause_s, wasted_s))

    async def keep_sweeping(self) -> None:
        """Remove the leftovers of messages, snapshots and a former primary, until cancelled."""
        await every("remove logical messages", _SWEEP_S, self._sweep, sleeps_first=True)

    async def _sweep(self) -> None:
        if self._is_primary():
            applied = self._node.group(ROWS_GROUP).applied
            if applied != self._swept_index:
                await self._service.journal.read()
                await sweep(self._node)
                self._swept_index = applied
