"""CREATE, ALTER and DROP PUBLICATION.

Publications are part of their database's descriptor. So they are transactional, and the decoder
finds them as they were at each commit.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from phantomdb.base.errors import Refused, UsageError
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.control.catalog.decisions import (
    Change,
    Decision,
    DuplicateObject,
    InvalidSyntax,
    UndefinedObject,
    skipped,
    unsupported,
    updated,
)
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.roles.access import FIRST_ROLE, Access
from phantomdb.control.catalog.roles.changes import Denied
from phantomdb.control.catalog.roles.descriptor import Attribute, Database, Publication, Role
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import (
    BOOLEANS,
    AlterPublicationAction,
    DefElem,
    PublicationObjSpec,
    PublicationObjSpecType,
    RoleSpec,
    String,
)

_ACTIONS = {"insert": "I", "update": "U", "delete": "D", "truncate": "T"}
_ROW_ACTIONS = {"insert", "update", "delete"}
#: For a table and for a schema: the errors of adding it twice, and of dropping an absent one.
_TABLE_ERRORS = (
    'relation "{}" is already member of publication "{}"',
    'relation "{}" is not part of the publication',
)
_SCHEMA_ERRORS = (
    'schema "{}" is already member of publication "{}"',
    'tables from schema "{}" are not part of the publication',
)


def is_publishable(schema: str) -> bool:
    """Whether a schema's tables can be published, unlike temporary tables and system catalogs."""
    return not schema.startswith("pg_") and schema != "phantom_subscription"


@dataclass(frozen=True, slots=True)
class _Store:
    """Stores a publication. Each OID in it that is 0 becomes a fresh one."""

    database: Database
    publication: Publication

    @property
    def oids_needed(self) -> int:
        publication = self.publication
        return [
            publication.oid,
            *(oid for _, oid in (*publication.tables, *publication.schemas)),
        ].count(0)

    def decide(self, numbers: Sequence[int]) -> Decision:
        fresh_oids = iter(numbers)
        new = replace(self.publication, oid=self.publication.oid or next(fresh_oids))
        tables, schemas = (
            tuple(sorted((member, oid or next(fresh_oids)) for member, oid in members))
            for members in (new.tables, new.schemas)
        )
        by_oid = {publication.oid: publication for publication in self.database.publications}
        by_oid[new.oid] = replace(new, tables=tables, schemas=schemas)
        return updated(replace(self.database, publications=tuple(by_oid.values())))


def _database(context: Context) -> Database:
    [database] = context.existing_databases(context.session.database)
    return database


def _owned_publication(context: Context, name: str) -> Publication:
    for publication in _database(context).publications:
        if publication.name == name:
            _require_owner(context, Access(publication.owner), f"publication {name}")
            return publication
    raise UndefinedObject(f'publication "{name}" does not exist')


def _require_owner(context: Context, access: Access, description: str) -> None:
    """Check an owner without a look-up, since a statement may name any number of objects."""
    if not context.caller.is_superuser and access.owner not in context.caller.inherited:
        raise Denied(f"must be owner of {description}")


def _check_unused(context: Context, name: str) -> None:
    if any(publication.name == name for publication in _database(context).publications):
        raise DuplicateObject(f'publication "{name}" already exists')


def _with_options(publication: Publication, options: Sequence[DefElem]) -> Publication:
    if len({option.defname for option in options}) < len(options):
        raise InvalidSyntax("conflicting or redundant options")
    for option in options:
        word = option.word.lower()
        if option.defname == "publish":
            if option.arg is None:
                raise InvalidSyntax("publish requires a parameter")
            named = [action.strip() for action in word.split(",")] if word.strip() else []
            if unknown := [action for action in named if action not in _ACTIONS]:
                raise InvalidSyntax(
                    f'unrecognized value for publication option "publish": "{unknown[0]}"'
                )
            # The decoder sends a row's net change, which may be of another kind than the statements
            # that made it.
            if set(named) & _ROW_ACTIONS not in (set(), _ROW_ACTIONS):
                hint = "Publish all three, and filter at the consumer."
                raise unsupported("publishing only some of insert, update and delete", hint=hint)
            actions = "".join(initial for name, initial in _ACTIONS.items() if name in named)
            publication = replace(publication, actions=actions)
        elif option.defname == "publish_via_partition_root":
            if (is_on := BOOLEANS.get(word if option.arg else "on")) is None:
                raise InvalidSyntax(f"{option.defname} requires a Boolean value")
            publication = replace(publication, is_via_root=is_on)
        else:
            raise InvalidSyntax(f'unrecognized publication parameter: "{option.defname}"')
    return publication


def _check_table(context: Context, table: Table) -> None:
    _require_owner(context, table.access or Access(FIRST_ROLE), f"{table.kind} {table.name}")
    if table.kind != "table":
        kind = table.kind
    elif table.schema.startswith("pg_temp"):
        kind = "temporary table"
    elif table.oid < FIRST_USER_OID or not is_publishable(table.schema):
        kind = "system table"
    else:
        return
    detail = f"This operation is not supported for {kind}s."
    raise UsageError(f'cannot add relation "{table.name}" to publication', detail=detail)


def _schemas(context: Context, objects: Sequence[PublicationObjSpec]) -> dict[int, str]:
    names = (spec.name for spec in objects if spec.pubobjtype is PublicationObjSpecType.SCHEMA)
    return {schema.oid: schema.name for schema in context.existing_schemas(*names)}


