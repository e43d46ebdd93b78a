"""Busy connections leave time for the node's other tasks."""

from itertools import pairwise

import trio
import trio.testing

from phantomdb.core.pacing import TURN_S, Pacer, Turn


async def test_many_busy_connections_delay_another_task_by_a_few_turns(mock_clock):
    turn, turns, done = Turn(), [], []

    async def connection():
        for _ in range(16):
            await turn.wait()
            mock_clock.jump(0.001)
        done.append(True)

    async with trio.open_nursery() as nursery:
        for _ in range(50):
            nursery.start_soon(connection)
        turns.append(trio.current_time())
        while len(done) < 50:
            await trio.lowlevel.checkpoint()
            turns.append(trio.current_time())
    assert max(after - before for before, after in pairwise(turns)) <= 5 * TURN_S


async def test_a_pacer_yields_once_for_each_slice(mock_clock):
    pacer = Pacer(2)
    for _ in range(2):
        mock_clock.jump(1)
        with trio.testing.assert_no_checkpoints():
            await pacer.pause()
        mock_clock.jump(1)
        with trio.testing.assert_checkpoints():
            await pacer.pause()
