"""Finds and breaks deadlocks across shards.

A leader detects the cycles within its own group at once. When a wait has lasted 100 ms, the
detector collects the waits of all leaders. They are not one snapshot, so a cycle counts only if
the same requests are in it in two collections. Its youngest transaction then gets 40P01.

Several nodes may look at once: they choose the same victim.
"""

import logging
from collections.abc import Collection, Iterable
from copy import replace
from graphlib import CycleError, TopologicalSorter

import trio

from phantomdb.base.periodic import Wakeup
from phantomdb.base.troubles import Troubles
from phantomdb.core import Node
from phantomdb.core.status import LockWait

logger = logging.getLogger("phantomdb.transactions.deadlock")

#: A collection that takes longer is given up: a leader is missing, and its locks are lost anyway.
COLLECT_S = 2.0


def lasting(before: Iterable[LockWait], after: Iterable[LockWait]) -> list[LockWait]:
    """Return the waits that are in both collections, with the blockers that are in both."""
    earlier = {(wait.group, wait.request, wait.transaction): wait.blockers for wait in before}
    return [
        replace(wait, blockers=wait.blockers & blockers)
        for wait in after
        if (blockers := earlier.get((wait.group, wait.request, wait.transaction)))
    ]


def victims(waits: Collection[LockWait]) -> list[LockWait]:
    """Return waits whose failure leaves no cycle.

    Of each cycle the youngest transaction is chosen. One that waits for a whole table is chosen
    last, or a schema change could starve among short transactions.
    """
    chosen: list[LockWait] = []
    while cycle := _cycle(waits):
        inside = (wait for wait in waits if cycle.get(wait.pid) in wait.blockers)
        victim = max(inside, key=lambda wait: (not wait.wants_table, wait.transaction, wait.group))
        chosen.append(victim)
        waits = [wait for wait in waits if wait.pid != victim.pid]
    return chosen


def _cycle(waits: Iterable[LockWait]) -> dict[int, int]:
    """Return one cycle, as the session that each session waits for; empty if there is none."""
    graph: TopologicalSorter[int] = TopologicalSorter()
    for wait in sorted(waits, key=lambda wait: (wait.pid, wait.group)):
        graph.add(wait.pid, *sorted(wait.blockers))
    try:
        graph.prepare()
    except CycleError as error:
        sessions: list[int] = error.args[1]
        return dict(zip(sessions[1:], sessions, strict=False))
    return {}


class DeadlockDetector:
    """Looks for cycles whenever the core reports a long wait."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._troubles = Troubles(logger)
        self._wanted = Wakeup()

    def on_long_wait(self) -> None:
        """Note that a request has waited for long at a leader on this node."""
        self._wanted.set()

    async def run(self) -> None:
        """Break deadlocks until cancelled."""
        while True:
            await self._wanted.wait()
            # The core reports a lasting wait again each second.
            with trio.move_on_after(COLLECT_S), self._troubles.logged("look for deadlocks"):
                await self._look()

    async def _look(self) -> None:
        first = await self._node.lock_waits()
        if not victims(first):
            return
        for victim in victims(lasting(first, await self._node.lock_waits())):
            await self._node.break_deadlock(victim)
