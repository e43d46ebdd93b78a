"""CREATE, ALTER, DROP and COMMENT ON STATISTICS. The objects are kept, and change no plan."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import count
from typing import Any, ClassVar, NamedTuple

from phantomdb.base.errors import Notice, NotSupported, UsageError
from phantomdb.control.catalog.alter.hints import TARGET_MAX
from phantomdb.control.catalog.alter.rules import with_comment
from phantomdb.control.catalog.decisions import (
    WARNING,
    Change,
    Decision,
    DuplicateColumn,
    DuplicateObject,
    InvalidObjectDefinition,
    InvalidSyntax,
    UndefinedObject,
    skipped,
    unsupported,
    updated,
)
from phantomdb.control.catalog.descriptors import Comment, Table
from phantomdb.control.catalog.foreign_keys import TEMPORARY
from phantomdb.control.catalog.formulas import KeyExpression, StatisticsObject, columns_in
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.changes import Denied
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import Integer, List, ObjectType, RoleSpec, String
from phantomdb.control.catalog.statistics_objects import PG_STATISTIC_EXT, without_statistics

#: The letter of each kind in `stxkind`.
_KINDS = {"ndistinct": "d", "dependencies": "f", "mcv": "m"}
#: The fields in which syntax nodes name the kind of their object.
_KIND_FIELDS = ("remove_type", "rename_type", "object_type", "objtype")
#: PostgreSQL's limit on the length of a name.
_NAME_BYTES = 63


class _TableStatistics(NamedTuple):
    table: Table
    statistics: StatisticsObject

    def changed(self, **fields: Any) -> Decision:
        old = self.statistics
        objects = (
            replace(extended, **fields) if extended == old else extended
            for extended in self.table.statistics
        )
        return updated(replace(self.table, statistics=tuple(objects)))


def is_subject(kind: str, node: Mapping[str, Any]) -> bool:
    """Whether a syntax node is a statement on statistics objects."""
    kinds = map(node.get, _KIND_FIELDS)
    return kind.endswith("StatsStmt") or ObjectType.STATISTIC_EXT.value in kinds


def _schemas_of(context: Context, name: Sequence[str]) -> Sequence[str]:
    """Return the schemas in which a possibly qualified name is looked up."""
    match name:
        case [_]:
            return [
                searched for searched in context.search_path if not searched.startswith(TEMPORARY)
            ]
        case [schema, _] | [context.session.database, schema, _]:
            return [context.session.temporary_schema if schema == "pg_temp" else schema]
        case [_, _, _]:
            raise NotSupported(f"cross-database references are not implemented: {'.'.join(name)}")
    raise InvalidSyntax(f"improper qualified name (too many dotted names): {'.'.join(name)}")


def _find(context: Context, *names: Sequence[str]) -> list[_TableStatistics | None]:
    candidates = [[(schema, name[-1]) for schema in _schemas_of(context, name)] for name in names]
    wanted = [place for name_candidates in candidates for place in name_candidates]
    tables = context.look_up({"statistics": wanted}, tuple[Table, ...])
    found = {
        (extended.schema, extended.name): _TableStatistics(table, extended)
        for table in tables
        for extended in table.statistics
    }
    return [
        next(filter(None, map(found.get, name_candidates)), None) for name_candidates in candidates
    ]


def _missing_message(name: Sequence[str]) -> str:
    return f'statistics object "{".".join(name)}" does not exist'


def _undefined(context: Context, name: Sequence[str]) -> UndefinedObject:
    context.existing_schemas(*(qualifier for qualifier in name[-2:-1] if qualifier != "pg_temp"))
    return UndefinedObject(_missing_message(name))


def _owned_statistics(context: Context, name: Sequence[str], shown: str = "") -> _TableStatistics:
    """Return an object, which the current role must own."""
    [found] = _find(context, name)
    if found is None:
        raise _undefined(context, name)
    context.require_owner(Access(found.statistics.owner), "statistics object", shown or name[-1])
    return found


def _check_lifetime(table: Table, schema: str) -> None:
    """Refuse an object whose table and schema would not end together."""
    is_temporary = table.schema.startswith(TEMPORARY) or schema.startswith("pg_temp")
    if is_temporary and table.schema != schema:
        raise unsupported(
            "a statistics object of which only the table or only the schema is temporary",
            hint="Create the statistics of a temporary table in pg_temp.",
        )


@dataclass(frozen=True, slots=True)
class CreateStatistics:
    """Adds an object, which has no OID yet, to its table."""

    oids_needed: ClassVar[int] = 1

    table: Table
    statistics: StatisticsObject

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptor."""
        added = replace(self.statistics, oid=numbers[0])
        return updated(replace(self.table, statistics=(*self.table.statistics, added)))


def _create(
    context: Context,
    *,
    defnames: tuple[String, ...],
    stat_types: tuple[String, ...],
    if_not_exists: bool,
) -> Change:
    [table] = context.targets()
    assert isinstance(table, Table), "the binder has resolved a relation"
    schema = context.new_schema or table.schema
    context.require({"creates_in": schema})
    name = defnames[-1].sval if defnames else _free_name(context, table)
    if any(_find(context, [schema, name])):
        message = f'statistics object "{name}" already exists'
        if not if_not_exists:
            raise DuplicateObject(message)
        return Decision(notices=(Notice(DuplicateObject.sqlstate, f"{message}, skipping"),))

    kinds = _kinds([kind.sval for kind in stat_types], context.keys)
    columns = sorted(at for key in context.keys if key.name for at in columns_in(key.formula.text))
    expressions = tuple(key for key in context.keys if not key.name)
    if len(set(columns)) < len(columns):
        raise DuplicateColumn("duplicate column name in statistics definition")
    if len(set(expressions)) < len(expressions):
        raise DuplicateColumn("duplicate expression in statistics definition")
    _check_lifetime(table, schema)

    owner = context.caller.oid
    created = StatisticsObject(0, schema, name, owner, kinds, tuple(columns), expressions)
    return CreateStatistics(table, created)