def _changed_members(
    publication: str,
    old: Mapping[int, int],
    named: Mapping[int, str],
    action: AlterPublicationAction,
    errors: tuple[str, str],
) -> tuple[tuple[int, int], ...]:
    """Return the memberships of tables or of schemas after an action."""
    repeated, absent = errors
    members = {} if action is AlterPublicationAction.SET else dict(old)
    for oid, name in named.items():
        if action is AlterPublicationAction.DROP:
            if not members.pop(oid, None):
                raise UndefinedObject(absent.format(name))
        elif oid in members:
            raise DuplicateObject(repeated.format(name, publication))
        else:
            members[oid] = old.get(oid, 0)
    return tuple(members.items())


def _with_objects(
    context: Context, old: Publication, schemas: Mapping[int, str], action: AlterPublicationAction
) -> Publication:
    tables = [table for table in context.existing if isinstance(table, Table)]
    if action is not AlterPublicationAction.DROP:
        for table in tables:
            _check_table(context, table)
        for name in schemas.values():
            if not is_publishable(name):
                detail = "This operation is not supported for system schemas."
                raise UsageError(f'cannot add schema "{name}" to publication', detail=detail)
    named = {table.oid: table.name for table in tables}
    return replace(
        old,
        tables=_changed_members(old.name, dict(old.tables), named, action, _TABLE_ERRORS),
        schemas=_changed_members(old.name, dict(old.schemas), schemas, action, _SCHEMA_ERRORS),
    )


def create(
    context: Context,
    *,
    pubname: str,
    options: tuple[DefElem, ...],
    pubobjects: tuple[PublicationObjSpec, ...],
    for_all_tables: bool,
) -> Change:
    """CREATE PUBLICATION."""
    context.require("creates_schemas")
    schemas = _schemas(context, pubobjects)
    if (for_all_tables or schemas) and not context.caller.is_superuser:
        clause = "ALL TABLES" if for_all_tables else "TABLES IN SCHEMA"
        raise Denied(f"must be superuser to create FOR {clause} publication")
    _check_unused(context, pubname)
    new = _with_options(Publication(0, pubname, context.caller.oid, for_all_tables), options)
    return _Store(
        _database(context), _with_objects(context, new, schemas, AlterPublicationAction.ADD)
    )


def alter(
    context: Context,
    *,
    pubname: str,
    options: tuple[DefElem, ...],
    pubobjects: tuple[PublicationObjSpec, ...],
    action: AlterPublicationAction,
) -> Change:
    """ALTER PUBLICATION .. ADD, DROP or SET."""
    old = _owned_publication(context, pubname)
    if options:
        return _Store(_database(context), _with_options(old, options))
    schemas = _schemas(context, pubobjects)
    if schemas and action is not AlterPublicationAction.DROP and not context.caller.is_superuser:
        raise Denied("must be superuser to add or set schemas")
    if old.has_all_tables:
        kind = "Schemas" if schemas else "Tables"
        raise Refused(
            f'publication "{pubname}" is defined as FOR ALL TABLES',
            detail=f"{kind} cannot be added to or dropped from FOR ALL TABLES publications.",
        )
    return _Store(_database(context), _with_objects(context, old, schemas, action))


def rename(context: Context, name: str, new: str) -> Change:
    """ALTER PUBLICATION .. RENAME TO."""
    old = _owned_publication(context, name)
    _check_unused(context, new)
    return _Store(_database(context), replace(old, name=new))


def _with_owner(context: Context, old: Publication, owner: Role) -> Publication:
    needs_superuser = (old.has_all_tables or old.schemas) and not context.caller.is_superuser
    if needs_superuser and not owner.has(Attribute.SUPERUSER):
        raise Denied(
            f'permission denied to change owner of publication "{old.name}"',
            hint="The owner of a publication of all tables or of a schema must be a superuser.",
        )
    return replace(old, owner=owner.oid)


def set_owner(context: Context, name: str, role: RoleSpec) -> Change:
    """ALTER PUBLICATION .. OWNER TO."""
    [owner] = context.existing_roles([role])
    old = _owned_publication(context, name)
    context.require({"member_of": owner.name}, "creates_schemas")
    return _Store(_database(context), _with_owner(context, old, owner))


def reassigned(context: Context, old: Iterable[Role], new: Role) -> Database | None:
    """Return the current database after REASSIGN OWNED, if its publications change."""
    database = _database(context)
    oids = {role.oid for role in old}
    after = tuple(
        _with_owner(context, publication, new) if publication.owner in oids else publication
        for publication in database.publications
    )
    return None if after == database.publications else replace(database, publications=after)


def drop(context: Context, *, objects: tuple[String, ...], missing_ok: bool) -> Change:
    """DROP PUBLICATION."""
    dropped = set()
    notices = []
    for name in objects:
        try:
            dropped.add(_owned_publication(context, name.sval).oid)
        except UndefinedObject as error:
            if not missing_ok:
                raise
            notices.append(skipped(error.message))
    database = _database(context)
    kept = tuple(
        publication for publication in database.publications if publication.oid not in dropped
    )
    decision = updated(replace(database, publications=kept)) if dropped else Decision()
    return replace(decision, notices=tuple(notices))
