"""A model of two-phase commit for clients, in every interleaving.

One replicated row under the transaction's name is the decision. Each change of it is a compare and
set. A *held* part is durable like a prepared one, but has no vote, and recovery ignores it.

    PREPARE TRANSACTION   insert the row, hold all parts, mark the row as waiting
    COMMIT PREPARED       mark it as committing, run the coordinator, delete it
    ROLLBACK PREPARED     mark it as aborting, abort all parts, delete it

The steps and the coordinator are the real ones. A status query makes a held part vote. A sweeper
finishes the work of any node, as if that had died. A lost request may arrive at any later time.
`test_held_timestamps.py` models what other transactions see.
"""

from enum import StrEnum
from functools import cache
from typing import NamedTuple

import pytest
from kit.unit.model_checking import reachable_ends, replaced

from phantomdb.control.transactions.coordinator import (
    Action,
    CommitState,
    Origin,
    Reply,
    begin,
    step,
)
from phantomdb.control.transactions.prepared import protocol
from phantomdb.control.transactions.prepared.protocol import End, Round, Swap
from phantomdb.control.transactions.prepared.protocol import Stage as Row

#: The row of a later transaction with the same name.
REUSED = "reused"
Part = StrEnum("Part", "OPEN HELD VOTED COMMITTED FORGOTTEN ABORTED")

GROUPS = (3, 4)
HOLD = "hold"
PREPARER, COMMITTER, ABORTER, SWEEPER, RECOVERY = range(5)
SUCCESS = {PREPARER: End.PREPARED, COMMITTER: End.COMMITTED, ABORTER: End.ROLLED_BACK}
#: The most coordinators that run at the same time.
COORDINATORS_MAX = 2
WRITTEN = {Part.COMMITTED, Part.FORGOTTEN}
REPLIES = {Part.HELD: HOLD, Part.VOTED: Reply.PREPARED, Part.COMMITTED: Reply.COMMITTED}

cached_step = cache(lambda state, group, reply: step(state, {group: reply} if group else {}))


class Request(NamedTuple):
    group: int
    action: str


class Actor(NamedTuple):
    in_flight: frozenset
    coordinator: CommitState | None = None


class World(NamedTuple):
    row: Row
    parts: tuple
    #: An actor, or None, for each role.
    actors: tuple
    #: Messages for whose reply nobody waits.
    strays: frozenset
    #: The clients that have sent their statement, and those that were told of its success.
    started: frozenset
    succeeded: frozenset
    faults: int


def sending(world, role, *messages, coordinator=None):
    """Return the world in which a role waits for these messages. Without any, it has ended."""
    actor = Actor(frozenset(messages), coordinator) if messages else None
    return world._replace(actors=replaced(world.actors, role, actor))


def abandoned(world, role):
    """Return the world in which a role has ended, while its messages may still arrive."""
    return sending(world, role)._replace(strays=world.strays | world.actors[role].in_flight)


def answered(world, role):
    return world._replace(succeeded=world.succeeded | {role})


def to_all(action):
    return [Request(group, action) for group in GROUPS]


def check(world):
    parts = set(world.parts)
    if parts & WRITTEN:
        assert COMMITTER in world.started, "a commit that nobody requested"
        assert Part.ABORTED not in parts, "a torn transaction"
    is_promised = PREPARER in world.succeeded or world.row is Row.WAITING
    if is_promised and ABORTER not in world.started:
        assert Part.ABORTED not in parts, "a prepared transaction is lost"
    if COMMITTER in world.succeeded:
        assert parts <= WRITTEN | {Part.VOTED}, "an acknowledged commit is invisible"
    if ABORTER in world.succeeded:
        assert parts == {Part.ABORTED}, "an acknowledged rollback has left a part"


def is_end(world):
    is_quiet = not (any(world.actors) or world.strays)
    if world.row is Row.WAITING:
        return is_quiet and set(world.parts) == {Part.HELD}
    has_records = set(world.parts) - {Part.FORGOTTEN, Part.ABORTED}
    return is_quiet and world.row in (Row.ABSENT, REUSED) and not has_records


