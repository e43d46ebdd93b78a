"""ALTER TABLE actions on hints: storage parameters, statistics targets and the like."""

from dataclasses import dataclass, replace
from typing import Literal

from phantomdb.base.errors import NotSupported, UsageError
from phantomdb.control.catalog.alter import replica_identity
from phantomdb.control.catalog.alter.rules import Altered, column_index
from phantomdb.control.catalog.decisions import UndefinedObject, WrongObjectType
from phantomdb.control.catalog.descriptors import PRIMARY_KEY, TABLE_ITSELF, Hint, Table
from phantomdb.control.catalog.indexes import find_index
from phantomdb.control.catalog.parameters import (
    COLUMN_PARAMETERS,
    checked,
    index_parameters,
    relation_parameters,
)
from phantomdb.control.catalog.publishing import CONVERTED, PERSISTENCE, UNLISTED

#: The hint of CLUSTER ON, which at most one index has.
CLUSTER = "CLUSTER"
#: The hints that a column loses with its type.
_TYPE_HINTS = ("STORAGE", "COMPRESSION")
#: The largest statistics target. Larger ones are lowered to it.
TARGET_MAX = 10_000
#: The letters of `attstorage` and `attcompression`.
_STORAGES = {"default": None, "plain": "p", "external": "e", "extended": "x", "main": "m"}
_COMPRESSIONS = {"default": None, "pglz": "p", "lz4": "l"}


@dataclass(frozen=True, slots=True)
class HintTarget:
    """The object of a hint: the table itself, or its column or index with this name."""

    kind: Literal["table", "column", "index"]
    name: str = ""


def set_parameters(
    table: Table, on: HintTarget, parameters: tuple[tuple[str, str], ...], *, resets: bool
) -> Altered:
    """SET (..) or RESET (..). Raises `UsageError`."""
    specs = relation_parameters(table)
    if on.kind == "column":
        column_index(table, on.name)  # Refuses a missing column, whatever the parameters.
        specs = COLUMN_PARAMETERS
    elif on.kind == "index":
        index = find_index(table, on.name)
        specs = index_parameters(index.method if index else None)

    for name, value in parameters if resets else checked(parameters, specs).items():
        # RESET takes any name, but must not remove a hint that is no parameter.
        if name in specs or name == UNLISTED:
            table = set_hint(table, on, name, None if resets else value)[0]
    return table, None


def set_column_hint(
    table: Table, column: str, name: str, word: str, fixed_type: str | None
) -> Altered:
    """SET STORAGE, COMPRESSION or STATISTICS.

    `fixed_type` names the column's type if that type has a fixed length.
    """
    match name:
        case "STORAGE":
            if word.lower() not in _STORAGES:
                raise UsageError(f'invalid storage type "{word}"')
            value = _STORAGES[word.lower()]
            if fixed_type and value not in (None, "p"):
                raise NotSupported(f"column data type {fixed_type} can only have storage PLAIN")
        case "COMPRESSION":
            if fixed_type and word != "default":
                raise NotSupported(f"column data type {fixed_type} does not support compression")
            if word not in _COMPRESSIONS:
                raise UsageError(f'invalid compression method "{word}"')
            value = _COMPRESSIONS[word]
        case _:
            target = -1 if word == "default" else int(word)
            if target < -1:
                raise UsageError(f"statistics target {target} is too low")
            value = None if target == -1 else str(min(target, TARGET_MAX))
    return set_hint(table, HintTarget("column", column), name, value)


def set_hint(table: Table, on: HintTarget, name: str, value: str | None) -> Altered:
    """Set a hint, or remove it if there is no value."""
    owner = _index_number(table, on.name) if on.kind == "index" else TABLE_ITSELF
    if table.sequence and name != PERSISTENCE:
        raise WrongObjectType(f'"{table.name}" is not a table')
    if name == CLUSTER and table.partitioning:
        raise NotSupported("cannot mark index clustered in partitioned table")
    if name == replica_identity.HINT and value:
        return replica_identity.with_identity(table, value, owner), None
    attnum = column_index(table, on.name) + 1 if on.kind == "column" else 0

    def is_replaced(hint: Hint) -> bool:
        return hint.name == name and (name == CLUSTER or (hint.of, hint.column) == (owner, attnum))

    kept = [hint for hint in table.hints if not is_replaced(hint)]
    added = [] if value is None else [Hint(owner, attnum, name, value)]
    return replace(table, hints=(*kept, *added)), None


def with_conversion(table: Table, column: str) -> Table:
    """Record, for publications, that the rewrite to this storage may change a column's values."""
    return set_hint(table, HintTarget("column", column), CONVERTED, str(table.storage_id))[0]


def _index_number(table: Table, name: str) -> int:
    if table.primary_key and table.primary_key_name == name:
        return PRIMARY_KEY
    index = find_index(table, name)
    if index is None:
        raise UndefinedObject(f'index "{name}" for table "{table.name}" does not exist')
    return index.oid


def without_type_hints(table: Table, attnum: int) -> Table:
    """Return `table` without the hints that depend on a column's type."""
    kept = (hint for hint in table.hints if hint.column != attnum or hint.name not in _TYPE_HINTS)
    return replace(table, hints=tuple(kept))


def without_column_hints(table: Table, attnum: int) -> Table:
    """Return `table` without the hints of a dropped column and of its indexes."""
    present = {TABLE_ITSELF, PRIMARY_KEY, *(index.oid for index in table.indexes)}
    kept = (hint for hint in table.hints if hint.column != attnum and hint.of in present)
    return replace(table, hints=tuple(kept))
