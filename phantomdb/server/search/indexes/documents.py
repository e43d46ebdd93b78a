"""Reads and writes the rows of documents, in statements that each go to one shard by key.

`_seq_no` is drawn from the clock and grows with every write of a document, so it also differs after
the document was deleted and written again. A write that depends on a row names its `_seq_no`.
`versions` makes the writes of SQL change it too.
"""

import json
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from string.templatelib import Template
from typing import Any

from phantomdb.base.errors import PhantomError
from phantomdb.base.sql_templates import cached_text, join, placeholders
from phantomdb.server.search.errors import SearchError, bad_mapping, translated
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.catalog import Catalog, Index, table_name
from phantomdb.server.search.indexes.sessions import Sessions
from phantomdb.server.search.values import Json

#: The most rows of a statement by key, and the bytes after which no more are added.
BATCH_ROWS = 128
BATCH_BYTES = 256 << 10
#: How often an update is computed again after a concurrent write.
_UPDATE_ATTEMPTS = 100
_RETURNING = t"RETURNING _id, _version, _seq_no"
_REPLACE = t"""ON CONFLICT (_id) DO UPDATE SET _source = excluded._source,
    _version = old._version + 1, _seq_no = greatest(old._seq_no + 1, excluded._seq_no)"""


@dataclass(frozen=True, slots=True)
class Document:
    """A stored document; `source` is its JSON text."""

    version: int
    seq_no: int
    source: str
    routing: str | None = None
    #: The `_source` of its row, which may also hold the routing.
    stored: str = ""


@dataclass(frozen=True, slots=True)
class Update:
    """The body of an update: the members to merge, and the document to create if there is none."""

    changes: Json
    upsert: Json | None
    detects_noop: bool


@dataclass(frozen=True, slots=True)
class ExternalVersion:
    """The version that a write gives its document, unless the stored one is as new."""

    number: int
    replaces_equal: bool


@dataclass(slots=True, eq=False)
class Write:
    """A write of one document: `index`, `create`, `update` or `delete`. Gets a result or error."""

    action: str
    index: str
    id: str
    source: bytes = b""
    update: Update | None = None
    if_seq_no: int | None = None
    external: ExternalVersion | None = None
    routing: str | None = None
    #: The primary key of its row. Unless a search has found the row, the writer sets it.
    key: str = ""
    requires_alias: bool = False
    result: str = ""
    version: int = 1
    seq_no: int = 0
    error: SearchError | None = None

    @property
    def status(self) -> int:
        """The HTTP status of its outcome."""
        if self.error:
            return self.error.status
        return {"created": 201, "not_found": 404}.get(self.result, 200)

    @property
    def is_conditional(self) -> bool:
        """Whether its effect depends on the stored document."""
        return bool(self.update or self.external) or self.if_seq_no is not None

    @property
    def stored(self) -> bytes:
        """The `_source` of its row."""
        return routing.pack(self.source, self.routing, self.key)

    def conflict(self, why: str) -> SearchError:
        """Return the error for a condition that the document does not meet."""
        reason = f"[{self.id}]: version conflict, {why}"
        return SearchError(409, "version_conflict_engine_exception", reason, index=self.index)


@cached_text
def _statement(action: str, index: str, count: int) -> Template:
    """Return the statement for `count` keys. A write of sources takes its `_seq_no` first."""
    table = table_name(index)
    if action in ("get", "delete"):
        where = t"WHERE _id IN ({placeholders(1, count):q})"
        if action == "get":
            return t"SELECT _id, _version, _seq_no, _source FROM {table:q} {where:q}"
        return t"DELETE FROM {table:q} {where:q} RETURNING _id, _version + 1, _seq_no + 1"
    rows = join(", ", (t"({placeholders(2 + 2 * at, 2):q}, 1, $1)" for at in range(count)))
    conflict = _REPLACE if action == "index" else t"ON CONFLICT (_id) DO NOTHING"
    target = t"{table:q} AS old (_id, _source, _version, _seq_no)"
    return t"INSERT INTO {target:q} VALUES {rows:q} {conflict:q} {_RETURNING:q}"


