"""ALTER TABLE as a change to a table's descriptor. Rows are not touched.

An added column has one value in all older rows, which the descriptor stores. A dropped column keeps
its position, so that the others do not move.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from phantomdb.base.errors import AbsentFeature, Notice, NotSupported, PhantomError
from phantomdb.control.catalog import partitions, policies, statistics_objects, typed_tables
from phantomdb.control.catalog.alter import hints, rules
from phantomdb.control.catalog.alter.rules import (
    Altered,
    Others,
    column_index,
    with_column,
    without_key,
)
from phantomdb.control.catalog.alter.truncation import require_table
from phantomdb.control.catalog.decisions import (
    WARNING,
    Decision,
    DuplicateColumn,
    DuplicateObject,
    InvalidDefinition,
    UndefinedColumn,
    UndefinedObject,
    skipped,
)
from phantomdb.control.catalog.descriptors import (
    Check,
    Column,
    Comment,
    Descriptor,
    Index,
    Table,
)
from phantomdb.control.catalog.distribution import tables as distribution
from phantomdb.control.catalog.foreign_keys import (
    Draft,
    NewForeignKey,
    deferred,
    drop_dependent_defaults,
    drop_dependents,
    has_unique_key,
    invalidated,
    switch_keys,
    validated,
    without_keys,
    without_triggers,
)
from phantomdb.control.catalog.indexes import (
    NewIndex,
    RenameIndex,
    check_names_free,
    find_index,
    renamed_index,
    without_index,
)
from phantomdb.control.catalog.messages import Message, call, convert
from phantomdb.control.catalog.roles.access import FIRST_ROLE, Access
from phantomdb.control.catalog.routines import triggers
from phantomdb.control.catalog.views import (
    check_column_renamable,
    dependent_views,
    views_using_column,
)

#: PostgreSQL's limit on the columns of a table, including dropped ones.
COLUMNS_MAX = 1_600


class TooManyColumns(PhantomError, sqlstate="54011"):
    """The table would exceed the column limit."""


#: The ALTER TABLE actions that also apply to views and sequences.
_ANY_RELATION_ACTIONS = frozenset(("comment", "rename", "set_schema", "set_owner"))

#: The ALTER TABLE actions that also apply to indexes.
_INDEX_ACTIONS = frozenset(("comment", "rename", "set_parameters", "set_hint", "set_owner"))


def _require_alterable(name: str, table: Table | None, kinds: set[str]) -> Table:
    """Return the relation that ALTER TABLE names, or its table if that is an index."""
    if table is not None and table.name != name and kinds <= _INDEX_ACTIONS:
        return table
    if table is not None and table.name == name:
        if kinds <= _ANY_RELATION_ACTIONS or (
            table.view is not None and kinds == {"rename_column"}
        ):
            return table
        if table.view is not None and kinds <= {
            "refresh",
            "set_hint",
            "set_parameters",
            "set_column_hint",
        }:
            return table
        if (table.kind, *kinds) in (("view", "set_default"), ("sequence", "set_hint")):
            return table
    return require_table(name, table)


@dataclass(frozen=True, slots=True)
class AlterTable:
    """ALTER TABLE of `names[0]`. The other names are new ones, for the table or its indexes.

    `_ACTIONS` has the function that takes the fields of each action. New foreign keys come
    separately. `related` has the relations that are connected with this table.
    """

    names: tuple[str, ...]
    actions: tuple[Message, ...]
    if_exists: bool
    existing: tuple[Table | None, ...]
    related: tuple[Table, ...] = ()
    foreign_keys: tuple[NewForeignKey, ...] = ()
    is_only: bool = False
    #: Whether the statement is a step of another change.
    is_step: bool = False

    @property
    def oids_needed(self) -> int:
        """The OIDs needed for the objects that the actions add."""
        kinds = [action.kind for action in self.actions]
        # Rewritten rows have new keys, so every index needs new storage.
        is_rewritten = "move_rows" in kinds or "refresh" in kinds
        moved = self.existing[0].indexes if is_rewritten and self.existing[0] else ()
        return sum(len(_NEW_OIDS.get(kind, ())) for kind in kinds) + len(moved)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises the errors that PostgreSQL would, with its codes."""
        name, before = self.names[0], self.existing[0]
        if before is None and self.if_exists:
            return Decision(notices=(skipped(f'relation "{name}" does not exist'),))
        if before is not None and not self.actions:
            return Decision()  # Nothing changes, whatever the kind of relation.
        kinds = {action.kind for action in self.actions}
        before = _require_alterable(name, before, kinds)
        typed_tables.check_actions(before, (action.kind for action in self.actions))
        if before.name != name and kinds == {"rename"}:
            return RenameIndex(name, self.names[1], self.if_exists, self.existing).decide(numbers)
        if before.name != name and "set_owner" in kinds:
            return self._ignore_index_owner(before, numbers)
        if kinds & {"set_partition", "refresh"}:
            return self._decide_lone_action(before, iter(numbers))
        # The table's own indexes may be dropped first, so the actions check those names.
        adds_keys = bool(kinds & {"add_index", "add_key", "use_index"})
        taken = [None if adds_keys and table == before else table for table in self.existing[1:]]
        check_names_free(self.names[1:], taken)
        return self._apply_actions(before, numbers)

    def _decide_lone_action(self, table: Table, fresh_oids: Iterator[int]) -> Decision:
        """Decide ATTACH PARTITION, DETACH PARTITION or REFRESH, which the core has checked."""
        draft = Draft([*self.related, table])
        [action] = self.actions
        match action.fields:
            case {"keeps_rows": True}:
                draft.put(table)  # The new version makes other refreshes wait.
            case {"is_populated": is_populated}:
                emptied = replace(table, storage_id=next(fresh_oids), is_populated=is_populated)
                draft.put(_with_new_index_storage(emptied, table.indexes, fresh_oids))
            case {"child": oid, "bound": bound}:
                child = next(other for other in self.related if other.oid == oid)
                draft.set_partition(child, convert(bound, tuple[Any, ...]))
                if action.fields["is_concurrent"] and (parent := draft.get(table.oid)):
                    draft.put(partitions.with_concurrent_detach(parent, oid))
        return draft.decision()

    def _ignore_index_owner(self, table: Table, numbers: Sequence[int]) -> Decision:
        """Ignore OWNER TO with a warning, since an index belongs to the owner of its table."""
        owner = (table.access or Access(FIRST_ROLE)).owner
        others = tuple(action for action in self.actions if action.kind != "set_owner")
        decision = replace(self, actions=others).decide(numbers)
        if all(
            action.fields["owner"] == owner for action in self.actions if action.kind == "set_owner"
        ):
            return decision
        message = f'cannot change owner of index "{self.names[0]}"'
        hint = "Change the ownership of the index's table, instead."
        return replace(decision, notices=(Notice(WARNING, message, hint=hint),))

    def _apply_actions(self, before: Table, numbers: Sequence[int]) -> Decision:
        """Apply the actions in order."""
        draft = Draft([*self.related, before])
        notices: list[Notice] = []
        fresh_oids, keys = iter(numbers), iter(self.foreign_keys)
        changed: dict[int, Descriptor | None] = {}
        grouping_views: list[Table] = []

        # Each action sees the table as the previous one left it.
        for action in self.actions:
            kind, fields = action.kind, dict(action.fields)
            if kind == "key_is_used_by":
                grouping_views = [table for table in self.related if table.oid in fields["views"]]
                continue
            if kind == "invalidate":
                draft.put(invalidated(draft.get(fields["table"]) or before, fields["key"]))
                continue
            if fields.pop("switches_keys", False):
                switch_keys(draft, before, are_enabled=fields["firing"] != "D")
            table = draft.get(before.oid) or before
            # These fields concern other tables, so the action's function does not take them.
            cascades = fields.pop("cascades", False)
            fields.pop("fills_rows", None)
            oids = {name: next(fresh_oids) for name in _NEW_OIDS.get(kind, ())}
            altered, notice, *others = call(_ACTIONS[kind], fields, table=table, keys=keys, **oids)
            for other in others:
                changed |= other

            if kind == "move_rows":
                altered = _with_new_index_storage(altered, before.indexes, fresh_oids)
            notices += [] if notice is None else [notice]
            if altered == table:
                continue
            _check_readers(self.related, table, kind, fields)
            if self.is_step and table.partition and kind in ("add_key", "add_index"):
                altered = partitions.with_copied_keys(altered, table)
            draft.put(partitions.with_unattached(altered, table) if self.is_only else altered)
            if kind in ("drop_column", "drop_constraint"):
                notices += _drop_dependents(
                    draft,
                    self.related,
                    table,
                    kind,
                    fields["name"],
                    grouping_views,
                    cascades=cascades,
                )
            if kind == "drop_column":
                dropped_sequences = [
                    other for other in self.related if changed.get(other.oid, other) is None
                ]
                tree = draft.family(before)[1:]  # Their columns are dropped next.
                _check_sequences_unused(
                    draft,
                    [other for other in self.related if other not in tree],
                    dropped_sequences,
                    f"column {fields['name']} of table {before.name}",
                )

        rules.check_documents(draft.get(before.oid) or before, before)
        decision = draft.decision(notices)
        return replace(decision, objects=decision.objects | changed)


