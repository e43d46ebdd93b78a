"""Splits long loops, so that other clients are served, and a request keeps to its deadline."""

import math
from collections.abc import Iterable
from itertools import islice
from typing import Generic, Self, TypeVar

import trio

from phantomdb.base.budget import check_time
from phantomdb.server.redis.limits import SLICE

_T = TypeVar("_T")

TURN_S = 0.005
STRETCH_S = 0.02


class Slices(Generic[_T]):
    """An async iterator over lists of elements. Other tasks run between two lists.

    Raises `OverBudget` there if the running request has passed its deadline.
    """

    def __init__(self, elements: Iterable[_T], size: int = SLICE) -> None:
        self._elements = iter(elements)
        self._size = size
        self._is_first = True

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> list[_T]:
        elements = list(islice(self._elements, self._size))
        if not elements:
            raise StopAsyncIteration
        if not self._is_first:
            await trio.lowlevel.checkpoint()
            check_time()
        self._is_first = False
        return elements


class Pacer:
    """Lets other tasks run between the commands of one transaction, which may need no I/O."""

    def __init__(self) -> None:
        self._due_at: float | None = None

    async def pause_if_due(self) -> None:
        """Yield if the last pause was `STRETCH_S` ago. Raises `OverBudget` past the deadline."""
        if self._due_at is not None and trio.current_time() < self._due_at:
            return
        if self._due_at is not None:
            await trio.lowlevel.checkpoint()
            check_time()
        self._due_at = trio.current_time() + STRETCH_S


class Turn:
    """Bounds the time that all connections together take before the node's other tasks run.

    trio runs every ready task before it looks at timers and events again, so short slices alone
    would add up over many connections.
    """

    def __init__(self) -> None:
        self._ends_at = -math.inf
        self._is_renewing = False

    def renew(self) -> None:
        """Start a new turn. The other tasks must just have had theirs."""
        self._ends_at = trio.current_time() + TURN_S

    async def wait(self) -> None:
        """Return once there is time for a command."""
        while trio.current_time() >= self._ends_at:
            if not self._is_renewing:
                self._is_renewing = True
                try:
                    await trio.lowlevel.checkpoint()
                finally:
                    self._is_renewing = False
                self.renew()
                return
            await trio.lowlevel.checkpoint()
