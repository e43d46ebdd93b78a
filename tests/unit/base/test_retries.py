# ruff: noqa: ARG001 - asking for `autojump_clock` makes waits pass at once
"""The classes of SQLSTATEs, and the retry loop."""

from itertools import islice
from types import SimpleNamespace

import pytest
import trio

from phantomdb.base import retries
from phantomdb.base.errors import Conflict, NoLeader, Refused


def test_two_characters_stand_for_a_whole_class():
    both = retries.CONNECTION_FAILED | retries.CONFLICT
    codes = ("08001", "08P01", "40001", "40003", "00008", "", None)
    assert [it for it in codes if it in both] == ["08001", "08P01", "40001"]


@pytest.mark.parametrize("sqlstate", ["40003", "08006", "57P01", "57014", "XX000"])
def test_an_unknown_outcome_never_counts_as_without_effect(sqlstate):
    safe = retries.WRITE_RACE | retries.LOCK_TIMEOUT | retries.NO_QUORUM | retries.OVERLOADED
    assert sqlstate not in safe


def test_pauses_double_up_to_their_limit():
    pauses = retries.backoff(SimpleNamespace(random=lambda: 0.5), first_s=2, max_s=10)
    assert list(islice(pauses, 5)) == [1, 2, 4, 5, 5]


async def attempt_times(failures, errors, **options):
    """Raise `failures` in turn, and return the times of the attempts and the error that escaped."""
    times, failures = [], list(failures)
    try:
        async for attempt in retries.retrying(errors, **options):
            with attempt:
                times.append(trio.current_time())
                if failures:
                    raise failures.pop(0)
    except (Refused, OSError) as error:
        return times, error
    return times, None


@pytest.mark.parametrize(
    "errors",
    [retries.CONFLICT, Conflict, (OSError, Conflict), lambda error: error.message == "lost"],
)
async def test_only_the_named_errors_are_retried(errors, autojump_clock):
    lost, other = Conflict("lost"), NoLeader("none")
    assert await attempt_times([lost, lost], errors, pause_s=1) == ([0, 1, 2], None)
    assert await attempt_times([lost, other], errors, pause_s=0) == ([2, 2], other)


@pytest.mark.parametrize(
    ("options", "times"),
    [
        ({"attempts": 3}, [0, 0.001, 0.003]),
        ({"deadline_s": 2.5, "pause_s": 1}, [0, 1, 2, 3]),
        ({"pause_s": [1, 5]}, [0, 1, 6]),
    ],
)
async def test_the_last_error_is_raised_at_a_limit(options, times, autojump_clock):
    failures = [Conflict(str(number)) for number in range(9)]
    assert await attempt_times(failures, Conflict, **options) == (times, failures[len(times) - 1])


async def test_a_cancellation_is_not_retried(autojump_clock):
    with trio.move_on_after(1):
        async for attempt in retries.retrying(Exception):
            with attempt:
                await trio.sleep(2)
    assert (attempt.number, trio.current_time()) == (1, 1)
