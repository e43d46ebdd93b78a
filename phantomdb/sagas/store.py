"""The statements that read and change sagas. Callers choose the transaction and the retries.

`wake_at` is when a worker should next claim a saga: the end of the lease while `worker` is set,
else the end of a pause. It is NULL for a saga that is finished or stuck. All times are the
database's, so the clocks of workers need not agree.
"""

import json
import math
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any, Literal, NamedTuple
from uuid import UUID

import psycopg
from psycopg.rows import TupleRow

from phantomdb.client.pool import Connection
from phantomdb.client.transactions import execute
from phantomdb.sagas.definition import Saga
from phantomdb.sagas.machine import OPEN, Progress, Shape

_COLUMNS = """
    id, name, version, steps, input, epoch, revision, worker, deadline_at - now(),
    state, position, failures, begun, stuck_in, error
"""
_IS_KNOWN = "name || '/' || version::text = ANY(%(known)s::text[])"
#: Sagas that one transaction of `prune` examines.
PRUNE_ROWS = 500


@dataclass(frozen=True, slots=True)
class Record:
    """A saga's row."""

    saga_id: UUID
    name: str
    version: int
    steps: tuple[Shape, ...]
    input_json: str
    epoch: int
    revision: int
    worker: str | None
    #: The deadline as a value of `time.monotonic`.
    deadline: float | None
    progress: Progress
    #: Set by `claim`: the previous worker, if its lease has expired.
    lost_worker: str | None = None


class Event(NamedTuple):
    """An entry of a saga's history, about the step at its current position."""

    kind: Literal[
        "done",
        "compensated",
        "failed",
        "refused",
        "expired",
        "retried",
        "skipped",
        "aborted",
        "interrupted",
        "isolated",
    ]
    result_json: str | None = None
    error: str | None = None


class Fenced(Exception):
    """The saga's epoch or revision has changed since it was read."""


def idle_timeout(idle_s: float) -> str:
    """Return the setting that ends the transaction of a frozen client.

    Without it, a frozen process would keep its row locks and block its successor.
    """
    return f"idle_in_transaction_session_timeout = {math.ceil(idle_s * 1_000)}"


def begin(idle_s: float) -> str:
    """Return the statement that begins a transaction under `idle_timeout`."""
    return f"BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL {idle_timeout(idle_s)}"


def insert(
    connection: psycopg.Connection[Any], saga: Saga, saga_id: UUID, key: str | None, input_json: str
) -> None:
    """Add a saga, unless its id exists."""
    steps = json.dumps([shape._asdict() for shape in saga.shapes], separators=(",", ":"))
    deadline = None if saga.deadline_s is None else timedelta(seconds=saga.deadline_s)
    sql = """
        INSERT INTO phantom_saga.saga
            (id, name, version, key, steps, input, deadline_at, wake_at, started_at, updated_at)
        VALUES (%s, %s, %s, %s, %s, %s, now() + %s::interval, now(), now(), now())
        ON CONFLICT (id) DO NOTHING
    """
    execute(connection, sql, [saga_id, saga.name, saga.version, key, steps, input_json, deadline])


def claim(
    connection: Connection,
    worker: str,
    sagas: Sequence[Saga],
    *,
    running: Sequence[UUID],
    count: int,
    lease_s: float,
) -> list[Record]:
    """In a transaction, take up to `count` due sagas, oldest first, other than those `running`."""
    # Two statements, because `UPDATE .. WHERE id IN (SELECT ..)` would scan the whole table.
    sql = f"""
        SELECT id, worker FROM phantom_saga.saga
        WHERE wake_at <= now() AND {_IS_KNOWN} AND id <> ALL(%(running)s::uuid[])
        ORDER BY wake_at LIMIT %(count)s FOR UPDATE SKIP LOCKED
    """
    parameters = {"known": _labels(sagas), "running": list(running), "count": count}
    due: dict[UUID, str | None] = dict(execute(connection, sql, parameters).fetchall())
    if not due:
        return []
    sql = f"""
        UPDATE phantom_saga.saga SET epoch = epoch + 1, worker = %s, wake_at = now() + %s
        WHERE id = ANY(%s) RETURNING {_COLUMNS}
    """
    rows = execute(connection, sql, [worker, timedelta(seconds=lease_s), list(due)])
    return [replace(record, lost_worker=due[record.saga_id]) for record in map(_record, rows)]


def unknown_versions(connection: Connection, sagas: Sequence[Saga]) -> list[TupleRow]:
    """Return name, version and count of the due sagas whose name is known but not their version."""
    sql = f"""
        SELECT name, version, count(*) FROM phantom_saga.saga
        WHERE wake_at <= now() AND name = ANY(%(names)s::text[]) AND NOT {_IS_KNOWN}
        GROUP BY name, version
    """
    parameters = {"names": [saga.name for saga in sagas], "known": _labels(sagas)}
    return execute(connection, sql, parameters).fetchall()


def renew(connection: Connection, record: Record, lease_s: float) -> None:
    """Extend the lease, if the claim still holds."""
    sql = """
        UPDATE phantom_saga.saga SET wake_at = now() + %s
        WHERE id = %s AND epoch = %s AND worker IS NOT NULL
    """
    execute(connection, sql, [timedelta(seconds=lease_s), record.saga_id, record.epoch])


