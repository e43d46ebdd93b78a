"""Answers reach the call with their token, which ends once no peer is missing."""

import trio

from phantomdb.core.rpc import Calls


async def has_ended(call):
    with trio.move_on_after(1) as scope:
        await call.wait()
    return not scope.cancelled_caught


async def test_a_call_waits_for_its_own_peers_and_takes_only_its_own_token(autojump_clock):
    del autojump_clock
    calls = Calls(first_token=7)
    with calls.start([2, 3]) as call, calls.start([2]) as other:
        assert (call.token, other.token) == (7, 8)
        calls.on_answer(2, 7, "two")
        calls.on_answer(4, 7, "four")
        assert not await has_ended(call)
        calls.on_answer(3, 7, "three")
        assert await has_ended(call)
        assert not await has_ended(other)
    assert list(call.answers.items()) == [(2, "two"), (4, "four"), (3, "three")]


async def test_a_disconnect_wakes_the_calls_to_that_peer_without_an_answer(autojump_clock):
    del autojump_clock
    calls = Calls(first_token=1)
    with calls.start([2]) as lost, calls.start([3]) as other, trio.fail_after(10):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(lost.wait)
            await trio.sleep(1)
            calls.on_disconnect(2)
        assert not lost.answers
        assert not await has_ended(other)


async def test_a_late_answer_is_ignored(autojump_clock):
    del autojump_clock
    calls = Calls(first_token=1)
    with calls.start([2]) as call:
        assert not await has_ended(call)
    calls.on_answer(2, call.token, "late")
    assert (call.answers, call.missing) == ({}, {2})
