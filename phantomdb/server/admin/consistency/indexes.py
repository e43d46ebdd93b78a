"""Compares the stored entries of a table's indexes with those that its rows should have.

The core computes the entries of each row as a write does, and hashes them. The two sides are equal
if their counts and their sums of hashes are. So the table and each index are read once, in key
order, and nothing is sorted or looked up. Two rows under one unique key show as a missing entry.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from phantomdb.control.catalog.descriptors import Index, Table
from phantomdb.core.changes import KeyRange, Page
from phantomdb.server.admin.check import Check
from phantomdb.server.admin.consistency.snapshot import Snapshot


@dataclass(slots=True)
class _Digest:
    """Stands for a set of entries, whatever their order."""

    count: int = 0
    hash_sum: int = 0


def stored_indexes(table: Table) -> list[Index]:
    """Return the indexes that have entries. Those of a partitioned table are in its partitions."""
    indexes = () if table.partitioning else table.indexes
    return [index for index in indexes if index.method is None or index.is_inverted]


@dataclass(frozen=True, slots=True)
class IndexComparison:
    """A table at a snapshot. `database` is an OID, or `None` for the first database."""

    snapshot: Snapshot
    database: int | None
    table: Table
    progress: Check

    async def differences(self) -> dict[Index, str]:
        """Describe each index that differs from the rows. Raises `PhantomError`."""
        indexes = stored_indexes(self.table)
        expected = await self._digests(self.table.storage_id, indexes)
        found = {}
        for index in indexes:
            stored = (await self._digests(index.storage_id, ()))[index.storage_id]
            self.progress.counts["entries"] += stored.count
            if stored != expected[index.storage_id]:
                found[index] = _describe(stored.count, expected[index.storage_id].count)
        return found

    async def _digests(self, storage_id: int, indexes: Sequence[Index]) -> dict[int, _Digest]:
        """Read one relation in all shards. Returns a digest for each index, by storage id."""
        table = self.table
        encoded = table.encode()
        oids = [index.oid for index in indexes]
        digests: dict[int, _Digest] = defaultdict(_Digest)

        async def add(page: Page) -> None:
            versions = bytes(page.versions)
            self.progress.read_bytes += len(versions)
            found = await self.snapshot.changes.entry_hashes(self.database, encoded, oids, versions)
            for index_storage_id, hashes in found.items():
                digests[index_storage_id].count += len(hashes)
                digests[index_storage_id].hash_sum += sum(hashes)

        for group in table.sharding.groups if table.sharding else [table.colocation + 1]:
            await self.snapshot.scan(KeyRange.of_relation(group, storage_id), add)
        return digests


def _describe(stored: int, expected: int) -> str:
    if stored == expected:
        return "has entries that do not match their rows"
    fault = "lacks entries" if stored < expected else "has surplus entries"
    return f"{fault}: it has {stored:,}, and the rows need {expected:,}"