def _with_new_index_storage(
    table: Table, old_indexes: Sequence[Index], fresh_oids: Iterator[int]
) -> Table:
    """Give the existing indexes new storage, since their entries hold the old row keys."""
    oids = {index.oid for index in old_indexes}
    indexes = (
        replace(index, storage_id=next(fresh_oids)) if index.oid in oids else index
        for index in table.indexes
    )
    return replace(table, indexes=tuple(indexes))


def _views_of(related: Sequence[Table], table: Table, at: int) -> list[tuple[Table, str]]:
    """Return the views that depend on a column, transitively, each with its dependency."""
    first = views_using_column(related, table, at + 1)
    views = [(view, f"column {table.columns[at].name} of table {table.name}") for view in first]
    return views + [(view, f"view {read.name}") for view, read in dependent_views(related, first)]


def _check_readers(
    related: Sequence[Table], table: Table, kind: str, fields: dict[str, Any]
) -> None:
    """Refuse an action that would break a view or a policy."""
    if kind == "set_type":
        _check_no_view_reads(related, table, fields["name"])
    elif kind == "rename_column":
        check_column_renamable([*related, table], table, column_index(table, fields["name"]) + 1)


def _check_no_view_reads(related: Sequence[Table], table: Table, name: str) -> None:
    """Refuse to change the type of a column that a view or a policy reads."""
    number = column_index(table, name) + 1
    for policy in Draft([*related, table]).drop_policies(
        lambda policy: policy.reads(table.oid, number)
    ):
        raise NotSupported(
            "cannot alter type of a column used in a policy definition",
            detail=f'{policy} depends on column "{name}"',
        )
    for view in views_using_column(related, table, number):
        raise NotSupported(
            "cannot alter type of a column used by a view or rule",
            detail=f'rule _RETURN on {view.kind} {view.name} depends on column "{name}"',
        )


