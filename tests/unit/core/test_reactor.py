"""Answers reach their callers. Late, duplicate and unexpected ones are harmless."""

from collections.abc import Callable

import cbor2
import pytest
import trio
from kit.unit.fake_core import FakeCore
from kit.unit.fake_world import FakeWorld
from trio.testing import wait_all_tasks_blocked

from phantomdb.base.errors import Conflict, Corrupted, DiskFailed, PhantomError
from phantomdb.base.world import Address
from phantomdb.core import HandshakeFailed, NobodyAnswers, Reactor
from phantomdb.core.events import Answered, ClientsGone, DialFailed, Ended, Event

THERE = Address("127.0.0.1", 7)


class Running:
    """A reactor over a fake core, and what it has handed on."""

    def __init__(self) -> None:
        self.core = FakeCore(FakeWorld())
        self.reactor: Reactor = self.core.reactor()
        self.handed: list[Event] = []
        self.reactor.on_event = self.handed.append


@pytest.fixture
async def running(nursery: trio.Nursery) -> Running:
    made = Running()
    nursery.start_soon(made.reactor.run)
    return made


def ended(value: object) -> bytes:
    return cbor2.dumps([True, value])


def failed(sqlstate: str, message: str) -> bytes:
    return cbor2.dumps([False, [sqlstate, message]])


async def test_answers_reach_their_callers_in_any_order(running: Running) -> None:
    answers: dict[str, object] = {}

    async def ask(name: str) -> None:
        answers[name] = await running.reactor.ask(running.core.look)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask, "first")
        await wait_all_tasks_blocked()
        nursery.start_soon(ask, "second")
        await wait_all_tasks_blocked()
        [(first,), (second,)] = running.core.take("look")
        running.core.emit(Ended(second, ended("b")))
        running.core.emit(Ended(first, ended("a")))
    assert answers == {"first": "a", "second": "b"}


async def test_an_error_answer_is_raised_as_a_phantomdb_error(running: Running) -> None:
    async def answer() -> None:
        await wait_all_tasks_blocked()
        [(token,)] = running.core.take("look")
        running.core.emit(Ended(token, failed("40001", "somebody was first")))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(answer)
        with pytest.raises(Conflict, match="somebody was first"):
            await running.reactor.ask(running.core.look)


async def test_late_and_duplicate_answers_are_ignored(running: Running) -> None:
    with trio.move_on_after(0):
        await running.reactor.ask(running.core.look)
    [(token,)] = running.core.take("look")
    for _ in range(2):
        running.core.emit(Ended(token, ended(1)))
    running.core.emit(Ended(999, ended(1)))
    running.core.emit(ClientsGone())
    await wait_all_tasks_blocked()
    assert running.handed == [ClientsGone()], "it goes on"


async def test_a_dial_returns_the_answer_of_the_peer_or_fails(running: Running) -> None:
    async def answer(make: Callable[[int], Answered | DialFailed]) -> None:
        await wait_all_tasks_blocked()
        [(token, to, message)] = running.core.take("dial")
        assert (to, message) == ("127.0.0.1:7", b"hello")
        running.core.emit(make(token))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(answer, lambda token: Answered(token, 5, None, b"welcome"))
        answered = await running.reactor.dial(THERE, b"hello")
    assert answered == Answered(answered.token, 5, None, b"welcome")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(answer, lambda token: DialFailed(token, "refused"))
        with pytest.raises(NobodyAnswers, match=r"127\.0\.0\.1:7: refused"):
            await running.reactor.dial(THERE, b"hello")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(answer, lambda token: DialFailed(token, "expired", is_refused=True))
        with pytest.raises(HandshakeFailed, match=r"^expired$"):
            await running.reactor.dial(THERE, b"hello")


async def test_a_connection_that_nobody_waits_for_any_more_is_closed(running: Running) -> None:
    with trio.move_on_after(0):
        await running.reactor.dial(THERE, b"hello")
    [(token, _, _)] = running.core.take("dial")
    running.core.emit(Answered(token, 5, None, b"welcome"))
    await wait_all_tasks_blocked()
    assert running.core.take("close") == [(5,)]
    # This time the connection arrives just as the wait is cancelled.
    async with trio.open_nursery() as nursery:
        nursery.start_soon(running.reactor.dial, THERE, b"hello")
        await wait_all_tasks_blocked()
        [(token, _, _)] = running.core.take("dial")
        running.core.emit(Answered(token, 6, None, b"welcome"))
        nursery.cancel_scope.cancel()
    await wait_all_tasks_blocked()
    assert running.core.take("close") == [(6,)]


@pytest.mark.parametrize(
    ("sqlstate", "wanted"), [("XX001", Corrupted), ("58030", DiskFailed), ("XX000", DiskFailed)]
)
async def test_a_fatal_error_is_raised_without_stopping_the_node_again(
    sqlstate: str, wanted: type[PhantomError]
) -> None:
    running = Running()
    running.core.emit(ClientsGone())
    running.core.fail(sqlstate, "it is over")
    with pytest.raises(wanted, match="it is over"):
        await running.reactor.run()
    assert running.handed == [ClientsGone()], "what was told before is heard"
    running.reactor.stop(1.0)
    assert running.core.take("stop") == []
