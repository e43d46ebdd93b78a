"""CREATE, ALTER and DROP ROLE, and GRANT of roles. `roles.changes` checks the permissions."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from phantomdb.base.errors import UsageError
from phantomdb.control.catalog.decisions import Change, InvalidSyntax, unsupported
from phantomdb.control.catalog.roles.changes import (
    AlterRole,
    CreateRole,
    DropRole,
    GrantRole,
    InvalidGrant,
    Options,
    RenameRole,
    Reserved,
    SetRole,
    check_name,
)
from phantomdb.control.catalog.roles.descriptor import Attribute, Role
from phantomdb.control.catalog.statements import databases
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import (
    AccessPriv,
    DefElem,
    RoleSpec,
    RoleSpecType,
    RoleStmtType,
    VariableSetStmt,
)

#: The options by the grammar's names: attributes, lists of roles, and values.
_ATTRIBUTES = {
    "superuser": Attribute.SUPERUSER,
    "inherit": Attribute.INHERIT,
    "createrole": Attribute.CREATEROLE,
    "createdb": Attribute.CREATEDB,
    "canlogin": Attribute.LOGIN,
    "isreplication": Attribute.REPLICATION,
    "bypassrls": Attribute.BYPASSRLS,
}
_LISTS = ("addroleto", "rolemembers", "adminmembers")
_VALUES = ("connectionlimit", "validUntil", "password")
_MEMBERSHIP_OPTIONS = {"admin": "is_admin", "inherit": "inherits", "set": "may_set"}


def _by_name(context: Context, options: Sequence[DefElem]) -> dict[str, DefElem]:
    named = {}
    for option in options:
        if option.defname in named:
            error = InvalidSyntax("conflicting or redundant options")
            error.position = context.position(option.location)
            raise error
        if option.defname not in (*_ATTRIBUTES, *_LISTS, *_VALUES):
            raise unsupported(f"{option.defname.upper()} of a role")
        named[option.defname] = option
    return named


def _options(context: Context, named: Mapping[str, DefElem]) -> Options:
    flags = {bit: named[name].word == "true" for name, bit in _ATTRIBUTES.items() if name in named}
    limit = int(named["connectionlimit"].word) if "connectionlimit" in named else None
    if limit is not None and limit < -1:
        raise UsageError(f"invalid connection limit: {limit}")
    is_password_null = "password" in named and context.verifier is None
    return Options(
        enabled=Attribute(sum(bit for bit, is_set in flags.items() if is_set)),
        disabled=Attribute(sum(bit for bit, is_set in flags.items() if not is_set)),
        connection_limit=limit,
        valid_until=context.valid_until,
        password=False if is_password_null else context.verifier,
    )


def _role_names(context: Context, option: DefElem | None) -> tuple[str, ...]:
    return tuple(map(context.role_name, option.roles)) if option else ()


def _alterable_name(context: Context, role: RoleSpec) -> str:
    name = context.role_name(role)
    if name.startswith("pg_"):
        raise Reserved(f'role name "{name}" is reserved', detail="Cannot alter reserved roles.")
    return name


def create(
    context: Context, *, stmt_type: RoleStmtType, role: str, options: tuple[DefElem, ...]
) -> Change:
    """CREATE ROLE, USER or GROUP."""
    check_name(role)
    named = _by_name(context, options)
    specified = _options(context, named)
    defaults = Attribute.INHERIT | (Attribute.LOGIN if stmt_type is RoleStmtType.USER else 0)
    specified = replace(specified, enabled=specified.enabled | (defaults & ~specified.disabled))

    member_of, members, admins = (_role_names(context, named.get(name)) for name in _LISTS)
    roles = context.roles([role, *member_of, *members, *admins])
    return CreateRole(roles, role, specified, member_of, members, admins)


def alter(context: Context, *, role: RoleSpec, options: tuple[DefElem, ...], action: int) -> Change:
    """ALTER ROLE with options, or ALTER GROUP, whose `action` is negative for DROP USER."""
    name = _alterable_name(context, role)
    named = _by_name(context, options)
    if "rolemembers" not in named:
        return AlterRole(context.roles([name]), name, _options(context, named))
    if len(named) > 1:
        raise unsupported("ALTER ROLE with USER and other options")

    members = _role_names(context, named["rolemembers"])
    roles = context.roles([name, *members])
    return GrantRole(roles, (name,), members, {}, revokes=action < 0)


def alter_setting(
    context: Context, *, role: RoleSpec | None, database: str, setstmt: VariableSetStmt
) -> Change:
    """ALTER ROLE .. SET or RESET. `role` is `None` for ALL."""
    if role is None:
        if not database:
            raise unsupported("ALTER ROLE ALL")
        return databases.set_in(context, database, None, setstmt)

    name = _alterable_name(context, role)
    roles = context.roles([name])
    if database:
        return databases.set_in(context, database, roles.named(name), setstmt)
    warnings = databases.setting_warnings(context, setstmt)
    return SetRole(roles, name, setstmt.setting, context.setting_value, warnings)


def rename(context: Context, name: str, new: str) -> Change:
    """ALTER ROLE .. RENAME TO."""
    return RenameRole(context.roles([name, new]), name, new)


def drop(context: Context, *, roles: tuple[RoleSpec, ...], missing_ok: bool) -> Change:
    """DROP ROLE."""
    if any(role.roletype is not RoleSpecType.CSTRING for role in roles):
        raise UsageError("cannot use special role specifier in DROP ROLE")
    names = tuple(role.rolename for role in roles)
    oid_by_name = {role.name: role.oid for role in context.roles(names).all() if role.name in names}

    oids = list(oid_by_name.values())
    members = context.look_up({"members": oids}, tuple[Role, ...])
    dependents = context.look_up({"role_dependents": oids}, tuple[tuple[str, ...], ...])
    by_name = dict(zip(oid_by_name, dependents, strict=True))
    held = tuple(by_name.get(name, ()) for name in names)
    return DropRole(context.roles(names, members), names, missing_ok, held)


def grant(
    context: Context,
    *,
    granted_roles: tuple[AccessPriv, ...],
    grantee_roles: tuple[RoleSpec, ...],
    is_grant: bool,
    opt: tuple[DefElem, ...],
    grantor: RoleSpec | None,
) -> Change:
    """GRANT or REVOKE of roles."""
    if grantor:
        # GRANTED BY is only checked, since `pg_dumpall` writes it. The caller is the grantor.
        context.existing_roles([grantor])
    options = {}
    for option in opt:
        if option.defname not in _MEMBERSHIP_OPTIONS:
            raise InvalidSyntax(f'unrecognized role option "{option.defname}"')
        options[_MEMBERSHIP_OPTIONS[option.defname]] = is_grant and option.word == "true"
    if any(role.cols for role in granted_roles):
        raise InvalidGrant("column names cannot be included in GRANT/REVOKE ROLE")

    names = tuple(role.priv_name for role in granted_roles)
    members = tuple(map(context.role_name, grantee_roles))
    return GrantRole(context.roles(names + members), names, members, options, revokes=not is_grant)
