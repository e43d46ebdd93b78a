"""The hint by which logical decoding tells a TRUNCATE from a rewrite."""

from dataclasses import replace

from phantomdb.control.catalog.descriptors import TABLE_ITSELF, Hint, Table

TRUNCATED = "TRUNCATED"


def with_truncation(table: Table, *, cascades: bool, restarts: bool) -> Table:
    """Record that this version of a table comes from a TRUNCATE."""
    kept = (hint for hint in table.hints if hint.name != TRUNCATED)
    value = f"{table.version} {cascades | restarts << 1}"
    return replace(table, hints=(*kept, Hint(TABLE_ITSELF, 0, TRUNCATED, value)))


def truncation_since(table: Table, version: int) -> int | None:
    """Return the options of a TRUNCATE after a version, as `pgoutput` numbers them."""
    marks = (map(int, hint.value.split()) for hint in table.hints if hint.name == TRUNCATED)
    return next((options for truncated, options in marks if truncated > version), None)
