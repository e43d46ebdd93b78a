"""CREATE, ALTER and DROP DATABASE, and ALTER DEFAULT PRIVILEGES.

The core has already checked permissions and open sessions.
`rust_core/statements/src/schema/database.rs` writes what `decode` reads, and
`rust_core/query/src/catalog/roles/database.rs` reads the result.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import Any, ClassVar

from phantomdb.base.errors import PhantomError
from phantomdb.control.catalog.decisions import Decision, skipped
from phantomdb.control.catalog.descriptors import Descriptor
from phantomdb.control.catalog.roles.access import Access, Grant
from phantomdb.control.catalog.roles.descriptor import Database, DefaultAccess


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
            return Decision(notices=(skipped(f'database "{self.name}" does not exist'),))
        dropped: dict[int, Descriptor | None] = dict.fromkeys(self.inside)
        dropped[_next_version(self.name, self.existing).oid] = None
        return Decision(dropped)


@dataclass(frozen=True, slots=True)
class SetInDatabase:
    """ALTER DATABASE .. SET or RESET, for one `role` or, with 0, for all."""

    oids_needed: ClassVar[int] = 0

    name: str
    existing: Database | None
    role: int
    #: The name and the value, which is `None` for RESET. `None` is RESET ALL.
    setting: tuple[str, str | None] | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptor. Raises `UndefinedDatabase`."""
        assert not numbers
        database = _next_version(self.name, self.existing)
        kept = (it for it in database.settings if self.setting or it[0] != self.role)
        values: dict[tuple[int, str], str | None] = {it[:2]: it[2] for it in kept}
        if self.setting:
            values[self.role, self.setting[0]] = self.setting[1]
        settings = tuple((*key, value) for key, value in values.items() if value is not None)
        return Decision({database.oid: replace(database, settings=settings)})


@dataclass(frozen=True, slots=True)
class AlterDefaultPrivileges:
    """ALTER DEFAULT PRIVILEGES. `built_in` has each creating role, with its usual grants."""

    name: str
    existing: Database | None
    built_in: Sequence[Access]
    kind: str
    schemas: Sequence[int]
    grantees: Sequence[int]
    rights: int
    is_option: bool
    revokes: bool

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: at most one for each role and schema."""
        return len(self.built_in) * len(self.schemas)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptor. Raises `UndefinedDatabase`."""
        database = _next_version(self.name, self.existing)
        stored = {(it.access.owner, it.schema, it.kind): it for it in database.default_access}
        for (usual, schema), oid in zip(product(self.built_in, self.schemas), numbers, strict=True):
            # The grants for a schema add to the general ones, and so start empty.
            base = replace(usual, grants=()) if schema else usual
            key = (usual.owner, schema, self.kind)
            old = stored.pop(key, DefaultAccess(oid, schema, self.kind, base))
            if (access := self._changed(old.access)) != base:
                stored[key] = replace(old, access=access)
        return Decision({database.oid: replace(database, default_access=tuple(stored.values()))})

    def _changed(self, access: Access) -> Access:
        rights = 0 if self.revokes and self.is_option else self.rights
        options = self.rights if self.revokes or self.is_option else 0
        for grantee in self.grantees:
            grant = Grant(grantee, access.owner, rights, options)
            access = (
                access.revoked(grant, 0, cascades=True)
                if self.revokes
                else access.granted(grant, 0)
            )
        return replace(access, grants=tuple(sorted(access.grants or (), key=lambda it: it.grantee)))


DatabaseChange = (
    CreateDatabase | AlterDatabase | DropDatabase | SetInDatabase | AlterDefaultPrivileges
)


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
        case "set_database":
            return SetInDatabase(name, existing, *arguments)
        case "grant_in_database":
            grant, built_in = arguments
            return AlterDefaultPrivileges(name, existing, list(map(Access.read, built_in)), *grant)
        case "drop_database":
            if_exists, inside = arguments
            return DropDatabase(name, if_exists, tuple(inside), existing)
    raise AssertionError(f"unknown kind of database change: {kind}")
