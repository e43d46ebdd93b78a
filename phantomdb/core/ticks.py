"""The common ticks on which a node's periodic tasks wake.

Most such tasks find nothing to do, so waking the thread costs more than their work. Timers that
start independently drift apart, and wake it once each. These end together.
"""

import trio

#: A pause ends on a multiple of the first of these that fits into it. Binary fractions are exact.
_TICKS_S = (0.5, 0.25)


def tick_within(interval_s: float) -> float:
    """Return the last tick within an interval from now, or the end of one too short to have any.

    A task that pauses until then runs at least as often as with a plain sleep.
    """
    end = trio.current_time() + interval_s
    return next((end - end % tick_s for tick_s in _TICKS_S if tick_s <= interval_s), end)


async def sleep_to_tick(interval_s: float) -> None:
    """Sleep until `tick_within` the interval."""
    await trio.sleep_until(tick_within(interval_s))
