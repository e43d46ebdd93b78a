"""An order as a saga: reserve the stock, charge the card, ship the parcel.

Workers run it with `phantomdb saga work phantomdb.tools.demo.orders.saga`. The table `payments`
stands in for a payment provider: it is written outside the saga's transactions and deduplicates
by key.
"""

import time

from phantomdb.sagas.definition import Refused, Retry, Saga, Step

#: How long the provider takes to answer, in seconds. Workers are likely to be killed in this time.
PROVIDER_S = 0.1
DECLINED_CARD = "declined"
TABLES = """
    CREATE TABLE stock (item text PRIMARY KEY, available int NOT NULL CHECK (available >= 0));
    CREATE TABLE payments (key text PRIMARY KEY, cents int NOT NULL, requests int NOT NULL);
    CREATE TABLE shipments (order_number int, item text, count int, payment text)
"""

order = Saga("order", deadline_s=600)


def release(step: Step) -> None:
    """Put the reserved items back."""
    sql = "UPDATE stock SET available = available + %(count)s WHERE item = %(item)s"
    step.db.execute(sql, step.input)


@order.step(compensate=release)
def reserve(step: Step) -> None:
    """Take the items out of the stock."""
    sql = """
        UPDATE stock SET available = available - %(count)s
        WHERE item = %(item)s AND available >= %(count)s
    """
    if not step.db.execute(sql, step.input).rowcount:
        raise Refused(f"{step.input['item']} is sold out")


@order.step(external=True, pivot=True, retry=Retry(attempts=10))
def charge(step: Step) -> str:
    """Charge the card, and return the id of the payment."""
    if step.input["card"] == DECLINED_CARD:
        raise Refused("the card was declined")
    sql = """
        INSERT INTO payments VALUES (%s, %s, 1)
        ON CONFLICT (key) DO UPDATE SET requests = payments.requests + 1
    """
    step.db.execute(sql, [step.key, step.input["cents"]])
    time.sleep(PROVIDER_S)
    return step.key


@order.step
def ship(step: Step) -> None:
    """Record the shipment. The table has no key, so a step that ran twice would show."""
    sql = "INSERT INTO shipments VALUES (%(number)s, %(item)s, %(count)s, %(payment)s)"
    step.db.execute(sql, step.input | {"payment": step.results["charge"]})