class Protocol:
    """The transitions, of which a mutant breaks one."""

    def __init__(self, mutant=None):
        self.mutant = mutant

    def explore(self, *, faults):
        """Return the parts of all final states."""
        none = frozenset()
        start = World(Row.ABSENT, (Part.OPEN,) * 2, (None,) * 5, none, none, none, faults)
        start = sending(start, PREPARER, protocol.RESERVE)
        if self.mutant == "parts_held_before_the_row":
            start = sending(start, PREPARER, *to_all(HOLD))
        return {it.parts for it in reachable_ends([start], self.progress, self.faults, is_end)}

    def progress(self, world):
        check(world)
        # `test_coordinator.py` shows that outcomes are forgotten only after all parts have one.
        if set(world.parts) <= WRITTEN:
            for at in range(len(GROUPS)):
                yield world._replace(parts=replaced(world.parts, at, Part.FORGOTTEN))
        for message in world.strays:
            yield self.serve(world._replace(strays=world.strays - {message}), message)[0]
        for role, actor in enumerate(world.actors):
            if actor is None:
                yield from self.start(world, role)
                continue
            for message in actor.in_flight:
                after, reply = self.serve(world, message)
                yield self.on_reply(after, role, message, reply)

    def faults(self, world):
        # A change of leader drops an open part, and the name is free once the row is gone.
        volatile = {Part.OPEN, Part.HELD} if self.mutant == "hold_not_logged" else {Part.OPEN}
        for at, part in enumerate(world.parts):
            if part in volatile:
                yield world._replace(parts=replaced(world.parts, at, Part.ABORTED))
        if world.row is Row.ABSENT and world.started:
            yield world._replace(row=REUSED)

        # A node dies, or gives up on a reply and reports an unknown outcome.
        for role, actor in enumerate(world.actors):
            if actor and world.faults:
                yield abandoned(world, role)._replace(faults=world.faults - 1)

    def serve(self, world, message):
        """Return the world after a message has arrived, and the reply."""
        if isinstance(message, Swap):
            return self.swap(world, message)
        at = GROUPS.index(message.group)
        transitions = {
            (Part.OPEN, HOLD): Part.HELD,
            (Part.OPEN, Action.STATUS): Part.ABORTED,
            (Part.OPEN, Action.ABORT): Part.ABORTED,
            (Part.HELD, Action.STATUS): Part.VOTED,
            (Part.HELD, Action.ABORT): Part.ABORTED,
            (Part.VOTED, Action.COMMIT): Part.COMMITTED,
            (Part.VOTED, Action.ABORT): Part.ABORTED,
        }
        if self.mutant == "hold_accepted_after_an_abort":
            transitions[Part.ABORTED, HOLD] = Part.HELD
        if self.mutant == "vote_refused" and at == 0:
            transitions[Part.HELD, Action.STATUS] = Part.ABORTED
        part = transitions.get((world.parts[at], message.action), world.parts[at])
        return world._replace(parts=replaced(world.parts, at, part)), REPLIES.get(part, Reply.NEVER)

    def swap(self, world, swap):
        overwritten = {
            "decision_overwritten": (Row.WAITING, Row.COMMITTING),
            "sweep_overwrites_a_waiting_row": (Row.PREPARING, Row.WAITING),
            "swept_row_revived": (Row.PREPARING, Row.ABORTING),
            "row_compared_without_its_transaction": (Row.WAITING, REUSED),
        }
        if world.row is not swap.old and overwritten.get(self.mutant) != (swap.old, world.row):
            return world, False
        assert world.row is not REUSED, "another transaction's row is changed"
        return world._replace(row=swap.new), True

    def start(self, world, role):
        """Yield the worlds in which an idle role has found work."""
        is_busy = sum(1 for it in world.actors if it and it.coordinator) >= COORDINATORS_MAX
        if role in (COMMITTER, ABORTER):
            decision = Row.COMMITTING if role == COMMITTER else Row.ABORTING
            command = protocol.decide(world.row, decision)
            if self.mutant == "decided_while_preparing" and world.row is Row.PREPARING:
                command = Swap(world.row, decision)
            # A client repeats its statement until that has succeeded.
            is_repeated = role in world.started
            if command is End.REFUSED or role in world.succeeded or (is_repeated and is_busy):
                return
            if is_repeated and self.mutant == "decision_not_swept":
                return
            world = world._replace(started=world.started | {role})
            if self.mutant == "votes_before_the_decision" and role == COMMITTER:
                world = world._replace(strays=world.strays.union(to_all(Action.STATUS)))
            yield self.run(world, role, command)
        elif is_busy:
            return
        elif role == SWEEPER:
            unswept = {
                "preparing_row_not_swept": [Row.PREPARING],
                "decision_not_swept": [Row.COMMITTING, Row.ABORTING],
            }
            if world.row is Row.WAITING and self.mutant == "waiting_row_expires":
                yield sending(world, role, Swap(Row.WAITING, Row.ABORTING))
            if world.row not in (Row.ABSENT, REUSED, *unswept.get(self.mutant, ())):
                yield self.run(world, role, protocol.sweep(world.row))
        elif role == RECOVERY:
            overdue = Part.HELD if self.mutant == "held_part_recovered" else Part.VOTED
            if overdue in world.parts:
                yield self.coordinate(world, role, begin(Origin.PREPARED, GROUPS, is_strict=True))

    def run(self, world, role, command):
        """Return the world in which a role has begun a command."""
        if isinstance(command, End):
            return sending(answered(world, role) if SUCCESS.get(role) is command else world, role)
        if isinstance(command, Swap):
            return sending(world, role, command)
        if command is not Round.COMMIT:
            return sending(world, role, *to_all(HOLD if command is Round.HOLD else Action.ABORT))
        if self.mutant == "answered_at_the_decision" and role == COMMITTER:
            world = answered(world, role)
        return self.coordinate(world, role, begin(Origin.PREPARED, GROUPS, is_strict=True))

    def after(self, world, role, done, *, has_succeeded=True):
        return self.run(world, role, protocol.step(done, has_succeeded=has_succeeded))

    def on_reply(self, world, role, message, reply):
        if isinstance(message, Swap):
            return self.after(sending(world, role), role, message, has_succeeded=reply)

        actor = world.actors[role]
        rest = actor.in_flight - {message}
        world = sending(world, role, *rest)
        if actor.coordinator:
            return self.coordinate(world, role, actor.coordinator, message.group, reply)
        if message.action == Action.ABORT:
            is_done = not rest or self.mutant == "row_deleted_before_all_aborts"
            return self.after(world, role, Round.DISCARD) if is_done else world
        if reply != HOLD and self.mutant != "refused_hold_ignored":
            world = abandoned(world, role) if rest else world
            return self.after(world, role, Round.HOLD, has_succeeded=False)
        return world if rest else self.after(world, role, Round.HOLD)

    def coordinate(self, world, role, state, group=None, reply=None):
        state, commands = cached_step(state, group, reply)
        requests = set(world.actors[role].in_flight if world.actors[role] else ())
        for action, targets in commands:
            requests.update(Request(target, action) for target in targets)
        if not state.is_closed:
            return sending(world, role, *requests, coordinator=state)
        if role == RECOVERY:
            return sending(world, role)
        if self.mutant == "outcome_taken_from_the_replies":
            assert state.is_committed, "a commit is reported as failed"
        return self.after(world, role, Round.COMMIT)


