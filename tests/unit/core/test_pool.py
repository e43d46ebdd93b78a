"""Which sessions a pool reuses, and how many it lends."""

import pytest
import trio

from phantomdb.base.sql_templates import render_text
from phantomdb.core.sql.pool import Pool


class Session:
    in_transaction = is_closed = False

    async def execute(self, text):
        self.text = text

    def close(self):
        self.is_closed = True


class Node:
    async def connect(self, role, _timeout_s):
        if role == "nobody":
            raise LookupError(role)
        return Session()


async def borrow(pool):
    async with pool.session() as session:
        return session


async def test_a_session_is_reused_unless_its_transaction_is_open(autojump_clock):
    del autojump_clock
    pool = Pool(Node(), "alice", lock_timeout_ms=7)
    first = await borrow(pool)
    assert render_text(first.text) == "SET lock_timeout = 7"
    async with pool.session() as second:
        second.in_transaction = True
    assert second is first
    assert first.is_closed
    assert await borrow(pool) is not first


async def test_an_idle_session_is_closed_at_its_age(autojump_clock):
    del autojump_clock
    pool = Pool(Node(), "alice", age_s=10)
    session = await borrow(pool)
    for is_old in (False, True):
        await trio.sleep(6)
        pool.close_old()
        assert session.is_closed == pool.is_empty == is_old


async def test_a_session_that_returns_to_a_closed_pool_is_closed(autojump_clock):
    del autojump_clock
    pool = Pool(Node(), "alice")
    async with pool.session() as session:
        pool.close()
        assert not session.is_closed
        assert not pool.is_empty
    assert session.is_closed


async def test_pools_share_their_slots_and_a_failure_frees_its_slot(autojump_clock):
    del autojump_clock
    slots = trio.Semaphore(1)
    alice, nobody = Pool(Node(), "alice", slots=slots), Pool(Node(), "nobody", slots=slots)
    async with alice.session():
        with trio.move_on_after(1) as waiting:
            await borrow(nobody)
    assert waiting.cancelled_caught
    with pytest.raises(LookupError):
        await borrow(nobody)
    assert slots.value == 1
    assert nobody.is_empty
