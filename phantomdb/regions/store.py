"""The tables of `phantom_region`, which both clusters have.

    links      a row for each link, with the last round that this cluster has committed
    applied    the keys that a round has written here; only its versions in the feed are read
    conflicts  both versions of each row that the two clusters wrote at once

A round's transaction writes all three together with the rows, so a round is applied exactly once.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import astuple, dataclass, fields
from datetime import UTC, datetime
from typing import Any, NamedTuple

import msgspec

from phantomdb.base.errors import Conflict, Refused
from phantomdb.base.own_schemas import FOREIGN_OBJECTS, refuse_foreign
from phantomdb.base.sql_templates import identifiers
from phantomdb.feed import timestamp_ms
from phantomdb.regions.resolution import Encoded
from phantomdb.regions.session import Session

FORMAT = 1
APPLIED = "phantom_region.applied"
#: The preference for the row with the later timestamp.
LATER = "later"
#: A version in a conflict is cut to about this size, so that three of them fit in one row.
VERSION_BYTES_MAX = 1 << 20

_TABLES = """
    CREATE SCHEMA IF NOT EXISTS phantom_region;
    CREATE TABLE IF NOT EXISTS phantom_region.applied (
        link text, part int, keys text NOT NULL, PRIMARY KEY (link, part)
    );
    CREATE TABLE IF NOT EXISTS phantom_region.conflicts (
        id bigserial PRIMARY KEY,
        link text NOT NULL,
        table_name text NOT NULL,
        key jsonb NOT NULL,
        kept text NOT NULL,
        local jsonb,
        remote jsonb,
        merged jsonb,
        local_at timestamptz,
        remote_at timestamptz NOT NULL,
        error text,
        detected_at timestamptz NOT NULL DEFAULT now()
    );
    CREATE TABLE IF NOT EXISTS phantom_region.links (
        name text PRIMARY KEY,
        cluster text NOT NULL,
        other_cluster text NOT NULL,
        tables text[] NOT NULL,
        runner text NOT NULL,
        round bigint NOT NULL,
        local_ts bigint NOT NULL,
        remote_ts bigint NOT NULL,
        merges bool NOT NULL,
        row_count bigint NOT NULL,
        conflict_count bigint NOT NULL,
        format int NOT NULL
    )
"""
#: Earlier releases neither read nor write these columns, so the format is the same.
_NEW_COLUMNS = """
    ALTER TABLE phantom_region.links
    ADD COLUMN IF NOT EXISTS pairing text, ADD COLUMN IF NOT EXISTS recopy text
"""
_CONFLICT_COLUMNS = (
    "link",
    "table_name",
    "key",
    "kept",
    "local",
    "remote",
    "merged",
    "local_at",
    "remote_at",
    "error",
)

type Row = Mapping[str, str | None]


@dataclass(frozen=True, slots=True)
class LinkPosition:
    """A row of `links`. Round 0 has only chosen the timestamps at which round 1 copies."""

    name: str
    cluster: str
    other_cluster: str
    tables: list[str]
    #: The process that runs the link. Starting another one ends it.
    runner: str
    round: int
    #: The ends of the round's windows in this cluster and in the other.
    local_ts: int
    remote_ts: int
    #: Whether the round uses a resolver.
    merges: bool = False
    row_count: int = 0
    conflict_count: int = 0
    format: int = FORMAT
    #: The result of `pairing.describe`; `None` until a release that knows it has run a round.
    pairing: str | None = None
    #: A `RecopyPlan` as JSON, unless round 1 lets the later row win.
    recopy: str | None = None

    @property
    def recopy_plan(self) -> RecopyPlan:
        """The decoded `recopy`, or else the plan of a first copy."""
        if not self.recopy:
            return RecopyPlan(tables=[], since=None, prefer="")
        return msgspec.json.decode(self.recopy, type=RecopyPlan)


class RecopyPlan(msgspec.Struct, frozen=True):
    """How round 1 merges the two clusters' rows. A reader ignores a newer release's fields."""

    #: The tables that were linked before.
    tables: list[str]
    #: For the first cluster and the second, up to where the other had received its changes.
    since: list[int] | None
    #: The id of the cluster that wins where the histories do not decide, `LATER`, or nothing.
    prefer: str


class AppliedKeys(NamedTuple):
    """Tells readers of the feed what the link did to some rows of a table, in the same commit."""

    table: str
    #: The end of the local window. The link saw no later change of the `echoes`.
    upto: int
    #: Rows that got the other cluster's values, and must not be sent back.
    echoes: list[Encoded]
    #: Absent rows that a resolver or a repair has left absent. The feed shows no change for them.
    deletions: list[Encoded]
    #: The result of `renames.oids_in` for these keys, unless it is empty.
    oids: dict[str, dict[str, int]] | None = None


class ConflictRecord(NamedTuple):
    """A row of `conflicts`. `kept` is `local`, `remote`, `merged` or `repaired`."""

    table: str
    key: Row
    kept: str
    local: Row | None
    remote: Row | None
    merged: Row | None
    #: `None` if the local write was sent in an earlier round.
    local_ts: int | None
    remote_ts: int
    error: str | None


_POSITION_COLUMNS = [field.name for field in fields(LinkPosition)]


def _check_owners(sql: Session) -> None:
    refuse_foreign("phantom_region", sql.run(FOREIGN_OBJECTS, "phantom_region"))


def exists(sql: Session) -> bool:
    """Whether any link has created the tables. Raises `Refused` if a user has."""
    _check_owners(sql)
    [(found,)] = sql.run("SELECT to_regclass('phantom_region.links') IS NOT NULL")
    return bool(found)


def create(sql: Session) -> None:
    """Create the tables, or add the columns that an earlier release's tables lack."""
    if not exists(sql):
        sql.run(_TABLES)
        _check_owners(sql)
    if not sql.run(
        "SELECT 1 FROM pg_attribute"
        " WHERE attrelid = 'phantom_region.links'::regclass AND attname = 'recopy'"
    ):
        sql.run(_NEW_COLUMNS)


