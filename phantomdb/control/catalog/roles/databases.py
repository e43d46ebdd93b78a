"""CREATE, ALTER and DROP DATABASE.

The core has already checked permissions and open sessions.
`rust_core/statements/src/schema/database.rs` writes what `decode` reads, and
`rust_core/query/src/catalog/roles/database.rs` reads the result.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar

from phantomdb.base.errors import PhantomError
from phantomdb.control.catalog.decisions import Decision, skipped
from phantomdb.control.catalog.descriptors import Descriptor
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.descriptor import Database


class DuplicateDatabase(PhantomError, sqlstate="42P04"):
    """A database with that name already exists."""


class UndefinedDatabase(PhantomError, sqlstate="3D000"):
    """No database has that name."""


def _next_version(name: str, existing: Database | None) -> Database:
    """Return the next version of a database. Raises `UndefinedDatabase`."""
    if existing is None:
        raise UndefinedDatabase(f'database "{name}" does not exist')
    return replace(existing, version=existing.version + 1)


@dataclass(frozen=True, slots=True)
class CreateDatabase:
    """CREATE DATABASE. `existing` is any existing database with that name."""

    oids_needed: ClassVar[int] = 1

    name: str
    owner: int
    existing: Database | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateDatabase`."""
        if self.existing is not None:
            raise DuplicateDatabase(f'database "{self.name}" already exists')
        [oid] = numbers
        return Decision({oid: Database(oid, 1, self.name, None, Access(self.owner))})


@dataclass(frozen=True, slots=True)
class AlterDatabase:
    """ALTER DATABASE and COMMENT ON DATABASE. A field that is `None` changes nothing."""

    oids_needed: ClassVar[int] = 0

    name: str
    existing: Database | None
    #: The new name, and any database that already has it.
    renamed: tuple[str, Database | None] | None = None
    owner: int | None = None
    comment: tuple[str | None] | None = None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedDatabase`, `DuplicateDatabase`."""
        assert not numbers
        altered = _next_version(self.name, self.existing)
        if self.renamed is not None:
            name, taken = self.renamed
            if taken is not None:
                raise DuplicateDatabase(f'database "{name}" already exists')
            altered = replace(altered, name=name)
        if self.owner is not None:
            altered = replace(altered, access=altered.access.with_owner(self.owner))
        if self.comment is not None:
            altered = replace(altered, comment=self.comment[0])
        return Decision({altered.oid: altered})


@dataclass(frozen=True, slots=True)
class DropDatabase:
    """DROP DATABASE. `inside` has the OIDs of all its objects."""

    oids_needed: ClassVar[int] = 0

    name: str
    if_exists: bool
    inside: tuple[int, ...]
    existing: Database | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedDatabase`."""
        assert not numbers
        if self.existing is None and self.if_exists:
            return Decision(remarks=(skipped(f'database "{self.name}" does not exist'),))
        dropped: dict[int, Descriptor | None] = dict.fromkeys(self.inside)
        dropped[_next_version(self.name, self.existing).oid] = None
        return Decision(dropped)


DatabaseChange = CreateDatabase | AlterDatabase | DropDatabase


def read(encoded: bytes | None) -> Database | None:
    """Decode a database's descriptor, if there is one."""
    return None if encoded is None else Database.decode(encoded)


def decode(
    kind: str, fields: Sequence[Any], found: Sequence[bytes | None]
) -> DatabaseChange | None:
    """Decode a database change with the descriptors that it names, or return `None`."""
    if not kind.endswith("_database"):
        return None
    existing, *others = map(read, found)
    name, *arguments = fields
    match kind:
        case "create_database":
            return CreateDatabase(name, arguments[0], existing)
        case "rename_database":
            return AlterDatabase(name, existing, renamed=(arguments[0], others[0]))
        case "own_database":
            return AlterDatabase(name, existing, owner=arguments[0])
        case "comment_database":
            return AlterDatabase(name, existing, comment=(arguments[0],))
        case "drop_database":
            if_exists, inside = arguments
            return DropDatabase(name, if_exists, tuple(inside), existing)
    raise AssertionError(f"a change of databases of kind {kind}")
