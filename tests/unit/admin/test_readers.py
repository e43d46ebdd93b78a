"""Which reads of data get an audit row."""

import pytest
import trio

from phantomdb.base.errors import NoLeader
from phantomdb.server.admin.readers import IDLE_S, SESSION_S, Readers


async def test_a_session_has_one_row_until_it_is_idle_or_a_day_old(autojump_clock):
    del autojump_clock
    readers, rows = Readers(), []

    async def audit():
        await trio.sleep(1)
        rows.append(trio.current_time())

    async def read():
        await readers.admit("feed", audit)
        assert rows, "no read returns before the row has committed"

    async with trio.open_nursery() as nursery:
        for _ in range(4):
            nursery.start_soon(read)
    while trio.current_time() < SESSION_S:
        await read()
        await trio.sleep(IDLE_S / 2)
    assert len(rows) == 1
    await read()
    await trio.sleep(IDLE_S)
    await read()
    assert len(rows) == 3


async def test_a_read_whose_row_fails_is_refused_each_time():
    readers = Readers()

    async def fail():
        raise NoLeader("no majority")

    for _ in range(2):
        with pytest.raises(NoLeader):
            await readers.admit("feed", fail)
