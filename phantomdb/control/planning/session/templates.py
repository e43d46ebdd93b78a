"""Reads the state of a template that its descriptors lack: its sequences and rows."""

from phantomdb.control.catalog import keys
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.templates.copy import CopyDatabase
from phantomdb.control.catalog.templates.stored_oids import StoredOids
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan

#: The size of a stored position that is the last value. The next value has one more byte.
_POSITION_BYTES = 8
#: The longest search of one column for OIDs.
_SEARCH_S = 3600.0


async def check_stored_oids(node: Node, copy: CopyDatabase) -> None:
    """Raise `NotSupported` if a value of type `oid` names an object that the copy renumbers."""
    stored = StoredOids(copy.objects)
    oids = stored.renumbered
    with await node.connect(timeout_s=_SEARCH_S, database=copy.template.name) as session:
        await session.execute("SET search_path = pg_catalog")
        # A large object keeps its OID, which a dump may have chosen among those of other objects.
        if query := stored.large_objects_query():
            found = await session.execute(query, list(oids))
            oids -= {oid for [oid] in found.rows}

        stored.check_constants(oids)
        for probe, error in stored.probes():
            if (await session.execute(probe, list(oids))).rows:
                raise error


async def positions(node: Node, copy: CopyDatabase) -> dict[int, tuple[int, bool]]:
    """Return `last_value` and `is_called` by OID, for the sequences that have left their start."""
    sequences = [table for table in copy.objects if isinstance(table, Table) and table.sequence]
    if not sequences:
        return {}

    # A superuser runs this, so it must use no name that the template's owner could give to a view.
    queries = [
        t"SELECT pg_catalog.pg_sequence_last_value({str(sequence.oid):l})" for sequence in sequences
    ]
    with await node.connect(database=copy.template.name) as session:
        results = await session.execute_many(queries)

    by_oid = {}
    uncalled: dict[int, list[Table]] = {}
    for sequence, result in zip(sequences, results, strict=True):
        [[last]] = result.rows
        if last is None:
            uncalled.setdefault(sequence.groups[0], []).append(sequence)
        else:
            by_oid[sequence.oid] = (last, True)

    # Only the stored row shows the value of `setval(.., false)`.
    for group, group_sequences in uncalled.items():
        spans = [RowSpan(keys.sequences(group), [table.storage_id]) for table in group_sequences]
        for sequence, rows in zip(group_sequences, await node.read_rows(group, spans), strict=True):
            for row in rows:
                value = int.from_bytes(row.value[:_POSITION_BYTES], "big", signed=True)
                by_oid[sequence.oid] = (value, len(row.value) == _POSITION_BYTES)
    return by_oid
