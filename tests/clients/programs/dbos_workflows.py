"""DBOS runs its migrations, then queued workflows with steps, retries, messages and events.

Takes the URL of an empty database. One workflow is enqueued and signalled by DBOS's SQL functions.
"""

import sys

import psycopg
from dbos import DBOS, SetWorkflowID

URL = sys.argv[1]
DBOS(config={"name": "shop", "system_database_url": URL, "log_level": "WARNING"})
charges = []


@DBOS.step(retries_allowed=True, interval_seconds=0.1)
def charge(amount):
    charges.append(amount)
    if charges.count(amount) == 1:
        raise ConnectionError("the first attempt fails")
    return amount * 2


@DBOS.workflow(name="checkout")
def checkout(amount):
    DBOS.set_event("charged", charge(amount))
    return f"{amount} to {DBOS.recv('address', timeout_seconds=60)}"


DBOS.launch()
try:
    DBOS.register_queue("orders", concurrency=4)
    handles = []
    for amount in range(1, 7):
        with SetWorkflowID(f"order {amount}"):
            handles.append(DBOS.enqueue_workflow("orders", checkout, amount))
    for amount, handle in enumerate(handles, 1):
        DBOS.send(handle.workflow_id, "Oslo", "address")
        assert DBOS.get_event(handle.workflow_id, "charged") == amount * 2
    assert [it.get_result() for it in handles] == [f"{n} to Oslo" for n in range(1, 7)]

    # A finished workflow is not run again.
    with SetWorkflowID("order 1"):
        assert checkout(1) == "1 to Oslo"
    assert sorted(charges) == sorted([*range(1, 7)] * 2)

    with psycopg.connect(URL, autocommit=True) as db:
        enqueue = """SELECT dbos.enqueue_workflow(
            'checkout', 'orders', ARRAY['9'::json], deduplication_id => 'nine')"""
        [workflow] = db.execute(enqueue).fetchone()
        try:
            db.execute(enqueue)
        except psycopg.errors.UniqueViolation as error:
            refusal = error.diag.message_primary
        assert refusal == "DBOS queue duplicated"
        db.execute("SELECT dbos.send_message(%s, '\"Lima\"', 'address')", [workflow])
    assert DBOS.retrieve_workflow(workflow).get_result() == "9 to Lima"
    assert len(DBOS.list_workflows(status="SUCCESS")) == 7
    assert DBOS.list_workflow_steps(workflow)[0]["output"] == 18
finally:
    DBOS.destroy()
