"""Foreign keys, and the dependencies that block a DROP.

A foreign key is stored in the child table's descriptor, and the parent lists its children. One
change can therefore affect several tables. A `Draft` collects them, and gives each its next
version.
"""

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, ClassVar

from phantomdb.base.errors import Notice
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    UndefinedColumn,
    UndefinedObject,
    WrongObjectType,
    cascaded,
)
from phantomdb.control.catalog.descriptors import (
    CHILD_DISABLED,
    CONSTRAINT_BIT,
    DEFERRAL,
    NOT_VALID,
    PARENT_DISABLED,
    SERIAL,
    Descriptor,
    ForeignKey,
    Table,
    UserType,
)
from phantomdb.control.catalog.partitions import (
    check_inheriting,
    check_partitioned,
    without_unattached,
)
from phantomdb.control.catalog.policies import without_policies
from phantomdb.control.catalog.routines.descriptor import Trigger
from phantomdb.control.catalog.stored_queries import Policy

#: The prefix of temporary schemas.
TEMPORARY = "pg_temp_"
#: PostgreSQL's wording when one DROP names several objects.
MANY = "desired object(s)"
CASCADE_HINT = "Use DROP ... CASCADE to drop the dependent objects too."


class Draft:
    """The tables of a schema change, before and after it."""

    def __init__(self, tables: Iterable[Table | None]) -> None:
        """Start from the existing descriptors."""
        self._before = {table.oid: table for table in tables if table is not None}
        self._changed: dict[int, Table | None] = {}
        self._oids_with_policies = [
            oid for oid, table in self._before.items() if table.security.policies
        ]
        #: The constraint triggers with their tables, by the OID of the table that their FROM names.
        self._triggers_from: dict[int, list[tuple[int, Trigger]]] = {}
        for oid, table in self._before.items():
            for trigger in table.triggers:
                if trigger.constraint:
                    self._triggers_from.setdefault(trigger.constraint.referenced, []).append(
                        (oid, trigger)
                    )

    def get(self, oid: int) -> Table | None:
        """Return a table with the changes so far."""
        return self._changed.get(oid, self._before.get(oid))

    def put(self, table: Table) -> None:
        """Add or replace a table, and update the parents of its foreign keys."""
        before = self.get(table.oid)
        old_keys = dict.fromkeys(() if before is None else before.foreign_keys)
        self._changed[table.oid] = table
        parents = set(table.inheritance.parents)
        for parent in parents.symmetric_difference(before.inheritance.parents if before else ()):
            self._set_child(table.oid, parent, is_child=parent in parents)
        for key in table.foreign_keys:
            if key not in old_keys:
                self._set_referenced_by(table.oid, key.parent, refers=True)
        remaining_parents = {key.parent for key in table.foreign_keys}
        for parent in dict.fromkeys(key.parent for key in old_keys):
            if parent not in remaining_parents:
                self._set_referenced_by(table.oid, parent, refers=False)

    def drop(self, table: Table) -> None:
        """Remove a table with its descendants, and the policies and triggers that name them."""
        if table.partition and self.get(table.oid):
            self.set_partition(table, None)
        for dropped in self.family(table):
            self._changed[dropped.oid] = None
            for parent in dropped.inheritance.parents:
                self._set_child(dropped.oid, parent, is_child=False)
            for parent in dict.fromkeys(key.parent for key in dropped.foreign_keys):
                self._set_referenced_by(dropped.oid, parent, refers=False)
            self.drop_policies(partial(Policy.reads, oid=dropped.oid))
            for oid, trigger in self._triggers_from.get(dropped.oid, ()):
                if owner := self.get(oid):
                    self._changed[oid] = without_triggers(owner, [trigger])

    def tree(self, table: Table) -> list[Table]:
        """Return a table and its partitions at all levels."""
        below = filter(None, map(self.get, table.partitions))
        return [table, *(descendant for child in below for descendant in self.tree(child))]

    def family(self, table: Table) -> list[Table]:
        """Return a table and its partitions or descendants, each once."""
        members = self.tree(table)
        seen = {table.oid}
        for parent in members:  # The list grows during the loop.
            new = [oid for oid in parent.inheritance.children if oid not in seen]
            seen.update(new)
            members.extend(filter(None, map(self.get, new)))
        return members

    def _set_child(self, child: int, parent: int, *, is_child: bool) -> None:
        if table := self.get(parent):
            others = set(table.inheritance.children) - {child}
            children = tuple(sorted(others | {child} if is_child else others))
            inheritance = table.inheritance._replace(children=children)
            self._changed[parent] = replace(table, inheritance=inheritance)
            self._renew_ancestors(table)

    def _renew_ancestors(self, table: Table) -> None:
        """Give each ancestor a new version, so that a concurrent change sees its descendants."""
        lineage = [table]
        for child in lineage:  # The list grows during the loop.
            parents = filter(None, map(self.get, child.inheritance.parents))
            lineage.extend(parent for parent in parents if parent not in lineage)
        self._changed.update((member.oid, member) for member in lineage[1:])

    def set_partition(self, table: Table, bound: tuple[Any, ...] | None) -> None:
        """Attach a table with a `bound` as in `Table.partition`, or detach it if that is `None`.

        Each table whose bound changes gets a new version.
        """
        parent = self.get((bound or table.partition or (0,))[0])
        if parent is None or parent.partitioning is None:
            return
        others = tuple(oid for oid in parent.partitions if oid != table.oid)
        siblings = filter(None, map(self.get, others))
        default = [
            sibling
            for sibling in siblings
            if sibling.partition and sibling.partition[1] == "default"
        ]
        for top in (replace(table, partition=bound), *default):
            self._changed |= {member.oid: member for member in self.tree(top)}
        partitioning = replace(
            parent.partitioning, partitions=(*others, table.oid) if bound else others
        )
        self._changed[parent.oid] = replace(
            without_unattached(parent, table.oid), partitioning=partitioning
        )

    def drop_policies(
        self, depends: Callable[[Policy], bool], spared: Container[int] = ()
    ) -> list[str]:
        """Remove the policies that `depends` selects, except of `spared` tables, and name them."""
        names = []
        for table in filter(
            None, (self.get(oid) for oid in self._oids_with_policies if oid not in spared)
        ):
            if gone := sorted(
                filter(depends, table.security.policies), key=lambda policy: policy.oid
            ):
                names += [f"policy {policy.name} on table {shown(table)}" for policy in gone]
                self._changed[table.oid] = without_policies(table, gone)
        return names

    def _set_referenced_by(self, child: int, parent: int, *, refers: bool) -> None:
        table = self.get(parent)
        if table is None:
            return
        others = tuple(oid for oid in table.referenced_by if oid != child)
        # Even a known child gives the parent a new version, so that its writers see the new key.
        referenced_by = (*others, child) if refers else others
        self._changed[parent] = replace(table, referenced_by=referenced_by)

    def former_parent(self, table: Table) -> Table | None:
        """Return a partition's parent as it was before the change."""
        return self._before.get(table.partition[0]) if table.partition else None

    def is_inherited(self, table: Table, key: ForeignKey) -> bool:
        """Return whether a foreign key is a partition's copy, which messages do not list."""
        parent = self.former_parent(table)

        def definition(holder: Table, declared: ForeignKey) -> tuple[int, list[str]]:
            return declared.parent, [holder.columns[number - 1].name for number in declared.columns]

        return parent is not None and any(
            definition(parent, foreign_key) == definition(table, key)
            for foreign_key in parent.foreign_keys
        )

    def listed(self, keys: Iterable[tuple[Table, ForeignKey]]) -> list[tuple[Table, ForeignKey]]:
        """Return the keys that a message lists.

        A branch is listed as its declared key, under that key's name.
        """
        by_oid: dict[int, tuple[Table, ForeignKey]] = {}
        for child, key in keys:
            if key.oid not in by_oid and not self.is_inherited(child, key):
                name = next(
                    foreign_key.name
                    for foreign_key in child.foreign_keys
                    if foreign_key.oid == key.oid
                )
                by_oid[key.oid] = (child, replace(key, name=name))
        return list(by_oid.values())

    def references(self, parent: Table) -> Iterator[tuple[Table, ForeignKey]]:
        """Yield the foreign keys that reference a table, each with its child table."""
        for oid in parent.referenced_by:
            child = self.get(oid)
            if child is not None:
                yield from ((child, key) for key in child.foreign_keys if key.parent == parent.oid)

    def decision(self, notices: Sequence[Notice] = ()) -> Decision:
        """Return all changed descriptors, each with its next version."""
        objects: dict[int, Descriptor | None] = {}
        for oid, table in self._changed.items():
            if table is not None:
                check_partitioned(table)
                check_inheriting(table)
            before = self._before.get(oid)
            if before is not None and table is not None:
                objects[oid] = replace(table, version=before.version + 1)
            else:
                objects[oid] = table
        return Decision(objects, tuple(notices))


