"""Runs a node's background tasks: again and again, or until one succeeds.

Each distinct failure is logged once, and `/metrics` shows when each periodic task last succeeded.

Most periodic tasks find nothing to do, so waking the thread costs more than their work. Timers that
start independently drift apart, and wake it once each. These end together, on common ticks.
"""

import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.retries import retrying
from phantomdb.base.troubles import Troubles

_LOGGER = logging.getLogger("phantomdb.node.housekeeping")

#: The interval of cheap tasks that follow the cluster's state.
FREQUENT_S = 0.5
#: The pause before another attempt at a task that must succeed.
RETRY_S = 1.0
#: A pause ends on a multiple of the first of these that fits into it. Binary fractions are exact.
_TICKS_S = (0.5, 0.25)


@dataclass(eq=False, slots=True)
class _Loop:
    what: str
    #: The time of the last success, or else of the start.
    succeeded_at: float


_LOOPS = trio.lowlevel.RunVar[set[_Loop]]("periodic loops")


class Wakeup:
    """Ends the pause of one task early. A call before the task waits is not lost."""

    def __init__(self) -> None:
        self._event = trio.Event()
        #: Whether the last `wait` has returned, as opposed to being cancelled.
        self.has_woken = False

    def set(self) -> None:
        """Wake the task."""
        self._event.set()

    async def wait(self) -> None:
        """Return once `set` was called since the last return."""
        self.has_woken = False
        await self._event.wait()
        self._event = trio.Event()
        self.has_woken = True


async def every(
    what: str,
    interval_s: float | Callable[[], float],
    function: Callable[[], Awaitable[object] | None],
    *,
    subject: str = "",
    wake: Callable[[], Awaitable[object]] = trio.sleep_forever,
    sleeps_first: bool = False,
    retry_s: float | None = None,
    errors: tuple[type[Exception], ...] = (PhantomError,),
    logger: logging.Logger = _LOGGER,
) -> None:
    """Call `function` until cancelled, with pauses of at most `interval_s`.

    `what` and `subject` follow "cannot" in the log. `what` is also a public label of a metric, so
    only `subject` may name a user's object. A pause ends early when `wake` returns. After one of
    `errors`, the pause is `retry_s` if that is given. Any other exception ends the loop.
    """
    troubles = Troubles(logger, errors)

    async def pause() -> None:
        with trio.move_on_at(_tick_within(interval_s() if callable(interval_s) else interval_s)):
            await wake()

    loop = _Loop(what, trio.current_time())
    _loops().add(loop)
    try:
        if sleeps_first:
            await pause()
        while True:
            has_succeeded = False
            with troubles.logged(f"{what} {subject}" if subject else what):
                if (running := function()) is not None:
                    await running
                has_succeeded = True
                loop.succeeded_at = trio.current_time()
            if has_succeeded or retry_s is None:
                await pause()
            else:
                await trio.sleep(retry_s)
    finally:
        _loops().remove(loop)


async def until_done(what: str, function: Callable[[], Awaitable[object]]) -> None:
    """Call `function` until it raises no `PhantomError`. `what` follows "cannot" in the log."""
    troubles = Troubles(_LOGGER)
    async for attempt in retrying(PhantomError, pause_s=RETRY_S):
        with attempt:
            await function()
        troubles.record(what, attempt.error)


def success_ages_s() -> dict[str, float]:
    """Return the time since each task's last success; the longest, if several have one name."""
    now = trio.current_time()
    newest_first = sorted(_loops(), key=lambda loop: -loop.succeeded_at)
    return {loop.what: now - loop.succeeded_at for loop in newest_first}


def _loops() -> set[_Loop]:
    loops = _LOOPS.get(set())
    _LOOPS.set(loops)
    return loops


def _tick_within(interval_s: float) -> float:
    """Return the last tick within an interval from now, or the end of one too short to have any."""
    end = trio.current_time() + interval_s
    return next((end - end % tick_s for tick_s in _TICKS_S if tick_s <= interval_s), end)
