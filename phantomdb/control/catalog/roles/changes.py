"""CREATE, ALTER and DROP ROLE, and GRANT of one role to another, with their permission checks.

A change holds the roles that it names, all roles that those belong to, and the calling role.

- A membership is stored in the member. Changing one gives both roles a new version, so two
  concurrent changes cannot create a cycle.
- Only superusers may create or alter superusers.
- A member of `phantom_admin` can make a token for a superuser. So CREATEROLE alone may neither
  create, alter or drop that role or its members, nor change who belongs to them.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Literal

from phantomdb.base.errors import InUse, Notice, NotSupported, PhantomError
from phantomdb.control.catalog.decisions import (
    SUCCESS,
    WARNING,
    Decision,
    DependentObjectsExist,
    DuplicateObject,
    UndefinedObject,
    skipped,
)
from phantomdb.control.catalog.descriptors import Descriptor
from phantomdb.control.catalog.roles.access import FIRST_ROLE
from phantomdb.control.catalog.roles.descriptor import Attribute, Membership, Role

#: The role whose only, implicit, member is the database's owner.
_DATABASE_OWNER = "pg_database_owner"
#: The role whose members have all rights in the admin API.
_ADMIN = "phantom_admin"
#: The networks that a role may log in from. This is not a session setting.
LOGIN_FROM = "phantom.login_from"
#: The settings that RESET ALL keeps, unless a superuser runs it.
SUPERUSER_SETTINGS = (
    "session_replication_role",
    "phantom.applies_changes",
    "phantom.applied_foreign_keys",
)
#: The first OID of a user-created role. Lower ones are built in.
_FIRST_OID = 16_384


class Denied(PhantomError, sqlstate="42501"):
    """The calling role lacks the permission."""


class InvalidGrant(PhantomError, sqlstate="0LP01"):
    """The grant is invalid, for example because it would create a cycle."""


class Reserved(PhantomError, sqlstate="42939"):
    """The name is reserved for the system."""


@dataclass(frozen=True, slots=True)
class Options:
    """The role options of a statement. `None` keeps a value; `False` or "" clears the password."""

    enabled: Attribute
    disabled: Attribute
    connection_limit: int | None
    valid_until: int | None
    password: str | Literal[False] | None

    @property
    def named(self) -> Attribute:
        """The attributes that the statement sets or clears."""
        return self.enabled | self.disabled

    @property
    def is_password_only(self) -> bool:
        """Whether the statement changes only the password."""
        others = self.connection_limit is None and self.valid_until is None
        return self.password is not None and others and not self.named

    @property
    def notices(self) -> list[Notice]:
        """The notices for the client."""
        if self.password != "":
            return []
        return [Notice(SUCCESS, "empty string is not a valid password, clearing password")]

    def applied_to(self, role: Role) -> Role:
        """Return `role` with these options applied."""
        changed = replace(role, attributes=role.attributes & ~self.disabled | self.enabled)
        if self.connection_limit is not None:
            changed = replace(changed, connection_limit=self.connection_limit)
        if self.valid_until is not None:
            changed = replace(changed, valid_until=self.valid_until)
        if self.password is not None:
            changed = replace(changed, password=self.password or None)
        return changed


class Roles:
    """The roles of a change, before and after it, and the calling role."""

    def __init__(self, found: Iterable[Role], caller: str, session: str) -> None:
        """Start from the existing roles."""
        self._before = {role.oid: role for role in found}
        self._changed: dict[int, Role | None] = {}
        self.caller = self.find(caller)
        self.session = self.find(session)
        self._is_called_by_admin = self.caller is not None and self.is_admin(self.caller)

    def get(self, oid: int) -> Role | None:
        """Return a role with the changes so far."""
        return self._changed.get(oid, self._before.get(oid))

    def all(self) -> list[Role]:
        """Return all roles, with the changes so far."""
        return [role for oid in {**self._before, **self._changed} if (role := self.get(oid))]

    def find(self, name: str) -> Role | None:
        """Return the role with this name, if there is one."""
        return next((role for role in self.all() if role.name == name), None)

    def named(self, name: str) -> Role:
        """Return the role with this name. Raises `UndefinedObject`."""
        role = self.find(name)
        if role is None:
            raise UndefinedObject(f'role "{name}" does not exist')
        return role

    def put(self, role: Role) -> None:
        """Add or replace a role."""
        self._changed[role.oid] = role

    def drop(self, role: Role) -> None:
        """Remove a role, and all memberships in it."""
        self._changed[role.oid] = None
        for other in self.all():
            left = tuple(
                membership for membership in other.member_of if membership.role != role.oid
            )
            if left != other.member_of:
                self.put(replace(other, member_of=left))

    def may(self, attribute: Attribute) -> bool:
        """Return whether the calling role has an attribute, or is a superuser."""
        caller = self.caller
        return caller is not None and (caller.has(Attribute.SUPERUSER) or caller.has(attribute))

    def check(self, attribute: Attribute, otherwise: str) -> None:
        """Raise `Denied` with the message `otherwise`, unless `may(attribute)`."""
        if not self.may(attribute):
            raise Denied(otherwise)

    def is_member(self, role: Role, group: Role) -> bool:
        """Return whether `role` is `group`, or a direct or indirect member of it."""
        seen, to_visit = set(), [role.oid]
        while to_visit:
            oid = to_visit.pop()
            if oid == group.oid:
                return True
            member = self.get(oid)
            if oid not in seen and member is not None:
                to_visit += [membership.role for membership in member.member_of]
            seen.add(oid)
        return False

    def is_admin(self, role: Role) -> bool:
        """Return whether `role` is `phantom_admin`, or a direct or indirect member of it."""
        admin = self.find(_ADMIN)
        return admin is not None and self.is_member(role, admin)

    def check_may_manage(self, role: Role, action: str) -> None:
        """Raise `Denied` if `role` has the rights of `phantom_admin` and the caller lacks them."""
        if role.name != _ADMIN and not self.is_admin(role):
            return
        if not self.may(Attribute.SUPERUSER) and not self._is_called_by_admin:
            raise Denied(
                f'permission denied to {action} role "{role.name}"',
                detail=f"Only superusers and members of {_ADMIN} may manage it and its members.",
            )

    def decision(self, notices: Sequence[Notice] = ()) -> Decision:
        """Return all changed roles, each with its next version."""
        objects: dict[int, Descriptor | None] = {}
        for oid, role in self._changed.items():
            before = self._before.get(oid)
            version = 0 if before is None else before.version
            objects[oid] = None if role is None else replace(role, version=version + 1)
        return Decision(objects, tuple(notices))


def _check_members(roles: Roles, role: Role) -> None:
    """Raise `Denied` unless the calling role may change the members of `role`."""
    if role.has(Attribute.SUPERUSER):
        roles.check(Attribute.SUPERUSER, "must be superuser to alter superusers")
        return
    caller_memberships = () if roles.caller is None else roles.caller.member_of
    if not any(
        membership.role == role.oid and membership.is_admin for membership in caller_memberships
    ):
        roles.check(Attribute.CREATEROLE, f'must have admin option on role "{role.name}"')
        roles.check_may_manage(role, "change the members of")


def _add_members(roles: Roles, name: str, members: Iterable[str], **options: bool) -> list[Notice]:
    """Make roles members of another. Raises `UndefinedObject`, `Denied`, `InvalidGrant`."""
    members = list(members)
    role = roles.named(name)
    if members:
        _check_members(roles, role)
        if role.name == _DATABASE_OWNER:
            raise PhantomError(f'role "{name}" cannot have explicit members')
    notices = []
    for member in map(roles.named, members):
        if member.name == _DATABASE_OWNER:
            raise PhantomError(f'role "{member.name}" cannot be a member of any role')
        if roles.is_member(role, member):
            raise InvalidGrant(f'role "{name}" is a member of role "{member.name}"')
        old = next(
            (membership for membership in member.member_of if membership.role == role.oid), None
        )
        if old is not None and old == replace(old, **options):
            message = f'role "{member.name}" is already a member of role "{name}"'
            notices.append(Notice(SUCCESS, message))
            continue
        grantor = 0 if roles.caller is None else roles.caller.oid
        others = tuple(membership for membership in member.member_of if membership != old)
        new = replace(
            old or Membership(role.oid, is_admin=False, grantor=0), grantor=grantor, **options
        )
        roles.put(replace(member, member_of=(*others, new)))
        roles.put(roles.named(name))  # A new version makes concurrent membership changes conflict.
    return notices


def _remove_members(
    roles: Roles, name: str, members: Iterable[str], **options: bool
) -> list[Notice]:
    """Revoke memberships, or only the given options."""
    role = roles.named(name)
    _check_members(roles, role)
    notices = []
    for member in map(roles.named, members):
        old = next(
            (membership for membership in member.member_of if membership.role == role.oid), None
        )
        if old is None:
            message = f'role "{member.name}" is not a member of role "{name}"'
            notices.append(Notice(WARNING, message))
            continue
        left = [membership for membership in member.member_of if membership != old]
        if options:
            left.append(replace(old, **options))
        roles.put(replace(member, member_of=tuple(left)))
    return notices


def check_name(name: str) -> None:
    """Raise `Reserved` for a name that only built-in roles may have."""
    if name.startswith("pg_"):
        detail = 'Role names starting with "pg_" are reserved.'
        raise Reserved(f'role name "{name}" is reserved', detail=detail)


@dataclass(frozen=True, slots=True)
class CreateRole:
    """CREATE ROLE."""

    oids_needed: ClassVar[int] = 1

    roles: Roles
    name: str
    options: Options
    member_of: tuple[str, ...]
    members: tuple[str, ...]
    admins: tuple[str, ...]

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `Denied`, `DuplicateObject`, `UndefinedObject`."""
        roles, enabled = self.roles, self.options.enabled
        for attribute, kind in _SUPERUSER_ONLY.items():
            if attribute in enabled:
                message = f"must be superuser to create {kind}"
                roles.check(Attribute.SUPERUSER, message)
        roles.check(Attribute.CREATEROLE, "permission denied to create role")
        if roles.find(self.name) is not None:
            raise DuplicateObject(f'role "{self.name}" already exists')
        [oid] = numbers
        role = self.options.applied_to(Role(oid, 0, self.name, Attribute(0)))
        roles.check_may_manage(role, "create")
        roles.put(role)
        notices = self.options.notices
        for other in self.member_of:
            notices += _add_members(roles, other, [self.name])
        notices += _add_members(roles, self.name, self.admins, is_admin=True)
        notices += _add_members(roles, self.name, self.members)
        return roles.decision(notices)


