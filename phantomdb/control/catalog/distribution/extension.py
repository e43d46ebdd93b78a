"""CREATE and DROP EXTENSION.

An extension's types, functions and views are built in. Creating it only records it, as a schema
with a reserved name, which `pg_extension` then shows.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from phantomdb.base.errors import Notice
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    DuplicateObject,
    UndefinedObject,
    skipped,
)
from phantomdb.control.catalog.descriptors import Descriptor, Namespace


@dataclass(frozen=True, slots=True)
class CreateExtension:
    """CREATE EXTENSION; `existing` is its schema, if that exists."""

    oids_needed: ClassVar[int] = 1

    name: str
    schema: str
    if_not_exists: bool
    existing: Namespace | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new schema. Raises `DuplicateObject`."""
        # The extension plpgsql is recorded by a schema that every database has.
        if self.existing is None and self.schema != "pg_catalog":
            [oid] = numbers
            return Decision({oid: Namespace(oid, 1, self.schema)})
        message = f'extension "{self.name}" already exists'
        if not self.if_not_exists:
            raise DuplicateObject(message)
        return Decision(notices=(Notice(DuplicateObject.sqlstate, f"{message}, skipping"),))


@dataclass(frozen=True, slots=True)
class DropExtension:
    """DROP EXTENSION; `dependent` names a table that needs it."""

    oids_needed: ClassVar[int] = 0

    name: str
    if_exists: bool
    dependent: str | None
    existing: Namespace | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Remove the schema. Raises `UndefinedObject` or `DependentObjectsExist`."""
        assert not numbers
        if self.existing is None:
            message = f'extension "{self.name}" does not exist'
            if not self.if_exists:
                raise UndefinedObject(message)
            return Decision(notices=(skipped(message),))
        if self.dependent is not None:
            undo = "call undistribute_table() on them" if self.name == "citus" else "their columns"
            raise DependentObjectsExist(
                f"cannot drop extension {self.name} because other objects depend on it",
                detail=f"table {self.dependent} depends on extension {self.name}",
                hint=f"Drop such tables, or {undo}.",
            )
        return Decision({self.existing.oid: None})


def decode(
    kind: str, fields: Sequence[Any], found: Sequence[Descriptor | None]
) -> CreateExtension | DropExtension | None:
    """Read a change of an extension; `None` for any other change."""
    existing = next((it for it in found if isinstance(it, Namespace)), None)
    match kind, *fields:
        case "create_extension", name, schema, if_not_exists:
            return CreateExtension(name, schema, if_not_exists, existing)
        case "drop_extension", name, if_exists, dependent:
            return DropExtension(name, if_exists, dependent, existing)
    return None
