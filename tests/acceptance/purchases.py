"""A saga of two transfers between the test bank's accounts, whose second step can refuse."""

from kit.clients.applications import dsn_of

import phantomdb
from phantomdb import Refused, Saga

_MOVE = "UPDATE accounts SET balance = balance + %s WHERE id = %s"
_BALANCES = "SELECT balance FROM accounts WHERE id < 3 ORDER BY id"


def _transfer(step, source, target):
    step.db.execute(_MOVE, (-7, source))
    step.db.execute(_MOVE, (7, target))


def _forward(step):
    _transfer(step, 1, 2)
    if step.input["is_refused"]:
        raise Refused("the seller has declined")


def run_purchase(nodes, *, is_refused):
    """Run the saga to its end. Returns its state, and how accounts 0 to 2 have changed."""
    saga = Saga("purchase")
    saga.step(name="pay", compensate=lambda it: _transfer(it, 1, 0))(lambda it: _transfer(it, 0, 1))
    saga.step(name="forward", compensate=lambda it: _transfer(it, 2, 1))(_forward)
    with phantomdb.connect(dsn_of(nodes)) as db, db.sagas.worker(saga):
        before = db.read(_BALANCES)
        state = db.sagas.start(saga, {"is_refused": is_refused}).wait(60)
        after = db.read(_BALANCES)
    return state, [new - old for (old,), (new,) in zip(before, after, strict=True)]
