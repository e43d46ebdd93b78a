"""GRANT and REVOKE of privileges on relations, columns, schemas, databases, routines and types.

A role that acts for the owner grants as the owner. Other roles need the grant option.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import IntEnum

from phantomdb.base.errors import Notice
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    UndefinedColumn,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table, UserType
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
    MAINTAIN = 16384
    TEMP = TEMPORARY


#: The mask of all privileges on each kind of object.
ALL_RIGHTS = {
    "table": 127,
    "view": 127,
    "materialized view": 127,
    "sequence": Right.SELECT | Right.UPDATE | Right.USAGE,
    "column": Right.SELECT | Right.INSERT | Right.UPDATE | Right.REFERENCES,
    "function": Right.EXECUTE,
    "type": Right.USAGE,
    "schema": Right.USAGE | Right.CREATE,
    "database": Right.CREATE | Right.TEMPORARY | Right.CONNECT,
}
#: The SQLSTATEs of the warnings that some privileges were not granted, or not revoked.
_NOT_GRANTED, _NOT_REVOKED = "01007", "01006"


def valid_rights(kind: str) -> int:
    """Return the privileges that can be named. As in PostgreSQL 15, GRANT ALL omits MAINTAIN."""
    is_table = ALL_RIGHTS[kind] == ALL_RIGHTS["table"]
    return ALL_RIGHTS[kind] | (Right.MAINTAIN if is_table else 0)


def initial_access(kind: str, owner: int) -> Access:
    """Return the privileges on a kind of object before any GRANT or REVOKE."""
    public_rights = {
        "function": Right.EXECUTE,
        "type": Right.USAGE,
        "database": Right.TEMPORARY | Right.CONNECT,
    }
    grants = [Grant(PUBLIC, owner, public_rights[kind], 0)] if kind in public_rights else []
    return Access(owner, (*grants, Grant(owner, owner, ALL_RIGHTS[kind], 0)))


@dataclass(frozen=True, slots=True)
class GrantRights:
    """GRANT or REVOKE. `rights` is 0 for ALL PRIVILEGES, or `None` if only `columns` has any.

    `existing` and `accesses` have one element for each of `names`. `acts_for` has the roles whose
    privileges the caller inherits.
    """

    kind: str
    names: tuple[str, ...]
    rights: int | None
    grantees: tuple[int, ...]
    is_option: bool
    revokes: bool
    cascades: bool
    caller: int
    acts_for: tuple[int, ...]
    accesses: tuple[Access, ...]
    existing: tuple[Table | Namespace | Database | Routine | UserType | None, ...]
    #: The names of columns, each with its privileges.
    columns: tuple[tuple[str, int], ...] = ()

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
            target = self.existing[at]
            if isinstance(target, Routine):
                kind = "function"
            elif isinstance(target, UserType):
                kind = "type"
            elif isinstance(target, Database):
                kind = "database"
            elif isinstance(target, Table) or self.kind != "schema":
                kind = self._kind(name, target)
            else:
                kind = "schema"
                # The statement may name a schema twice.
                target = target or Namespace.first(numbers[self.names.index(name)], 0, name)
            assert target is not None, "a missing object has raised an error above"
            new_access = self._changed_access(target.name, kind, access, notices)
            if isinstance(target, Table):
                new_access = self._with_columns(target, new_access, notices)
            changed = replace(target, access=new_access, version=target.version + 1)
            objects[changed.oid] = changed
        return Decision(objects, tuple(notices))

    def _kind(self, name: str, target: Table | Namespace | None) -> str:
        """Return the relation's kind.

        Raises `UndefinedTable`, `WrongObjectType`, `InvalidGrant`.
        """
        if not isinstance(target, Table):
            raise UndefinedTable(f'relation "{name}" does not exist')
        if target.sequence is not None:
            return "sequence"
        if self.kind == "sequence":
            raise WrongObjectType(f'"{name}" is not a sequence')
        if self.rights and self.rights & Right.USAGE:
            raise InvalidGrant("invalid privilege type USAGE for table")
        return target.kind

    def _changed_access(
        self, name: str, kind: str, access: Access, notices: list[Notice]
    ) -> Access:
        if self.rights is None:
            return access
        all_rights, valid = ALL_RIGHTS[kind], valid_rights(kind)
        wanted = (self.rights or (valid if self.revokes else all_rights)) & valid
        if kind == "sequence" and self.rights & ~all_rights:
            message = f'sequence "{name}" only supports USAGE, SELECT, and UPDATE privileges'
            notices.append(Notice(InvalidGrant.sqlstate, message))
            if not wanted:
                return access
        grantor, allowed = self._grantor(access, wanted, all_rights)
        if not allowed and not self._has_any_privilege(access, all_rights):
            raise Denied(f"permission denied for {kind} {name}")
        if allowed != wanted and (self.rights or not allowed):
            notices.append(self._warning(f'"{name}"', allowed))
        return self._with_grants_applied(access, grantor, allowed, all_rights)

    def _with_columns(self, table: Table, access: Access, notices: list[Notice]) -> Access:
        """Change the grants on columns. Revoking a privilege on the table revokes those too."""
        all_rights = ALL_RIGHTS["column"]
        named: dict[int, int] = {}
        for name, rights in self.columns:
            at = table.find(name)
            if at is None:
                raise UndefinedColumn(f'column "{name}" of relation "{table.name}" does not exist')
            named[at + 1] = named.get(at + 1, 0) | rights
        implied = (self.rights or all_rights) if self.revokes and self.rights is not None else 0

        for number in sorted({*named, *dict(access.columns)}):
            wanted = (named.get(number, 0) | implied) & all_rights
            column_access = access.of_column(number)
            combined = Access(
                access.owner, access.all_grants(all_rights) + column_access.all_grants(0)
            )
            grantor, allowed = self._grantor(combined, wanted, all_rights)
            if number in named and allowed != wanted:
                subject = f'column "{table.columns[number - 1].name}" of relation "{table.name}"'
                if not self._has_any_privilege(combined, all_rights):
                    raise Denied(f"permission denied for {subject}")
                notices.append(self._warning(subject, allowed))
            access = access.with_column(
                number, self._with_grants_applied(column_access, grantor, allowed, 0).grants
            )
        return access

    def _warning(self, subject: str, allowed: int) -> Notice:
        code = _NOT_REVOKED if self.revokes else _NOT_GRANTED
        outcome = "could be revoked" if self.revokes else "were granted"
        what = "not all privileges" if allowed else "no privileges"
        return Notice(code, f"{what} {outcome} for {subject}")

    def _with_grants_applied(
        self, access: Access, grantor: int, allowed: int, all_rights: int
    ) -> Access:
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
        """Return the role to record as grantor, and the wanted privileges that it can grant."""
        if access.owner in self.acts_for:
            return access.owner, wanted
        best_role, best_options = self.caller, 0
        for role in (self.caller, *self.acts_for):
            held_options = (
                grant.options for grant in access.all_grants(all_rights) if grant.grantee == role
            )
            options = 0
            for option in held_options:
                options |= option
            if (options & wanted).bit_count() > (best_options & wanted).bit_count():
                best_role, best_options = role, options
        return best_role, best_options & wanted

    def _has_any_privilege(self, access: Access, all_rights: int) -> bool:
        roles = (self.caller, PUBLIC, *self.acts_for)
        return any(
            grant.rights for grant in access.all_grants(all_rights) if grant.grantee in roles
        )
