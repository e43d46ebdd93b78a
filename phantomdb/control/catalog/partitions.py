"""The rules that the descriptor of a partitioned table, a parent or a child obeys.

The core checks bounds, and repeats a change on each partition as a statement of its own
(`rust_core/sql/ddl/src/ddl/inherit.rs`).
"""

from collections.abc import Collection
from dataclasses import replace

from phantomdb.base.errors import AbsentFeature, NotSupported
from phantomdb.control.catalog.decisions import InvalidDefinition, WrongObjectType
from phantomdb.control.catalog.descriptors import PRIMARY_KEY, TABLE_ITSELF, Hint, Index, Table
from phantomdb.control.catalog.formulas import KeyExpression, columns_in, with_names
from phantomdb.control.catalog.publishing import DETACHED
from phantomdb.control.catalog.sharding import Reference


def check_partitioned(table: Table) -> None:
    """Raise `NotSupported` if a partitioned table has something that needs rows of its own."""
    if table.partitioning is None:
        return
    absent = {
        "a key prefix on": any(table.prefixes),
        "a search mapping on": table.search_mapping,
    }
    for what, is_used in absent.items():
        if is_used:
            raise AbsentFeature(f'{what} partitioned table "{table.name}" is not supported')
    for key in table.partitioning.keys:
        if table.primary_key:
            _check_unique(table, "PRIMARY KEY", table.primary_key, key)
        for index in table.indexes:
            if index.exclusion:
                _check_unique(table, "EXCLUDE", index.equal_columns, key)
            elif index.is_unique or index.deferrable:
                kind = "PRIMARY KEY" if index.is_primary else "UNIQUE"
                _check_unique(table, kind, dict(index.keys), key)


def check_inheriting(table: Table) -> None:
    """Refuse the features that do not combine with INHERITS."""
    if table.partitioning and any(check.is_no_inherit for check in table.checks):
        raise InvalidDefinition(
            f'cannot add NO INHERIT constraint to partitioned table "{table.name}"'
        )
    if not any(table.inheritance):
        return
    if table.partitioning or table.partition:
        raise WrongObjectType(f'table "{table.name}" cannot use both partitioning and inheritance')
    if table.distribution == Reference() or (table.sharding and not table.sharding.is_home):
        raise AbsentFeature(f'inheritance of distributed table "{table.name}" is not supported')
    if table.inheritance.children and (any(table.prefixes) or table.search_mapping):
        what = f'a key prefix or search mapping on parent table "{table.name}"'
        raise AbsentFeature(f"{what} is not supported")


def _check_unique(table: Table, kind: str, columns: Collection[int], key: KeyExpression) -> None:
    """Refuse a unique key whose equal values could lie in different partitions."""
    number = key.formula.text.removeprefix("$")
    if not number.isdigit():
        raise NotSupported(
            f"unsupported {kind} constraint with partition key definition",
            detail=f"{kind} constraints cannot be used when partition keys include expressions.",
        )
    if int(number) not in columns:
        raise NotSupported(
            "unique constraint on partitioned table must include all partitioning columns",
            detail=f'{kind} constraint on table "{table.name}" lacks column '
            f'"{table.columns[int(number) - 1].name}" which is part of the partition key.',
        )


def check_not_in_key(table: Table, at: int, verb: str) -> None:
    """Raise `InvalidDefinition` if the partition key reads the column at index `at`."""
    keys = table.partitioning.keys if table.partitioning else ()
    if any(at + 1 in columns_in(key.formula.text) for key in keys):
        raise InvalidDefinition(
            f'cannot {verb} column "{table.columns[at].name}" because it is part of the '
            f'partition key of relation "{table.name}"'
        )


def with_unattached(table: Table, before: Table) -> Table:
    """Mark the indexes that a change with ONLY has added as attached to no partition's index."""
    older = {index.oid for index in before.indexes}
    new = [index.oid for index in table.indexes if index.oid not in older]
    new += [PRIMARY_KEY] if table.primary_key and not before.primary_key else []
    marks = (
        Hint(index_number, 0, _unattached_hint_name(oid), "t")
        for index_number in new
        for oid in table.partitions
    )
    return replace(table, hints=(*table.hints, *marks))


def with_copied_keys(table: Table, before: Table) -> Table:
    """Mark the key constraints that a step has added to a partition, for `connoinherit`."""
    older = {index.oid for index in before.indexes}
    new = [index.oid for index in table.indexes if index.is_constraint and index.oid not in older]
    new += [PRIMARY_KEY] if table.primary_key and not before.primary_key else []
    return replace(
        table,
        hints=(*table.hints, *(Hint(index_number, 0, "COPIED KEY", "t") for index_number in new)),
    )


def without_unattached(table: Table, partition: int) -> Table:
    """Remove the marks of `with_unattached` for one partition."""
    return replace(
        table,
        hints=tuple(hint for hint in table.hints if hint.name != _unattached_hint_name(partition)),
    )


def with_concurrent_detach(table: Table, partition: int) -> Table:
    """Record DETACH CONCURRENTLY, which lets the table's open readers continue."""
    kept = (hint for hint in table.hints if hint.name != DETACHED)
    return replace(table, hints=(*kept, Hint(TABLE_ITSELF, 0, DETACHED, str(partition))))


def with_complete_indexes(table: Table) -> Table:
    """Leave out the primary key and the indexes that `with_unattached` has marked."""
    marks = set(map(_unattached_hint_name, table.partitions))
    incomplete = {hint.of for hint in table.hints if hint.name in marks}
    return replace(
        table,
        primary_key=() if PRIMARY_KEY in incomplete else table.primary_key,
        indexes=tuple(index for index in table.indexes if index.oid not in incomplete),
    )


def own_indexes(table: Table, parent: Table | None) -> list[Index]:
    """Return a table's indexes, without a partition's copies of its parent's."""
    if parent is None:
        return list(table.indexes)
    marked = {hint.of for hint in parent.hints if hint.name == _unattached_hint_name(table.oid)}
    copied = [_definition(parent, index) for index in parent.indexes if index.oid not in marked]
    own = []
    for index in table.indexes:
        if (definition := _definition(table, index)) in copied:
            copied.remove(definition)
        else:
            own.append(index)
    return own


def _definition(table: Table, index: Index) -> tuple[object, ...]:
    names = [column.name for column in table.columns]
    columns = [number and names[number - 1] for number in (*dict(index.keys), *index.included)]
    formulas = [with_names(formula.text, names) for formula in index.formulas]
    return columns, formulas, index.method, index.is_unique, index.is_constraint


def _unattached_hint_name(partition: int) -> str:
    return f"UNATTACHED {partition}"