#: Attributes that only superusers may grant, with the wording for the error.
_SUPERUSER_ONLY = {
    Attribute.SUPERUSER: "superusers",
    Attribute.REPLICATION: "replication users",
    Attribute.BYPASSRLS: "bypassrls users",
}


@dataclass(frozen=True, slots=True)
class AlterRole:
    """ALTER ROLE with options."""

    oids_needed: ClassVar[int] = 0

    roles: Roles
    name: str
    options: Options

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `Denied`, `UndefinedObject`."""
        assert not numbers
        roles = self.roles
        role = roles.named(self.name)
        named = self.options.named
        if role.has(Attribute.SUPERUSER) or Attribute.SUPERUSER in named:
            message = "must be superuser to alter superuser roles or change superuser attribute"
            roles.check(Attribute.SUPERUSER, message)
        elif role.has(Attribute.REPLICATION) or Attribute.REPLICATION in named:
            message = "must be superuser to alter replication roles or change replication attribute"
            roles.check(Attribute.SUPERUSER, message)
        elif Attribute.BYPASSRLS in named:
            roles.check(Attribute.SUPERUSER, "must be superuser to change bypassrls attribute")
        elif role != roles.caller or not self.options.is_password_only:
            roles.check(Attribute.CREATEROLE, "permission denied")
        roles.check_may_manage(role, "alter")
        altered = self.options.applied_to(role)
        if role.oid == FIRST_ROLE and not altered.has(Attribute.SUPERUSER):
            # Otherwise the cluster might have no role left that could restore the attribute.
            raise Denied("permission denied: bootstrap user must be superuser")
        roles.put(altered)
        return roles.decision(self.options.notices)


@dataclass(frozen=True, slots=True)
class RenameRole:
    """ALTER ROLE .. RENAME."""

    oids_needed: ClassVar[int] = 0

    roles: Roles
    name: str
    new: str

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `Denied`, `DuplicateObject`, `NotSupported`."""
        assert not numbers
        roles = self.roles
        role = roles.named(self.name)
        if role == roles.session:
            raise NotSupported("session user cannot be renamed")
        if role == roles.caller:
            raise NotSupported("current user cannot be renamed")
        check_name(self.name)
        check_name(self.new)
        if roles.find(self.new) is not None:
            raise DuplicateObject(f'role "{self.new}" already exists')
        if role.has(Attribute.SUPERUSER):
            roles.check(Attribute.SUPERUSER, "must be superuser to rename superusers")
        roles.check(Attribute.CREATEROLE, "permission denied to rename role")
        renamed = replace(role, name=self.new)
        roles.check_may_manage(role, "rename")
        roles.check_may_manage(renamed, "create")
        roles.put(renamed)
        return roles.decision()


