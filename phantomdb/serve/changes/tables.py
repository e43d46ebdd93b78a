"""`POST /v1/changes`: the changes of tables in a window of time, as text, a page per request.

The *parts* of a window are the shards of its tables, in order. A cursor names a part and a key in
it, so any node can continue. Tables are read with their descriptors as of the window's end.
"""

import json
import re
from dataclasses import dataclass, replace
from typing import Any

import cbor2
import trio

from phantomdb.base.errors import PhantomError, UsageError, by_sqlstate
from phantomdb.catalog.descriptors import TABLE, Table
from phantomdb.catalog.keys import FORMER_TABLES, ROWS_GROUP, TABLES
from phantomdb.core import Node
from phantomdb.core.changes import Changes, KeyRange
from phantomdb.serve.admin.calls import Call, Response, taken
from phantomdb.serve.changes.timestamps import window

#: The stored bytes of one part's page, and the text after which a response ends.
_PAGE_BYTES, _RESPONSE_BYTES = 256 << 10, 1 << 20
#: The most parts that are read at once.
_WIDTH_MAX = 16
_TABLES_MAX = 256
#: The position of the kind in every descriptor.
_KIND = 5
_RESOLVE = "SELECT $1::text::regclass::oid::int8"
_DATABASE = "SELECT oid::int8 FROM pg_database WHERE datname = current_database()"


@dataclass(frozen=True, slots=True)
class _Followed:
    """A table as of a window's end. `after` is `None` if all of its rows are sent."""

    name: str
    encoded: bytes
    table: Table
    after: int | None

    def shown(self) -> dict[str, object]:
        table = self.table
        columns = [it for it in table.columns if not it.is_dropped]
        return {
            "name": self.name,
            "oid": table.oid,
            "columns": [[it.name, it.type_oid, it.typmod, it.not_null] for it in columns],
            "key": [table.columns[number - 1].name for number in table.primary_key],
            "reset": self.after is None,
        }

    def parts(self) -> list[KeyRange]:
        table = self.table
        sharding = table.sharding
        first, count = (sharding.first_set, sharding.count) if sharding else (table.colocation, 1)
        return [KeyRange.of_relation(first + 1 + at, table.storage_id) for at in range(count)]


def _is_continued(old: Table, new: Table) -> bool:
    """Whether every change of a row between two descriptors has left a version."""
    has_filled_column = any(it.missing is not None for it in new.columns[len(old.columns) :])
    storage = [(it.storage_id, it.sharding, it.primary_key) for it in (old, new)]
    return storage[0] == storage[1] and not has_filled_column


async def _descriptor(changes: Changes, oid: int, at: int) -> bytes | None:
    return await changes.row_at(TABLES, oid, at) or await changes.row_at(FORMER_TABLES, oid, at)


async def _follow(changes: Changes, name: str, oid: int, after: int | None, upto: int) -> _Followed:
    encoded = await _descriptor(changes, oid, upto)
    if encoded is None:
        raise by_sqlstate("42P01", f'"{name}" is not a stored table at timestamp {upto}')
    if cbor2.loads(encoded)[_KIND] != TABLE:
        raise by_sqlstate("42809", f'"{name}" is not a table')
    table = Table.decode(encoded)
    old = None if after is None else await _descriptor(changes, oid, after)
    is_continued = old == encoded or (old is not None and _is_continued(Table.decode(old), table))
    return _Followed(name, encoded, table, after if is_continued else None)


async def _resolve(node: Node, database: str, names: list[str]) -> list[int]:
    """Return the OIDs of the database and of the tables."""
    await node.barrier(ROWS_GROUP)
    with await node.connect(database=database) as session:
        results = await session.execute_many([(_DATABASE, ()), *((_RESOLVE, [it]) for it in names)])
    return [result.rows[0][0] for result in results]


