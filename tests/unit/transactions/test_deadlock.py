"""Which waits the deadlock detector fails."""

from copy import replace

import trio
import trio.testing
from hypothesis import given
from hypothesis import strategies as st

from phantomdb.control.transactions.deadlock import COLLECT_S, DeadlockDetector, lasting, victims
from phantomdb.core.status import LockWait


def wait(pid, *blockers, wants_table=False):
    """Return a wait of a session; a greater pid is a younger transaction."""
    return LockWait(3 + pid % 2, 100 + pid, bytes([pid]), pid, wants_table, frozenset(blockers))


def failed(*waits):
    return sorted(victim.pid for victim in victims(waits))


def test_a_queue_is_no_deadlock():
    assert failed(wait(3, 2, 1), wait(2, 1)) == []


def test_each_cycle_costs_its_youngest_transaction_and_no_bystander():
    assert failed(wait(1, 2), wait(2, 3), wait(3, 1), wait(9, 1), wait(4, 5), wait(5, 4)) == [3, 5]


def test_a_schema_change_is_spared():
    assert failed(wait(1, 2), wait(2, 1, wants_table=True)) == [1]


def test_of_a_sessions_waits_the_one_in_the_cycle_fails():
    beside = replace(wait(2, 7), group=9)
    assert victims([wait(1, 2), beside, wait(2, 1)]) == [wait(2, 1)]


def test_only_the_same_request_with_the_same_blocker_lasts():
    before = [wait(1, 2, 3), wait(2, 1)]
    assert lasting(before, [wait(1, 3, 4), replace(wait(2, 1), request=7)]) == [wait(1, 3)]


def is_in_cycle(pid, graph):
    reached = set(graph.get(pid, ()))
    for _ in graph:
        reached |= {blocker for it in reached for blocker in graph.get(it, ())}
    return pid in reached


@given(st.dictionaries(st.integers(1, 6), st.frozensets(st.integers(1, 6), max_size=3)))
def test_victims_lie_on_cycles_leave_none_and_are_the_same_on_every_node(graph):
    graph = {pid: blockers - {pid} for pid, blockers in graph.items()}
    waits = [wait(pid, *blockers) for pid, blockers in graph.items()]
    chosen = failed(*waits)
    assert chosen == failed(*reversed(waits))
    assert all(is_in_cycle(pid, graph) for pid in chosen)
    rest = {pid: blockers for pid, blockers in graph.items() if pid not in chosen}
    assert not any(is_in_cycle(pid, rest) for pid in rest)


class ScriptedNode:
    """Answers each collection with the next list of waits; None never answers."""

    def __init__(self, collections):
        self.collections, self.broken = list(collections), []

    async def lock_waits(self):
        waits = self.collections.pop(0)
        return await trio.sleep_forever() if waits is None else waits

    async def break_deadlock(self, victim):
        self.broken.append(victim.pid)


def broken_after(*collections, alarms=1):
    node = ScriptedNode(collections)

    async def detect():
        detector = DeadlockDetector(node)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(detector.run)
            for _ in range(alarms):
                detector.on_long_wait()
                await trio.sleep(COLLECT_S + 1)
            nursery.cancel_scope.cancel()

    trio.run(detect, clock=trio.testing.MockClock(autojump_threshold=0))
    assert node.collections == []
    return node.broken


def test_a_cycle_is_broken_only_if_it_is_seen_twice():
    cycle = [wait(1, 2), wait(2, 1)]
    assert broken_after(cycle, cycle) == [2]
    assert broken_after(cycle, [wait(1, 2)]) == []


def test_a_collection_that_hangs_does_not_stop_the_detector():
    cycle = [wait(1, 2), wait(2, 1)]
    assert broken_after(None, cycle, cycle, alarms=2) == [2]
