"""REASSIGN OWNED, which gives away the objects of the current database, and whole databases.

Privileges that the old owners were granted, default privileges and policies are left as they are.
"""

from dataclasses import replace

from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.control.catalog.decisions import Change, DependentObjectsExist, updated
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table
from phantomdb.control.catalog.roles.descriptor import Database, Role
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.catalog.statements import publications
from phantomdb.control.catalog.statements.context import Context, Variant
from phantomdb.control.catalog.statements.syntax import RoleSpec


def acts_for(role: Role, verb: str = "reassign") -> Variant:
    """Return the privilege that is needed to reassign or to drop a role's objects."""
    return {"acts_for": {"role": role.oid, "refusal": f"permission denied to {verb} objects"}}


def reassign_owned(context: Context, *, roles: tuple[RoleSpec, ...], newrole: RoleSpec) -> Change:
    """REASSIGN OWNED BY `roles` TO `newrole`."""
    old = context.existing_roles(roles)
    context.require(*map(acts_for, old))
    [new] = context.existing_roles([newrole])
    context.require(acts_for(new))
    for role in old:
        if role.oid < FIRST_USER_OID:
            raise DependentObjectsExist(
                f"cannot reassign ownership of objects owned by role {role.name} "
                "because they are required by the database system"
            )

    # As in PostgreSQL, only databases, schemas and routines need the rights of ALTER .. OWNER TO.
    # A schema with a reserved name records an extension.
    owned = context.descriptors({"owned": [role.oid for role in old if role != new]})
    if any(isinstance(descriptor, Database) for descriptor in owned):
        context.require({"creates_databases": "change owner of database"})
    schemas = {namespace.name for namespace in owned if isinstance(namespace, Namespace)}
    if any(not name.startswith("pg_") for name in schemas):
        context.require("creates_schemas")
    others = sorted({routine.schema for routine in owned if isinstance(routine, Routine)} - schemas)
    context.require(*({"gives": {"schema": name, "owner": new.name}} for name in others))

    oids = {role.oid for role in old}
    changed = {descriptor.oid: _with_owner(descriptor, oids, new) for descriptor in owned}
    [current] = context.existing_databases(context.session.database)
    reassigned = (
        collation._replace(owner=new.oid) if collation.owner in oids else collation
        for collation in current.collations
    )
    database = replace(
        publications.reassigned(context, old, new) or current, collations=(*reassigned,)
    )
    if database != current:
        changed[database.oid] = _with_owner(database, oids, new)
    return updated(*changed.values())


def _with_owner(owned: Descriptor, old: set[int], owner: Role) -> Descriptor:
    assert not isinstance(owned, Role), "a role has no owner"
    if isinstance(owned, Table):
        reassigned = (
            replace(extended, owner=owner.oid) if extended.owner in old else extended
            for extended in owned.statistics
        )
        owned = replace(owned, statistics=tuple(reassigned))
    if owned.access is None or owned.access.owner not in old:
        return owned
    return replace(owned, access=owned.access.with_owner(owner.oid))
