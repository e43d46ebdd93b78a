"""Runs the writes of one request: checks them, extends mappings, and batches them by shard.

Each write succeeds or fails alone. Writes of one document take effect in the request's order, and
the first write with a new field decides its type.
"""

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import cast

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.core.pacing import Pacer
from phantomdb.core.search import Finding, Mapping
from phantomdb.core.sql.pool import SUPERUSER
from phantomdb.server.search import values
from phantomdb.server.search.errors import (
    SearchError,
    bad_mapping,
    illegal,
    no_routing,
    translated,
    unsupported,
)
from phantomdb.server.search.indexes import routing, versions
from phantomdb.server.search.indexes.catalog import Catalog, Index
from phantomdb.server.search.indexes.documents import DocumentRows, Update, Write, batches
from phantomdb.server.search.indexes.lifecycle import Lifecycle
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.sessions import Sessions
from phantomdb.server.search.query.fetching import leaves_of
from phantomdb.server.search.values import Scalar

#: The largest document, which must fit a row of 4 MiB.
DOCUMENT_BYTES_MAX = 4_000_000
#: The statements of one request that run at once.
_CONCURRENCY = 8
#: How often a batch is checked against a mapping that others keep extending.
_CHECKS_MAX = 4

type Job = Callable[[], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class Writer:
    """Writes for one request. `authorize` raises unless the caller may write to an index."""

    catalog: Catalog
    lifecycle: Lifecycle
    sessions: Sessions
    role: str
    authorize: Callable[[Index], Awaitable[None]]
    seq_no: int

    async def run(self, writes: Sequence[Write]) -> None:
        """Give each write that has no error yet its result or its error."""
        try:
            await self.catalog.refresh_for({write.index for write in writes if write.error is None})
        except SearchError as error:
            _fail([write for write in writes if write.error is None], error)
        pacer = Pacer()
        by_index: defaultdict[str, list[Write]] = defaultdict(list)
        for at, write in enumerate(writes):
            if write.error is None and self._aim(write):
                by_index[write.index].append(write)
            if at % 256 == 0:
                await pacer.pause()
        known = set(self.catalog.indexes)
        # The n-th wave holds the n-th write of each document.
        waves: defaultdict[int, list[Job]] = defaultdict(list)
        for name, own in by_index.items():
            try:
                # An index that is dropped from now on is not created again.
                if name not in known and any(write.action != "delete" for write in own):
                    await self.lifecycle.get_or_create(self.role, name)
                _check_allowed(self.catalog.get(name), own)
                await self._admit_conditions(name, own)
                await self._admit_routing(name, own)
                rest = await self._run_extending_updates(name, own, pacer)
                await self._plan(name, rest, waves, pacer)
            except (SearchError, PhantomError) as error:
                _fail([write for write in own if not write.result], translated(error))
        await _run_waves(waves)

    def _aim(self, write: Write) -> bool:
        """Replace an alias by the name of its write index, or fail the write."""
        try:
            name, options = self.catalog.write_target(write.index)
            write.routing = routing.of_document(write.index, options, write.routing)
        except SearchError as error:
            write.error = error
            return False
        if write.requires_alias and name == write.index:
            reason = f"[require_alias] is set, but [{name}] is not an alias"
            write.error = SearchError(404, "index_not_found_exception", reason, index=name)
        write.index = name
        return write.error is None

    async def _admit_conditions(self, name: str, writes: list[Write]) -> None:
        """Give an old index its trigger, and fail the conditions that may have missed a write."""
        before = self.catalog.get(name)
        if before.counts_sql_writes or not any(write.is_conditional for write in writes):
            return
        await self.lifecycle.count_sql_writes(name)
        index = self.catalog.get(name)
        for write in writes:
            if write.if_seq_no is None:
                continue
            if index.counts_sql_writes:
                write.error = write.conflict("SQL may have changed the document; read it again")
            else:
                write.error = versions.missing_trigger_error(name, index.table)

    async def _admit_routing(self, name: str, writes: list[Write]) -> None:
        """Give an index the fields of `routing` before its first routed document."""
        index = self.catalog.get(name)
        routed = [write for write in writes if write.routing and write.action != "delete"]
        if routed and not index.definition.routing_fields:
            try:
                await self.authorize(index)
                await self.lifecycle.change(SUPERUSER, name, Definition.with_routing)
            except (SearchError, PhantomError) as error:
                _fail(routed, translated(error))

    async def _run_extending_updates(
        self, name: str, writes: list[Write], pacer: Pacer
    ) -> list[Write]:
        """Run the writes up to the last update that may add a field, and return the others.

        An update's fields are known only once it has run, so later writes must wait for it.
        """
        start = 0
        for at, write in enumerate(writes):
            if write.update and write.error is None:
                if _may_add_field(self.catalog.get(name), write.update):
                    waves: defaultdict[int, list[Job]] = defaultdict(list)
                    await self._plan(name, writes[start : at + 1], waves, pacer)
                    await _run_waves(waves)
                    start = at + 1
                await pacer.pause()
        return writes[start:]

    async def _plan(
        self, name: str, writes: list[Write], waves: defaultdict[int, list[Job]], pacer: Pacer
    ) -> None:
        await self._admit(
            name, [write for write in writes if write.action in ("index", "create")], pacer
        )
        async for wave, job in self._jobs(self.catalog.get(name), writes, pacer):
            waves[wave].append(job)

    async def _jobs(
        self, index: Index, writes: list[Write], pacer: Pacer
    ) -> AsyncIterator[tuple[int, Job]]:
        rows = DocumentRows(self.catalog, self.sessions, self.role, index, self.seq_no)
        earlier: Counter[str] = Counter()
        alike: defaultdict[tuple[int, int, str], list[Write]] = defaultdict(list)
        for at, write in enumerate(writes):
            if write.error is None:
                write.key = write.key or index.key_of(write.id, write.routing)
                wave = earlier.get(write.key, 0)
                earlier[write.key] = wave + 1
                if write.is_conditional:
                    yield wave, partial(rows.write_one, write, self._admit_one)
                else:
                    alike[wave, index.shard_of(write.key), write.action].append(write)
            if at % 256 == 0 or write.routing:
                await pacer.pause()
        # Shards take turns, so that all of their leaders are busy.
        cut = [
            (n, key[0], batch) for key, own in alike.items() for n, batch in enumerate(batches(own))
        ]
        for _, wave, batch in sorted(cut, key=lambda row: row[0]):
            yield wave, partial(rows.write_batch, batch)

    async def _admit_one(self, write: Write) -> None:
        await self._admit(write.index, [write], Pacer())
        if write.error:
            raise write.error

    async def _admit(self, name: str, writes: Sequence[Write], pacer: Pacer) -> None:
        """Fail the writes that break the mapping, and commit the fields that the others need."""
        for write in writes:
            if len(write.source) > DOCUMENT_BYTES_MAX:
                write.error = illegal(f"a document has at most {DOCUMENT_BYTES_MAX} bytes")
        index = self.catalog.get(name)
        for _ in range(_CHECKS_MAX):
            extension = _Extension(index.definition)
            for batch in batches([write for write in writes if write.error is None]):
                findings = index.checker.check([write.source for write in batch])
                for write, finding in zip(batch, findings, strict=True):
                    if finding is not None:
                        extension.take(write, finding)
                        await pacer.pause()
                await pacer.pause()
            if not extension.writes:
                return
            await self.authorize(index)
            writes = extension.writes
            index = await self.lifecycle.change(SUPERUSER, name, extension.apply)
        _fail(
            writes, SearchError(429, "rejected_execution_exception", "the mapping keeps changing")
        )


class _Extension:
    """The new fields of some documents. The first document with a path decides its type."""

    def __init__(self, definition: Definition) -> None:
        self._base = self._extended = definition
        self._values: dict[str, Scalar] = {}
        self._dimensions: dict[str, int] = {}
        #: The writes that need them, which must be checked again afterwards.
        self.writes: list[Write] = []

    def take(self, write: Write, finding: Finding) -> None:
        try:
            _check_finding(write, finding)
            wanted = {path: value for path, value in finding.unmapped if self._base.is_wanted(path)}
            new = {
                path: cast("Scalar", value)
                for path, value in wanted.items()
                if path not in self._values
            }
            if new:
                extended = self._extended.with_values(new)
                if unsized := new.keys() & self._base.unsized_vectors:
                    lengths = _vector_lengths(write, unsized)
                    extended = extended.with_dimensions(lengths)
                    # Dimensions never change, so a document that will be refused must set none.
                    [sized] = Mapping(extended.text_for_checks).check([write.source])
                    _check_finding(write, sized)
                    self._dimensions |= lengths
                self._extended = extended
                self._values |= new
        except SearchError as error:
            write.error = error
        else:
            if wanted:
                self.writes.append(write)

    def apply(self, newest: Definition) -> Definition:
        """Add the fields to the newest definition. Those that conflict fail at the next check."""
        if newest is self._base:
            return self._extended
        with suppress(SearchError):
            return newest.with_values(self._values).with_dimensions(self._dimensions)
        return newest


def _check_finding(write: Write, finding: Finding | None) -> None:
    if finding and finding.error:
        raise bad_mapping(f"{finding.error} in document with id '{write.id}'")


def _vector_lengths(write: Write, paths: set[str]) -> dict[str, int]:
    found: dict[str, list[object]] = {path: [] for path in sorted(paths)}
    for path, value in leaves_of(values.loads_untrusted(write.source), whole=paths):
        if path in paths:
            found[path].append(value)

    lengths = {}
    for path, own in found.items():
        match own:
            case [list(vector)] if all(type(element) in (int, float) for element in vector):
                lengths[path] = len(vector)
            case _:
                reason = f"field [{path}] needs one array of numbers"
                raise bad_mapping(f"{reason} in document with id '{write.id}'")
    return lengths


def _check_allowed(index: Index, writes: Sequence[Write]) -> None:
    if index.definition.is_set("blocks.write"):
        reason = f"index [{index.name}] blocked by: [FORBIDDEN/8/index write (api)];"
        raise SearchError(403, "cluster_block_exception", reason)
    for write in writes if index.definition.requires_routing else ():
        if not (write.routing or write.key):
            write.error = no_routing(index.name, write.id)
    for write in writes if "gc_deletes" not in index.definition.settings else ():
        if write.external and write.action == "delete":
            write.error = unsupported(
                "remembering the external version of a delete",
                "set [index.gc_deletes] to 0s if no older write can follow it",
            )


def _may_add_field(index: Index, update: Update) -> bool:
    parts = [update.changes, *([update.upsert] if update.upsert is not update.changes else [])]
    with suppress(SearchError):
        findings = index.checker.check([values.dumps(part) for part in parts if part])
        paths = (path for finding in findings if finding for path, _ in finding.unmapped)
        return any(map(index.definition.is_wanted, paths))
    return False


def _fail(writes: Sequence[Write], error: SearchError) -> None:
    for write in writes:
        write.error = write.error or error


async def _run_waves(waves: dict[int, list[Job]]) -> None:
    for wave in sorted(waves):
        await _run_all(waves[wave])


async def _run_all(jobs: Sequence[Job]) -> None:
    async def work(pending: Iterator[Job]) -> None:
        for job in pending:
            await job()

    if len(jobs) == 1:
        return await jobs[0]()
    pending = iter(jobs)
    async with trio.open_nursery() as nursery:
        for _ in range(min(_CONCURRENCY, len(jobs))):
            nursery.start_soon(work, pending)
    return None