@dataclass(frozen=True, slots=True)
class NewForeignKey:
    """A foreign key to be created. `parent` is 0 for a self-reference."""

    name: str
    columns: tuple[str, ...]
    parent: int
    parent_columns: tuple[int, ...]
    on_delete: int
    on_update: int
    set_columns: tuple[int, ...] = ()
    flags: int = 0

    #: The number of fresh OIDs needed.
    OIDS_NEEDED: ClassVar[int] = 1

    def added_to(self, table: Table, oid: int) -> Table:
        """Return `table` with this foreign key. Raises `UndefinedColumn`."""
        columns = []
        for name in self.columns:
            at = table.find(name)
            if at is None:
                message = f'column "{name}" referenced in foreign key constraint does not exist'
                raise UndefinedColumn(message)
            columns.append(at + 1)
        key = ForeignKey(
            oid,
            self.name,
            tuple(columns),
            self.parent or table.oid,
            self.parent_columns,
            self.on_delete,
            self.on_update,
            self.set_columns,
            self.flags,
        )
        return replace(table, foreign_keys=(*table.foreign_keys, key))


def shown(table: Table | UserType) -> str:
    """Return an object's name for messages, qualified unless its schema is public or temporary."""
    is_usual = table.schema == "public" or table.schema.startswith(TEMPORARY)
    return table.name if is_usual else f"{table.schema}.{table.name}"


