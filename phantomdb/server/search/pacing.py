"""Cuts long computations into slices, so that other requests run, and deadlines are kept."""

from collections.abc import Iterator
from contextlib import contextmanager

import trio

from phantomdb.base.budget import OverBudget, check_time

#: The length of a slice.
SLICE_S = 0.003


class Pacer:
    """Tracks how long the current task has run without yielding."""

    def __init__(self) -> None:
        self._until = trio.current_time() + SLICE_S

    async def pause(self) -> None:
        """Yield to other tasks if the slice is used up. Cheap otherwise. Raises `OverBudget`."""
        if trio.current_time() >= self._until:
            await trio.lowlevel.checkpoint()
            check_time()
            self._until = trio.current_time() + SLICE_S


@contextmanager
def ungrouped_overruns() -> Iterator[None]:
    """Raise a plain `OverBudget` if that is all that a nursery's tasks have raised."""
    try:
        yield
    except ExceptionGroup as group:
        if group.split(OverBudget)[1] is not None:
            raise
        first: Exception = group
        while isinstance(first, ExceptionGroup):
            first = first.exceptions[0]
        raise first from None