def positions(sql: Session) -> dict[str, LinkPosition]:
    """Return the links by name. Raises `Refused` for a newer format."""
    rows = sql.run(t"SELECT {identifiers(_POSITION_COLUMNS):q} FROM phantom_region.links")
    found = [LinkPosition(*row) for row in rows]
    for position in found:
        if position.format != FORMAT:
            message = f"link {position.name} has format {position.format}, not {FORMAT}"
            raise Refused(message, hint="Upgrade the phantomdb package of this machine.")
    return {position.name: position for position in found}


def insert(sql: Session, position: LinkPosition) -> None:
    """Add a link, or replace its row."""
    with sql.transaction():
        sql.run(t"DELETE FROM phantom_region.links WHERE name = {position.name}")
        sql.copy(t"phantom_region.links", _POSITION_COLUMNS, [astuple(position)])


def delete(sql: Session, name: str) -> bool:
    """Remove a link, after any round that is being applied. Returns whether it existed."""
    found = sql.run(t"DELETE FROM phantom_region.links WHERE name = {name} RETURNING name")
    clear_applied(sql, name)
    return bool(found)


def take_over(sql: Session, name: str, runner: str) -> None:
    """Make `runner` the only process that can commit the link's rounds."""
    sql.run(t"UPDATE phantom_region.links SET runner = {runner} WHERE name = {name}")


def advance(sql: Session, new: LinkPosition) -> None:
    """Store the next round, and lock the link's row. Raises `Conflict` if it is not the next."""
    update = t"""
        UPDATE phantom_region.links SET round = {new.round}, local_ts = {new.local_ts},
            remote_ts = {new.remote_ts}, merges = {new.merges}, pairing = {new.pairing}
        WHERE name = {new.name} AND runner = {new.runner} AND round = {new.round - 1}
        RETURNING round"""
    if not sql.run(update):
        raise Conflict(f"the position of {new.name} has changed")


def store_counts(sql: Session, position: LinkPosition) -> None:
    """Store the totals of rows and conflicts."""
    sql.run(
        t"UPDATE phantom_region.links SET row_count = {position.row_count},"
        t" conflict_count = {position.conflict_count} WHERE name = {position.name}"
    )


def record_applied(sql: Session, name: str, part: int, applied: AppliedKeys) -> None:
    """Record one batch of the open transaction."""
    keys = json.dumps(applied if applied.oids else applied[:-1])
    sql.run(
        t"INSERT INTO phantom_region.applied VALUES ({name}, {part}, {keys})"
        t" ON CONFLICT (link, part) DO UPDATE SET keys = excluded.keys"
    )


def clear_applied(sql: Session, name: str) -> None:
    """Delete the records of committed rounds. The feed still has them."""
    sql.run(t"DELETE FROM phantom_region.applied WHERE link = {name}")


def record_conflicts(sql: Session, name: str, records: Sequence[ConflictRecord]) -> None:
    """Add conflicts in the open transaction."""
    rows = (
        (
            *(name, record.table, json.dumps(record.key), record.kept),
            *map(_version, (record.local, record.remote, record.merged)),
            *(_time(record.local_ts), _time(record.remote_ts), record.error),
        )
        for record in records
    )
    sql.copy(t"phantom_region.conflicts", _CONFLICT_COLUMNS, rows)


def list_conflicts(sql: Session, name: str | None, limit: int) -> list[dict[str, Any]]:
    """Return the latest conflicts as JSON values, the oldest of them first."""
    if not exists(sql):
        return []
    columns = ("id", *_CONFLICT_COLUMNS, "detected_at")
    rows = sql.run(
        t"SELECT {identifiers(columns):q} FROM phantom_region.conflicts"
        t" WHERE {name}::text IS NULL OR link = {name} ORDER BY id DESC LIMIT {limit}"
    )
    keys = ["table" if column == "table_name" else column for column in columns]
    shown = (
        [value.isoformat() if isinstance(value, datetime) else value for value in row]
        for row in rows
    )
    return [dict(zip(keys, row, strict=True)) for row in shown][::-1]


def _version(row: Row | None) -> str | None:
    if row is None:
        return None
    sizes = [len(text.encode()) for text in row.values() if text]
    if sum(sizes) > VERSION_BYTES_MAX:
        most = VERSION_BYTES_MAX // len(sizes)
        row = {name: text and _cut(text, most) for name, text in row.items()}
    return json.dumps(row, ensure_ascii=False)


def _cut(text: str, most_bytes: int) -> str:
    kept = text.encode()[:most_bytes].decode(errors="ignore")
    return text if kept == text else f"{kept}... (cut)"


def _time(ts: int | None) -> datetime | None:
    return None if ts is None else datetime.fromtimestamp(timestamp_ms(ts) / 1_000, UTC)
