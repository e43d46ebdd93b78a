"""CREATE, ALTER, DROP and COMMENT ON TRIGGER, and the triggers that depend on a column."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from phantomdb.control.catalog.actions import Rename, SetComment
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    DuplicateObject,
    UndefinedObject,
    skipped,
    updated,
)
from phantomdb.control.catalog.descriptors import Comment, Table
from phantomdb.control.catalog.foreign_keys import shown, without_triggers
from phantomdb.control.catalog.formulas import columns_in
from phantomdb.control.catalog.routines.descriptor import Trigger

#: The OID of `pg_trigger`.
_PG_TRIGGER = 2620


def described(trigger: Trigger, table: Table) -> str:
    """Return a trigger's name for messages."""
    return f"trigger {trigger.name} on {table.kind} {shown(table)}"


def using_column(table: Table, at: int) -> list[Trigger]:
    """Return the triggers whose UPDATE OF or WHEN names the column at index `at`."""
    found = (
        trigger
        for trigger in table.triggers
        if at + 1 in (*trigger.columns, *columns_in(trigger.condition))
    )
    return sorted(found, key=lambda trigger: trigger.oid)


def _find(table: Table, name: str) -> Trigger | None:
    return next((trigger for trigger in table.triggers if trigger.name == name), None)


def _existing(table: Table, name: str) -> Trigger:
    trigger = _find(table, name)
    if trigger is None:
        raise UndefinedObject(f'trigger "{name}" for table "{table.name}" does not exist')
    return trigger


def _with_trigger(table: Table, trigger: Trigger) -> Table:
    """Return `table` with a new or changed trigger. Raises `DuplicateObject`."""
    others = [other for other in table.triggers if other.oid != trigger.oid]
    if any(other.name == trigger.name for other in others):
        message = f'trigger "{trigger.name}" for relation "{table.name}" already exists'
        raise DuplicateObject(message)
    return replace(table, triggers=tuple(sorted([*others, trigger], key=lambda other: other.name)))


def check_constraint_droppable(table: Table, name: str) -> None:
    """Raise `DependentObjectsExist` if the named constraint is that of a trigger."""
    if trigger := table.constraint_trigger(name):
        owner = described(trigger, table)
        raise DependentObjectsExist(
            f"cannot drop constraint {name} on table {shown(table)} because {owner} requires it",
            hint=f"You can drop {owner} instead.",
        )


def with_constraint_renamed(table: Table, name: str, new: str) -> Table:
    """Return `table` with the constraint of a trigger renamed."""
    triggers = (
        replace(trigger, constraint=replace(trigger.constraint, name=new))
        if trigger.constraint and trigger.constraint.name == name
        else trigger
        for trigger in table.triggers
    )
    return replace(table, triggers=tuple(triggers))


def set_firing(table: Table, name: str | None, firing: str) -> tuple[Table, None]:
    """Enable or disable the named trigger, or else all. Raises `UndefinedObject`."""
    switched = table.triggers if name is None else [_existing(table, name)]
    triggers = (
        replace(trigger, firing=firing) if trigger in switched else trigger
        for trigger in table.triggers
    )
    return replace(table, triggers=tuple(triggers)), None


@dataclass(frozen=True, slots=True)
class CreateTrigger:
    """CREATE TRIGGER. The trigger has no OID yet."""

    trigger: Trigger
    replaces: bool


@dataclass(frozen=True, slots=True)
class DropTrigger:
    """DROP TRIGGER. With IF EXISTS, `notice` describes a missing trigger."""

    notice: str | None


@dataclass(frozen=True, slots=True)
class ChangeTrigger:
    """A change of one trigger. `existing` is its table, and `None` only for DROP .. IF EXISTS."""

    name: str
    action: CreateTrigger | Rename | SetComment | DropTrigger
    existing: Table | None

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one for a new trigger."""
        return int(isinstance(self.action, CreateTrigger))

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the table's new descriptor. Raises `UndefinedObject`, `DuplicateObject`."""
        table = self.existing
        notice = self.action.notice if isinstance(self.action, DropTrigger) else None
        if notice and (table is None or _find(table, self.name) is None):
            return Decision(notices=(skipped(notice),))
        assert table is not None, "the core has found the table"
        return updated(self._altered_table(table, numbers))

    def _altered_table(self, table: Table, numbers: Sequence[int]) -> Table:
        match self.action:
            case CreateTrigger(trigger, replaces):
                old = _find(table, self.name) if replaces else None
                description = f'"{self.name}" for relation "{table.name}"'
                if old and old.constraint:
                    raise DuplicateObject(f"trigger {description} is a constraint trigger")
                is_new_constraint = trigger.constraint and not _find(table, self.name)
                if is_new_constraint and table.has_constraint(self.name):
                    raise DuplicateObject(f"constraint {description} already exists")
                oid = numbers[0] if old is None else old.oid
                return _with_trigger(table, replace(trigger, oid=oid))
            case Rename(new):
                return _with_trigger(table, replace(_existing(table, self.name), name=new))
            case SetComment(text):
                oid = _existing(table, self.name).oid
                others = (comment for comment in table.comments if comment.oid != oid)
                added = [Comment(_PG_TRIGGER, oid, 0, text)] if text else []
                return replace(table, comments=(*others, *added))
            case DropTrigger():
                return without_triggers(table, [_existing(table, self.name)])
