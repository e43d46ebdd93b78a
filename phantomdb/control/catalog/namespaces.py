"""CREATE, ALTER and DROP SCHEMA.

A schema is a catalog row, and each of its tables stores the schema's name. `public` exists in every
database without a row. It gets one only to record a change, including that it was dropped.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar

from phantomdb.base.errors import PhantomError, Remark
from phantomdb.control.catalog.decisions import Decision, StillDependedOn, cascaded, skipped
from phantomdb.control.catalog.descriptors import Descriptor, Enumeration, Namespace, Table
from phantomdb.control.catalog.enumerations import release_type
from phantomdb.control.catalog.foreign_keys import (
    CASCADE_HINT,
    MANY,
    Draft,
    release_defaults,
    shown,
    without_keys,
)
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.views import readers

#: The schema that every database has, and users may drop.
PUBLIC = "public"


class DuplicateSchema(PhantomError, sqlstate="42P06"):
    """A schema with that name already exists."""


class UndefinedSchema(PhantomError, sqlstate="3F000"):
    """No schema has that name."""


def _is_there(name: str, said: Namespace | None) -> bool:
    return name == PUBLIC if said is None else not said.is_dropped


def _checked(name: str, said: Namespace | None) -> None:
    if not _is_there(name, said):
        raise UndefinedSchema(f'schema "{name}" does not exist')


def _after(name: str, said: Namespace | None, numbers: Sequence[int]) -> Namespace:
    """Return the next version of a schema's row, or its first."""
    if said is None:
        [oid] = numbers
        return Namespace.first(oid, 1, name)
    return replace(said, version=said.version + 1)


@dataclass(frozen=True, slots=True)
class CreateSchema:
    """CREATE SCHEMA. `there` is the existing row for that name, if any."""

    numbers_wanted: ClassVar[int] = 1

    name: str
    if_not_exists: bool
    there: Namespace | None
    #: The role of AUTHORIZATION.
    owner: int | None = None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateSchema`."""
        if _is_there(self.name, self.there):
            message = f'schema "{self.name}" already exists'
            if not self.if_not_exists:
                raise DuplicateSchema(message)
            return Decision(remarks=(Remark(DuplicateSchema.sqlstate, f"{message}, skipping"),))
        made = _after(self.name, self.there, numbers)
        access = made.access if self.owner is None else Access(self.owner)
        return Decision({made.oid: replace(made, is_dropped=False, comment=None, access=access)})


@dataclass(frozen=True, slots=True)
class CommentSchema:
    """COMMENT ON SCHEMA."""

    numbers_wanted: ClassVar[int] = 1

    name: str
    text: str | None
    there: Namespace | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedSchema`."""
        _checked(self.name, self.there)
        said = _after(self.name, self.there, numbers)
        return Decision({said.oid: replace(said, comment=self.text)})


@dataclass(frozen=True, slots=True)
class OwnSchema:
    """ALTER SCHEMA .. OWNER TO. `access` has the schema's current privileges."""

    numbers_wanted: ClassVar[int] = 1

    name: str
    owner: int
    access: Access
    there: Namespace | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedSchema`."""
        _checked(self.name, self.there)
        said = _after(self.name, self.there, numbers)
        return Decision({said.oid: replace(said, access=self.access.given_to(self.owner))})


@dataclass(frozen=True, slots=True)
class RenameSchema:
    """ALTER SCHEMA .. RENAME. `there` has the rows of both names, `inside` the contents."""

    numbers_wanted: ClassVar[int] = 2

    names: tuple[str, str]
    there: tuple[Namespace | None, Namespace | None]
    inside: tuple[Table | Enumeration, ...]

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedSchema`, `DuplicateSchema`."""
        (old, new), (said, taken) = self.names, self.there
        _checked(old, said)
        if _is_there(new, taken):
            raise DuplicateSchema(f'schema "{new}" already exists')
        objects: dict[int, Descriptor | None] = {
            it.oid: replace(it, version=it.version + 1, schema=new)
            for it in self.inside
            if it.schema == old
        }
        made = replace(_after(new, taken, numbers[:1]), is_dropped=False, comment=None)
        if said is not None:
            made = replace(made, comment=said.comment, access=said.access)
        objects[made.oid] = made
        objects |= _gone(old, said, numbers[1:])
        return Decision(objects)


def _gone(
    name: str, said: Namespace | None, numbers: Sequence[int]
) -> dict[int, Descriptor | None]:
    """Return the descriptors that record a schema's removal."""
    if name == PUBLIC:
        # Its privileges are dropped with it.
        gone = replace(_after(name, said, numbers), is_dropped=True, comment=None, access=None)
        return {gone.oid: gone}
    assert said is not None, "only what every database has is there unsaid"
    return {said.oid: None}


