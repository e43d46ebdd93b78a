"""The changes of databases that need fresh OIDs: CREATE DATABASE and ALTER DEFAULT PRIVILEGES.

`rust_core/sql/catalog/src/objects/roles/database.rs` reads the result.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import ClassVar

from phantomdb.base.errors import PhantomError
from phantomdb.control.catalog.decisions import Decision, updated
from phantomdb.control.catalog.roles.access import Access, Grant
from phantomdb.control.catalog.roles.descriptor import Database, DefaultAccess


class DuplicateDatabase(PhantomError, sqlstate="42P04"):
    """A database with that name already exists."""


class UndefinedDatabase(PhantomError, sqlstate="3D000"):
    """No database has that name."""


@dataclass(frozen=True, slots=True)
class CreateDatabase:
    """CREATE DATABASE."""

    oids_needed: ClassVar[int] = 1

    name: str
    owner: int
    collation: str = "default"
    is_template: bool = False
    allows_connections: bool = True

    def database(self, oid: int) -> Database:
        """Return the descriptor of the empty database."""
        return Database(
            oid,
            1,
            self.name,
            None,
            Access(self.owner),
            collation=self.collation,
            is_template=self.is_template,
            allows_connections=self.allows_connections,
        )

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors."""
        [oid] = numbers
        return Decision({oid: self.database(oid)})


@dataclass(frozen=True, slots=True)
class AlterDefaultPrivileges:
    """ALTER DEFAULT PRIVILEGES.

    `built_in` has the built-in default grants of each creating role.
    """

    database: Database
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
        """Return the new descriptor."""
        database = self.database
        stored = {
            (default.access.owner, default.schema, default.kind): default
            for default in database.default_access
        }
        for (usual, schema), oid in zip(product(self.built_in, self.schemas), numbers, strict=True):
            # The grants for a schema add to the general ones, and so start empty.
            base = replace(usual, grants=()) if schema else usual
            key = (usual.owner, schema, self.kind)
            old = stored.pop(key, DefaultAccess(oid, schema, self.kind, base))
            if (access := self._changed_access(old.access)) != base:
                stored[key] = replace(old, access=access)
        return updated(replace(database, default_access=tuple(stored.values())))

    def _changed_access(self, access: Access) -> Access:
        rights = 0 if self.revokes and self.is_option else self.rights
        options = self.rights if self.revokes or self.is_option else 0
        for grantee in self.grantees:
            grant = Grant(grantee, access.owner, rights, options)
            access = (
                access.revoked(grant, 0, cascades=True)
                if self.revokes
                else access.granted(grant, 0)
            )
        return replace(
            access, grants=tuple(sorted(access.grants or (), key=lambda grant: grant.grantee))
        )
