"""Writes the steps that repeat a parent's change on its partitions, except for expressions.

A step has steps in turn, so they reach all levels. After an addition, each partition gets the step
`ALTER TABLE partition INHERIT parent`, which adds whatever it lacks. Steps that repeat or compare
expressions come from `rust_core/sql/ddl/src/ddl/inherit.rs`, and run first.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from string.templatelib import Template

from phantomdb.base.sql_templates import join, render_text
from phantomdb.control.catalog.actions import Rename
from phantomdb.control.catalog.alter import AlterTable
from phantomdb.control.catalog.decisions import Change, Decision
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.indexes import CreateIndex
from phantomdb.control.catalog.inheritance import is_inherited_by_name
from phantomdb.control.catalog.messages import Message
from phantomdb.control.catalog.routines.triggers import ChangeTrigger, CreateTrigger, DropTrigger

#: The actions of ALTER TABLE that add a part which partitions inherit.
_ADDITIONS = {"add_check", "add_index", "add_key", "add_foreign_key"}


@dataclass(frozen=True, slots=True)
class WithSteps:
    """Wraps a change of a partitioned table."""

    change: Change
    steps: tuple[str, ...]

    @property
    def oids_needed(self) -> int:
        """The OIDs that the wrapped change needs."""
        return self.change.oids_needed

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors and the steps. Raises as the wrapped change does."""
        return replace(self.change.decide(numbers), steps=self.steps)


def partition_steps(change: Change, related: Sequence[Table]) -> tuple[str, ...]:
    """Return the steps of a change. `related` has the partitions of its table."""
    tables = {table.oid: table for table in related}
    match change:
        case AlterTable(existing=(Table() as table, *_)) if table.name == change.names[0]:
            return tuple(_alter_steps(change, table, tables))
        case CreateIndex(is_only=False, existing=(Table() as table, *_)):
            older = _older_indexes(table, ())
            return tuple(_inherit_step(tables[oid], table, older) for oid in table.partitions)
        case ChangeTrigger(existing=Table() as table) if change.name in _row_triggers(table):
            return tuple(
                step for oid in table.partitions for step in _trigger_steps(change, tables[oid])
            )
    return ()


def _alter_steps(change: AlterTable, table: Table, tables: Mapping[int, Table]) -> Iterator[str]:
    partitions = [tables[oid] for oid in table.partitions]
    match change.actions:
        case [Message("set_partition", {"child": child, "bound": None})]:
            yield from (_drop_trigger_step(name, tables[child]) for name in _row_triggers(table))
        case [Message("set_partition", {"child": child})]:
            yield _inherit_step(tables[child], table)
        case [Message("rename_column", {"name": name, "new": new})]:
            yield from (_rename_step(partition, t"COLUMN", name, new) for partition in partitions)
        case [Message("rename_constraint", {"name": name, "new": new})]:
            if is_inherited_by_name(table, name):
                yield from (
                    _rename_step(partition, t"CONSTRAINT", name, new) for partition in partitions
                )
        case actions if not change.is_only and any(action.kind in _ADDITIONS for action in actions):
            yield from (
                _inherit_step(partition, table, _older_indexes(table, actions))
                for partition in partitions
            )


def _trigger_steps(change: ChangeTrigger, partition: Table) -> Iterator[str]:
    """Yield any step for a change of an existing row trigger."""
    match change.action:
        case Rename(new):
            trigger = t"{change.name:i} ON {_name_of(partition):i}"
            yield render_text(t"ALTER TRIGGER {trigger:q} RENAME TO {new:i}")
        case DropTrigger():
            yield _drop_trigger_step(change.name, partition)
        case CreateTrigger(replacement) if not replacement.is_for_each_row:
            yield _drop_trigger_step(change.name, partition)


def _row_triggers(table: Table) -> list[str]:
    return [trigger.name for trigger in table.triggers if trigger.is_for_each_row]


def _name_of(table: Table) -> tuple[str, str]:
    return table.schema, table.name


def _older_indexes(table: Table, actions: Sequence[Message]) -> list[int]:
    """Return the indexes that predate a change, which partitions may lack because of ONLY.

    The table's OID stands for its primary key.
    """
    adds_key = any(action.kind == "add_key" for action in actions)
    return [index.oid for index in table.indexes] + ([] if adds_key else [table.oid])


def _inherit_step(partition: Table, parent: Table, omitted: Sequence[int] = ()) -> str:
    oids = join(" ", (t"{oid:l}" for oid in omitted))
    comment = t"/* except {oids:q} */ " if omitted else t""
    return render_text(
        t"ALTER TABLE {comment:q}{_name_of(partition):i} INHERIT {_name_of(parent):i}"
    )


def _rename_step(table: Table, kind: Template, name: str, new: str) -> str:
    return render_text(t"ALTER TABLE {_name_of(table):i} RENAME {kind:q} {name:i} TO {new:i}")


def _drop_trigger_step(name: str, table: Table) -> str:
    return render_text(t"DROP TRIGGER IF EXISTS {name:i} ON {_name_of(table):i}")
