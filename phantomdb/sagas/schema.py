"""The tables of sagas: created on first use, and checked for their format version."""

from contextlib import closing

import psycopg

from phantomdb.client.pool import Connection, Pool
from phantomdb.client.transactions import DEADLINE_S, Call, execute
from phantomdb.sagas import store
from phantomdb.sagas.errors import SagaError

FORMAT = 1
#: The advisory lock under which the tables are created: "PhSagas" in ASCII.
_LOCK = 0x50_68_53_61_67_61_73

# JSON is stored as text: jsonb would reorder keys and reject "\u0000". The id is derived from the
# name and the key, so the primary key keeps keys unique, and writes by id stay point plans.
_TABLES = t"""
    CREATE SCHEMA IF NOT EXISTS phantom_saga;
    CREATE TABLE phantom_saga.format (version int PRIMARY KEY);
    INSERT INTO phantom_saga.format VALUES ({FORMAT:l});
    CREATE TABLE phantom_saga.saga (
        id uuid PRIMARY KEY,
        name text NOT NULL,
        version int NOT NULL,
        key text,
        steps text NOT NULL,
        input text NOT NULL,
        state text NOT NULL DEFAULT 'running',
        position int NOT NULL DEFAULT 0,
        failures int NOT NULL DEFAULT 0,
        begun bool NOT NULL DEFAULT false,
        stuck_in text,
        error text,
        epoch bigint NOT NULL DEFAULT 0,
        revision bigint NOT NULL DEFAULT 0,
        worker text,
        wake_at timestamptz,
        deadline_at timestamptz,
        started_at timestamptz NOT NULL,
        updated_at timestamptz NOT NULL
    );
    CREATE INDEX saga_wake_at ON phantom_saga.saga (wake_at) WHERE wake_at IS NOT NULL;
    CREATE TABLE phantom_saga.step (
        saga_id uuid,
        revision bigint,
        name text NOT NULL,
        event text NOT NULL,
        result text,
        error text,
        actor text NOT NULL,
        at timestamptz NOT NULL,
        PRIMARY KEY (saga_id, revision)
    )
"""


def ensure(pool: Pool) -> None:
    """Create the tables unless they exist; raises `SagaError` if their format is unknown."""
    # The callers may be inside transactions that hold all of the pool's connections.
    with closing(pool.sibling(1)) as own:
        begin = store.begin(idle_s=10)
        found = Call(own, _find_or_create, begin, DEADLINE_S, is_idempotent=True).result()
    if found != FORMAT:
        raise SagaError(
            f"the tables in phantom_saga have format version {found}, "
            f"but this release supports only version {FORMAT}",
            hint="Upgrade the phantomdb package of this program.",
        )


def _find_or_create(connection: Connection) -> int | None:
    try:
        return _format(connection)
    except psycopg.errors.UndefinedTable, psycopg.errors.InvalidSchemaName:
        execute(connection, t"SELECT pg_advisory_xact_lock({_LOCK})")
    try:
        return _format(connection)
    except psycopg.errors.UndefinedTable, psycopg.errors.InvalidSchemaName:
        execute(connection, _TABLES)
        return FORMAT


def _format(connection: Connection) -> int | None:
    with connection.transaction():
        [(version,)] = execute(connection, "SELECT max(version) FROM phantom_saga.format")
    return None if version is None else int(version)
