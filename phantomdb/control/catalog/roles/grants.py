"""GRANT and REVOKE of privileges on tables, sequences, schemas and databases.

A role that acts for the owner grants as the owner. Other roles need the grant option. The core
supplies the caller's effective roles and the current privileges.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from phantomdb.base.errors import Remark
from phantomdb.control.catalog.decisions import (
    Decision,
    StillDependedOn,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table
from phantomdb.control.catalog.roles.access import PUBLIC, Access, GivenOn, Grant
from phantomdb.control.catalog.roles.changes import Denied, WrongGrant
from phantomdb.control.catalog.roles.databases import UndefinedDatabase
from phantomdb.control.catalog.roles.descriptor import Database

_SELECT, _UPDATE, _USAGE, _CREATE, _TEMPORARY, _CONNECT = 2, 4, 256, 512, 1024, 2048
#: The mask of all privileges on each kind of object.
EVERY = {
    "table": 127,
    "view": 127,
    "sequence": _SELECT | _UPDATE | _USAGE,
    "schema": _USAGE | _CREATE,
    "database": _CREATE | _TEMPORARY | _CONNECT,
}
#: The codes of a warning that not all was granted, or not all revoked.
_NOT_GRANTED, _NOT_REVOKED = "01007", "01006"


@dataclass(frozen=True, slots=True)
class GrantRights:
    """GRANT, or REVOKE; `rights` 0 is all. `there` and `accesses` are in the order of `names`."""

    kind: str
    names: tuple[str, ...]
    rights: int
    grantees: tuple[int, ...]
    is_option: bool
    revokes: bool
    cascades: bool
    by: int
    acts_for: tuple[int, ...]
    accesses: tuple[Access, ...]
    there: tuple[Table | Namespace | Database | None, ...]

    @property
    def numbers_wanted(self) -> int:
        """The OIDs needed: one per schema, in case it has no row yet."""
        return len(self.names) if self.kind == "schema" else 0

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors.

        Raises `UndefinedTable`, `UndefinedDatabase`, `WrongObjectType`, `Denied`, `WrongGrant`.
        """
        if self.is_option and not self.revokes and PUBLIC in self.grantees:
            raise WrongGrant("grant options can only be granted to roles")
        objects: dict[int, Descriptor | None] = {}
        remarks: list[Remark] = []
        for at, (name, access) in enumerate(zip(self.names, self.accesses, strict=True)):
            found = self.there[at]
            if isinstance(found, Database):
                kind = "database"
            elif self.kind == "database":
                raise UndefinedDatabase(f'database "{name}" does not exist')
            elif isinstance(found, Table) or self.kind != "schema":
                kind = self._kind(name, found)
            else:
                kind = "schema"
                # The statement may name a schema twice.
                found = found or Namespace.first(numbers[self.names.index(name)], 0, name)
            assert found is not None, "what is missing has been refused"
            now = self._changed(name, kind, access, remarks)
            changed = replace(found, access=now, version=found.version + 1)
            objects[changed.oid] = changed
        return Decision(objects, tuple(remarks))

    def _kind(self, name: str, found: Table | Namespace | None) -> str:
        """Return the relation's kind. Raises `UndefinedTable`, `WrongObjectType`, `WrongGrant`."""
        if not isinstance(found, Table):
            raise UndefinedTable(f'relation "{name}" does not exist')
        if found.sequence is not None:
            return "sequence"
        if self.kind == "sequence":
            raise WrongObjectType(f'"{name}" is not a sequence')
        if self.rights & ~EVERY["table"]:
            raise WrongGrant("invalid privilege type USAGE for table")
        return found.kind

    def _changed(self, name: str, kind: str, access: Access, remarks: list[Remark]) -> Access:
        every = EVERY[kind]
        wanted = self.rights & every or every
        grantor, options = self._grantor(access, wanted, every)
        if not options and not self._has_any(access, every):
            raise Denied(f"permission denied for {kind} {name}")
        given = wanted & options
        if given != wanted and (self.rights or not given):
            code = _NOT_REVOKED if self.revokes else _NOT_GRANTED
            outcome = "could be revoked" if self.revokes else "were granted"
            what = "not all privileges" if given else "no privileges"
            remarks.append(Remark(code, f'{what} {outcome} for "{name}"'))
        if not given:
            return access
        for grantee in self.grantees:
            if self.revokes:
                gone = Grant(grantee, grantor, 0 if self.is_option else given, given)
                try:
                    access = access.revoked(gone, every, cascades=self.cascades)
                except GivenOn:
                    hint = "Use CASCADE to revoke them too."
                    raise StillDependedOn("dependent privileges exist", hint=hint) from None
            else:
                new = Grant(grantee, grantor, given, given if self.is_option else 0)
                if access.gives_back(new, every):
                    message = "grant options cannot be granted back to your own grantor"
                    raise WrongGrant(message)
                access = access.granted(new, every)
        return access

    def _grantor(self, access: Access, wanted: int, every: int) -> tuple[int, int]:
        """Return the role to record as grantor, and its grant options."""
        if access.owner in self.acts_for:
            return access.owner, every
        best, most = self.by, 0
        for role in (self.by, *self.acts_for):
            own = (it.options for it in access.listed(every) if it.grantee == role)
            options = 0
            for it in own:
                options |= it
            if (options & wanted).bit_count() > (most & wanted).bit_count():
                best, most = role, options
        return best, most

    def _has_any(self, access: Access, every: int) -> bool:
        own = (self.by, PUBLIC, *self.acts_for)
        return any(it.rights for it in access.listed(every) if it.grantee in own)


def decode(
    fields: Sequence[Any], there: Sequence[Table | Namespace | Database | None]
) -> GrantRights:
    """Decode the fields that `rust_core/sql/src/schema/grant.rs` writes."""
    kind, names, rights, grantees, *flags, by, acts_for, accesses = fields
    is_option, revokes, cascades = flags
    return GrantRights(
        kind,
        tuple(names),
        rights,
        tuple(grantees),
        is_option,
        revokes,
        cascades,
        by,
        tuple(acts_for),
        tuple(map(Access.read, accesses)),
        tuple(there),
    )
