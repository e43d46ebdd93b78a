"""Lists the search and vector indexes that the catalog requires of each group's replicas."""

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog import keys
from phantomdb.control.catalog.descriptors import Table, decode_any
from phantomdb.core import Node
from phantomdb.core.changes import KeyRange, Page
from phantomdb.core.pacing import Pacer
from phantomdb.server.admin.consistency.constraints import schema_of
from phantomdb.server.admin.consistency.indexes import stored_indexes
from phantomdb.server.admin.consistency.snapshot import snapshot_now

#: Descriptions by the relation of the rows, and the storage id of a vector index or 0.
type Required = dict[tuple[int, int], str]


async def required_indexes(node: Node) -> Required:
    """Return the derived indexes of all databases. Raises `PhantomError`."""
    found: Required = {}
    pacer = Pacer()

    async def add(page: Page) -> None:
        for descriptor in map(decode_any, page.rows()):
            if isinstance(descriptor, Table) and not descriptor.partitioning:
                found.update(_required_of(descriptor))
            await pacer.pause()

    async with snapshot_now(node) as snapshot:
        await snapshot.scan(KeyRange.of_relation(ROWS_GROUP, keys.TABLES & 0xFFFF_FFFF), add)
    return found


def _required_of(table: Table) -> Required:
    stored = stored_indexes(table)
    names = {
        index.storage_id: f"index {index.name}" for index in table.indexes if index not in stored
    }
    if table.search_mapping and table.distribution is not None:
        names[0] = "the search index"

    found = {}
    for storage_id, name in names.items():
        what = f"{name} of {schema_of(table)[0]}.{table.name}"
        for group in table.sharding.groups if table.sharding else [table.colocation + 1]:
            found[(group - 1) << 32 | table.storage_id, storage_id] = f"{what} in group {group}"
    return found