def without_keys(table: Table, keys: Iterable[ForeignKey]) -> Table:
    """Return a table without some of its foreign keys."""
    gone = {key.oid for key in keys}
    return replace(
        table,
        foreign_keys=tuple(
            foreign_key for foreign_key in table.foreign_keys if foreign_key.oid not in gone
        ),
    )


def without_triggers(table: Table, gone: Collection[Trigger]) -> Table:
    """Return `table` without some triggers and their comments."""
    oids = {trigger.oid | bit for trigger in gone for bit in (0, CONSTRAINT_BIT)}
    triggers = tuple(trigger for trigger in table.triggers if trigger.oid not in oids)
    comments = tuple(comment for comment in table.comments if comment.oid not in oids)
    return replace(table, triggers=triggers, comments=comments)


def deferred(table: Table, name: str, deferral: int) -> tuple[Table, None]:
    """Return `table` with the named foreign key's deferral changed.

    Raises `UndefinedObject`, or `WrongObjectType` for another kind of constraint.
    """
    keys = (
        replace(foreign_key, flags=foreign_key.flags & ~DEFERRAL | deferral)
        if foreign_key.name == name
        else foreign_key
        for foreign_key in table.foreign_keys
    )
    altered = replace(table, foreign_keys=tuple(keys))
    if any(foreign_key.name == name for foreign_key in altered.foreign_keys):
        return altered, None
    description = f'constraint "{name}" of relation "{table.name}"'
    if table.has_constraint(name):
        raise WrongObjectType(f"{description} is not a foreign key constraint")
    raise UndefinedObject(f"{description} does not exist")


def validated(table: Table, name: str) -> tuple[Table, None]:
    """Return `table` with the named constraint marked as valid for all rows.

    Raises `UndefinedObject`, or `WrongObjectType` for a unique or primary key constraint.
    """
    checks = (
        replace(check, is_not_valid=check.is_not_valid and check.name != name)
        for check in table.checks
    )
    keys = (
        replace(foreign_key, flags=foreign_key.flags & ~NOT_VALID)
        if foreign_key.name == name
        else foreign_key
        for foreign_key in table.foreign_keys
    )
    altered = replace(table, checks=tuple(checks), foreign_keys=tuple(keys))
    if name in [check.name for check in altered.checks] + [
        foreign_key.name for foreign_key in altered.foreign_keys
    ]:
        return altered, None
    description = f'constraint "{name}" of relation "{table.name}"'
    if table.has_constraint(name):
        raise WrongObjectType(f"{description} is not a foreign key or check constraint")
    raise UndefinedObject(f"{description} does not exist")


