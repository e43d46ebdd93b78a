"""The rules of typed tables, whose columns are the attributes of a composite type."""

from collections.abc import Iterable

from phantomdb.control.catalog.decisions import WrongObjectType
from phantomdb.control.catalog.descriptors import Table

#: Precedes the type's OID in the name of a hint.
_HINT = "OF "
_REFUSED = {
    "add_column": "add column to",
    "drop_column": "drop column from",
    "rename_column": "rename column of",
    "set_type": "alter column type of",
    "set_parent": "change inheritance of",
}


def type_of(table: Table) -> int | None:
    """Return the OID of a typed table's type."""
    names = (hint.name for hint in table.hints if hint.name.startswith(_HINT))
    return next((int(name.removeprefix(_HINT)) for name in names), None)


def check_actions(table: Table, kinds: Iterable[str]) -> None:
    """Raise `WrongObjectType` for an action that would make a table differ from its type."""
    for kind in kinds:
        if kind in _REFUSED and type_of(table):
            raise WrongObjectType(f"cannot {_REFUSED[kind]} typed table")