def release(connection: Connection, record: Record, pause_s: float = 0) -> None:
    """Give up a claim, so that any worker can take the saga after `pause_s`."""
    sql = """
        UPDATE phantom_saga.saga SET worker = NULL, wake_at = now() + %s
        WHERE id = %s AND epoch = %s AND worker IS NOT NULL
    """
    execute(connection, sql, [timedelta(seconds=pause_s), record.saga_id, record.epoch])


def lock(connection: Connection, saga_id: UUID) -> Record | None:
    """Read a saga, after waiting for any transition that is still committing."""
    sql = f"SELECT {_COLUMNS} FROM phantom_saga.saga WHERE id = %s FOR UPDATE"
    row = execute(connection, sql, [saga_id]).fetchone()
    return None if row is None else _record(row)


def results(connection: Connection, saga_id: UUID) -> dict[str, str]:
    """Return the results of a saga's finished steps as JSON, by name."""
    sql = """
        SELECT name, result FROM phantom_saga.step
        WHERE saga_id = %s AND result IS NOT NULL ORDER BY revision
    """
    return dict(execute(connection, sql, [saga_id]).fetchall())


def history(connection: Connection, saga_id: UUID) -> list[TupleRow]:
    """Return the step, the event and the result of each entry of a saga's history, oldest first."""
    sql = "SELECT name, event, result FROM phantom_saga.step WHERE saga_id = %s ORDER BY revision"
    return execute(connection, sql, [saga_id]).fetchall()


def prune(
    connection: Connection, after: UUID, *, age_s: float, name: str | None, version: int | None
) -> tuple[int, UUID | None]:
    """In a transaction, delete the old finished sagas among the next ids, with their history.

    Returns their number, and the id after which to continue. The first call passes the nil UUID.
    """
    is_old = """
        state IN ('done', 'compensated') AND updated_at <= now() - %(age)s
        AND name = coalesce(%(name)s, name) AND version = coalesce(%(version)s, version)
    """
    parameters = {"age": timedelta(seconds=age_s), "name": name, "version": version}
    sql = f"""
        SELECT id, {is_old} FROM phantom_saga.saga
        WHERE id > %(after)s ORDER BY id LIMIT {PRUNE_ROWS}
    """
    rows = execute(connection, sql, parameters | {"after": after}).fetchall()
    if ids := [saga_id for saga_id, is_due in rows if is_due]:
        # The condition is repeated, because a key may have been freed and used again meanwhile.
        sql = f"DELETE FROM phantom_saga.saga WHERE id = ANY(%(ids)s) AND {is_old} RETURNING id"
        ids = [saga_id for (saga_id,) in execute(connection, sql, parameters | {"ids": ids})]
        execute(connection, "DELETE FROM phantom_saga.step WHERE saga_id = ANY(%s::uuid[])", [ids])
    return len(ids), rows[-1][0] if len(rows) == PRUNE_ROWS else None


def transition(
    connection: Connection,
    record: Record,
    after: Progress,
    event: Event | None,
    *,
    actor: str,
    pause_s: float | None = None,
) -> None:
    """Store the next progress and its event; raises `Fenced` if `record` is out of date.

    With `pause_s` the claim is given up, and the saga is due again after that time.
    """
    parameters: list[object] = [after.state, after.position, after.failures, after.begun]
    parameters += [after.stuck_in, after.error]
    schedule = ""
    if after.state not in OPEN:
        schedule = ", worker = NULL, wake_at = NULL"
    elif pause_s is not None:
        schedule = ", worker = NULL, wake_at = now() + %s"
        parameters.append(timedelta(seconds=pause_s))
    sql = f"""
        UPDATE phantom_saga.saga
        SET state = %s, position = %s, failures = %s, begun = %s, stuck_in = %s, error = %s,
            revision = revision + 1, updated_at = now() {schedule}
        WHERE id = %s AND epoch = %s AND revision = %s
    """
    parameters += [record.saga_id, record.epoch, record.revision]
    if not execute(connection, sql, parameters).rowcount:
        raise Fenced
    if event is not None:
        name = record.steps[record.progress.position].name
        sql = "INSERT INTO phantom_saga.step VALUES (%s, %s, %s, %s, %s, %s, %s, now())"
        execute(connection, sql, [record.saga_id, record.revision + 1, name, *event, actor])


def decode_steps(text: str) -> tuple[Shape, ...]:
    """Return the steps that the column `steps` describes."""
    return tuple(Shape(**fields) for fields in json.loads(text))


def _labels(sagas: Sequence[Saga]) -> list[str]:
    return [f"{saga.name}/{saga.version}" for saga in sagas]


def _record(row: TupleRow) -> Record:
    saga_id, name, version, steps, input_json, epoch, revision, worker, left, *progress = row
    return Record(
        saga_id,
        name,
        version,
        decode_steps(steps),
        input_json,
        epoch,
        revision,
        worker,
        None if left is None else time.monotonic() + left.total_seconds(),
        Progress(*progress),
    )