@dataclass(frozen=True, slots=True)
class SetRole:
    """ALTER ROLE .. SET. No `value` means RESET, and no `setting` means RESET ALL."""

    oids_needed: ClassVar[int] = 0

    roles: Roles
    name: str
    setting: str
    value: str | None
    notices: tuple[Notice, ...] = ()

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `Denied`, `UndefinedObject`."""
        assert not numbers
        roles = self.roles
        role = roles.named(self.name)
        # A role may change its own settings, but not where it may log in from.
        is_own = role == roles.caller and self.setting != LOGIN_FROM
        if role.has(Attribute.SUPERUSER):
            roles.check(Attribute.SUPERUSER, "must be superuser to alter superusers")
        elif not is_own:
            roles.check(Attribute.CREATEROLE, "permission denied")
        roles.check_may_manage(role, "alter")
        protected = {LOGIN_FROM, *(() if roles.may(Attribute.SUPERUSER) else SUPERUSER_SETTINGS)}
        settings = {
            name: value for name, value in role.settings if self.setting or name in protected
        }
        if self.value is not None:
            settings[self.setting] = self.value
        else:
            settings.pop(self.setting, None)
        roles.put(replace(role, settings=tuple(settings.items())))
        return roles.decision(self.notices)


@dataclass(frozen=True, slots=True)
class CommentRole:
    """COMMENT ON ROLE."""

    oids_needed: ClassVar[int] = 0

    roles: Roles
    name: str
    text: str | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `Denied`, `UndefinedObject`."""
        assert not numbers
        role = self.roles.named(self.name)
        if role.has(Attribute.SUPERUSER):
            self.roles.check(Attribute.SUPERUSER, "must be superuser")
        self.roles.check(Attribute.CREATEROLE, "must have CREATEROLE privilege")
        self.roles.put(replace(role, comment=self.text))
        return self.roles.decision()


