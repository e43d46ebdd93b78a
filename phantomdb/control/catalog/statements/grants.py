"""GRANT and REVOKE of privileges, and ALTER DEFAULT PRIVILEGES. `roles.grants` finds grantors."""

from collections.abc import Iterator, Sequence

from phantomdb.base.errors import NotSupported
from phantomdb.control.catalog.decisions import Change, InvalidSyntax, WrongObjectType
from phantomdb.control.catalog.descriptors import DOMAIN, Descriptor, Namespace, Table, UserType
from phantomdb.control.catalog.foreign_keys import TEMPORARY
from phantomdb.control.catalog.roles.access import FIRST_ROLE, PUBLIC, Access
from phantomdb.control.catalog.roles.changes import Denied, InvalidGrant
from phantomdb.control.catalog.roles.databases import AlterDefaultPrivileges
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.roles.grants import (
    ALL_RIGHTS,
    GrantRights,
    Right,
    initial_access,
    valid_rights,
)
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import (
    DefElem,
    DropBehavior,
    GrantStmt,
    GrantTargetType,
    ObjectType,
    RoleSpecType,
)

#: The letters of `pg_default_acl.defaclobjtype`.
DEFAULT_KINDS = {"table": "r", "sequence": "S", "function": "f", "schema": "n", "type": "T"}


def _kind(objtype: ObjectType) -> str:
    """Return the key in `ALL_RIGHTS`."""
    if objtype is ObjectType.DOMAIN:
        return "type"
    return "function" if objtype in (ObjectType.PROCEDURE, ObjectType.ROUTINE) else objtype.word


def _right(keyword: str, allowed: int, word: str) -> int:
    name = keyword.upper()
    if name not in Right.__members__:
        raise InvalidSyntax(f'unrecognized privilege type "{keyword}"')
    if not Right[name] & allowed:
        raise InvalidGrant(f"invalid privilege type {name} for {word}")
    return Right[name]


def _rights(node: GrantStmt) -> int:
    """Return the mask of the privileges that are named without columns."""
    word, allowed = node.objtype.word, valid_rights(_kind(node.objtype))
    if node.objtype is ObjectType.TABLE:
        # A table may turn out to be a sequence.
        word, allowed = "relation", allowed | ALL_RIGHTS["sequence"]
    return sum(
        {
            _right(privilege.priv_name, allowed, word)
            for privilege in node.privileges
            if not privilege.cols
        }
    )


def _column_rights(node: GrantStmt) -> Iterator[tuple[str, int]]:
    allowed = ALL_RIGHTS["column"]
    for privilege in (privilege for privilege in node.privileges if privilege.cols):
        if node.objtype is not ObjectType.TABLE:
            raise InvalidGrant("column privileges are only valid for relations")
        rights = _right(privilege.priv_name, allowed, "column") if privilege.priv_name else allowed
        yield from ((column.sval, rights) for column in privilege.cols)


def _grantees(context: Context, node: GrantStmt) -> tuple[int, ...]:
    named = [grantee for grantee in node.grantees if grantee.roletype is not RoleSpecType.PUBLIC]
    roles = dict(zip(named, context.existing_roles(named), strict=True))
    return tuple(roles[grantee].oid if grantee in roles else PUBLIC for grantee in node.grantees)


def _is_among_all(descriptor: Descriptor, objtype: ObjectType) -> bool:
    """Return whether ALL TABLES, ALL FUNCTIONS or the like includes an object."""
    if isinstance(descriptor, Table):
        return objtype is (ObjectType.SEQUENCE if descriptor.sequence else ObjectType.TABLE)
    return isinstance(descriptor, Routine) and objtype.word in ("routine", descriptor.kind)


