"""Commits a transaction on all of its shards, or on none.

A transaction is committed once every participant has prepared it, so the client waits for one
round of consensus. The coordinator stores nothing. If it dies, recovery runs this same machine at
a participant's leader, asks the participants, and reaches the same outcome.

This module is a pure state machine. The core sends the Prepare requests, which carry the rows,
keeps the timestamps, and refuses any command that the participants' replies do not justify. While
every reply is the expected one, the core also announces the decision, so that no lock waits for
this module. Such commits arrive here in batches, only to be closed.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum

from phantomdb.base.groups import ROWS_GROUP


class Origin(StrEnum):
    """The reason why a commit was opened."""

    #: A client of this node; its Prepare requests are on their way.
    CLIENT = "client"
    #: Recovery of a part that has been prepared for too long.
    PREPARED = "prepared"
    #: Recovery of an outcome that nobody has forgotten.
    OUTCOME = "outcome"


class Reply(StrEnum):
    """A participant's answer to a Prepare, a status query or a resolution."""

    PREPARED = "prepared"
    COMMITTED = "committed"
    #: It has no prepared part, and can no longer get one.
    NEVER = "never"
    #: Nothing is known: the request or its answer was lost.
    LOST = "lost"


class Action(StrEnum):
    """A command that the core carries out for a commit."""

    STATUS = "status"
    COMMIT = "commit"
    ABORT = "abort"
    #: Drop the outcome at all participants.
    FORGET = "forget"
    #: Answer the client with the outcome that the replies prove.
    ANSWER = "answer"
    CLOSE = "close"


#: An action, and the participants that it is sent to.
type Command = tuple[Action, tuple[int, ...]]


@dataclass(frozen=True, slots=True)
class CommitState:
    """The coordinator's state of one commit."""

    origin: Origin
    participants: frozenset[int]
    #: Whether the catalog's group is resolved first and the client answered last. A schema change
    #: needs this: no shard may show a table's new version before the catalog does.
    is_strict: bool
    #: The participants with a request in flight.
    waiting: frozenset[int] = frozenset()
    #: The participants that are known to have prepared.
    voted: frozenset[int] = frozenset()
    #: The participants that hold no prepared part and never will.
    finished: frozenset[int] = frozenset()
    is_committed: bool = False
    has_veto: bool = False
    is_answered: bool = False

    @property
    def is_closed(self) -> bool:
        """Whether nothing is left to do."""
        return self.finished == self.participants


def begin(origin: Origin, participants: Iterable[int], *, is_strict: bool) -> CommitState:
    """Return the state of a commit of which no reply has been seen."""
    groups = frozenset(participants)
    if origin is Origin.CLIENT:
        return CommitState(origin, groups, is_strict, waiting=groups)
    return CommitState(origin, groups, is_strict, is_answered=True)


def step(state: CommitState, replies: Mapping[int, Reply]) -> tuple[CommitState, list[Command]]:
    """Return the next state and the commands to send, given new replies by group.

    A lost vote leads to a status query, never to a second Prepare: a refusal of the second one
    would not prove that the first had failed.
    """
    state = _with_replies(state, replies)
    commands: list[Command] = []
    may_answer = state.is_closed or not state.is_strict if state.is_committed else state.has_veto
    if may_answer and not state.is_answered:
        state = replace(state, is_answered=True)
        commands.append((Action.ANSWER, ()))
    if state.is_closed:
        last = close_committed(state.origin) if state.is_committed else [(Action.CLOSE, ())]
        return state, commands + last
    action, targets = _next_request(state)
    if targets:
        commands.append((action, tuple(sorted(targets))))
    return replace(state, waiting=state.waiting | targets), commands


def close_committed(origin: Origin) -> list[Command]:
    """Return the last commands for a commit that all its participants have resolved."""
    if origin is Origin.PREPARED:
        # The recovery of a prepared part leaves the outcomes: a slow coordinator may still ask.
        return [(Action.CLOSE, ())]
    return [(Action.FORGET, ()), (Action.CLOSE, ())]


def _with_replies(state: CommitState, replies: Mapping[int, Reply]) -> CommitState:
    def those(reply: Reply) -> set[int]:
        return {group for group, received in replies.items() if received is reply}

    committed, never = those(Reply.COMMITTED), those(Reply.NEVER)
    voted = state.voted | those(Reply.PREPARED)
    return replace(
        state,
        waiting=state.waiting.difference(replies),
        voted=voted,
        finished=state.finished | committed | never,
        # A commit outweighs a veto: a participant that has forgotten the outcome also answers
        # "never".
        is_committed=state.is_committed or bool(committed) or voted == state.participants,
        has_veto=state.has_veto or bool(never),
    )


def _next_request(state: CommitState) -> tuple[Action, frozenset[int]]:
    unfinished = state.participants - state.finished
    if state.is_committed:
        if state.is_strict and ROWS_GROUP in unfinished:
            unfinished = frozenset({ROWS_GROUP})
        return Action.COMMIT, unfinished - state.waiting
    if state.has_veto:
        return Action.ABORT, unfinished - state.waiting
    return Action.STATUS, unfinished - state.waiting - state.voted
