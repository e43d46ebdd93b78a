"""The rules of INHERITS: a child keeps the columns and CHECK constraints of its parents.

The core repeats an accepted change on each descendant, as a step
(`rust_core/sql/ddl/src/ddl/children.rs`). Only steps may change the inherited parts of a child.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from phantomdb.base.errors import Notice
from phantomdb.control.catalog.alter import AlterTable
from phantomdb.control.catalog.decisions import SUCCESS, Change, Decision, InvalidDefinition
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.foreign_keys import Draft
from phantomdb.control.catalog.messages import Message

#: Returns the inheritable columns or constraints of a table: their identities by name.
Parts = Callable[[Table], dict[str, int]]


def _columns(table: Table) -> dict[str, int]:
    return {column.name: at for at, column in enumerate(table.columns) if not column.is_dropped}


def _checks(table: Table) -> dict[str, int]:
    return {check.name: check.oid for check in table.checks if not check.is_no_inherit}


#: The errors for changing an inherited part, by action.
_INHERITED_ERRORS = {
    "drop_column": 'cannot drop inherited column "{name}"',
    "rename_column": 'cannot rename inherited column "{name}"',
    "set_type": 'cannot alter inherited column "{name}"',
    "drop_expression": "cannot drop generation expression from inherited column",
    "drop_constraint": 'cannot drop inherited constraint "{name}" of relation "{table}"',
    "rename_constraint": 'cannot rename inherited constraint "{name}"',
}
#: The errors for changing a part in ONLY a parent.
_ONLY_PARENT_ERRORS = {
    "rename_column": 'inherited column "{name}" must be renamed in child tables too',
    "set_type": 'type of inherited column "{name}" must be changed in child tables too',
    "drop_expression": "ALTER TABLE / DROP EXPRESSION must be applied to child tables too",
    "rename_constraint": 'inherited constraint "{name}" must be renamed in child tables too',
    "validate_constraint": "constraint must be validated on child tables too",
}


def merge_notices(table: Table, related: Sequence[Table]) -> Iterator[Notice]:
    """Yield a notice for each definition that CREATE TABLE has merged with an inherited one."""
    parents = _parents(table, Draft(related))
    inherited: set[str] = set()
    for name in (name for parent in parents for name in _columns(parent)):
        if name in inherited:
            yield Notice(SUCCESS, f'merging multiple inherited definitions of column "{name}"')
        inherited.add(name)
    for name in _columns(table):
        if name in inherited and name not in table.inheritance.columns:
            yield Notice(SUCCESS, f'merging column "{name}" with inherited definition')
    for name in _checks(table):
        if name not in table.inheritance.checks and any(
            name in _checks(parent) for parent in parents
        ):
            yield Notice(SUCCESS, f'merging constraint "{name}" with inherited definition')


def _parents(table: Table, tables: Draft) -> list[Table]:
    return list(filter(None, map(tables.get, table.inheritance.parents)))


def guarded(change: Change, alter: AlterTable, *, is_step: bool) -> Change:
    """Apply the rules to `change`, which is or wraps `alter`. Raises `InvalidDefinition`."""
    table = alter.existing[0]
    if table is None or table.name != alter.names[0] or not any(table.inheritance):
        return change
    if not is_step:
        for action in alter.actions:
            _check_action(alter, table, action)
    return _WithInheritance(change, alter, table, is_step)


def _check_action(alter: AlterTable, table: Table, action: Message) -> None:
    kind = action.kind
    name = action.fields.get("name", "")
    parts = _checks if kind.endswith("constraint") else _columns
    if name not in parts(table):
        return
    if alter.is_only and table.inheritance.children and kind in _ONLY_PARENT_ERRORS:
        raise InvalidDefinition(_ONLY_PARENT_ERRORS[kind].format(name=name))
    if kind not in _INHERITED_ERRORS:
        return

    # A descendant that also inherits the part from another parent keeps it if it is dropped here,
    # but cannot follow any other change of it.
    tables = Draft(alter.related)
    changed = [table] if kind in ("drop_column", "drop_constraint") else tables.family(table)
    oids = {member.oid for member in changed}
    for child in changed:
        if any(
            name in parts(parent) for parent in _parents(child, tables) if parent.oid not in oids
        ):
            raise InvalidDefinition(_INHERITED_ERRORS[kind].format(name=name, table=child.name))


@dataclass(frozen=True, slots=True)
class _WithInheritance:
    """Wraps an ALTER TABLE, and records which parts only parents define."""

    change: Change
    alter: AlterTable
    before: Table
    is_step: bool

    @property
    def oids_needed(self) -> int:
        return self.change.oids_needed

    def decide(self, numbers: Sequence[int]) -> Decision:
        decision = self.change.decide(numbers)
        objects = dict(decision.objects)
        after = objects.get(self.before.oid)
        if not isinstance(after, Table):
            return decision
        tables = Draft(self.alter.related)
        inheritance = after.inheritance._replace(
            columns=self._inherited_names(_columns, after.inheritance.columns, after, tables),
            checks=self._inherited_names(_checks, after.inheritance.checks, after, tables),
        )
        objects[after.oid] = replace(after, inheritance=inheritance)

        # After a drop with ONLY, each child keeps the dropped part as one that it defines itself.
        for oid in after.inheritance.children if self.alter.is_only else ():
            old = tables.get(oid)
            child = objects.get(oid, old)
            if old and isinstance(child, Table):
                kept = child.inheritance._replace(
                    columns=self._names_still_inherited(
                        _columns, child.inheritance.columns, after, "column"
                    ),
                    checks=self._names_still_inherited(
                        _checks, child.inheritance.checks, after, "constraint"
                    ),
                )
                if kept != child.inheritance:
                    objects[oid] = replace(child, inheritance=kept, version=old.version + 1)
        return replace(decision, objects=objects)

    def _inherited_names(
        self, parts: Parts, names: Sequence[str], after: Table, tables: Draft
    ) -> tuple[str, ...]:
        """Return the names that inherited parts have after the change. Steps add such parts."""
        before = parts(self.before)
        local_parts = {identity for name, identity in before.items() if name not in names}
        inherited = [name for name, identity in parts(after).items() if identity not in local_parts]
        if self.is_step and after.inheritance.parents:
            return tuple(inherited)
        parents = [parts(table) for table in _parents(after, tables)]
        return tuple(
            part
            for part in inherited
            if part in names and any(part in parent_parts for parent_parts in parents)
        )

    def _names_still_inherited(
        self, parts: Parts, names: Sequence[str], after: Table, part_kind: str
    ) -> tuple[str, ...]:
        """Return a child's inherited parts, after a change of only its parent."""
        before, remaining = parts(self.before), parts(after)
        if set(remaining.values()) - set(before.values()):
            raise InvalidDefinition(f"{part_kind} must be added to child tables too")
        return tuple(name for name in names if name in remaining or name not in before)