@pytest.mark.slow
def test_a_prepared_transaction_waits_for_its_client_and_then_ends_on_all_shards():
    ends = Protocol().explore(faults=1)
    assert ends == {(part, part) for part in (Part.HELD, Part.FORGOTTEN, Part.ABORTED)}


MUTANTS = {
    "parts_held_before_the_row": "no end",
    "hold_not_logged": "is lost|torn|invisible",
    "hold_accepted_after_an_abort": "no end|left a part",
    "refused_hold_ignored": "is lost",
    "swept_row_revived": "is lost|torn|invisible",
    "sweep_overwrites_a_waiting_row": "is lost",
    "waiting_row_expires": "is lost",
    "preparing_row_not_swept": "no end",
    "held_part_recovered": "nobody requested|torn|left a part",
    "decided_while_preparing": "invisible",
    "decision_overwritten": "torn|invisible|left a part",
    "row_compared_without_its_transaction": "another transaction's row",
    "votes_before_the_decision": "torn|left a part",
    "vote_refused": "is lost|invisible",
    "answered_at_the_decision": "invisible",
    "outcome_taken_from_the_replies": "reported as failed",
    "decision_not_swept": "no end",
    "row_deleted_before_all_aborts": "left a part",
}


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS)
def test_each_rule_of_the_protocol_is_needed(mutant):
    with pytest.raises(AssertionError, match=MUTANTS[mutant]):
        Protocol(mutant).explore(faults=int(mutant.endswith("not_swept")))
