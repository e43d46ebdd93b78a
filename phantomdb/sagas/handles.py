"""The application's side of sagas: starting one, and following it."""

import json
import math
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial
from string.templatelib import Template
from typing import Any

import psycopg
from psycopg.rows import TupleRow

from phantomdb.client.errors import DeadlineExceeded, OutcomeUnknown
from phantomdb.client.pool import Connection
from phantomdb.client.transactions import DEADLINE_S, Call, Client, execute
from phantomdb.sagas import payload, schema, store
from phantomdb.sagas.definition import Saga
from phantomdb.sagas.errors import NoSuchSaga
from phantomdb.sagas.machine import OPEN, SagaState
lazy from phantomdb.sagas.worker import in_background

KEY_BYTES_MAX = 1_024
#: `wait` looks again after half of the time that it has waited, within these bounds, in seconds.
POLL_MIN_S, POLL_MAX_S = 0.05, 0.5
#: Part of the stored format: a saga's id is the UUID of its name and key in this namespace.
_NAMESPACE = uuid.UUID("6f1c2b0e-5d47-4c0b-9a53-7e1d8c3f40a2")


class Sagas:
    """The sagas of one database."""

    def __init__(self, client: Client) -> None:
        self._pool = client.pool
        self._lock = threading.Lock()
        self._has_tables = False

    def start(
        self,
        saga: Saga,
        input: object = None,  # noqa: A002 - steps know it as `step.input`
        *,
        key: str | None = None,
        connection: psycopg.Connection[Any] | None = None,
    ) -> SagaHandle:
        """Store a saga for a worker to run. `input` is JSON of at most 1 MiB.

        If a saga of this name was started with `key` before, that one is returned and `input` is
        ignored. With a `connection`, the saga starts only if that connection's transaction commits.
        """
        if not isinstance(saga, Saga):
            raise TypeError(f"saga must be a phantomdb.Saga, not {saga!r}")
        if not saga.steps:
            raise ValueError(f"saga {saga.name!r} has no steps")
        saga_id = _id_of(saga, key)
        input_json = payload.encode(input, f"the input of saga {saga.name!r}")
        insert = partial(store.insert, saga=saga, saga_id=saga_id, key=key, input_json=input_json)
        self._ensure_tables()
        if connection is not None:
            insert(connection)
        else:
            try:
                self._call(insert, DEADLINE_S)
            except DeadlineExceeded as error:
                message = f"saga {saga_id} may or may not have started: {error}"
                raise OutcomeUnknown(message, hint="Start it again with the same key.") from error
        return SagaHandle(saga_id, self._call)

    def get(self, saga_id: str) -> SagaHandle:
        """Return the handle of a saga that was started earlier; raises `SagaError` if none was."""
        try:
            handle = SagaHandle(uuid.UUID(str(saga_id)), self._call)
        except ValueError:
            raise NoSuchSaga(f"{saga_id!r} is not the id of a saga") from None
        self._ensure_tables()
        handle.state()
        return handle

    def worker(
        self, *sagas: Saga, lease_s: float = 30, concurrency: int = 32
    ) -> AbstractContextManager[None]:
        """Run a worker for `sagas` inside this process, for the duration of a `with` block."""
        if not sagas or not all(isinstance(saga, Saga) for saga in sagas):
            raise TypeError(f"worker() takes one or more phantomdb.Saga, not {sagas!r}")
        self._ensure_tables()
        return in_background(self._pool, sagas, lease_s=lease_s, concurrency=concurrency)

    def _ensure_tables(self) -> None:
        with self._lock:
            if not self._has_tables:
                schema.ensure(self._pool)
                self._has_tables = True

    def _call[T](self, function: Callable[[Connection], T], deadline_s: float) -> T:
        return Call(self._pool, function, None, deadline_s, is_idempotent=True).result()


class SagaHandle:
    """A started saga."""

    def __init__(self, saga_id: uuid.UUID, call: Callable[..., Any]) -> None:
        self.id = str(saga_id)
        self._id = saga_id
        self._call = call

    def __repr__(self) -> str:
        return f"<SagaHandle {self.id}>"

    def state(self) -> SagaState:
        """Return `running`, `compensating`, `done`, `compensated` or `stuck`."""
        state: SagaState = self._row(t"state")[0]
        return state

    def error(self) -> str | None:
        """Return why the saga is retrying, compensating, compensated or stuck."""
        error: str | None = self._row(t"error")[0]
        return error

    def results(self) -> dict[str, Any]:
        """Return the results of the finished steps, by name."""
        found = self._call(partial(store.results, saga_id=self._id), DEADLINE_S)
        return {name: json.loads(text) for name, text in found.items()}

    def wait(self, timeout_s: float | None = None) -> SagaState:
        """Wait until the saga is `done`, `compensated` or `stuck`, and return that state.

        Raises `TimeoutError` after `timeout_s`; the saga goes on regardless.
        """
        start = time.monotonic()
        end = start + (math.inf if timeout_s is None else timeout_s)
        while True:
            # Even the last look gets time for a round trip.
            deadline_s = max(end - time.monotonic(), 1.0)
            row: tuple[SagaState, int, str, int] = self._row(
                t"state, epoch, name, version", deadline_s
            )
            state, epoch, name, version = row
            now = time.monotonic()
            if state not in OPEN:
                return state
            if not now < end:
                why = "" if epoch else f": no worker for {name!r} version {version} has claimed it"
                raise TimeoutError(f"saga {self.id} is still {state} after {timeout_s:g} s{why}")
            time.sleep(min(max((now - start) / 2, POLL_MIN_S), POLL_MAX_S, end - now))

    def _row(self, columns: Template, deadline_s: float = DEADLINE_S) -> TupleRow:
        sql = t"SELECT {columns:q} FROM phantom_saga.saga WHERE id = {self._id}"
        row: TupleRow | None = self._call(
            lambda connection: execute(connection, sql).fetchone(), deadline_s
        )
        if row is None:
            raise NoSuchSaga(
                f"saga {self.id} does not exist",
                hint="It was deleted, or the transaction that started it has not committed.",
            )
        return row


def _id_of(saga: Saga, key: object) -> uuid.UUID:
    if key is None:
        return uuid.uuid4()
    if not isinstance(key, str):
        raise TypeError(f"key must be a string, not {type(key).__name__}")
    if not 0 < len(key.encode()) <= KEY_BYTES_MAX or "\0" in key:
        raise ValueError(f"key must have 1 to {KEY_BYTES_MAX} bytes and no NUL, not {key[:80]!r}")
    return uuid.uuid5(_NAMESPACE, f"{saga.name}\0{key}")