def _check_sequences_unused(
    draft: Draft, related: Sequence[Table], sequences: Sequence[Table], what: str
) -> None:
    """Refuse to drop a column whose sequence is used by the default of another column."""
    defaults = drop_dependent_defaults(draft, related, sequences)
    drop_dependents(draft, (), what, lambda _: what, cascades=False, defaults=defaults)


def _drop_dependents(
    draft: Draft,
    related: Sequence[Table],
    before: Table,
    kind: str,
    name: str,
    grouping: Sequence[Table],
    *,
    cascades: bool,
) -> list[Notice]:
    """Drop the views, foreign keys, generated columns and triggers that need a column or key.

    `grouping` has the views whose GROUP BY relies on the primary key.
    """
    table = draft.get(before.oid) or before
    subject = f"constraint {name} on table {table.name}"
    dependency = f"index {name}"
    views: dict[int, tuple[Table, str]] = {}
    columns = []
    if kind == "drop_column":
        subject = dependency = f"column {name} of table {table.name}"
        at = column_index(before, name)
        generated = before.generated_from(at)
        columns = [
            (f"column {before.columns[position].name} of table {table.name}", dependency)
            for position in generated
        ]
        column_triggers = {
            trigger.oid: trigger
            for column_at in (at, *generated)
            for trigger in triggers.using_column(before, column_at)
        }
        columns += [
            (triggers.described(trigger, table), dependency) for trigger in column_triggers.values()
        ]
        numbers = [position + 1 for position in (at, *generated)]
        dropped_policies = draft.drop_policies(
            lambda policy: any(policy.reads(table.oid, column_at) for column_at in numbers)
        )
        columns += [(policy, dependency) for policy in dropped_policies]
        views = {
            dependent[0].oid: dependent
            for column_at in (at, *generated)
            for dependent in _views_of(related, before, column_at)
        }
    broken_keys = [
        reference
        for reference in draft.references(table)
        if not has_unique_key(table, reference[1].parent_columns)
    ]
    if before.primary_key and not table.primary_key:
        key = f"constraint {before.primary_key_name} on table {table.name}"
        views |= {view.oid: (view, key) for view in grouping}
        views |= {
            reader.oid: (reader, f"view {read.name}")
            for reader, read in dependent_views(related, grouping)
        }
    dependents = list(views.values())
    return drop_dependents(
        draft,
        broken_keys,
        subject,
        lambda _: dependency,
        cascades=cascades,
        views=dependents,
        defaults=columns,
    )