def _kinds(named: Sequence[str], keys: Sequence[KeyExpression]) -> str:
    """Return the letters of an object's kinds."""
    expression_kind = "" if all(key.name for key in keys) else "e"
    if len(keys) == 1 and expression_kind:
        if named:
            when = "when building statistics on a single expression"
            raise NotSupported(f"{when}, statistics kinds may not be specified")
        return expression_kind
    for kind in named:
        if kind not in _KINDS:
            raise InvalidSyntax(f'unrecognized statistics kind "{kind}"')
    if len(keys) == 1:
        raise InvalidObjectDefinition("extended statistics require at least 2 columns")
    return "".join(sorted({_KINDS[kind] for kind in named or _KINDS})) + expression_kind


def _free_name(context: Context, table: Table) -> str:
    """Name an object after its table and keys, as PostgreSQL 16 does."""
    stem = "_".join([table.name, *(key.name or "expr" for key in context.keys)]).encode()
    taken = {extended.name for extended in table.statistics}
    labels = (f"_stat{number or ''}" for number in count())
    names = (stem[: _NAME_BYTES - len(label)].decode(errors="ignore") + label for label in labels)
    return next(name for name in names if name not in taken)


def _set_target(
    context: Context,
    *,
    defnames: tuple[String, ...],
    stxstattarget: Integer | None,
    missing_ok: bool,
) -> Change:
    target = stxstattarget.ival if stxstattarget else -1
    if target < -1:
        raise UsageError(f"statistics target {target} is too low")
    name = [part.sval for part in defnames]
    if missing_ok and not any(_find(context, name)):
        return Decision(notices=(skipped(_missing_message(name)),))
    decision = _owned_statistics(context, name, ".".join(name)).changed(
        target=min(target, TARGET_MAX)
    )
    lowering = Notice(WARNING, f"lowering statistics target to {TARGET_MAX}")
    return replace(decision, notices=(lowering,)) if target > TARGET_MAX else decision


def _move(context: Context, found: _TableStatistics, schema: str, name: str) -> Change:
    context.require({"creates_in": schema})
    if any(_find(context, [schema, name])):
        raise DuplicateObject(f'statistics object "{name}" already exists in schema "{schema}"')
    return found.changed(schema=schema, name=name)


def _rename(context: Context, *, object_: List, newname: str) -> Change:
    found = _owned_statistics(context, object_.names)
    return _move(context, found, found.statistics.schema, newname)


def _set_schema(context: Context, *, object_: List, newschema: str) -> Change:
    found = _owned_statistics(context, object_.names)
    _check_lifetime(found.table, newschema)
    context.existing_schemas(newschema)
    if newschema == found.statistics.schema:
        return Decision()
    return _move(context, found, newschema, found.statistics.name)


def _set_owner(context: Context, *, object_: List, newowner: RoleSpec) -> Change:
    [owner] = context.existing_roles([newowner])
    if any(
        match and match.statistics.owner == owner.oid for match in _find(context, object_.names)
    ):
        return Decision()
    found = _owned_statistics(context, object_.names)
    context.require({"gives": {"schema": found.statistics.schema, "owner": owner.name}})
    return found.changed(owner=owner.oid)


def _comment(context: Context, *, object_: List, comment: str) -> Change:
    table, statistics = _owned_statistics(context, object_.names, ".".join(object_.names))
    return updated(with_comment(table, Comment(PG_STATISTIC_EXT, statistics.oid, 0, comment)))


def _drop(context: Context, *, objects: tuple[List, ...], missing_ok: bool) -> Change:
    names = [named.names for named in objects]
    schemas = context.schemas(
        *sorted({schema for name in names for schema in _schemas_of(context, name)})
    )
    tables: dict[int, Table] = {}
    notices = []
    for name, found in zip(names, _find(context, *names), strict=True):
        if found is None:
            if not missing_ok:
                raise _undefined(context, name)
            lacks_schema = len(name) > 1 and name[-2] not in {*schemas, "pg_temp"}
            notices.append(
                skipped(
                    f'schema "{name[-2]}" does not exist'
                    if lacks_schema
                    else _missing_message(name)
                )
            )
            continue

        table, statistics = found
        owners = (statistics.owner, schemas[statistics.schema].access.owner)
        if not context.caller.is_superuser and set(owners).isdisjoint(context.caller.inherited):
            raise Denied(f"must be owner of statistics object {'.'.join(name)}")
        tables[table.oid] = without_statistics(tables.get(table.oid, table), [statistics])
    return replace(updated(*tables.values()), notices=tuple(notices))


#: The handler of each kind of syntax node.
HANDLERS: dict[str, Callable[..., Change]] = {
    "AlterObjectSchemaStmt": _set_schema,
    "AlterOwnerStmt": _set_owner,
    "AlterStatsStmt": _set_target,
    "CommentStmt": _comment,
    "CreateStatsStmt": _create,
    "DropStmt": _drop,
    "RenameStmt": _rename,
}
