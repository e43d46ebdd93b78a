"""ALTER TABLE actions on hints: storage parameters, statistics targets and the like."""

from dataclasses import replace

from phantomdb.control.catalog.alter.rules import Altered, column_index
from phantomdb.control.catalog.decisions import UndefinedObject
from phantomdb.control.catalog.descriptors import PRIMARY_KEY, TABLE_ITSELF, Hint, Table
from phantomdb.control.catalog.indexes import find_index

#: The hint of CLUSTER ON, which at most one index has.
_CLUSTER = "CLUSTER"
#: The hints that a column loses with its type.
_OF_TYPES = ("STORAGE", "COMPRESSION")


def set_hint(table: Table, on: list[str | None], name: str, value: str | None) -> Altered:
    """Set or remove a hint. `on` has the name of a column and of an index, or `None`."""
    column, index = on
    of = TABLE_ITSELF if index is None else _index_number(table, index)
    attnum = 0 if column is None else column_index(table, column) + 1

    def is_replaced(hint: Hint) -> bool:
        return hint.name == name and (name == _CLUSTER or (hint.of, hint.column) == (of, attnum))

    kept = [hint for hint in table.hints if not is_replaced(hint)]
    added = [] if value is None else [Hint(of, attnum, name, value)]
    return replace(table, hints=(*kept, *added)), None


def _index_number(table: Table, name: str) -> int:
    if table.primary_key and table.primary_key_name == name:
        return PRIMARY_KEY
    index = find_index(table, name)
    if index is None:
        raise UndefinedObject(f'index "{name}" for table "{table.name}" does not exist')
    return index.oid


def without_type_hints(table: Table, attnum: int) -> Table:
    """Return `table` without the hints that depend on a column's type."""
    kept = (it for it in table.hints if it.column != attnum or it.name not in _OF_TYPES)
    return replace(table, hints=tuple(kept))


def without_column_hints(table: Table, attnum: int) -> Table:
    """Return `table` without the hints of a dropped column and of its indexes."""
    present = {TABLE_ITSELF, PRIMARY_KEY, *(index.oid for index in table.indexes)}
    kept = (hint for hint in table.hints if hint.column != attnum and hint.of in present)
    return replace(table, hints=tuple(kept))