def _rename(table: Table, name: str) -> Altered:
    return replace(table, name=name), None


def _set_parent(table: Table, parent: int, *, inherits: bool) -> Altered:
    others = tuple(oid for oid in table.inheritance.parents if oid != parent)
    parents = (*others, parent) if inherits else others
    return replace(table, inheritance=table.inheritance._replace(parents=parents)), None


def _set_schema(
    table: Table, schema: str, sequences: tuple[Table, ...], linked: str | None
) -> Altered:
    moved: Others = {
        sequence.oid: replace(sequence, version=sequence.version + 1, schema=schema)
        for sequence in sequences
    }
    if table.schema == schema:
        return table, None
    _check_not_owned(table, linked, "cannot move an owned sequence into another schema")
    return replace(table, schema=schema), None, moved


def _set_owner(
    table: Table, owner: int, sequences: tuple[Table, ...], linked: str | None
) -> Altered:
    owned_sequences: Others = {
        sequence.oid: _with_owner(sequence, owner, sequence.version + 1) for sequence in sequences
    }
    if (table.access or Access(FIRST_ROLE)).owner != owner:
        _check_not_owned(table, linked, f'cannot change owner of sequence "{table.name}"')
    return _with_owner(table, owner, table.version), None, owned_sequences


def _set_prefix(table: Table, option: str, prefix: str | None) -> Altered:
    """Set or reset a key prefix. The core checks it against those of other tables."""
    if prefix is not None and not table.primary_key:
        message = f'table "{table.name}" cannot have {option}'
        raise InvalidDefinition(message, detail="It has no primary key.")
    key, follow = table.prefixes
    prefixes = (prefix, follow) if option == "phantom.key_prefix" else (key, prefix)
    return replace(table, prefixes=prefixes), None


def _check_not_owned(table: Table, linked: str | None, message: str) -> None:
    """Refuse to change the schema or owner of a sequence that is linked to a table."""
    if linked is not None:
        detail = f'Sequence "{table.name}" is linked to table "{linked}".'
        raise NotSupported(message, detail=detail)


def _with_owner(table: Table, owner: int, version: int) -> Table:
    access = table.access or Access(FIRST_ROLE)
    return replace(table, access=access.with_owner(owner), version=version)


def _rename_column(table: Table, name: str, new: str) -> Altered:
    at = table.find(name)
    if at is None:
        raise UndefinedColumn(f'column "{name}" does not exist')
    if table.find(new) is not None:
        raise DuplicateColumn(f'column "{new}" of relation "{table.name}" already exists')
    return with_column(table, at, replace(table.columns[at], name=new)), None


def _add_column(
    table: Table, column: Column, missing: bytes | None, *, if_not_exists: bool
) -> Altered:
    added = replace(column, missing=missing)
    if table.find(added.name) is not None:
        message = f'column "{added.name}" of relation "{table.name}" already exists'
        if not if_not_exists:
            raise DuplicateColumn(message)
        return table, Notice(DuplicateColumn.sqlstate, f"{message}, skipping")
    if len(table.columns) >= COLUMNS_MAX:
        raise TooManyColumns(f"tables can have at most {COLUMNS_MAX} columns")
    return replace(table, columns=(*table.columns, added)), None