@dataclass(frozen=True, slots=True)
class DropSchema:
    """DROP SCHEMA; `related` are the tables inside, and those with foreign keys to them."""

    names: tuple[str, ...]
    if_exists: bool
    cascades: bool
    there: tuple[Namespace | None, ...]
    related: tuple[Table, ...]
    #: The enumerated types inside.
    types: tuple[Enumeration, ...] = ()

    @property
    def numbers_wanted(self) -> int:
        """The OIDs needed: one per name, in case that schema has no row yet."""
        return len(self.names)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedSchema`, `StillDependedOn`."""
        remarks: list[Remark] = []
        dropped: dict[int, Descriptor | None] = {}
        gone = []
        for name, said in zip(self.names, self.there, strict=True):
            if _is_there(name, said):
                # The statement may name a schema twice.
                dropped |= _gone(name, said, [numbers[self.names.index(name)]])
                gone.append(name)
            elif self.if_exists:
                remarks.append(skipped(f'schema "{name}" does not exist'))
            else:
                raise UndefinedSchema(f'schema "{name}" does not exist')
        inside = [table for table in self.related if table.schema in gone]
        draft = Draft(self.related)
        remarks += self._release(draft, inside)
        for table in inside:
            draft.drop(table)
        decision = draft.decision(remarks)
        dropped |= dict.fromkeys(it.oid for it in self.types)
        return replace(decision, objects={**decision.objects, **dropped})

    def _release(self, draft: Draft, inside: Sequence[Table]) -> list[Remark]:
        """Drop dependents outside the schemas, and return the CASCADE notices."""
        oids = {table.oid for table in inside}
        gone, why = [], []
        outside = [table for table in self.related if table.oid not in oids]
        for table in inside:
            called = f"{table.kind} {table.schema}.{table.name}"
            # An owned sequence is dropped with its column, without a notice.
            if table.sequence is None or table.sequence.owner is None:
                gone.append(called)
                why.append(f"schema {table.schema}")
            for default, relation in release_defaults(draft, outside, [table]):
                gone.append(default)
                why.append(relation)
            for child, key in draft.references(table):
                if child.oid not in oids:
                    gone.append(f"constraint {key.name} on table {shown(child)}")
                    why.append(called)
                    draft.put(without_keys(draft.get(child.oid) or child, [key]))
        for view, read in readers(self.related, inside):
            gone.append(f"view {shown(view)}")
            why.append(f"{read.kind} {shown(read)}")
            draft.drop(view)
        for of in self.types:
            gone.append(f"type {of.schema}.{of.name}")
            why.append(f"schema {of.schema}")
            for called, other in release_type(draft, outside, of, cascades=self.cascades):
                gone.append(called)
                why.append(other)
        if gone and not self.cascades:
            is_one = len(self.names) == 1
            what, it = (f"schema {self.names[0]}", "it") if is_one else (MANY, "them")
            message = f"cannot drop {what} because other objects depend on {it}"
            pairs = zip(gone, why, strict=True)
            detail = "\n".join(f"{called} depends on {other}" for called, other in pairs)
            raise StillDependedOn(message, detail=detail, hint=CASCADE_HINT)
        return cascaded(gone)


NamespaceChange = CreateSchema | CommentSchema | OwnSchema | RenameSchema | DropSchema


def decode(
    kind: str,
    fields: Sequence[Any],
    found: Sequence[Descriptor | None],
    inside: tuple[tuple[Table, ...], tuple[Enumeration, ...]],
) -> NamespaceChange | None:
    """Decode a schema change from `rust_core/sql/src/schema/namespace.rs`, or return `None`."""
    there = tuple(it for it in found if it is None or isinstance(it, Namespace))
    tables, types = inside
    match kind, *fields:
        case "create_schema", name, if_not_exists, owner:
            return CreateSchema(name, if_not_exists, there[0], owner)
        case "comment_schema", name, text:
            return CommentSchema(name, text, there[0])
        case "own_schema", name, owner, access:
            return OwnSchema(name, owner, Access.read(access), there[0])
        case "rename_schema", old, new:
            return RenameSchema((old, new), (there[0], there[1]), (*tables, *types))
        case "drop_schema", names, if_exists, cascades:
            return DropSchema(tuple(names), if_exists, cascades, there, tables, types)
    return None
