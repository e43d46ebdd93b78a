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
from string.templatelib import Template
from typing import Any, Literal, NamedTuple
from uuid import UUID

import msgspec
import psycopg
from psycopg.rows import TupleRow

from phantomdb.client.pool import Connection
from phantomdb.client.transactions import execute
from phantomdb.sagas.definition import Saga
from phantomdb.sagas.machine import OPEN, SagaProgress, StepShape

_COLUMNS = t"""
    id, name, version, steps, input, epoch, revision, worker, deadline_at - now(),
    state, position, failures, begun, stuck_in, error
"""
#: Sagas that one transaction of `prune` examines.
PRUNE_ROWS = 500


@dataclass(frozen=True, slots=True)
class SagaRecord:
    """A saga's row."""

    saga_id: UUID
    name: str
    version: int
    steps: tuple[StepShape, ...]
    input_json: str
    epoch: int
    revision: int
    worker: str | None
    #: The deadline as a value of `time.monotonic`.
    deadline: float | None
    progress: SagaProgress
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


def idle_timeout(idle_s: float) -> Template:
    """Return the setting that ends the transaction of a frozen client.

    Without it, a frozen process would keep its row locks and block its successor.
    """
    return t"idle_in_transaction_session_timeout = {math.ceil(idle_s * 1_000):l}"


def begin(idle_s: float) -> Template:
    """Return the statement that begins a transaction under `idle_timeout`."""
    return t"BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL {idle_timeout(idle_s):q}"


def insert(
    connection: psycopg.Connection[Any], saga: Saga, saga_id: UUID, key: str | None, input_json: str
) -> None:
    """Add a saga, unless its id exists."""
    steps = json.dumps(msgspec.to_builtins(saga.shapes), separators=(",", ":"))
    deadline = None if saga.deadline_s is None else timedelta(seconds=saga.deadline_s)
    sql = t"""
        INSERT INTO phantom_saga.saga
            (id, name, version, key, steps, input, deadline_at, wake_at, started_at, updated_at)
        VALUES ({saga_id}, {saga.name}, {saga.version}, {key}, {steps}, {input_json},
            now() + {deadline}::interval, now(), now(), now())
        ON CONFLICT (id) DO NOTHING
    """
    execute(connection, sql)


def claim(
    connection: Connection,
    worker: str,
    sagas: Sequence[Saga],
    *,
    running: Sequence[UUID],
    count: int,
    lease_s: float,
) -> list[SagaRecord]:
    """In a transaction, take up to `count` due sagas, oldest first, other than those `running`."""
    # Two statements, because `UPDATE .. WHERE id IN (SELECT ..)` would scan the whole table.
    sql = t"""
        SELECT id, worker FROM phantom_saga.saga
        WHERE wake_at <= now() AND {_is_one_of(sagas):q} AND id <> ALL({list(running)}::uuid[])
        ORDER BY wake_at LIMIT {count} FOR UPDATE SKIP LOCKED
    """
    due: dict[UUID, str | None] = dict(execute(connection, sql).fetchall())
    if not due:
        return []
    sql = t"""
        UPDATE phantom_saga.saga
        SET epoch = epoch + 1, worker = {worker}, wake_at = now() + {timedelta(seconds=lease_s)}
        WHERE id = ANY({list(due)}) RETURNING {_COLUMNS:q}
    """
    rows = execute(connection, sql)
    return [replace(record, lost_worker=due[record.saga_id]) for record in map(_record, rows)]


def unknown_versions(connection: Connection, sagas: Sequence[Saga]) -> list[TupleRow]:
    """Return name, version and count of the due sagas whose name is known but not their version."""
    sql = t"""
        SELECT name, version, count(*) FROM phantom_saga.saga
        WHERE wake_at <= now() AND name = ANY({[saga.name for saga in sagas]}::text[])
            AND NOT {_is_one_of(sagas):q}
        GROUP BY name, version
    """
    return execute(connection, sql).fetchall()


def renew(connection: Connection, record: SagaRecord, lease_s: float) -> None:
    """Extend the lease, if the claim still holds."""
    sql = t"""
        UPDATE phantom_saga.saga SET wake_at = now() + {timedelta(seconds=lease_s)}
        WHERE id = {record.saga_id} AND epoch = {record.epoch} AND worker IS NOT NULL
    """
    execute(connection, sql)


def release(connection: Connection, record: SagaRecord, pause_s: float = 0) -> None:
    """Give up a claim, so that any worker can take the saga after `pause_s`."""
    sql = t"""
        UPDATE phantom_saga.saga SET worker = NULL, wake_at = now() + {timedelta(seconds=pause_s)}
        WHERE id = {record.saga_id} AND epoch = {record.epoch} AND worker IS NOT NULL
    """
    execute(connection, sql)


