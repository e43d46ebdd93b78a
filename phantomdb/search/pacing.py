"""Cuts long computations into slices, so that the node's other tasks keep running."""

import trio

#: The length of a slice.
SLICE_S = 0.003


class Pacer:
    """Tracks how long the current task has run without yielding."""

    def __init__(self) -> None:
        self._until = trio.current_time() + SLICE_S

    async def pause(self) -> None:
        """Yield to other tasks if the slice is used up. Cheap otherwise."""
        if trio.current_time() >= self._until:
            await trio.lowlevel.checkpoint()
            self._until = trio.current_time() + SLICE_S