def _drop_column(table: Table, name: str, *, if_exists: bool) -> Altered:
    at = table.find(name)
    if at is None and if_exists:
        message = f'column "{name}" of relation "{table.name}" does not exist'
        return table, skipped(message)
    at = column_index(table, name)
    column = table.columns[at]
    sequences: Others = {column.default[0]: None} if isinstance(column.default, tuple) else {}
    distribution.check_drop(table, at + 1)
    keyless = without_key(table) if rules.is_in_key(table, at + 1) else table
    return without_column(keyless, at), None, sequences


def without_column(table: Table, at: int) -> Table:
    """Return `table` without the column at index `at`, and the columns generated from it.

    Raises `NotSupported` for a column of the primary key.
    """
    partitions.check_not_in_key(table, at, "drop")
    for generated in table.generated_from(at):
        table = without_column(table, generated)
    distribution.check_drop(table, at + 1)
    if rules.is_in_key(table, at + 1):
        raise AbsentFeature("DROP COLUMN of a primary key is not supported")
    column = table.columns[at]
    dropped_name = f"........pg.dropped.{at + 1}........"
    dropped = replace(
        column,
        name=dropped_name,
        not_null=False,
        default=None,
        is_dropped=True,
        generated=None,
        domain=None,
    )
    table = without_triggers(table, triggers.using_column(table, at))
    table = statistics_objects.without_column(table, at + 1)
    # Indexes, constraints and comments that involve the column are dropped with it.
    indexes = (index for index in table.indexes if at + 1 not in (*index.columns, *index.included))
    checks = (check for check in table.checks if at + 1 not in check.columns)
    comments = (
        comment
        for comment in table.comments
        if (comment.oid, comment.column) != (table.oid, at + 1)
    )
    table = without_keys(table, [key for key in table.foreign_keys if at + 1 in key.columns])
    kept = replace(table, indexes=tuple(indexes), checks=tuple(checks), comments=tuple(comments))
    kept = replace(kept, access=table.access and table.access.with_column(at + 1, None))
    return with_column(hints.without_column_hints(kept, at + 1), at, dropped)


def _set_type(
    table: Table,
    name: str,
    type_oid: int,
    typmod: int,
    collation: str,
    domain: int | None = None,
    *,
    changes_values: bool = False,
) -> Altered:
    at = column_index(table, name)
    partitions.check_not_in_key(table, at, "alter")
    distribution.check_new_type(table, at + 1, type_oid)
    table = statistics_objects.with_new_type(table, at + 1, type_oid)
    for generated in table.generated_from(at):
        reader = table.columns[generated].name
        raise NotSupported(
            "cannot alter type of a column used by a generated column",
            detail=f'Column "{name}" is used by generated column "{reader}".',
        )
    for trigger in triggers.using_column(table, at):
        raise NotSupported(
            "cannot alter type of a column used in a trigger definition",
            detail=f'{triggers.described(trigger, table)} depends on column "{name}"',
        )
    new = replace(
        table.columns[at], type_oid=type_oid, typmod=typmod, collation=collation, domain=domain
    )
    if changes_values:
        table = hints.with_conversion(table, name)
    return with_column(hints.without_type_hints(table, at + 1), at, new), None


def _move_rows(table: Table, old: str, oid: int, storage_id: int) -> Altered:
    """Give the table new storage, and keep its old rows in a hidden table for the rewrite."""
    rows = distribution.old_rows(table, old, oid)
    columns = tuple(replace(column, missing=None) for column in table.columns)
    return replace(table, storage_id=storage_id, columns=columns), None, {oid: rows}


def _add_check(table: Table, check: Check, oid: int) -> Altered:
    added = replace(check, oid=oid)
    if table.has_constraint(added.name):
        message = f'constraint "{added.name}" for relation "{table.name}" already exists'
        raise DuplicateObject(message)
    return replace(table, checks=(*table.checks, added)), None