@dataclass(frozen=True, slots=True)
class GrantRole:
    """GRANT and REVOKE of roles. `options` has new values for fields of `Membership`."""

    oids_needed: ClassVar[int] = 0

    roles: Roles
    names: tuple[str, ...]
    members: tuple[str, ...]
    options: Mapping[str, bool]
    revokes: bool

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `Denied`, `InvalidGrant`, `UndefinedObject`."""
        assert not numbers
        change: Callable[..., list[Notice]] = _remove_members if self.revokes else _add_members
        notices: list[Notice] = []
        for name in self.names:
            notices += change(self.roles, name, self.members, **self.options)
        return self.roles.decision(notices)


@dataclass(frozen=True, slots=True)
class DropRole:
    """DROP ROLE."""

    oids_needed: ClassVar[int] = 0

    roles: Roles
    names: tuple[str, ...]
    if_exists: bool
    #: For each role, the objects that it owns or has privileges on.
    held: tuple[tuple[str, ...], ...]

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors.

        Raises `Denied`, `UndefinedObject`, `InUse`, `DependentObjectsExist`.
        """
        assert not numbers
        roles, notices = self.roles, []
        roles.check(Attribute.CREATEROLE, "permission denied to drop role")
        for name, held in zip(self.names, self.held, strict=True):
            role = roles.find(name)
            if role is None:
                message = f'role "{name}" does not exist'
                if not self.if_exists:
                    raise UndefinedObject(message)
                notices.append(skipped(message))
                continue
            if role == roles.caller:
                raise InUse("current user cannot be dropped")
            if role == roles.session:
                raise InUse("session user cannot be dropped")
            if role.has(Attribute.SUPERUSER):
                roles.check(Attribute.SUPERUSER, "must be superuser to drop superusers")
            roles.check_may_manage(role, "drop")
            if role.oid < _FIRST_OID:
                why = "because it is required by the database system"
                raise DependentObjectsExist(f"cannot drop role {name} {why}")
            if held:
                message = f'role "{name}" cannot be dropped because some objects depend on it'
                raise DependentObjectsExist(message, detail="\n".join(held))
            roles.drop(role)
        return roles.decision(notices)