@cached_text
def _insert_version(index: str) -> Template:
    return t"""INSERT INTO {table_name(index):q} (_id, _source, _version, _seq_no)
        VALUES ($1, $2, $3, $4) ON CONFLICT (_id) DO NOTHING"""


@cached_text
def _conditional_write(index: str, *, deletes: bool, compares_source: bool) -> Template:
    table, where = table_name(index), t"WHERE _id = $1 AND _seq_no = $2"
    version = t"coalesce($3::int8, _version + 1)"
    if deletes:
        return t"DELETE FROM {table:q} {where:q} RETURNING _id, {version:q}, _seq_no + 1"
    if compares_source:
        where += t" AND _source::text = $6"
    changes = t"_source = $4, _version = {version:q}, _seq_no = $5"
    return t"UPDATE {table:q} SET {changes:q} {where:q} {_RETURNING:q}"


def batches(writes: Sequence[Write]) -> Iterator[Sequence[Write]]:
    """Cut writes into runs that fit one statement."""
    start = size_bytes = 0
    for at, write in enumerate(writes):
        size_bytes += len(write.source)
        if at > start and (at - start == BATCH_ROWS or size_bytes > BATCH_BYTES):
            yield writes[start:at]
            start, size_bytes = at, len(write.source)
    yield writes[start:]


