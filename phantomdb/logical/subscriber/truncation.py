"""Checks a replicated TRUNCATE against the local foreign keys, which its statement ignores.

The statement's own check would be too strict: the source may name only the partitions of a
referencing table, and a table with a later copy must keep its rows.
"""

from collections.abc import Collection
from string.templatelib import Template

from phantomdb.logical.subscriber.connection import Connection, SqlError

_TREE = "SELECT relid::oid FROM pg_partition_tree($1::oid::regclass)"
_ANCESTORS = "SELECT relid::oid FROM pg_partition_ancestors($1::oid::regclass)"
_REFERENCING = """
    SELECT conrelid FROM pg_constraint WHERE contype = 'f' AND confrelid = ANY ($1::oid[])
"""
_NAME = "SELECT oid::regclass FROM pg_class WHERE oid = $1 AND relkind = 'r'"


def check_references(db: Connection, emptied: Collection[int], ahead: Collection[int]) -> None:
    """Raise `SqlError` if a table with rows references the tables that have just been emptied.

    The tables in `ahead` were copied after the TRUNCATE, so their parents are still to arrive.
    """
    parents = _related(db, _TREE, emptied) | _related(db, _ANCESTORS, emptied)
    children = {
        int(child) for [child] in db.query(_REFERENCING, "{" + ",".join(map(str, parents)) + "}")
    }
    for oid in sorted(_related(db, _TREE, children)):
        for [name] in db.query(_NAME, oid):
            has_rows = db.query(t"SELECT 1 FROM ONLY {Template(name):q} LIMIT 1")
            if has_rows and _related(db, _ANCESTORS, [oid]).isdisjoint(ahead):
                message = "cannot truncate a table referenced in a foreign key constraint"
                error = SqlError(message, "0A000")
                error.detail = f"Table {name} references it, and has rows."
                raise error


def _related(db: Connection, query: str, oids: Collection[int]) -> set[int]:
    """Return some tables, and those that a query finds for each."""
    return {*oids, *(int(related) for oid in oids for [related] in db.query(query, oid))}
