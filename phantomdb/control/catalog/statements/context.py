"""A handler's view of its session and of the catalog.

A look-up without a result raises `LookupsNeeded`. The core then sends the statement again, with the
results of all look-ups so far, and the handler runs again from its start. So nothing waits here
for a statement that may be cancelled. Each look-up costs a round trip: pass all names to one.

`rust_core/sql/statement/src/schema/message/lookup.rs` computes the results, from one snapshot.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.control.catalog.decisions import UndefinedObject
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table, UserType
from phantomdb.control.catalog.formulas import KeyExpression
from phantomdb.control.catalog.messages import convert
from phantomdb.control.catalog.namespaces import UndefinedSchema
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.changes import Denied, Roles
from phantomdb.control.catalog.roles.databases import UndefinedDatabase
from phantomdb.control.catalog.roles.descriptor import Database, Role
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.catalog.statements.syntax import RoleSpec, RoleSpecType

#: A variant of an enum of the core: its name, or its name with its value.
Variant = str | dict[str, Any]
#: The most look-ups that one statement may make. A handler exceeds it only by looking objects up
#: one at a time.
LOOKUPS_MAX = 8


class LookupsNeeded(Exception):
    """The handler needs the results of these look-ups."""

    def __init__(self, lookups: Sequence[Variant]) -> None:
        super().__init__()
        self.lookups = lookups


@dataclass(frozen=True, slots=True)
class SessionNames:
    """The names that depend on the session."""

    role: str
    session_role: str
    database: str
    temporary_schema: str


@dataclass(frozen=True, slots=True)
class Caller:
    """The current role. `inherited` has it, and all roles whose privileges it inherits."""

    oid: int
    is_superuser: bool
    inherited: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Schema:
    """An existing schema. A built-in one may have no row, and its OID is never its row's."""

    oid: int
    name: str
    access: Access
    row: Namespace | None


@dataclass(frozen=True, slots=True)
class Context:
    """A statement, the values that the binder has read from it, and the catalog."""

    tree: bytes
    session: SessionNames
    caller: Caller
    #: The relations, routines or types that the statement names. An index or a column is
    #: represented by its table.
    existing: tuple[Table | Routine | UserType, ...] = ()
    #: The stored form of PASSWORD. The syntax tree never has the password.
    verifier: str | None = field(default=None, repr=False)
    valid_until: int | None = None
    setting_value: str | None = None
    #: The OIDs of the indexes that REINDEX rebuilds.
    rebuilt_indexes: tuple[int, ...] = ()
    #: For a statement on collations, the stored form of each collation that it names.
    collations: tuple[str | None, ...] | None = None
    #: The schema of the object that the statement creates.
    new_schema: str | None = None
    #: For a statement on statistics objects, the schemas of the search path that the role may use.
    search_path: tuple[str, ...] = ()
    #: The keys of CREATE STATISTICS. A key has a name only if it is a column.
    keys: tuple[KeyExpression, ...] = ()
    results: tuple[Any, ...] = field(default=(), repr=False)
    _lookups: list[Variant] = field(default_factory=list, init=False)

    def targets(self) -> tuple[Table | Routine | UserType, ...]:
        """Return `existing`, in order to change them. Raises `Denied` for a system relation."""
        for descriptor in self.existing:
            if descriptor.oid < FIRST_USER_OID:
                raise Denied(f'permission denied: "{descriptor.name}" is a system catalog')
        return self.existing

    def look_up[T](self, lookup: Variant, result: type[T]) -> T:
        """Return the result of a variant of the core's `Lookup`."""
        if lookup not in self._lookups:
            self._lookups.append(lookup)
        assert len(self._lookups) <= LOOKUPS_MAX, "a handler makes too many look-ups"
        at = self._lookups.index(lookup)
        if at == len(self.results):
            raise LookupsNeeded(self._lookups)
        found: T = convert(self.results[at], result)
        return found

    def descriptors(self, lookup: Variant) -> tuple[Descriptor, ...]:
        """Return the result of a look-up of objects of any kind."""
        return self.look_up(lookup, tuple[Descriptor, ...])

    def require(self, *privileges: Variant) -> None:
        """Have the core check variants of its `Privilege`, and fail the statement without them."""
        if privileges:
            self.look_up({"require": privileges}, bool)

    def require_owner(self, access: Access, kind: str, name: str) -> None:
        """Require the privileges of an object's owner."""
        refusal = f"must be owner of {kind} {name}"
        self.require({"acts_for": {"role": access.owner, "refusal": refusal}})

    def position(self, location: int) -> int:
        """Return the error position of a syntax node's `location`."""
        return self.look_up({"position": location}, int)

    def role_name(self, role: RoleSpec) -> str:
        """Resolve `CURRENT_USER` and the like. Raises `UndefinedObject` for PUBLIC."""
        match role.roletype:
            case RoleSpecType.CURRENT_ROLE | RoleSpecType.CURRENT_USER:
                return self.session.role
            case RoleSpecType.SESSION_USER:
                return self.session.session_role
            case RoleSpecType.PUBLIC:
                raise UndefinedObject('role "public" does not exist')
        return role.rolename

    def roles(self, names: Iterable[str], others: Iterable[Role] = ()) -> Roles:
        """Return the named roles and the session's, the roles that they belong to, and `others`."""
        session_roles = (self.session.role, self.session.session_role)
        found = self.look_up({"roles": [*session_roles, *names]}, tuple[Role, ...])
        return Roles([*found, *others], *session_roles)

    def existing_roles(self, specified: Iterable[RoleSpec]) -> list[Role]:
        """Return the specified roles. Raises `UndefinedObject`."""
        names = [self.role_name(spec) for spec in specified]
        return list(map(self.roles(names).named, names)) if names else []

    def databases(self, *names: str) -> dict[str, Database]:
        """Return those of the named databases that exist."""
        return {
            database.name: database
            for database in self.look_up({"databases": names}, tuple[Database, ...])
        }

    def existing_databases(self, *names: str) -> list[Database]:
        """Return the named databases. Raises `UndefinedDatabase`."""
        found = self.databases(*names)
        for name in names:
            if name not in found:
                raise UndefinedDatabase(f'database "{name}" does not exist')
        return [found[name] for name in names]

    def schemas(self, *names: str) -> dict[str, Schema]:
        """Return those of the named schemas that exist."""
        return {
            schema.name: schema for schema in self.look_up({"schemas": names}, tuple[Schema, ...])
        }

    def existing_schemas(self, *names: str) -> list[Schema]:
        """Return the named schemas. Raises `UndefinedSchema`."""
        found = self.schemas(*names)
        for name in names:
            if name not in found:
                raise UndefinedSchema(f'schema "{name}" does not exist')
        return [found[name] for name in names]
