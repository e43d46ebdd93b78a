"""The commit coordinator against model participants, in every interleaving.

The model has no ledger: each command is carried out, so each must be safe by itself. A request
that is reported lost may still arrive at any later time.
"""

from functools import cache
from typing import NamedTuple

import pytest
from kit.unit.model_checking import reachable_ends, replaced

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.transactions.coordinator import Action, Origin, Reply, begin, step

GROUPS = (ROWS_GROUP, ROWS_GROUP + 1)
PREPARE = "prepare"
#: The slot of the client's coordinator; the others recover.
CLIENT = 0
#: The states of a part. The last two have their rows written.
OPEN, ABORTED, PREPARED, COMMITTED, FORGOTTEN = range(5)

cached_step = cache(lambda state, group, reply: step(state, {group: reply} if group else {}))


class World(NamedTuple):
    parts: tuple
    #: A coordinator's state, or None, for each slot.
    machines: tuple
    #: (slot, group, request); the slot is None if nobody waits for the reply.
    requests: frozenset
    #: (slot, group, reply)
    replies: frozenset
    #: How many more messages may be lost, or coordinators die.
    faults: int


def serve(part, request):
    """Return a participant's next state and its reply."""
    if part == OPEN:
        part = PREPARED if request == PREPARE else ABORTED
    elif part == PREPARED:
        part = {Action.COMMIT: COMMITTED, Action.ABORT: ABORTED}.get(request, PREPARED)
    elif part == COMMITTED and request == Action.FORGET:
        part = FORGOTTEN
    return part, {PREPARED: Reply.PREPARED, COMMITTED: Reply.COMMITTED}.get(part, Reply.NEVER)


def abandoned(world, slot, groups=GROUPS):
    """Return the world in which a slot gets no reply from these groups."""

    def is_its(message):
        return message[0] == slot and message[1] in groups

    return world._replace(
        requests=frozenset((None, *it[1:]) if is_its(it) else it for it in world.requests),
        replies=frozenset(it for it in world.replies if not is_its(it)),
    )


def check(world, state, action, targets):
    is_committed = min(world.parts) >= PREPARED
    if action is Action.ANSWER:
        assert is_committed if state.is_committed else ABORTED in world.parts
        if state.is_committed and state.is_strict:
            assert min(world.parts) >= COMMITTED
    elif action is Action.COMMIT:
        assert is_committed
        if state.is_strict and targets != (ROWS_GROUP,):
            assert world.parts[0] >= COMMITTED
    elif action is Action.FORGET:
        assert min(world.parts) >= COMMITTED
    elif action is Action.CLOSE:
        assert state.is_answered
        assert PREPARED not in world.parts


def stepped(world, slot, state, group=None, reply=None):
    """Return the world after a coordinator has taken a reply."""
    state, commands = cached_step(state, group, reply)
    requests = set(world.requests)
    for action, targets in commands:
        check(world, state, action, targets)
        requests.update((slot, target, action) for target in targets)
        if action is Action.FORGET:
            requests.update((None, target, action) for target in GROUPS)
    machines = replaced(world.machines, slot, None if state.is_closed else state)
    world = world._replace(machines=machines, requests=frozenset(requests))
    return abandoned(world, slot) if state.is_closed else world


def progress(world):
    """Yield the worlds that follow without a fault."""
    assert ABORTED not in world.parts or max(world.parts) < COMMITTED, "a torn transaction"
    for message in world.requests:
        slot, group, request = message
        part, reply = serve(world.parts[GROUPS.index(group)], request)
        yield world._replace(
            parts=replaced(world.parts, GROUPS.index(group), part),
            requests=world.requests - {message},
            replies=world.replies if slot is None else world.replies | {(slot, group, reply)},
        )
    for message in world.replies:
        slot, group, reply = message
        rest = world._replace(replies=world.replies - {message})
        yield stepped(rest, slot, world.machines[slot], group, reply)
    if None in world.machines[1:]:
        slot = world.machines.index(None, 1)
        if PREPARED in world.parts:
            yield stepped(world, slot, begin(Origin.PREPARED, GROUPS, is_strict=True))
        # An outcome is recovered after a minute, when no client waits any more.
        if COMMITTED in world.parts and world.machines[CLIENT] is None:
            yield stepped(world, slot, begin(Origin.OUTCOME, GROUPS, is_strict=True))


def faults(world):
    """Yield the worlds that follow from a lost message or a dead coordinator."""
    if not world.faults:
        return
    world = world._replace(faults=world.faults - 1)
    for slot, state in enumerate(world.machines):
        if state is not None:
            yield abandoned(world, slot)._replace(machines=replaced(world.machines, slot, None))
            for group in state.waiting:
                yield stepped(abandoned(world, slot, [group]), slot, state, group, Reply.LOST)


def is_end(world):
    has_records = PREPARED in world.parts or COMMITTED in world.parts
    return not (has_records or world.requests or world.replies or any(world.machines))


def explore(starts):
    """Check every reachable world, and return those in which nothing is left to do."""
    return {world.parts for world in reachable_ends(starts, progress, faults, is_end)}


def start(parts, client, *, recoveries, faults):
    slot = None if client is None else CLIENT
    prepares = frozenset((slot, group, PREPARE) for group in GROUPS)
    return World(parts, (client, *[None] * recoveries), prepares, frozenset(), faults)


@pytest.mark.parametrize("is_strict", [False, True])
def test_a_commit_is_atomic_and_answered_truly_beside_recovery_and_faults(is_strict):
    client = begin(Origin.CLIENT, GROUPS, is_strict=is_strict)
    parts = [(OPEN, OPEN), (OPEN, ABORTED), (ABORTED, OPEN)]
    ends = explore([start(it, client, recoveries=1, faults=1) for it in parts])
    assert ends == {(FORGOTTEN, FORGOTTEN), (ABORTED, ABORTED)}


def test_two_recoveries_of_a_dead_coordinators_commit_agree():
    ends = explore([start((OPEN, OPEN), None, recoveries=2, faults=0)])
    assert ends == {(FORGOTTEN, FORGOTTEN), (ABORTED, ABORTED)}


def test_a_client_is_answered_after_one_round():
    state, commands = step(begin(Origin.CLIENT, [3, 4], is_strict=False), {3: Reply.PREPARED})
    assert commands == []
    _, commands = step(state, {4: Reply.PREPARED})
    assert commands == [(Action.ANSWER, ()), (Action.COMMIT, (3, 4))]


def test_a_lost_vote_is_asked_for_as_often_as_it_is_lost():
    state, _ = step(begin(Origin.CLIENT, [3, 4], is_strict=False), {3: Reply.PREPARED})
    for _ in range(3):
        state, commands = step(state, {4: Reply.LOST})
        assert commands == [(Action.STATUS, (4,))]