def _all_in(context: Context, names: Sequence[str], objtype: ObjectType) -> list[Table | Routine]:
    contents = context.descriptors({"schema_contents": names})
    included = [
        descriptor
        for descriptor in contents
        if isinstance(descriptor, Table | Routine) and _is_among_all(descriptor, objtype)
    ]
    for schema in (table.schema for table in included if isinstance(table, Table)):
        if schema.startswith(TEMPORARY) and schema != context.session.temporary_schema:
            if not context.caller.is_superuser:
                raise Denied(f"permission denied for schema {schema}")
            raise NotSupported("cannot alter temporary tables of other sessions")
    return included


def grant(context: Context, node: GrantStmt) -> Change:
    """GRANT or REVOKE of privileges."""
    if node.grantor and context.existing_roles([node.grantor])[0].oid != context.caller.oid:
        raise NotSupported("grantor must be current user")
    kind = _kind(node.objtype)
    names = [part.sval for part in node.objects]
    is_all = node.targtype is GrantTargetType.ALL_IN_SCHEMA
    schemas = context.existing_schemas(*names) if is_all or kind == "schema" else []
    databases = context.existing_databases(*names) if kind == "database" else []
    rights = _rights(node)
    columns = tuple(_column_rights(node))
    grantees = _grantees(context, node)

    # Find the objects, and their current privileges.
    existing: Sequence[Table | Namespace | Database | Routine | UserType | None]
    accesses: list[Access] = []
    if kind == "schema":
        existing = [schema.row for schema in schemas]
        accesses = [schema.access for schema in schemas]
    else:
        found: Sequence[Table | Routine | UserType | Database] = databases or context.targets()
        existing = found = _all_in(context, names, node.objtype) if is_all else found
        names = [descriptor.name for descriptor in found]
        for descriptor in found:
            if (
                node.objtype is ObjectType.DOMAIN
                and isinstance(descriptor, UserType)
                and descriptor.kind != DOMAIN
            ):
                raise WrongObjectType(f'"{descriptor.name}" is not a domain')
            access = descriptor.access or Access(FIRST_ROLE)
            has_public_default = access.grants is None and not isinstance(descriptor, Table)
            accesses.append(initial_access(kind, access.owner) if has_public_default else access)

    caller = context.caller
    return GrantRights(
        kind,
        tuple(names),
        None if columns and not rights else rights,
        grantees,
        is_option=node.grant_option,
        revokes=not node.is_grant,
        cascades=node.behavior is DropBehavior.CASCADE,
        caller=caller.oid,
        acts_for=tuple({access.owner for access in accesses})
        if caller.is_superuser
        else caller.inherited,
        accesses=tuple(accesses),
        existing=tuple(existing),
        columns=columns,
    )


def alter_defaults(context: Context, *, options: tuple[DefElem, ...], action: GrantStmt) -> Change:
    """ALTER DEFAULT PRIVILEGES, which the current database stores."""
    kind = _kind(action.objtype)
    rights = _rights(action)
    grantees = _grantees(context, action)
    owners = context.existing_roles(role for option in options for role in option.roles)
    schemas = context.existing_schemas(*(name for option in options for name in option.names))

    if kind == "schema" and schemas:
        raise InvalidGrant("cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
    if any(privilege.cols for privilege in action.privileges):
        raise InvalidGrant("default privileges cannot be set for columns")
    if rights & ~valid_rights(kind):
        raise InvalidGrant("invalid privilege type USAGE for relation")
    if action.grant_option and action.is_grant and PUBLIC in grantees:
        raise InvalidGrant("grant options can only be granted to roles")
    owners = owners or [context.roles([]).named(context.session.role)]
    context.require(*({"member_of": owner.name} for owner in owners))

    [database] = context.existing_databases(context.session.database)
    return AlterDefaultPrivileges(
        database,
        built_in=[initial_access(kind, owner.oid) for owner in owners],
        kind=DEFAULT_KINDS[kind],
        schemas=[schema.oid for schema in schemas] or [0],
        grantees=grantees,
        rights=rights or (ALL_RIGHTS[kind] if action.is_grant else valid_rights(kind)),
        is_option=action.grant_option,
        revokes=not action.is_grant,
    )
