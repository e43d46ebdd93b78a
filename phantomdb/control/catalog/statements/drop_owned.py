"""DROP OWNED, which drops the objects of some roles in this database, and revokes their grants.

Databases stay. Steps drop the roles' large objects and extensions.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from phantomdb.base.errors import Notice
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.base.sql_templates import render_text
from phantomdb.control.catalog.decisions import Change, Decision, DependentObjectsExist, updated
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table, UserType
from phantomdb.control.catalog.foreign_keys import MANY
from phantomdb.control.catalog.namespaces import DropSchema
from phantomdb.control.catalog.policies import without_roles
from phantomdb.control.catalog.roles.access import FIRST_ROLE, Access
from phantomdb.control.catalog.roles.descriptor import Database, Role
from phantomdb.control.catalog.roles.grants import GrantRights, initial_access
from phantomdb.control.catalog.routines.dependents import Subject, WithRoutines
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.catalog.statements.context import Caller, Context
from phantomdb.control.catalog.statements.extensions import available_extensions
from phantomdb.control.catalog.statements.grants import DEFAULT_KINDS
from phantomdb.control.catalog.statements.ownership import acts_for
from phantomdb.control.catalog.statements.syntax import DropBehavior, RoleSpec
from phantomdb.control.catalog.statistics_objects import without_statistics

#: The SQLSTATE of the warning "privilege not revoked".
_NOT_REVOKED = "01006"


@dataclass(frozen=True, slots=True)
class DropOwned:
    """Combines `kept`, the decision on the objects that stay, with the drop of the owned ones.

    The drop sees the staying objects as `kept` has changed them.
    """

    kept: Decision
    drop: Change

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: those of the drop."""
        return self.drop.oids_needed

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DependentObjectsExist`."""
        dropped = self.drop.decide(numbers)
        objects = self.kept.objects | dropped.objects
        return replace(self.kept, objects=objects, notices=self.kept.notices + dropped.notices)


def drop_owned(context: Context, *, roles: tuple[RoleSpec, ...], behavior: DropBehavior) -> Change:
    """DROP OWNED BY `roles`."""
    named = context.existing_roles(roles)
    context.require(*(acts_for(role, "drop") for role in named))
    for role in named:
        if role.oid < FIRST_USER_OID:
            raise DependentObjectsExist(
                f"cannot drop objects owned by role {role.name} "
                "because they are required by the database system"
            )

    # Separate the objects that the roles own from the objects that only mention them.
    oids = sorted({role.oid for role in named})
    extensions = {
        extension.marker: extension.name for extension in available_extensions(context).values()
    }
    owned: list[Descriptor] = []
    kept: dict[int, Descriptor] = {}
    notices: list[Notice] = []
    steps = []
    for descriptor in context.descriptors({"naming": oids}):
        if isinstance(descriptor, Database) or _access(descriptor).owner not in oids:
            remaining = _without_parts(
                _with_grants_revoked(context.caller, descriptor, oids, notices), oids, context
            )
            if isinstance(remaining, Table):
                remaining = _without_policy_roles(context.caller, remaining, named, notices)
            kept |= {descriptor.oid: remaining} if remaining != descriptor else {}
        elif isinstance(descriptor, Namespace) and descriptor.name in extensions:
            steps.append(render_text(t"DROP EXTENSION {extensions[descriptor.name]:i}"))
        else:
            owned.append(descriptor)

    decision = replace(updated(*kept.values()), notices=tuple(notices), steps=tuple(steps))
    cascades = behavior is DropBehavior.CASCADE
    return DropOwned(decision, _drop_change(context, owned, kept, cascades=cascades))


def _access(descriptor: Descriptor) -> Access:
    assert not isinstance(descriptor, Role), "a role has no owner"
    return descriptor.access or Access(FIRST_ROLE)


def _with_grants_revoked(
    caller: Caller, descriptor: Descriptor, roles: Collection[int], notices: list[Notice]
) -> Descriptor:
    """Apply REVOKE ALL .. CASCADE. As in PostgreSQL, the grants of other grantors stay."""
    access = _access(descriptor)
    grants = [*(access.grants or ()), *(grant for _, grant in access.columns)]
    grantees = {grant.grantee for grant in grants if grant.grantee in roles} - {access.owner}
    if not grantees or isinstance(descriptor, Role):
        return descriptor
    decision = GrantRights(
        "schema" if isinstance(descriptor, Namespace) else "table",
        (descriptor.name,),
        0,
        tuple(sorted(grantees)),
        is_option=False,
        revokes=True,
        cascades=True,
        caller=caller.oid,
        acts_for=(access.owner,) if caller.is_superuser else caller.inherited,
        accesses=(access,),
        existing=(descriptor,),
    ).decide(())
    notices += decision.notices
    return replace(descriptor, access=_access(decision.objects[descriptor.oid] or descriptor))


def _without_policy_roles(
    caller: Caller, table: Table, roles: Sequence[Role], notices: list[Notice]
) -> Table:
    """Remove roles from a table's policies, if the caller owns it.

    Otherwise a role could free itself from a restrictive policy.
    """
    if caller.is_superuser or _access(table).owner in caller.inherited:
        return without_roles(table, {role.oid for role in roles})
    for role in roles:
        for policy in table.security.policies:
            if role.oid in policy.definition[2]:
                place = f'policy "{policy.name}" for table "{table.name}"'
                message = f'role "{role.name}" could not be removed from {place}'
                notices.append(Notice(_NOT_REVOKED, message))
    return table


def _without_parts(descriptor: Descriptor, roles: Collection[int], context: Context) -> Descriptor:
    """Remove the roles' parts of a table or of this database.

    These are statistics objects, default privileges, publications and collations.
    """
    if isinstance(descriptor, Table):
        statistics = [extended for extended in descriptor.statistics if extended.owner in roles]
        return without_statistics(descriptor, statistics)
    if not isinstance(descriptor, Database) or descriptor.name != context.session.database:
        return descriptor

    kinds = {letter: kind for kind, letter in DEFAULT_KINDS.items()}
    defaults = []
    for default in (
        default for default in descriptor.default_access if default.access.owner not in roles
    ):
        grants = tuple(grant for grant in default.access.grants or () if grant.grantee not in roles)
        built_in = initial_access(kinds[default.kind], default.access.owner).grants
        if grants != (() if default.schema else built_in):
            defaults.append(replace(default, access=replace(default.access, grants=grants)))
    return replace(
        descriptor,
        default_access=tuple(defaults),
        publications=tuple(
            publication for publication in descriptor.publications if publication.owner not in roles
        ),
        collations=tuple(
            collation for collation in descriptor.collations if collation.owner not in roles
        ),
    )


def _drop_change(
    context: Context, owned: Sequence[Descriptor], kept: dict[int, Descriptor], *, cascades: bool
) -> Change:
    """Return the drop of `owned`. `kept` has the objects that have changed already."""
    found = context.descriptors({"reached": [descriptor.oid for descriptor in owned]})
    found += tuple(context.existing_databases(context.session.database))
    *reached, database = (kept.get(descriptor.oid, descriptor) for descriptor in found)
    assert isinstance(database, Database), "an object keeps its kind"
    routines = [routine for routine in reached if isinstance(routine, Routine)]
    signatures = context.look_up(
        {"signatures": [routine.oid for routine in routines]}, tuple[str, ...]
    )
    with_signatures = (
        replace(routine, signature=text) for routine, text in zip(routines, signatures, strict=True)
    )

    schemas = tuple(namespace for namespace in owned if isinstance(namespace, Namespace))
    drop = DropSchema(
        tuple(namespace.name for namespace in schemas),
        if_exists=False,
        cascades=cascades,
        existing=schemas,
        related=tuple(table for table in reached if isinstance(table, Table)),
        database=database,
        types=tuple(user_type for user_type in reached if isinstance(user_type, UserType)),
        owned=frozenset(
            descriptor.oid for descriptor in owned if not isinstance(descriptor, Namespace)
        ),
    )
    forced = replace(drop, cascades=True)
    subject = Subject(MANY, cascades)
    return WithRoutines(
        drop, forced, subject, drop.related, (*with_signatures,), drop.names, drop.types
    )