@dataclass(slots=True)
class _Reading:
    """The parts of a window that remain to be read, each with its table's position."""

    changes: Changes
    database: int
    tables: list[_Followed]
    upto: int
    parts: list[tuple[int, KeyRange]]
    done: int = 0

    async def read(self, width: int) -> list[bytes]:
        """Return the JSON of the next pages. More parts are read at once while they are small."""
        pages: list[bytes] = []
        while self.done < len(self.parts) and sum(map(len, pages)) < _RESPONSE_BYTES:
            parts = self.parts[self.done : self.done + width]
            width = min(2 * width, _WIDTH_MAX)
            for (table, _), (text, rest) in zip(parts, await self._read_all(parts), strict=True):
                if text:
                    pages.append(b"[%d,%s]" % (table, text))
                if rest is not None:
                    self.parts[self.done] = (table, rest)
                    return pages
                self.done += 1
                if sum(map(len, pages)) >= _RESPONSE_BYTES:
                    break
        return pages

    async def _read_all(
        self, parts: list[tuple[int, KeyRange]]
    ) -> list[tuple[bytes, KeyRange | None]]:
        results: list[tuple[bytes, KeyRange | None]] = [(b"", None)] * len(parts)
        errors: list[PhantomError] = []

        async def read(at: int, table: _Followed, keys: KeyRange) -> None:
            try:
                page = await self.changes.read(
                    keys, table.after, self.upto, _PAGE_BYTES, for_text=True
                )
                text = await self.changes.text(self.database, table.encoded, page)
                results[at] = text, page.rest
            except PhantomError as error:
                errors.append(error)

        async with trio.open_nursery() as nursery:
            for at, (table, keys) in enumerate(parts):
                nursery.start_soon(read, at, self.tables[table], keys)
        if errors:
            raise errors[0]
        return results

    def cursor(self, oids: list[int]) -> str | None:
        if self.done == len(self.parts):
            return None
        _, keys = self.parts[self.done]
        return f"{','.join(map(str, oids))}:{self.done}:{keys.resume}:{keys.start.hex()}"

    def seek(self, part: int, resume: int, start: bytes) -> None:
        if part >= len(self.parts) or start[:8] != self.parts[part][1].start:
            raise UsageError('"cursor" is not one of this window')
        table, keys = self.parts[part]
        self.done, self.parts[part] = part, (table, replace(keys, start=start, resume=resume))


def _names(body: dict[str, object]) -> list[str]:
    names: list[Any] = taken(body, "tables", [])
    if not 0 < len(names) <= _TABLES_MAX or not all(isinstance(it, str) for it in names):
        raise UsageError(f'"tables" must be a list of 1 to {_TABLES_MAX} names')
    return names


async def read_changes(call: Call) -> Response:
    """Return a window's tables, its next changes, and the cursor for the rest."""
    body, node = call.body("database", "tables", "from", "to", "cursor"), call.services.node
    names, cursor = _names(body), taken(body, "cursor", "")
    pattern = r"([0-9]{1,9}(?:,[0-9]{1,9})*):([0-9]{1,9}):([0-9]{1,18}):((?:[0-9a-f]{2})+)"
    position = re.fullmatch(pattern, cursor)
    if cursor and not (position and position[1].count(",") == len(names) and body.get("to")):
        raise UsageError('"cursor" is not one of this window')
    after, upto = await window(node, body)
    if position:
        oids = [int(oid) for oid in position[1].split(",")]
    else:
        oids = await _resolve(node, taken(body, "database", ""), names)
    changes = Changes(node.reactor)
    tables = [
        await _follow(changes, name, oid, after, upto)
        for name, oid in zip(names, oids[1:], strict=True)
    ]
    parts = [(at, keys) for at, table in enumerate(tables) for keys in table.parts()]
    reading = _Reading(changes, oids[0], tables, upto, parts)
    if position:
        reading.seek(int(position[2]), int(position[3]), bytes.fromhex(position[4]))
    pages = await reading.read(1 if position or after is None else _WIDTH_MAX)
    head = {
        "to": str(upto),
        "tables": [it.shown() for it in tables],
        "cursor": reading.cursor(oids),
    }
    # The pages are JSON already, and too large to parse here.
    return Response(
        200, b'%s, "pages": [%s]}\n' % (json.dumps(head)[:-1].encode(), b",".join(pages))
    )
