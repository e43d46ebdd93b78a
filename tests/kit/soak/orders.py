"""The saga of the soak test, as a module for `phantomdb saga work`. Every third is refused."""

from phantomdb import Refused, Saga

order = Saga("order")


def _note(step, effect):
    step.db.execute("INSERT INTO effects VALUES (%s, %s)", (step.input, effect))


@order.step(compensate=lambda step: _note(step, "released"))
def reserve(step):
    _note(step, "reserved")


@order.step
def ship(step):
    if step.input % 3 == 0:
        raise Refused("sold out")
    _note(step, "shipped")
