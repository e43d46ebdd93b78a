"""The steps of a client's prepared transaction, as a pure state machine.

One replicated entry under the transaction's name holds its stage, and changes only by compare and
set. Its parts are *held* in their groups: durable and locked, but without a vote.

    absent -> preparing -> waiting -> committing | aborting -> absent

A stage is stored before any part is told of it, and the entry is deleted after all parts. So any
node can finish the work of another at any time, and timeouts affect only progress.
"""

from enum import Enum, StrEnum, auto
from typing import NamedTuple


class Stage(StrEnum):
    """The stored state of a transaction."""

    ABSENT = "absent"
    PREPARING = "preparing"
    WAITING = "waiting"
    COMMITTING = "committing"
    ABORTING = "aborting"


class Swap(NamedTuple):
    """A change of the stage. It fails if the entry has another stage or another transaction."""

    old: Stage
    new: Stage


class Round(Enum):
    """Requests to all participants. Only `HOLD` can be refused."""

    HOLD = auto()
    #: Run the coordinator, whose status queries make the parts vote.
    COMMIT = auto()
    DISCARD = auto()


class End(Enum):
    """The result of a sequence of commands."""

    PREPARED = auto()
    COMMITTED = auto()
    ROLLED_BACK = auto()
    #: The entry does not permit the request, which has decided nothing.
    REFUSED = auto()


type Command = Swap | Round | End

#: The first command of PREPARE TRANSACTION.
RESERVE = Swap(Stage.ABSENT, Stage.PREPARING)
_GIVE_UP = Swap(Stage.PREPARING, Stage.ABORTING)
_WORK: dict[Stage, Command] = {
    Stage.PREPARING: Round.HOLD,
    Stage.WAITING: End.PREPARED,
    Stage.COMMITTING: Round.COMMIT,
    Stage.ABORTING: Round.DISCARD,
}


def decide(stage: Stage, decision: Stage) -> Command:
    """Return the first command of COMMIT PREPARED or ROLLBACK PREPARED.

    A repeated statement continues the work of the first, whose node may have died.
    """
    if stage is Stage.WAITING:
        return Swap(stage, decision)
    return _WORK[stage] if stage is decision else End.REFUSED


def sweep(stage: Stage) -> Command:
    """Return the first command for an entry whose node seems dead. A waiting one never expires."""
    return _GIVE_UP if stage is Stage.PREPARING else _WORK[stage]


def step(done: Swap | Round, *, has_succeeded: bool) -> Command:
    """Return the command that follows one with a known outcome."""
    match done:
        case Swap(old, Stage.ABSENT):
            # If the deletion has failed, another node has finished the same decision.
            return End.COMMITTED if old is Stage.COMMITTING else End.ROLLED_BACK
        case Round.HOLD:
            return Swap(Stage.PREPARING, Stage.WAITING) if has_succeeded else _GIVE_UP
        case Round.COMMIT:
            return Swap(Stage.COMMITTING, Stage.ABSENT)
        case Round.DISCARD:
            return Swap(Stage.ABORTING, Stage.ABSENT)
    return _WORK[done.new] if has_succeeded else End.REFUSED
