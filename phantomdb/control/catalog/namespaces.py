"""CREATE, ALTER and DROP SCHEMA.

A schema is a catalog row, and each of its tables stores the schema's name. `public` exists in every
database without a row. It gets one only to record a change, including that it was dropped.
"""

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from phantomdb.base.errors import Notice, PhantomError
from phantomdb.control.catalog import public_schema
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    cascaded,
    skipped,
    unsupported,
    updated,
)
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table, UserType
from phantomdb.control.catalog.enumerations import drop_type_dependents, parts_using
from phantomdb.control.catalog.foreign_keys import (
    CASCADE_HINT,
    MANY,
    Draft,
    drop_dependent_defaults,
    shown,
    without_keys,
)
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.statistics_objects import with_renamed_schema, without_statistics
from phantomdb.control.catalog.views import dependent_views

#: The schema that every database has, and users may drop.
PUBLIC = "public"
#: Its OID, which is never that of its row.
PUBLIC_OID = 2200


class DuplicateSchema(PhantomError, sqlstate="42P06"):
    """A schema with that name already exists."""


class UndefinedSchema(PhantomError, sqlstate="3F000"):
    """No schema has that name."""


def _exists(name: str, row: Namespace | None) -> bool:
    return name == PUBLIC if row is None else not row.is_dropped


def _check_exists(name: str, row: Namespace | None) -> None:
    if not _exists(name, row):
        raise UndefinedSchema(f'schema "{name}" does not exist')


def _next_version(name: str, row: Namespace | None, numbers: Sequence[int]) -> Namespace:
    """Return the next version of a schema's row, or its first."""
    if row is None:
        [oid] = numbers
        return Namespace.first(oid, 1, name)
    return replace(row, version=row.version + 1)


@dataclass(frozen=True, slots=True)
class CreateSchema:
    """CREATE SCHEMA. `existing` is the existing row for that name, if any."""

    oids_needed: ClassVar[int] = 1

    name: str
    if_not_exists: bool
    existing: Namespace | None
    #: The role of AUTHORIZATION.
    owner: int | None = None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateSchema`."""
        if _exists(self.name, self.existing):
            message = f'schema "{self.name}" already exists'
            if not self.if_not_exists:
                raise DuplicateSchema(message)
            return Decision(notices=(Notice(DuplicateSchema.sqlstate, f"{message}, skipping"),))
        schema = _next_version(self.name, self.existing, numbers)
        access = schema.access if self.owner is None else Access(self.owner)
        return Decision(
            {schema.oid: replace(schema, is_dropped=False, comment=None, access=access)}
        )


@dataclass(frozen=True, slots=True)
class CommentSchema:
    """COMMENT ON SCHEMA."""

    oids_needed: ClassVar[int] = 1

    name: str
    text: str | None
    existing: Namespace | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedSchema`."""
        _check_exists(self.name, self.existing)
        row = _next_version(self.name, self.existing, numbers)
        return Decision({row.oid: replace(row, comment=self.text)})


@dataclass(frozen=True, slots=True)
class OwnSchema:
    """ALTER SCHEMA .. OWNER TO. `access` has the schema's current privileges."""

    oids_needed: ClassVar[int] = 1

    name: str
    owner: int
    access: Access
    existing: Namespace | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedSchema`."""
        _check_exists(self.name, self.existing)
        row = _next_version(self.name, self.existing, numbers)
        return Decision({row.oid: replace(row, access=self.access.with_owner(self.owner))})


@dataclass(frozen=True, slots=True)
class RenameSchema:
    """ALTER SCHEMA .. RENAME. `existing` has the rows of both names.

    The schema keeps its OID, unless either name is `public`, whose OID is fixed. A step then
    refuses the rename if the old OID may be stored.
    """

    oids_needed: ClassVar[int] = 2

    names: tuple[str, str]
    existing: tuple[Namespace | None, Namespace | None]
    related: tuple[Table, ...]
    types: tuple[UserType, ...]
    #: The schema's current privileges.
    access: Access
    database: Database

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedSchema`, `DuplicateSchema`."""
        (old, new), (row, taken) = self.names, self.existing
        _check_exists(old, row)
        if _exists(new, taken):
            raise DuplicateSchema(f'schema "{new}" already exists')
        moved: list[Descriptor] = [
            replace(user_type, schema=new) for user_type in self.types if user_type.schema == old
        ]
        moved += [
            altered
            for table in self.related
            if (altered := with_renamed_schema(table, old, new)) != table
        ]
        if any(collation.collation.schema == old for collation in self.database.collations):
            raise unsupported("renaming a schema that has collations")
        if row is not None and PUBLIC not in self.names:
            return updated(*moved, replace(row, name=new))

        objects = updated(*moved).objects
        source = _next_version(old, row, numbers[1:])
        renamed = _next_version(new, taken, numbers[:1])
        objects[renamed.oid] = replace(
            renamed, is_dropped=False, comment=source.comment, access=self.access
        )
        objects |= _removal(old, row, numbers[1:])
        oids = (PUBLIC_OID, renamed.oid) if old == PUBLIC else (source.oid, PUBLIC_OID)
        steps = (public_schema.check_unused(old, oids[0]),)
        return Decision(objects | _move_references(self.database, *oids), steps=steps)


def _move_references(database: Database, old: int, new: int | None) -> dict[int, Descriptor | None]:
    """Give a schema's default privileges and publications to its new OID, or drop them."""
    defaults = [default for default in database.default_access if default.schema not in (old, new)]
    if new is not None:
        defaults += [
            replace(default, schema=new)
            for default in database.default_access
            if default.schema == old
        ]
    publications = []
    for publication in database.publications:
        schemas = dict(publication.schemas)
        if (membership := schemas.pop(old, None)) and new:
            schemas[new] = membership
        publications.append(replace(publication, schemas=tuple(sorted(schemas.items()))))
    changed = replace(database, default_access=tuple(defaults), publications=tuple(publications))
    return {} if changed == database else updated(changed).objects


