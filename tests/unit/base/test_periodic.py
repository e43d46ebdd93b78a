# ruff: noqa: ARG001 - asking for `autojump_clock` makes waits pass at once
"""Periodic tasks: their pauses, their failures, and the ages of their successes."""

import logging
from functools import partial
from itertools import pairwise

import pytest
import trio

from phantomdb.base.errors import NoLeader, PhantomError
from phantomdb.base.periodic import Wakeup, every, success_ages_s, until_done


class Task:
    """Records the times of its calls, and has the given outcomes first."""

    def __init__(self, *outcomes):
        self.times, self.outcomes = [], list(outcomes)

    async def __call__(self):
        self.times.append(trio.current_time())
        if self.outcomes and (error := self.outcomes.pop(0)):
            raise error


async def test_tasks_that_start_apart_wake_together(nursery, autojump_clock):
    early, late = Task(), Task()
    nursery.start_soon(every, "work", 1, early)
    await trio.sleep(0.1)
    nursery.start_soon(partial(every, "work", lambda: 1, late, sleeps_first=True))
    await trio.sleep(2)
    assert (early.times, late.times) == ([0, 1, 2], [1, 2])


@pytest.mark.parametrize("interval_s", [0.1, 0.25, 0.3, 0.5, 60])
async def test_a_task_pauses_no_longer_than_its_interval(interval_s, autojump_clock):
    task = Task()
    await trio.sleep(0.123)
    with trio.move_on_after(20 * interval_s):
        await every("work", interval_s, task)
    assert 20 <= len(task.times) <= 25
    assert all(0 < after - before < interval_s + 1e-9 for before, after in pairwise(task.times))


async def test_a_wakeup_during_the_work_ends_the_next_pause(autojump_clock):
    wakeup, times = Wakeup(), []

    def work():
        times.append(trio.current_time())
        if len(times) == 1:
            wakeup.set()

    with trio.move_on_after(6):
        await every("work", 5, work, wake=wakeup.wait)
    assert times == [0, 0, 5]


async def test_each_distinct_failure_is_logged_once(caplog, autojump_clock):
    caplog.set_level(logging.INFO)
    task = Task(NoLeader("a"), NoLeader("a"), NoLeader("b"))
    with trio.move_on_after(9):
        await every("work", 5, task, retry_s=1)
    assert task.times == [0, 1, 2, 3, 8]
    assert caplog.messages == [
        "cannot work yet: 57P03: a",
        "cannot work yet: 57P03: b",
        "can work again",
    ]


async def test_a_bug_ends_the_loop_unless_it_is_to_be_caught(caplog, autojump_clock):
    with pytest.raises(KeyError):
        await every("work", 1, Task(KeyError()))
    with trio.move_on_after(3):
        await every("work", 1, Task(KeyError(), KeyError()), errors=(PhantomError, Exception))
    [record] = caplog.records
    assert record.exc_info[0] is KeyError


async def test_the_age_of_a_success_grows_while_a_task_fails(autojump_clock):
    async with trio.open_nursery() as nursery:
        nursery.start_soon(every, "work", 1, Task())
        nursery.start_soon(every, "fail", 1, Task())
        nursery.start_soon(every, "fail", 1, Task(None, None, *[NoLeader("a")] * 9))
        await trio.sleep(4.25)
        assert success_ages_s() == {"work": 0.25, "fail": 3.25}
        nursery.cancel_scope.cancel()
    assert success_ages_s() == {}


async def test_a_task_that_must_succeed_is_repeated_until_then(caplog, autojump_clock):
    caplog.set_level(logging.INFO)
    task = Task(NoLeader("a"), NoLeader("a"))
    await until_done("work", task)
    assert task.times == [0, 1, 2]
    assert caplog.messages == ["cannot work yet: 57P03: a", "can work again"]
