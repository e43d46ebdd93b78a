"""Group commit: jobs that arrive while a transaction of their lane runs share the next one.

A job never waits for others to arrive. The first one in line runs the batch in its own task.
"""

from collections import deque
from collections.abc import Awaitable, Callable, Hashable, Sequence
from dataclasses import dataclass, field
from typing import Generic, TypeVar

import trio

_J = TypeVar("_J")

#: The jobs of one transaction.
BATCH_MAX = 128


@dataclass(slots=True, eq=False)
class _Waiter(Generic[_J]):
    jobs: Sequence[_J]
    woken: trio.Event = field(default_factory=trio.Event)
    #: The result of its batch; `None` if it was woken to run the next one.
    result: bool | None = None


class Lanes(Generic[_J]):
    """The waiting jobs, by the names of the lanes that are busy."""

    def __init__(self) -> None:
        self._lanes: dict[Hashable, deque[_Waiter[_J]]] = {}

    async def run(
        self, name: Hashable, jobs: Sequence[_J], run_batch: Callable[[list[_J]], Awaitable[bool]]
    ) -> bool:
        """Run jobs as part of a batch, and return its result. Only shutdown may cancel this.

        If `run_batch` raises, the task that ran it gets the exception, and the others `True`.
        """
        if name in self._lanes:
            waiter = _Waiter(jobs)
            self._lanes[name].append(waiter)
            await waiter.woken.wait()
            if waiter.result is not None:
                return waiter.result
        lane = self._lanes.setdefault(name, deque())
        batch, served, result = list(jobs), [], True
        while lane and len(batch) + len(lane[0].jobs) <= BATCH_MAX:
            served.append(lane.popleft())
            batch += served[-1].jobs
        try:
            result = await run_batch(batch)
        finally:
            for waiter in served:
                waiter.result = result
                waiter.woken.set()
            if lane:
                lane.popleft().woken.set()
            else:
                del self._lanes[name]
        return result
