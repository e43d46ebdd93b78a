"""GRANT and REVOKE of privileges on tables, sequences, schemas, databases and routines.

A role that acts for the owner grants as the owner. Other roles need the grant option.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import IntEnum

from phantomdb.base.errors import Notice
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table
from phantomdb.control.catalog.roles.access import PUBLIC, Access, DependentGrants, Grant
from phantomdb.control.catalog.roles.changes import Denied, InvalidGrant
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.routines.descriptor import Routine


class Right(IntEnum):
    """The bit of each privilege, by its keyword."""

    INSERT = 1
    SELECT = 2
    UPDATE = 4
    DELETE = 8
    TRUNCATE = 16
    REFERENCES = 32
    TRIGGER = 64
    EXECUTE = 128
    USAGE = 256
    CREATE = 512
    TEMPORARY = 1024
    CONNECT = 2048
    TEMP = TEMPORARY


#: The mask of all privileges on each kind of object.
ALL_RIGHTS = {
    "table": 127,
    "view": 127,
    "materialized view": 127,
    "sequence": Right.SELECT | Right.UPDATE | Right.USAGE,
    "function": Right.EXECUTE,
    "schema": Right.USAGE | Right.CREATE,
    "database": Right.CREATE | Right.TEMPORARY | Right.CONNECT,
}
#: The SQLSTATEs of the warnings that some privileges were not granted, or not revoked.
_NOT_GRANTED, _NOT_REVOKED = "01007", "01006"


def initial_access(kind: str, owner: int) -> Access:
    """Return the privileges on a kind of object before any GRANT or REVOKE."""
    of_public = {"function": Right.EXECUTE, "database": Right.TEMPORARY | Right.CONNECT}
    grants = [Grant(PUBLIC, owner, of_public[kind], 0)] if kind in of_public else []
    return Access(owner, (*grants, Grant(owner, owner, ALL_RIGHTS[kind], 0)))


@dataclass(frozen=True, slots=True)
class GrantRights:
    """GRANT or REVOKE. A `rights` of 0 means ALL PRIVILEGES.

    `existing` and `accesses` have one element for each of `names`. `acts_for` has the roles whose
    privileges the caller inherits.
    """

    kind: str
    names: tuple[str, ...]
    rights: int
    grantees: tuple[int, ...]
    is_option: bool
    revokes: bool
    cascades: bool
    caller: int
    acts_for: tuple[int, ...]
    accesses: tuple[Access, ...]
    existing: tuple[Table | Namespace | Database | Routine | None, ...]

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one per schema, in case it has no row yet."""
        return len(self.names) if self.kind == "schema" else 0

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors.

        Raises `UndefinedTable`, `WrongObjectType`, `Denied`, `InvalidGrant`.
        """
        if self.is_option and not self.revokes and PUBLIC in self.grantees:
            raise InvalidGrant("grant options can only be granted to roles")
        objects: dict[int, Descriptor | None] = {}
        notices: list[Notice] = []
        for at, (name, access) in enumerate(zip(self.names, self.accesses, strict=True)):
            found = self.existing[at]
            if isinstance(found, Routine):
                kind = "function"
            elif isinstance(found, Database):
                kind = "database"
            elif isinstance(found, Table) or self.kind != "schema":
                kind = self._kind(name, found)
            else:
                kind = "schema"
                # The statement may name a schema twice.
                found = found or Namespace.first(numbers[self.names.index(name)], 0, name)
            assert found is not None, "a missing object has raised an error above"
            now = self._changed(found.name, kind, access, notices)
            changed = replace(found, access=now, version=found.version + 1)
            objects[changed.oid] = changed
        return Decision(objects, tuple(notices))

    def _kind(self, name: str, found: Table | Namespace | None) -> str:
        """Return the relation's kind.

        Raises `UndefinedTable`, `WrongObjectType`, `InvalidGrant`.
        """
        if not isinstance(found, Table):
            raise UndefinedTable(f'relation "{name}" does not exist')
        if found.sequence is not None:
            return "sequence"
        if self.kind == "sequence":
            raise WrongObjectType(f'"{name}" is not a sequence')
        if self.rights & ~ALL_RIGHTS["table"]:
            raise InvalidGrant("invalid privilege type USAGE for table")
        return found.kind

    def _changed(self, name: str, kind: str, access: Access, notices: list[Notice]) -> Access:
        all_rights = ALL_RIGHTS[kind]
        wanted = (self.rights or all_rights) & all_rights
        if kind == "sequence" and self.rights & ~all_rights:
            message = f'sequence "{name}" only supports USAGE, SELECT, and UPDATE privileges'
            notices.append(Notice(InvalidGrant.sqlstate, message))
            if not wanted:
                return access
        grantor, options = self._grantor(access, wanted, all_rights)
        if not options and not self._has_any(access, all_rights):
            raise Denied(f"permission denied for {kind} {name}")
        allowed = wanted & options
        if allowed != wanted and (self.rights or not allowed):
            code = _NOT_REVOKED if self.revokes else _NOT_GRANTED
            outcome = "could be revoked" if self.revokes else "were granted"
            what = "not all privileges" if allowed else "no privileges"
            notices.append(Notice(code, f'{what} {outcome} for "{name}"'))
        if not allowed:
            return access
        for grantee in self.grantees:
            if self.revokes:
                revoked = Grant(grantee, grantor, 0 if self.is_option else allowed, allowed)
                try:
                    access = access.revoked(revoked, all_rights, cascades=self.cascades)
                except DependentGrants:
                    hint = "Use CASCADE to revoke them too."
                    raise DependentObjectsExist("dependent privileges exist", hint=hint) from None
            else:
                new = Grant(grantee, grantor, allowed, allowed if self.is_option else 0)
                if access.is_circular(new, all_rights):
                    message = "grant options cannot be granted back to your own grantor"
                    raise InvalidGrant(message)
                access = access.granted(new, all_rights)
        return access

    def _grantor(self, access: Access, wanted: int, all_rights: int) -> tuple[int, int]:
        """Return the role to record as grantor, and its grant options."""
        if access.owner in self.acts_for:
            return access.owner, all_rights
        best, most = self.caller, 0
        for role in (self.caller, *self.acts_for):
            own = (it.options for it in access.all_grants(all_rights) if it.grantee == role)
            options = 0
            for it in own:
                options |= it
            if (options & wanted).bit_count() > (most & wanted).bit_count():
                best, most = role, options
        return best, most

    def _has_any(self, access: Access, all_rights: int) -> bool:
        own = (self.caller, PUBLIC, *self.acts_for)
        return any(it.rights for it in access.all_grants(all_rights) if it.grantee in own)