def invalidated(table: Table, oid: int) -> Table:
    """Return `table` with a foreign key marked as NOT VALID."""
    keys = (
        replace(foreign_key, flags=foreign_key.flags | NOT_VALID)
        if foreign_key.oid == oid
        else foreign_key
        for foreign_key in table.foreign_keys
    )
    return replace(table, foreign_keys=tuple(keys))


def switch_keys(draft: Draft, table: Table, *, are_enabled: bool) -> None:
    """Enable or disable a table's side of the foreign keys from and to it."""

    def switched(child: Table, key: ForeignKey) -> ForeignKey:
        bits = CHILD_DISABLED if child.oid == table.oid else 0
        bits |= PARENT_DISABLED if key.parent == table.oid else 0
        return replace(key, flags=key.flags & ~bits if are_enabled else key.flags | bits)

    for child in filter(None, map(draft.get, (table.oid, *table.referenced_by))):
        keys = tuple(switched(child, foreign_key) for foreign_key in child.foreign_keys)
        if keys != child.foreign_keys:
            draft.put(replace(child, foreign_keys=keys))


def has_unique_key(table: Table, columns: Sequence[int]) -> bool:
    """Return whether some key or unique index keeps these columns unique."""
    unique = [index.columns for index in table.indexes if index.is_unique and index.is_plain]
    return set(columns) in [set(table.primary_key), *unique]


def drop_dependent_defaults(
    draft: Draft, tables: Iterable[Table], dropped: Sequence[Table]
) -> list[tuple[str, str]]:
    """Drop the defaults and policies of remaining tables that name a relation in `dropped`.

    Returns a description of each, and of the relation that it depends on.
    """
    oids = {relation.oid for relation in dropped}
    staying = sorted({table.oid for table in tables} - oids)
    dependents = []
    for relation in dropped:
        policies = draft.drop_policies(partial(Policy.reads, oid=relation.oid), oids)
        dependents += [(policy, f"{relation.kind} {shown(relation)}") for policy in policies]
        literal = f"'{relation.oid}'::regclass"
        for table in filter(None, map(draft.get, staying)):
            columns = list(table.columns)
            for at, column in enumerate(columns):
                is_named = isinstance(column.default, str) and literal in column.default
                if is_named or column.default == (relation.oid, SERIAL):
                    described = f"{table.kind} {shown(table)}"
                    description = f"default value for column {column.name} of {described}"
                    dependents.append((description, f"{relation.kind} {shown(relation)}"))
                    columns[at] = replace(column, default=None)
            if tuple(columns) != table.columns:
                draft.put(replace(table, columns=tuple(columns)))
    return dependents


def drop_dependents(
    draft: Draft,
    dependent: Sequence[tuple[Table, ForeignKey]],
    what: str,
    on: Callable[[ForeignKey], str],
    *,
    cascades: bool,
    views: Sequence[tuple[Table, str]] = (),
    defaults: Sequence[tuple[str, str]] = (),
) -> list[Notice]:
    """Drop the foreign keys and views that depend on `what`, and return the notices.

    `views` pairs each view with a description of its dependency. `defaults` comes from
    `drop_dependent_defaults`. Raises `DependentObjectsExist` unless `cascades` is set.
    """
    if not dependent and not views and not defaults:
        return []
    listed = draft.listed(dependent)
    named = [description for description, _ in defaults]
    named += [f"constraint {key.name} on table {child.name}" for child, key in listed]
    named += [f"{view.kind} {shown(view)}" for view, _ in views]
    if not cascades:
        pronoun = "them" if what == MANY else "it"
        message = f"cannot drop {what} because other objects depend on {pronoun}"
        causes = [relation for _, relation in defaults]
        causes += [on(key) for _, key in listed] + [read for _, read in views]
        pairs = zip(named, causes, strict=True)
        detail = "\n".join(f"{name} depends on {other}" for name, other in pairs)
        raise DependentObjectsExist(message, detail=detail, hint=CASCADE_HINT)
    for child, key in dependent:
        current = draft.get(child.oid)
        if current is not None:
            draft.put(without_keys(current, [key]))
    for view, _ in views:
        draft.drop(view)
    return cascaded(named)
