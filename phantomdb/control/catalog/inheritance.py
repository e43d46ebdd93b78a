"""Refuses the changes that would make a partition differ from its parent.

An accepted change is repeated on each partition, as a step (`partition_steps`). Only steps may
change the inherited parts of a partition.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from phantomdb.base.errors import NotSupported, Refused
from phantomdb.control.catalog.actions import Rename
from phantomdb.control.catalog.alter import AlterTable
from phantomdb.control.catalog.decisions import (
    Change,
    DependentObjectsExist,
    DuplicateObject,
    InvalidDefinition,
    WrongObjectType,
    unsupported,
)
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.foreign_keys import Draft
from phantomdb.control.catalog.indexes import CreateIndex, DropIndex
from phantomdb.control.catalog.messages import Message
from phantomdb.control.catalog.routines.triggers import ChangeTrigger, CreateTrigger, DropTrigger


@dataclass(frozen=True, slots=True)
class Inherited:
    """The inherited parts of the partition with this OID."""

    partition: int
    parent: Table
    #: For each inherited index and constraint, the name of its counterpart in the parent.
    names: Mapping[str, str]


def check(change: Change, guarded: Sequence[Inherited]) -> None:
    """Check a change. `guarded` has the partitions that it names, unless it is a step."""
    inherited = {inherited.partition: inherited for inherited in guarded}
    match change:
        case AlterTable(existing=(Table() as table, *_)) if table.name == change.names[0]:
            for action in change.actions:
                _check_not_branch(table, action)
                if table.partitioning:
                    _check_partitioned_action(change, table, action)
                if table.oid in inherited:
                    _check_partition_action(table, inherited[table.oid], action)
        case CreateIndex(is_concurrent=True, existing=(Table() as table, *_)) if table.partitioning:
            raise NotSupported(
                f'cannot create index on partitioned table "{table.name}" concurrently'
            )
        case DropIndex():
            for name, holder in zip(change.names, change.existing, strict=True):
                if holder and (parts := inherited.get(holder.oid)) and name in parts.names:
                    raise _required_by_parent(f"index {name}", f"index {parts.names[name]}")
        case ChangeTrigger(existing=Table() as table):
            _check_trigger(change, table, inherited.get(table.oid))


def _required_by_parent(part: str, parent_part: str) -> DependentObjectsExist:
    message = f"cannot drop {part} because {parent_part} requires it"
    return DependentObjectsExist(message, hint=f"You can drop {parent_part} instead.")


def _check_trigger(change: ChangeTrigger, table: Table, inherited: Inherited | None) -> None:
    name, action = change.name, change.action
    if inherited and any(
        trigger.name == name and trigger.is_for_each_row for trigger in inherited.parent.triggers
    ):
        part, parent_part = (
            f"trigger {name} on table {holder.name}" for holder in (table, inherited.parent)
        )
        match action:
            case DropTrigger():
                raise _required_by_parent(part, parent_part)
            case Rename() | CreateTrigger(replaces=True):
                raise unsupported(
                    f"changing inherited {part}", hint=f"Change {parent_part} instead."
                )

    new = action.trigger if isinstance(action, CreateTrigger) else None
    if table.partitioning and new and new.is_for_each_row and (new.old_table or new.new_table):
        raise unsupported("a row trigger with a transition table on a partitioned table")


def is_inherited_by_name(table: Table, name: str) -> bool:
    """Return whether a constraint has the same name throughout a partition tree."""
    return any(other.name == name for other in table.checks)


def _check_not_branch(table: Table, action: Message) -> None:
    """Refuse to change a branch of a foreign key by itself."""
    name = action.fields.get("name")
    if any(foreign_key.branch and foreign_key.name == name for foreign_key in table.foreign_keys):
        _check_inherited_constraint(table, action)


def _check_inherited_constraint(table: Table, action: Message) -> None:
    name = action.fields["name"]
    if action.kind == "drop_constraint":
        message = f'cannot drop inherited constraint "{name}" of relation "{table.name}"'
        raise InvalidDefinition(message)
    if action.kind == "alter_constraint":
        raise Refused(
            f'cannot alter constraint "{name}" on relation "{table.name}"',
            hint="You may alter the constraint it derives from, instead.",
        )


def _check_trigger_names(parent: Table, tree: Sequence[Table]) -> None:
    """Refuse to attach a table that has a trigger with the name of one that it would inherit."""
    names = {trigger.name for trigger in parent.triggers if trigger.is_for_each_row}
    for table in tree:
        for name in (trigger.name for trigger in table.triggers if trigger.name in names):
            raise DuplicateObject(f'trigger "{name}" for relation "{table.name}" already exists')


def _check_partition_action(table: Table, inherited: Inherited, action: Message) -> None:
    name = action.fields.get("name", "")
    if name in inherited.names:
        _check_inherited_constraint(table, action)
    at = inherited.parent.find(name)
    match action.kind:
        case "add_column":
            raise WrongObjectType("cannot add column to a partition")
        case "drop_column" if at is not None:
            message = f'cannot drop inherited column "{name}"'
        case "rename_column" if at is not None:
            message = f'cannot rename inherited column "{name}"'
        case "set_type":
            message = f'cannot alter inherited column "{name}"'
        case "drop_expression":
            message = "cannot drop generation expression from inherited column"
        case "drop_not_null" if at is not None and inherited.parent.columns[at].not_null:
            message = f'column "{name}" is marked NOT NULL in parent table'
        case "rename_constraint" if name in inherited.names and is_inherited_by_name(table, name):
            message = f'cannot rename inherited constraint "{name}"'
        case _:
            return
    raise InvalidDefinition(message)


def _check_partitioned_action(change: AlterTable, table: Table, action: Message) -> None:
    if action.kind == "use_index":
        raise NotSupported(
            "ALTER TABLE / ADD CONSTRAINT USING INDEX is not supported on partitioned tables"
        )
    if action.kind == "set_partition" and action.fields["bound"] is not None:
        child = next(other for other in change.related if other.oid == action.fields["child"])
        _check_trigger_names(table, Draft(change.related).tree(child))
    if not table.partitions:
        return
    if change.is_only:
        _check_only(
            table, [other for other in change.related if other.oid in table.partitions], action
        )


def _is_nullable(table: Table, name: str) -> bool:
    at = table.find(name)
    return at is not None and not table.columns[at].not_null


def _check_only(table: Table, partitions: Sequence[Table], action: Message) -> None:
    """Refuse an action of ALTER TABLE ONLY that the partitions would have to follow."""
    name = action.fields.get("name", "")
    match action.kind:
        case "add_column":
            message = "column must be added to child tables too"
        case "add_check" | "add_foreign_key":
            message = "constraint must be added to child tables too"
        case "set_not_null" if any(_is_nullable(partition, name) for partition in partitions):
            message = "constraint must be added to child tables too"
        case "add_key" if any(
            _is_nullable(partition, column)
            for partition in partitions
            for column in action.fields["columns"]
        ):
            message = "constraint must be added to child tables too"
        case "rename_column" if table.find(name) is not None:
            message = f'inherited column "{name}" must be renamed in child tables too'
        case "rename_constraint" if any(other.name == name for other in table.checks):
            message = f'inherited constraint "{name}" must be renamed in child tables too'
        case "validate_constraint":
            message = "constraint must be validated on child tables too"
        case "drop_column" | "set_type" | "drop_expression":
            message = "column must be changed in child tables too"
        case "drop_constraint" if not is_inherited_by_name(table, name) and all(
            foreign_key.name != name for foreign_key in table.foreign_keys
        ):
            return
        case "drop_not_null" | "drop_constraint":
            message = (
                "cannot remove constraint from only the partitioned table when partitions exist"
            )
        case _:
            return
    raise InvalidDefinition(message)
