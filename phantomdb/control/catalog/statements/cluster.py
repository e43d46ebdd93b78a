"""CLUSTER. Rows are always stored in the order of the primary key, and can have no other."""

from phantomdb.base.errors import AbsentFeature
from phantomdb.control.catalog.alter.hints import CLUSTER, HintTarget, set_hint
from phantomdb.control.catalog.decisions import (
    Change,
    Decision,
    InvalidSyntax,
    UndefinedObject,
    WrongObjectType,
    unsupported,
    updated,
)
from phantomdb.control.catalog.descriptors import PRIMARY_KEY, Table
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import BOOLEANS, DefElem


def cluster(context: Context, *, indexname: str, params: tuple[DefElem, ...]) -> Change:
    """CLUSTER of one table, or of all that the current role owns."""
    for option in params:
        if option.defname != "verbose":
            error = InvalidSyntax(f'unrecognized CLUSTER option "{option.defname}"')
            error.position = context.position(option.location)
            raise error
        if option.arg and option.word.lower() not in BOOLEANS:
            raise InvalidSyntax("verbose requires a Boolean value")
    if not context.existing:
        return _cluster_all(context)

    [table] = context.targets()
    assert isinstance(table, Table), "the binder has resolved a relation"
    if table.kind not in {"table", "materialized view"}:
        raise WrongObjectType(f'"{table.name}" is not a table or materialized view')
    context.require_owner(table.granted, table.kind, table.name)
    if table.partitioning and indexname:
        raise unsupported("CLUSTER of a partitioned table")

    if indexname:
        table = set_hint(table, HintTarget("index", indexname), CLUSTER, "")[0]
    if all(hint.name != CLUSTER for hint in table.hints):
        raise UndefinedObject(f'there is no previously clustered index for table "{table.name}"')
    _check_order(table)
    return updated(table)


def _cluster_all(context: Context) -> Change:
    [database] = context.existing_databases(context.session.database)
    caller = context.caller
    for descriptor in context.descriptors({"database_objects": database.oid}):
        if isinstance(descriptor, Table) and (
            caller.is_superuser or descriptor.granted.owner in caller.inherited
        ):
            _check_order(descriptor)
    return Decision()


def _check_order(table: Table) -> None:
    if any(hint.name == CLUSTER and hint.of != PRIMARY_KEY for hint in table.hints):
        raise AbsentFeature(
            "CLUSTER on an index other than the primary key is not supported",
            detail=f'The rows of "{table.name}" are stored in the order of their keys.',
        )