def lock(connection: Connection, saga_id: UUID) -> SagaRecord | None:
    """Read a saga, after waiting for any transition that is still committing."""
    sql = t"SELECT {_COLUMNS:q} FROM phantom_saga.saga WHERE id = {saga_id} FOR UPDATE"
    row = execute(connection, sql).fetchone()
    return None if row is None else _record(row)


def results(connection: Connection, saga_id: UUID) -> dict[str, str]:
    """Return the results of a saga's finished steps as JSON, by name."""
    sql = t"""
        SELECT name, result FROM phantom_saga.step
        WHERE saga_id = {saga_id} AND result IS NOT NULL ORDER BY revision
    """
    return dict(execute(connection, sql).fetchall())


def history(connection: Connection, saga_id: UUID) -> list[TupleRow]:
    """Return the step, the event and the result of each entry of a saga's history, oldest first."""
    sql = t"""
        SELECT name, event, result FROM phantom_saga.step
        WHERE saga_id = {saga_id} ORDER BY revision
    """
    return execute(connection, sql).fetchall()


def prune(
    connection: Connection, after: UUID, *, age_s: float, name: str | None, version: int | None
) -> tuple[int, UUID | None]:
    """In a transaction, delete the old finished sagas among the next ids, with their history.

    Returns their number, and the id after which to continue. The first call passes the nil UUID.
    """
    is_old = t"""
        state IN ('done', 'compensated') AND updated_at <= now() - {timedelta(seconds=age_s)}
        AND name = coalesce({name}, name) AND version = coalesce({version}, version)
    """
    sql = t"""
        SELECT id, {is_old:q} FROM phantom_saga.saga
        WHERE id > {after} ORDER BY id LIMIT {PRUNE_ROWS:l}
    """
    rows = execute(connection, sql).fetchall()
    if ids := [saga_id for saga_id, is_due in rows if is_due]:
        # The condition is repeated, because a key may have been freed and used again meanwhile.
        sql = t"DELETE FROM phantom_saga.saga WHERE id = ANY({ids}) AND {is_old:q} RETURNING id"
        ids = [saga_id for (saga_id,) in execute(connection, sql)]
        execute(connection, t"DELETE FROM phantom_saga.step WHERE saga_id = ANY({ids}::uuid[])")
    return len(ids), rows[-1][0] if len(rows) == PRUNE_ROWS else None


def transition(
    connection: Connection,
    record: SagaRecord,
    after: SagaProgress,
    event: Event | None,
    *,
    actor: str,
    pause_s: float | None = None,
) -> None:
    """Store the next progress and its event; raises `Fenced` if `record` is out of date.

    With `pause_s` the claim is given up, and the saga is due again after that time.
    """
    schedule = t""
    if after.state not in OPEN:
        schedule = t", worker = NULL, wake_at = NULL"
    elif pause_s is not None:
        schedule = t", worker = NULL, wake_at = now() + {timedelta(seconds=pause_s)}"
    sql = t"""
        UPDATE phantom_saga.saga
        SET state = {after.state}, position = {after.position}, failures = {after.failures},
            begun = {after.begun}, stuck_in = {after.stuck_in}, error = {after.error},
            revision = revision + 1, updated_at = now() {schedule:q}
        WHERE id = {record.saga_id} AND epoch = {record.epoch} AND revision = {record.revision}
    """
    if not execute(connection, sql).rowcount:
        raise Fenced
    if event is not None:
        name = record.steps[record.progress.position].name
        sql = t"""
            INSERT INTO phantom_saga.step VALUES ({record.saga_id}, {record.revision + 1}, {name},
                {event.kind}, {event.result_json}, {event.error}, {actor}, now())
        """
        execute(connection, sql)


def decode_steps(text: str) -> tuple[StepShape, ...]:
    """Return the steps that the column `steps` describes."""
    return msgspec.json.decode(text, type=tuple[StepShape, ...])


def _is_one_of(sagas: Sequence[Saga]) -> Template:
    """Return the condition that a row has the name and the version of one of `sagas`."""
    labels = [f"{saga.name}/{saga.version}" for saga in sagas]
    return t"name || '/' || version::text = ANY({labels}::text[])"


def _record(row: TupleRow) -> SagaRecord:
    saga_id, name, version, steps, input_json, epoch, revision, worker, left, *progress = row
    return SagaRecord(
        saga_id,
        name,
        version,
        decode_steps(steps),
        input_json,
        epoch,
        revision,
        worker,
        None if left is None else time.monotonic() + left.total_seconds(),
        SagaProgress(*progress),
    )