def _drop_constraint(table: Table, name: str, *, if_exists: bool) -> Altered:
    triggers.check_constraint_droppable(table, name)
    if table.primary_key and table.primary_key_name == name:
        return without_key(table), None
    index = find_index(table, name)
    if index is not None and index.is_constraint:
        return without_index(table, index), None
    dropped = [check.oid for check in table.checks if check.name == name]
    if dropped:
        checks = tuple(check for check in table.checks if check.name != name)
        comments = tuple(comment for comment in table.comments if comment.oid not in dropped)
        return replace(table, checks=checks, comments=comments), None
    keys = [key for key in table.foreign_keys if key.name == name]
    if keys:
        return without_keys(table, keys), None
    message = f'constraint "{name}" of relation "{table.name}" does not exist'
    if not if_exists:
        raise UndefinedObject(message)
    return table, skipped(message)


def _rename_constraint(table: Table, name: str, new: str) -> Altered:
    if table.has_constraint(name) and table.has_constraint(new):
        raise DuplicateObject(f'constraint "{new}" for relation "{table.name}" already exists')
    if table.constraint_trigger(name):
        return triggers.with_constraint_renamed(table, name, new), None
    checks = tuple(
        replace(check, name=new) if check.name == name else check for check in table.checks
    )
    if checks != table.checks:
        return replace(table, checks=checks), None
    if any(key.name == name for key in table.foreign_keys):
        renamed = (
            replace(foreign_key, name=new) if foreign_key.name == name else foreign_key
            for foreign_key in table.foreign_keys
        )
        return replace(table, foreign_keys=tuple(renamed)), None
    index = find_index(table, name)
    is_key = bool(table.primary_key) and table.primary_key_name == name
    if not is_key and (index is None or not index.is_constraint):
        raise UndefinedObject(f'constraint "{name}" for table "{table.name}" does not exist')
    return renamed_index(table, name, new), None


def _comment(table: Table, comment: Comment) -> Altered:
    return rules.with_comment(table, comment), None


def _add_index(table: Table, index: NewIndex, oid: int, storage_id: int) -> Altered:
    return index.added_to(table, iter((oid, storage_id))), None


def _add_foreign_key(table: Table, keys: Iterator[NewForeignKey], oid: int) -> Altered:
    return next(keys).added_to(table, oid), None


#: The parameters of each action that take fresh OIDs.
_NEW_OIDS = {
    "move_rows": ("oid", "storage_id"),
    "add_check": ("oid",),
    "create_policy": ("oid",),
    "refresh": ("storage_id",),
    "add_identity": ("oid",),
    "add_index": ("oid", "storage_id"),
    "add_foreign_key": ("oid",),
}

_ACTIONS: dict[str, Callable[..., Altered]] = {
    "rename": _rename,
    "set_schema": _set_schema,
    "set_owner": _set_owner,
    "set_parent": _set_parent,
    "set_prefix": _set_prefix,
    "set_search_mapping": lambda table, text: (replace(table, search_mapping=text), None),
    "rename_column": _rename_column,
    "add_column": _add_column,
    "drop_column": _drop_column,
    "set_default": rules.set_default,
    "drop_not_null": rules.drop_not_null,
    "set_not_null": rules.set_not_null,
    "set_type": _set_type,
    "move_rows": _move_rows,
    "set_sequence": rules.set_sequence,
    "add_identity": rules.add_identity,
    "set_identity": rules.set_identity,
    "drop_identity": rules.drop_identity,
    "drop_expression": rules.drop_expression,
    "add_key": rules.add_key,
    "use_index": rules.use_index,
    "set_hint": hints.set_hint,
    "set_parameters": hints.set_parameters,
    "set_column_hint": hints.set_column_hint,
    "add_index": _add_index,
    "add_foreign_key": _add_foreign_key,
    "set_firing": triggers.set_firing,
    "comment": _comment,
    "enable_security": lambda table, is_on: (policies.with_security(table, is_enabled=is_on), None),
    "force_security": lambda table, is_on: (policies.with_security(table, is_forced=is_on), None),
    "create_policy": policies.put_policy,
    "alter_policy": policies.put_policy,
    "drop_policy": policies.drop_policy,
    "add_check": _add_check,
    "drop_constraint": _drop_constraint,
    "rename_constraint": _rename_constraint,
    "validate_constraint": validated,
    "alter_constraint": deferred,
}
