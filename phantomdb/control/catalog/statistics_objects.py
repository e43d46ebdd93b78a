"""Keeps a table's statistics objects in step with its columns, and with their schemas."""

from collections.abc import Collection
from dataclasses import replace

from phantomdb.control.catalog.decisions import unsupported
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.formulas import StatisticsObject

#: The OID of `pg_statistic_ext`.
PG_STATISTIC_EXT = 3381


def without_statistics(table: Table, gone: Collection[StatisticsObject]) -> Table:
    """Return `table` without some statistics objects and their comments."""
    oids = {extended.oid for extended in gone}
    kept = tuple(extended for extended in table.statistics if extended.oid not in oids)
    comments = tuple(comment for comment in table.comments if comment.oid not in oids)
    return replace(table, statistics=kept, comments=comments)


def without_column(table: Table, column: int) -> Table:
    """Return `table` without the statistics objects that use the column with this number."""
    using = [extended for extended in table.statistics if extended.uses(column)]
    return without_statistics(table, using)


def with_new_type(table: Table, column: int, type_oid: int) -> Table:
    """Reset the targets of a column's objects, which PostgreSQL creates again.

    Raises `NotSupported` if an expression reads the column, since its text has the old casts.
    """
    for extended in table.statistics:
        if extended.computes_from(column) and type_oid != table.columns[column - 1].type_oid:
            what = "changing the type of a column in a statistics expression"
            raise unsupported(
                what, hint=f"Drop {extended.description}, and create it again afterwards."
            )
    reset = (
        replace(extended, target=-1) if extended.uses(column) else extended
        for extended in table.statistics
    )
    return replace(table, statistics=tuple(reset))


def with_renamed_schema(table: Table, old: str, new: str) -> Table:
    """Return `table` after the schema `old` was renamed, which need not be its own."""
    moved = tuple(
        replace(extended, schema=new) if extended.schema == old else extended
        for extended in table.statistics
    )
    return replace(table, schema=new if table.schema == old else table.schema, statistics=moved)
