"""Decodes a window of commits.

The window is cut at each schema change of a published table. So each change is printed with the
columns, types and publications that its table had at its commit.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import chain, starmap
from tempfile import SpooledTemporaryFile
from typing import Any

import cbor2

from phantomdb.control.catalog.alter.truncation import truncation_since
from phantomdb.control.catalog.keys import LOGICAL_MESSAGES, TABLES
from phantomdb.control.publications.decoding.catalog import Catalog
from phantomdb.control.publications.decoding.rewrites import differences
from phantomdb.control.publications.decoding.source import Call, Source
from phantomdb.control.publications.decoding.spool import Entry, Phase, entry_of, write_sorted
from phantomdb.control.publications.decoding.tables import Published
from phantomdb.control.publications.decoding.writer import Writer
from phantomdb.core.changes import COUNTER_BITS
from phantomdb.logical.records import record

_SCRATCH_BYTES = 4 << 20


class Decoder:
    """Keeps the catalog from one window to the next."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._source = Source(call)
        self._catalog: Catalog | None = None

    def decode(self, request: Mapping[str, Any]) -> tuple[int, list[int]]:
        """Append a window. Returns the journal's count of transactions, and the groups read."""
        after, upto = request["after"], request["upto"]
        catalog = self._catalog
        if catalog is None or (catalog.databases, catalog.at) != (request["databases"], after):
            catalog = self._catalog = Catalog(self._source, request["databases"], after)

        self._source.groups.clear()
        with SpooledTemporaryFile(_SCRATCH_BYTES) as scratch:
            writer = Writer(
                self._call,
                scratch,
                lsn=request["lsn"],
                transactions=request["transactions"],
                clock_offset_us=request["wall_us"] - (upto >> COUNTER_BITS) * 1_000,
            )
            _Window(self._source, catalog, writer).decode(upto)
            writer.cut()
        return writer.transactions, sorted(self._source.groups)


class _Window:
    def __init__(self, source: Source, catalog: Catalog, writer: Writer) -> None:
        self._source = source
        self._catalog = catalog
        self._writer = writer

    def decode(self, upto: int) -> None:
        catalog = self._catalog
        commits: dict[int, dict[bytes, bytes]] = {}
        for at, key, row in self._source.system_rows(TABLES, catalog.at, upto):
            commits.setdefault(at, {})[key] = row

        for at, rows in sorted(commits.items()):
            names = catalog.publication_names()
            affected = catalog.advance(rows)
            changed = {
                oid: table for oid, table in affected.items() if table != catalog.published.get(oid)
            }
            lost_publication = sorted(
                {database for database, _ in names - catalog.publication_names()}
            )
            if changed or lost_publication:
                self._write_upto(at - 1, {})
                notes = [
                    (at, database, Phase.MESSAGE, 0, record(b"P")) for database in lost_publication
                ]
                replaced = self._apply(changed, at, set(rows.values()))
                self._write_upto(at, {0: iter(notes), **replaced})
        self._write_upto(upto, {})

    def _write_upto(self, upto: int, replaced: Mapping[int, Iterator[Entry]]) -> None:
        """Write the next commits. `replaced` has the entries of tables that need no plain read."""
        catalog = self._catalog
        if upto > catalog.at:
            tables = (table for oid, table in catalog.published.items() if oid not in replaced)
            changes = starmap(entry_of, self._source.changes(tables, catalog.at, upto))
            entries = chain(self._messages(catalog.at, upto), changes, *replaced.values())
            write_sorted(entries, catalog.published, self._writer)
            catalog.at = upto

    def _apply(
        self, changed: Mapping[int, Published | None], at: int, written: set[bytes]
    ) -> dict[int, Iterator[Entry]]:
        """Adopt a schema change. Returns the entries of the tables that it gives new storage."""
        catalog = self._catalog
        replaced = {}
        for oid, new in changed.items():
            old = catalog.published.pop(oid, None)
            if new is None:
                continue
            catalog.published[oid] = new
            if former := catalog.altered.get(oid):
                if former.storage_id != new.table.storage_id:
                    old = old or replace(new, table=former, encoded=former.encode())
                    replaced[oid] = self._new_storage_entries(old, new, at)
                elif former.sharding != new.table.sharding:
                    replaced[oid] = iter(())  # The commit of a split has only copies of rows.
            elif new.encoded in written:
                replaced[oid] = self._all_rows(new, at)
        return replaced

    def _new_storage_entries(self, old: Published, new: Published, at: int) -> Iterator[Entry]:
        if truncation_since(new.table, old.table.version) is not None:
            # As in PostgreSQL, a partition's own TRUNCATE is not sent under its root's name.
            for target in new.targets:
                former = self._catalog.altered.get(target.table.oid, target.table)
                if (options := truncation_since(target.table, former.version)) is not None:
                    yield _truncation(new, target.level, at, options)
            yield from self._all_rows(new, at)
        elif self._may_have_written(new, at) or not any(self._all_rows(new, at)):
            # An empty table may come from a TRUNCATE before release level 1, which has no hint.
            for before, after in differences(self._source, old, new, at):
                yield entry_of(new, at, before, after)

    def _all_rows(self, table: Published, at: int) -> Iterator[Entry]:
        for *_, row in self._source.changes([table], None, at):
            yield entry_of(table, at, None, row)

    def _notes(self, after: int, upto: int) -> Iterator[tuple[int, list[Any]]]:
        """Yield the rows of `rust_core/server/session/src/driver/internal_requests/messages.rs`."""
        rows = self._source.system_rows(LOGICAL_MESSAGES, after, upto)
        return ((at, cbor2.loads(row)[1:]) for at, _, row in rows if row)

    def _messages(self, after: int, upto: int) -> Iterator[Entry]:
        for at, (database, is_transactional, *message) in self._notes(after, upto):
            if message and database in self._catalog.databases:
                phase = Phase.MESSAGE if is_transactional else Phase.LONE
                yield at, database, phase, 0, record(b"M", cbor2.dumps(message))

    def _may_have_written(self, table: Published, at: int) -> bool:
        """Whether the commit of a rewrite may also have changed rows of its table."""
        lists = [oids for _, (_, oids, *message) in self._notes(at - 1, at) if not message]
        return not lists or any(table.table.oid in oids for oids in lists)


def _truncation(table: Published, level: int, at: int, options: int) -> Entry:
    oid = table.table.oid
    return at, table.database, Phase.TRUNCATE, oid, record(b"T", bytes([options]), oid, level)