@dataclass(frozen=True, slots=True)
class DocumentRows:
    """One role's access to one index, for one request. `seq_no` is the least that it writes."""

    catalog: Catalog
    sessions: Sessions
    role: str
    index: Index
    seq_no: int = 0

    async def get(self, keys: Sequence[str]) -> dict[str, Document]:
        """Read at most `BATCH_ROWS` documents by key. It is fastest if they share a shard."""
        index, text = self.index, _statement("get", self.index.name, len(keys))
        rows = (await self.sessions.execute(self.role, text, *keys)).rows
        may_be_routed = (routing.may_be_packed(stored) for _, _, _, stored in rows)
        if not index.definition.routing_fields and any(may_be_routed):
            await self.catalog.refresh()  # Its first routed document may have just been written.
            index = self.catalog.indexes.get(index.name, index)
        if index.definition.routing_fields:
            return {
                key: Document(version, seq_no, *routing.unpack(stored), stored)
                for key, version, seq_no, stored in rows
            }
        return {
            key: Document(version, seq_no, stored, stored=stored)
            for key, version, seq_no, stored in rows
        }

    async def write_batch(self, writes: Sequence[Write]) -> None:
        """Run unconditional writes of one action and distinct keys, and record their outcomes."""
        try:
            await self._write_batch(writes)
        except PhantomError as failure:
            error = translated(failure)
            for write in writes:
                if error.status == HTTPStatus.BAD_REQUEST and len(writes) > 1:
                    await self.write_batch([write])  # A bad row must fail alone.
                else:
                    write.error = error

    async def _write_batch(self, writes: Sequence[Write]) -> None:
        action = writes[0].action
        parameters: list[Any] = [write.key for write in writes]
        if action != "delete":
            parameters = [
                self.seq_no,
                *(part for write in writes for part in (write.key, write.stored)),
            ]
        text = _statement(action, self.index.name, len(writes))
        result = await self.sessions.execute(self.role, text, *parameters)
        written = {row[0]: row for row in result.rows}
        for write in writes:
            if row := written.get(write.key):
                _, write.version, write.seq_no = row
                stored = "created" if write.version == 1 else "updated"
                write.result = "deleted" if action == "delete" else stored
            elif action == "delete":
                write.result = "not_found"
            else:
                write.error = write.conflict("document already exists")

    async def write_one(self, write: Write, admit: Callable[[Write], Awaitable[None]]) -> None:
        """Run an update or a conditional write. `admit` checks a new source against the mapping."""
        try:
            if write.update:
                await self._update(write, write.update, partial(admit, write))
            elif write.external:
                await self._write_external(write, write.external)
            elif not await self._swap(write, write.if_seq_no or 0):
                raise self._stale(write, (await self.get([write.key])).get(write.key))
        except (SearchError, PhantomError) as error:
            write.error = translated(error)

    async def _write_external(self, write: Write, external: ExternalVersion) -> None:
        for _ in range(_UPDATE_ATTEMPTS):
            current = (await self.get([write.key])).get(write.key)
            if current and current.version >= external.number + external.replaces_equal:
                relation = "higher than" if external.replaces_equal else "higher or equal to"
                raise write.conflict(
                    f"current version [{current.version}] is {relation} the one provided "
                    f"[{external.number}]"
                )
            if current:
                await self._swap(write, current.seq_no)
            elif write.action == "delete":
                write.result = "not_found"
            else:
                await self._create(write, external.number)
            if write.result:
                write.version = external.number
                return
        raise write.conflict("the document kept changing during the write")

    async def _create(self, write: Write, version: int) -> None:
        """Insert a row, and give the write its result unless one exists."""
        text = _insert_version(self.index.name)
        row = write.key, write.stored, version, self.seq_no
        if (await self.sessions.execute(self.role, text, *row)).count:
            write.result, write.seq_no = "created", self.seq_no

    def _stale(self, write: Write, current: Document | None) -> SearchError:
        now = f"current document has seqNo [{current.seq_no}]" if current else "no document found"
        return write.conflict(f"required seqNo [{write.if_seq_no}], primary term [1]. {now}")

    async def _swap(self, write: Write, seen: int, stored: str | None = None) -> bool:
        """Replace or delete a row if it still has the `_seq_no` that was `seen`.

        An update also names the `stored` source that it has merged, and so relies on no trigger.
        """
        deletes, compares_source = write.action == "delete", stored is not None
        text = _conditional_write(self.index.name, deletes=deletes, compares_source=compares_source)
        parameters: list[Any] = [write.key, seen, write.external and write.external.number]
        if not deletes:
            parameters += [write.stored, max(seen + 1, self.seq_no)]
        if compares_source:
            parameters.append(stored)
        for row in (await self.sessions.execute(self.role, text, *parameters)).rows:
            _, write.version, write.seq_no = row
            write.result = "deleted" if write.action == "delete" else "updated"
        return bool(write.result)

    async def _update(
        self, write: Write, update: Update, admit: Callable[[], Awaitable[None]]
    ) -> None:
        requested = write.routing
        for _ in range(_UPDATE_ATTEMPTS):
            current = (await self.get([write.key])).get(write.key)
            write.routing = requested or (current.routing if current else None)
            if current is None and update.upsert is None:
                reason = f"[{write.id}]: document missing"
                raise SearchError(404, "document_missing_exception", reason, index=write.index)
            if write.if_seq_no not in (None, current.seq_no if current else -1):
                raise self._stale(write, current)
            before, write.source = _updated(current, update)
            if current and update.detects_noop and before == write.source:
                write.result, write.version, write.seq_no = "noop", current.version, current.seq_no
                return
            await admit()
            if current is None:
                await self._create(write, 1)
            if write.result or (
                current and await self._swap(write, current.seq_no, current.stored)
            ):
                return
        raise write.conflict("the document kept changing during the update")


def _updated(current: Document | None, update: Update) -> tuple[bytes, bytes]:
    """Return the source before and after an update. `json` keeps integers of any size exact."""
    encode = partial(json.dumps, separators=(",", ":"), ensure_ascii=False, allow_nan=False)
    try:
        if current is None:
            return b"", encode(update.upsert).encode()
        old = json.loads(current.source)
        return encode(old).encode(), encode(_merged(old, update.changes)).encode()
    except (ValueError, RecursionError) as error:
        raise bad_mapping(f"failed to merge the update into the document: {error}") from None


def _merged(old: object, new: object) -> object:
    if isinstance(old, dict) and isinstance(new, dict):
        return old | {key: _merged(old.get(key), value) for key, value in new.items()}
    return new