def _removal(
    name: str, row: Namespace | None, numbers: Sequence[int]
) -> dict[int, Descriptor | None]:
    """Return the descriptors that record a schema's removal."""
    if name == PUBLIC:
        # Its privileges are dropped with it.
        gone = replace(
            _next_version(name, row, numbers), is_dropped=True, comment=None, access=None
        )
        return {gone.oid: gone}
    assert row is not None, "only `public` exists without a row"
    return {row.oid: None}


@dataclass(frozen=True, slots=True)
class DropSchema:
    """DROP SCHEMA; `related` are the tables inside, and those with foreign keys to them."""

    names: tuple[str, ...]
    if_exists: bool
    cascades: bool
    existing: tuple[Namespace | None, ...]
    related: tuple[Table, ...]
    database: Database
    #: The types inside, and the types elsewhere that are made of them.
    types: tuple[UserType, ...] = ()
    #: For DROP OWNED: the OIDs of the objects that it names, in any schema.
    owned: frozenset[int] = frozenset()

    @property
    def types_inside(self) -> list[UserType]:
        """The types in the dropped schemas."""
        return [
            user_type
            for user_type in self.types
            if user_type.schema in self.names or user_type.oid in self.owned
        ]

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one per name, in case that schema has no row yet."""
        return len(self.names)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedSchema`, `DependentObjectsExist`."""
        notices: list[Notice] = []
        dropped: dict[int, Descriptor | None] = {}
        gone = []
        for name, row in zip(self.names, self.existing, strict=True):
            if _exists(name, row):
                # The statement may name a schema twice.
                dropped |= _removal(name, row, [numbers[self.names.index(name)]])
                gone.append(name)
            elif self.if_exists:
                notices.append(skipped(f'schema "{name}" does not exist'))
            else:
                raise UndefinedSchema(f'schema "{name}" does not exist')
        kept = tuple(
            collation
            for collation in self.database.collations
            if collation.collation.schema not in gone
        )
        database = replace(self.database, collations=kept)
        if database != self.database:
            dropped |= updated(database).objects
        if PUBLIC in gone:
            # The next schema of that name has the same OID.
            dropped |= _move_references(database, PUBLIC_OID, None)
        inside = [
            table for table in self.related if table.schema in gone or table.oid in self.owned
        ]
        draft = Draft(self.related)
        relations = {member.oid: member for table in inside for member in draft.family(table)}
        for other in self.related:
            if other.sequence and other.sequence.owner and other.sequence.owner[0] in relations:
                relations[other.oid] = other
        inside = list(relations.values())
        notices += self._drop_dependents(draft, inside)
        for table in inside:
            draft.drop(table)
        decision = draft.decision(notices)
        dropped |= dict.fromkeys(user_type.oid for user_type in self.types_inside)
        dropped |= dict.fromkeys(self.owned)
        return replace(decision, objects={**decision.objects, **dropped})

    def _cause(self, draft: Draft, table: Table, dropped: Container[int]) -> str:
        """Describe the dropped schema or parent table whose drop cascades to `table`."""
        parents = (draft.get(parent) for parent in table.inheritance.parents if parent in dropped)
        if table.schema not in self.names and (parent := next(parents, None)):
            return f"table {shown(parent)}"
        return f"schema {table.schema}"

    def _drop_parts(self, draft: Draft, outside: Sequence[Table]) -> Iterator[tuple[str, str]]:
        """Yield the dropped schemas' collations and statistics objects, each with its schema.

        Other descriptors store these.
        """
        for collation, *_ in self.database.collations:
            if collation.schema in self.names:
                yield f"collation {collation.schema}.{collation.name}", collation.schema
        for table in outside:
            if dropped := [
                extended for extended in table.statistics if extended.schema in self.names
            ]:
                draft.put(without_statistics(table, dropped))
                yield from ((extended.description, extended.schema) for extended in dropped)

    def _drop_dependents(self, draft: Draft, inside: Sequence[Table]) -> list[Notice]:
        """Drop dependents outside the schemas, and return the CASCADE notices."""
        oids = {table.oid for table in inside}
        dependents, causes = [], []
        outside = [table for table in self.related if table.oid not in oids]

        for description, schema in self._drop_parts(draft, outside):
            dependents.append(description)
            causes.append(f"schema {schema}")

        # Collect the dependents of the tables, and then those of the types.
        for table in inside:
            name = shown(table) if self.owned else f"{table.schema}.{table.name}"
            description = f"{table.kind} {name}"
            # An owned sequence or a partition goes with its table, without a notice.
            is_part = table.partition or (table.sequence and table.sequence.owner)
            if not is_part and table.oid not in self.owned:
                dependents.append(description)
                causes.append(self._cause(draft, table, oids))
            for default, relation in drop_dependent_defaults(draft, outside, [table]):
                dependents.append(default)
                causes.append(relation)
            for child, key in draft.references(table):
                if child.oid in oids:
                    continue
                if not draft.is_inherited(child, key):
                    dependents.append(f"constraint {key.name} on table {shown(child)}")
                    causes.append(description)
                draft.put(without_keys(draft.get(child.oid) or child, [key]))
        for view, read in dependent_views(self.related, inside):
            dependents.append(f"{view.kind} {shown(view)}")
            causes.append(f"{read.kind} {shown(read)}")
            draft.drop(view)
        for user_type in self.types_inside:
            if user_type.oid not in self.owned:
                dependents.append(f"type {user_type.schema}.{user_type.name}")
                causes.append(f"schema {user_type.schema}")
            for description, other in drop_type_dependents(
                draft, outside, user_type, cascades=self.cascades
            ):
                dependents.append(description)
                causes.append(other)
        for subject, cause in parts_using(self.types, self.types_inside, cascades=self.cascades):
            dependents.append(subject)
            causes.append(cause)

        # Without CASCADE, any dependent is an error.
        if dependents and not self.cascades:
            is_one = len(self.names) == 1
            subject, pronoun = (f"schema {self.names[0]}", "it") if is_one else (MANY, "them")
            message = f"cannot drop {subject} because other objects depend on {pronoun}"
            pairs = zip(dependents, causes, strict=True)
            detail = "\n".join(f"{description} depends on {other}" for description, other in pairs)
            raise DependentObjectsExist(message, detail=detail, hint=CASCADE_HINT)
        return cascaded(dependents)
