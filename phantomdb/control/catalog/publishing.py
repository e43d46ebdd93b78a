"""The hints that decide whether a table's writes can be published."""

from dataclasses import replace

from phantomdb.control.catalog.decisions import Decision
from phantomdb.control.catalog.descriptors import TABLE_ITSELF, Hint, Table

#: The name of a column's hint after a rewrite that may have changed its values.
CONVERTED = "CONVERTED"
#: The hint of an unlogged table.
UNLOGGED = Hint(TABLE_ITSELF, 0, "UNLOGGED", "")
#: The name of a sequence's hint after SET LOGGED or SET UNLOGGED.
PERSISTENCE = "PERSISTENCE"
#: The name of a table's hint while CREATE TABLE AS fills it from the catalogs.
UNLISTED = "UNLISTED"
#: The name of a table's hint with the OID of the last partition that was detached concurrently.
DETACHED = "DETACHED"


def without_publishing_hints(decision: Decision) -> Decision:
    """Remove these hints, for a cluster whose oldest member may be unable to store any."""
    objects = dict(decision.objects)
    for oid, table in decision.objects.items():
        if isinstance(table, Table):
            names = (CONVERTED, UNLOGGED.name, PERSISTENCE, UNLISTED, DETACHED)
            kept = (it for it in table.hints if it.name not in names)
            objects[oid] = replace(table, hints=tuple(kept))
    return replace(decision, objects=objects)
