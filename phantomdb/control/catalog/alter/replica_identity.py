"""ALTER TABLE .. REPLICA IDENTITY, which is stored as hints.

The table's hint has the letter of `relreplident`. The index of USING INDEX has a hint too, which
is dropped with it; as in PostgreSQL, the table keeps its letter.
"""

from dataclasses import replace

from phantomdb.base.errors import NotSupported
from phantomdb.control.catalog.decisions import InvalidDefinition, WrongObjectType
from phantomdb.control.catalog.descriptors import PRIMARY_KEY, TABLE_ITSELF, Hint, Index, Table

HINT = "REPLICA IDENTITY"


def with_identity(table: Table, letter: str, index_number: int) -> Table:
    """Return a table with another replica identity. `index_number` is as in `Hint.of`."""
    if table.view and table.is_populated is None:
        message = f'ALTER action {HINT} cannot be performed on relation "{table.name}"'
        raise WrongObjectType(message, detail="This operation is not supported for views.")
    for index in table.indexes:
        if index.oid == index_number:
            _check_index(table, index)
    kept = [hint for hint in table.hints if hint.name != HINT]
    hint_owners = [] if letter == "d" else sorted({TABLE_ITSELF, index_number})
    return replace(table, hints=(*kept, *(Hint(oid, 0, HINT, letter) for oid in hint_owners)))


def identity_of(table: Table) -> tuple[str, frozenset[int]]:
    """Return the letter of a table's identity, and the numbers of its index's columns."""
    letters = {hint.of: hint.value for hint in table.hints if hint.name == HINT}
    letter = letters.get(TABLE_ITSELF, "d")
    if letter == "d" or PRIMARY_KEY in letters:
        return letter, frozenset(table.primary_key)
    return letter, next(
        (index.columns for index in table.indexes if index.oid in letters), frozenset()
    )


def check_nullable(table: Table, attnum: int) -> None:
    """Refuse DROP NOT NULL of a column in the identity's index."""
    hint_owners = {hint.of for hint in table.hints if hint.name == HINT}
    if any(
        key[0] == attnum
        for index in table.indexes
        if index.oid in hint_owners
        for key in index.keys
    ):
        name = table.columns[attnum - 1].name
        raise InvalidDefinition(f'column "{name}" is in index used as replica identity')


def _check_index(table: Table, index: Index) -> None:
    used = f'index "{index.name}" as replica identity'
    if index.deferrable:
        raise NotSupported(f"cannot use non-immediate {used}")
    if not index.is_unique:
        raise WrongObjectType(f"cannot use non-unique {used}")
    if index.expressions:
        raise NotSupported(f"cannot use expression {used}")
    if index.condition:
        raise NotSupported(f"cannot use partial {used}")
    for attnum, _ in index.keys:
        if not (column := table.columns[attnum - 1]).not_null:
            raise WrongObjectType(
                f'index "{index.name}" cannot be used as replica identity'
                f' because column "{column.name}" is nullable'
            )
