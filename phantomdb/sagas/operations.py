"""The operators' commands. Each saga's row describes its steps, so no module is needed."""

import json
import uuid
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from functools import partial
from string.templatelib import Template
from typing import Any

import psycopg
from psycopg.rows import dict_row

from phantomdb.client.pool import Connection
from phantomdb.client.transactions import DEADLINE_S, Call, Client, execute
from phantomdb.sagas import machine, store
from phantomdb.sagas.errors import NoSuchSaga, SagaError
from phantomdb.sagas.machine import OPEN, SagaProgress
from phantomdb.sagas.store import Event, SagaRecord

Row = dict[str, Any]
Decision = Callable[[SagaRecord], tuple[SagaProgress, Event]]

#: A saga that has been due for this long is shown as waiting for a worker.
OVERDUE = timedelta(seconds=2)

_COLUMNS = t"""
    id::text, name, version, key, state, stuck_in, steps, position, failures, error, worker,
    started_at, updated_at, deadline_at, wake_at, now() - wake_at AS overdue
"""


def list_sagas(
    client: Client, *, state: str | None = None, name: str | None = None, limit: int | None = None
) -> list[Row]:
    """Return sagas without their inputs, newest first."""
    sql = t"""
        SELECT {_COLUMNS:q} FROM phantom_saga.saga
        WHERE state = coalesce({state}, state) AND name = coalesce({name}, name)
        ORDER BY started_at DESC, id LIMIT {limit}
    """
    rows = client.run(lambda connection: _rows(connection, sql)).value
    return [_summary(row) for row in rows or ()]


def show(client: Client, id_or_key: str) -> Row:
    """Return a saga with its input and its history."""

    def fetch(connection: Connection) -> Row:
        saga_id = _find(connection, id_or_key)
        sql = t"SELECT {_COLUMNS:q}, input FROM phantom_saga.saga WHERE id = {saga_id}"
        [saga] = _rows(connection, sql)
        sql = t"""
            SELECT at, name AS step, event, result, error, actor FROM phantom_saga.step
            WHERE saga_id = {saga_id} ORDER BY revision
        """
        history = _rows(connection, sql)
        for event in history:
            event["result"] = json.loads(event["result"] or "null")
        return _summary(saga) | {"input": json.loads(saga["input"]), "history": history}

    return client.run(fetch, isolation="repeatable read").value or {}


def prune(client: Client, age_s: float, name: str | None = None) -> int:
    """Delete the sagas that finished at least `age_s` ago, in batches, and return their number."""
    total, begin = 0, store.begin(idle_s=DEADLINE_S)
    after: uuid.UUID | None = uuid.UUID(int=0)
    while after is not None:
        batch = partial(store.prune, after=after, age_s=age_s, name=name, version=None)
        count, after = Call(client.pool, batch, begin, DEADLINE_S, is_idempotent=True).result()
        total += count
    return total


def retry(record: SagaRecord) -> tuple[SagaProgress, Event]:
    """Give the step or compensation at which a saga is stuck a fresh set of attempts."""
    return _resume(record, "retried"), Event("retried")


def skip(record: SagaRecord) -> tuple[SagaProgress, Event]:
    """Count the step or compensation at which a saga is stuck as done, with the result null."""
    resumed = _resume(record, "skipped")
    result_json = "null" if resumed.state == "running" else None
    return machine.succeed(record.steps, resumed), Event("skipped", result_json)


def abort(record: SagaRecord, *, force: bool = False) -> tuple[SagaProgress, Event]:
    """Compensate a saga. `force` declares that the pivot at which it is stuck has not happened."""
    steps, progress = record.steps, record.progress
    if (progress.stuck_in or progress.state) != "running":
        state = "stuck while compensating" if progress.stuck_in else progress.state
        raise SagaError(f"saga {record.saga_id} cannot be aborted: it is {state}")
    is_stuck_at_pivot = progress.state == "stuck" and steps[progress.position].pivot
    if force and is_stuck_at_pivot:
        progress = replace(progress, begun=False)
    if not machine.can_go_back(steps, progress):
        pivot = next(step.name for step in steps if step.pivot)
        hint = "If you have verified that it had no effect, use --force."
        raise SagaError(
            f"saga {record.saga_id} cannot be aborted: its pivot {pivot!r} has begun",
            hint=hint if is_stuck_at_pivot else "",
        )
    return machine.go_back(steps, progress, "aborted by an operator"), Event("aborted")


def apply_decision(client: Client, id_or_key: str, decide: Decision) -> Row:
    """Apply `retry`, `skip` or `abort` to a saga, and return its id and its new state."""
    key = f"saga operation {uuid.uuid4()}"

    def change(connection: Connection) -> Row:
        record = store.lock(connection, _find(connection, id_or_key))
        if record is None:
            raise NoSuchSaga(f"saga {id_or_key!r} was deleted")
        after, event = decide(record)
        [(role,)] = execute(connection, "SELECT current_user")
        # A worker that holds the saga keeps it. Its next write is fenced and it continues from
        # here, so a compensation does not start while that worker is still inside the step.
        pause_s = None if record.worker else 0
        store.transition(connection, record, after, event, actor=f"role {role}", pause_s=pause_s)
        step = record.steps[record.progress.position].name
        return {"id": str(record.saga_id), "event": event.kind, "step": step, "state": after.state}

    return client.run(change, isolation="read committed", key=key).value or {}


def _resume(record: SagaRecord, action: str) -> SagaProgress:
    if record.progress.state != "stuck":
        raise SagaError(
            f"saga {record.saga_id} cannot be {action}: it is {record.progress.state}, not stuck"
        )
    return machine.resume(record.progress)


def _find(connection: Connection, id_or_key: str) -> uuid.UUID:
    select = t"SELECT id, name FROM phantom_saga.saga WHERE"
    try:
        found = execute(connection, t"{select:q} id = {uuid.UUID(id_or_key)}").fetchall()
    except ValueError:
        found = []
    found = found or execute(connection, t"{select:q} key = {id_or_key}").fetchall()
    if not found:
        raise NoSuchSaga(
            f"no saga has the id or key {id_or_key!r}", hint="See `phantomdb saga list`."
        )
    if len(found) > 1:
        choices = ", ".join(f"{saga_id} ({name})" for saga_id, name in found)
        raise SagaError(f"several sagas have the key {id_or_key!r}", hint=f"Use an id: {choices}.")
    saga_id: uuid.UUID = found[0][0]
    return saga_id


def _rows(connection: Connection, sql: Template) -> list[Row]:
    return psycopg.Cursor(connection, row_factory=dict_row).execute(sql).fetchall()


def _summary(row: Row) -> Row:
    names = [shape.name for shape in store.decode_steps(row["steps"])]
    is_unfinished = (row["stuck_in"] or row["state"]) in OPEN
    is_overdue = row["overdue"] is not None and row["overdue"] > OVERDUE
    waiting = f"waiting for a worker that defines {row['name']!r} version {row['version']}"
    return {name: value for name, value in row.items() if name not in ("position", "overdue")} | {
        "steps": names,
        "step": names[row["position"]] if is_unfinished else None,
        "note": waiting if is_overdue else None,
    }
