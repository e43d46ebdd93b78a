"""`POST /v1/changes`: the changes of tables in a window of time, as text, a page per request.

The *parts* of a window are the shards of its tables and partitions, in order. A cursor names a
part and a key in it, so any node can continue. Tables are read with their descriptors as of the
window's end.
"""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple
from urllib.parse import parse_qs

import trio

from phantomdb.base.errors import Conflict, PhantomError, UsageError, by_sqlstate
from phantomdb.core.changes import Changes, KeyRange
from phantomdb.server.admin.calls import Call, Response, taken
from phantomdb.server.admin.changes.followed import (
    Followed,
    find_renamed,
    follow,
    has_row_security,
    resolve,
)
from phantomdb.server.admin.changes.partitions import Version, as_parent
from phantomdb.server.admin.changes.timestamps import window

#: The stored bytes of one part's page, and the text after which a response ends.
_PAGE_BYTES, _RESPONSE_BYTES = 256 << 10, 1 << 20
#: The most parts that are read at once.
_WIDTH_MAX = 16
_TABLES_MAX = 256


class UnreadRange(NamedTuple):
    """The unread keys of one shard of `leaf`, which stores rows of the table at `position`."""

    position: int
    leaf: Version
    keys: KeyRange
    after: int | None


def parts_of(tables: Sequence[Followed]) -> list[UnreadRange]:
    """Return all parts of a window."""
    return [
        UnreadRange(at, leaf, KeyRange.of_relation(group, leaf.table.storage_id), after)
        for at, table in enumerate(tables)
        for leaf in table.leaves
        for group, after in leaf.sources(table.after).items()
    ]


@dataclass(slots=True)
class Reading:
    """The parts of a window that remain to be read."""

    changes: Changes
    database: int
    tables: list[Followed]
    upto: int
    parts: list[UnreadRange]
    done: int = 0

    async def read(self, width: int) -> list[bytes]:
        """Return the JSON of the next pages. More parts are read at once while they are small."""
        pages: list[bytes] = []
        while self.done < len(self.parts) and sum(map(len, pages)) < _RESPONSE_BYTES:
            parts = self.parts[self.done : self.done + width]
            width = min(2 * width, _WIDTH_MAX)
            for part, (text, rest) in zip(parts, await self._read_all(parts), strict=True):
                if text:
                    pages.append(b"[%d,%s]" % (part.position, text))
                if rest is not None:
                    self.parts[self.done] = part._replace(keys=rest)
                    return pages
                self.done += 1
                if sum(map(len, pages)) >= _RESPONSE_BYTES:
                    break
        return pages

    async def _read_all(self, parts: list[UnreadRange]) -> list[tuple[bytes, KeyRange | None]]:
        results: list[tuple[bytes, KeyRange | None]] = [(b"", None)] * len(parts)
        errors: list[PhantomError] = []

        async def read(at: int, part: UnreadRange) -> None:
            table = self.tables[part.position]
            try:
                page = await self.changes.read(
                    part.keys, part.after, self.upto, _PAGE_BYTES, for_text=True
                )
                text = await self.changes.text(self.database, part.leaf.encoded, page)
                results[at] = as_parent(text, part.leaf.table, table.table), page.rest
            except PhantomError as error:
                errors.append(error)

        async with trio.open_nursery() as nursery:
            for at, part in enumerate(parts):
                nursery.start_soon(read, at, part)
        if errors:
            raise errors[0]
        return results

    def cursor(self, oids: list[int]) -> str | None:
        """Return the position of the next page, if there is one."""
        if self.done == len(self.parts):
            return None
        keys = self.parts[self.done].keys
        return f"{','.join(map(str, oids))}:{self.done}:{keys.resume}:{keys.start.hex()}"

    def seek(self, part: int, resume: int, start: bytes) -> None:
        """Continue at a cursor's position. Raises `UsageError`."""
        if part >= len(self.parts) or start[:8] != self.parts[part].keys.start:
            raise UsageError('"cursor" does not belong to this window')
        rest = replace(self.parts[part].keys, start=start, resume=resume)
        self.parts[part] = self.parts[part]._replace(keys=rest)
        self.done = part


def _names(body: dict[str, object]) -> list[str]:
    names: list[Any] = taken(body, "tables", [])
    if not 0 < len(names) <= _TABLES_MAX or not all(isinstance(name, str) for name in names):
        raise UsageError(f'"tables" must be a list of 1 to {_TABLES_MAX} names')
    return names


async def read_changes(call: Call) -> Response:
    """Return a window's tables, its next changes, and the cursor for the rest."""
    body, node = call.body("database", "tables", "from", "to", "cursor"), call.services.node
    names, cursor = _names(body), taken(body, "cursor", "")
    pattern = r"([0-9]{1,9}(?:,[0-9]{1,9})*):([0-9]{1,9}):([0-9]{1,18}):((?:[0-9a-f]{2})+)"
    position = re.fullmatch(pattern, cursor)
    if cursor and not (position and position[1].count(",") == len(names) and body.get("to")):
        raise UsageError('"cursor" does not belong to this window')

    # Resolve the tables, and check that the caller may read their rows.
    after, upto = await window(node, body)
    if position:
        oids = [int(oid) for oid in position[1].split(",")]
    else:
        oids = await resolve(node, taken(body, "database", ""), names)
    changes = Changes(node.reactor)
    by_number = parse_qs(call.request.query).get("columns") == ["numbered"]
    tables = await follow(changes, names, oids, (after, upto), by_number=by_number)
    if call.caller.is_restricted and await has_row_security(changes, tables, node.hlc()):
        call.caller.needs_all_rows()

    # Handle shards that were emptied and tables that were renamed.
    store = call.services.rebalancing.survey.store
    if any(table.table.sharding and table.after is not None for table in tables):
        await store.refresh()
        tables = [table.reset_if_emptied(store.placements, upto) for table in tables]
    if not position and (renamed := await find_renamed(changes, tables, node.hlc())):
        message = f'table "{renamed.name}" had another name at timestamp {upto}'
        if body.get("to") is None:
            raise Conflict(message)
        if after is not None:
            raise by_sqlstate("42P01", message)
    # A cursor carries OIDs, so the names in the request prove nothing.
    read = {str(table.table.oid): table.qualified_name for table in tables}
    await call.audit_read({"read": "feed", "database": oids[0], "tables": read})

    # Read the next pages from the cursor's position.
    reading = Reading(changes, oids[0], tables, upto, parts_of(tables))
    if position:
        reading.seek(int(position[2]), int(position[3]), bytes.fromhex(position[4]))
    pages = await reading.read(1 if position or after is None else _WIDTH_MAX)
    head = {
        "to": str(upto),
        "tables": [table.shown() for table in tables],
        "cursor": reading.cursor(oids),
    }
    # The pages are JSON already, and too large to parse here.
    return Response(
        200, b'%s, "pages": [%s]}\n' % (json.dumps(head)[:-1].encode(), b",".join(pages))
    )
