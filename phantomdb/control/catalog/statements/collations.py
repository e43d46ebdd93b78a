"""CREATE, ALTER, DROP and COMMENT ON COLLATION. The core refuses to remove one that is in use."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from phantomdb.base.errors import Notice, NotSupported
from phantomdb.control.catalog.decisions import (
    SUCCESS,
    Change,
    Decision,
    DuplicateObject,
    InvalidObjectDefinition,
    InvalidSyntax,
    skipped,
    unsupported,
    updated,
)
from phantomdb.control.catalog.locales import DEFAULT_OID, Collation, UserCollation
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import BOOLEANS, DefElem, List, RoleSpec, String

_OPTIONS = ("from", "locale", "lc_collate", "lc_ctype", "provider", "deterministic", "version")


@dataclass(frozen=True, slots=True)
class CreateCollation:
    """Adds a collation, which has no OID yet, to its database."""

    oids_needed: ClassVar[int] = 1

    database: Database
    collation: Collation
    owner: int

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptor."""
        new = UserCollation(replace(self.collation, oid=numbers[0]), self.owner)
        return updated(replace(self.database, collations=(*self.database.collations, new)))


def _database(context: Context) -> Database:
    return context.existing_databases(context.session.database)[0]


def _defined_collation(context: Context, definition: tuple[DefElem, ...]) -> Collation:
    options = {option.defname: option.word for option in definition}
    for name in options:
        if name == "rules":
            raise unsupported("RULES of a collation")
        if name not in _OPTIONS:
            raise InvalidSyntax(f'collation attribute "{name}" not recognized')
    has_two_locales = "locale" in options and options.keys() & {"lc_collate", "lc_ctype"}
    if len(options) < len(definition) or has_two_locales or options.keys() > {"from"}:
        raise InvalidSyntax("conflicting or redundant options")

    if context.collations:
        copied = Collation.read(context.collations[0] or "")
        if copied.oid == DEFAULT_OID:
            raise InvalidObjectDefinition('collation "default" cannot be copied')
        return copied

    def required(name: str) -> str:
        if (value := options.get(name, options.get("locale"))) is None:
            raise InvalidObjectDefinition(f'parameter "{name}" must be specified')
        return value

    is_deterministic = BOOLEANS.get(options.get("deterministic", "").lower() or "true")
    if is_deterministic is None:
        raise InvalidSyntax("deterministic requires a Boolean value")
    provider = options.get("provider", "libc").lower()
    if provider == "icu":
        return Collation.of_icu(required("locale"), is_deterministic=is_deterministic)
    if provider not in {"libc", "builtin"}:
        raise InvalidObjectDefinition(f"unrecognized collation provider: {provider}")
    if not is_deterministic:
        raise NotSupported("nondeterministic collations not supported with this provider")
    return Collation.of_libc(required("lc_collate"), required("lc_ctype"))


def _is_taken(context: Context, new: Collation) -> bool:
    """Return whether a collation has the name of `new`.

    The role must be able to create in its schema.
    """
    context.existing_schemas(new.schema)
    if new.schema.startswith("pg_"):
        raise unsupported("a collation in a temporary or a system schema")
    context.require({"gives": {"schema": new.schema, "owner": context.session.role}})
    names = (
        (collation.collation.schema, collation.collation.name)
        for collation in _database(context).collations
    )
    return (new.schema, new.name) in names


def _create(
    context: Context,
    *,
    defnames: tuple[String, ...],
    definition: tuple[DefElem, ...],
    if_not_exists: bool,
) -> Change:
    assert context.new_schema, "the binder has chosen the schema"
    new = replace(
        _defined_collation(context, definition), schema=context.new_schema, name=defnames[-1].sval
    )
    if not _is_taken(context, new):
        return CreateCollation(_database(context), new, context.caller.oid)
    message = f'collation "{new.name}" already exists'
    if not if_not_exists:
        raise DuplicateObject(message)
    return Decision(notices=(Notice(DuplicateObject.sqlstate, f"{message}, skipping"),))


def _owned_collations(context: Context) -> list[UserCollation]:
    """Return the named collations that exist. The current role must own them."""
    created = {collation.collation.oid: collation for collation in _database(context).collations}
    owned = []
    for named in map(Collation.read, filter(None, context.collations or ())):
        if named.oid not in created:
            raise unsupported(f'a change of the built-in collation "{named.name}"')
        owned.append(created[named.oid])
        if not context.caller.is_superuser and owned[-1].owner not in context.caller.inherited:
            context.require_owner(Access(owned[-1].owner), "collation", named.name)
    return owned


def _replace_collation(context: Context, old: UserCollation, new: UserCollation) -> Change:
    if new.collation != old.collation and _is_taken(context, new.collation):
        name, schema = new.collation.name, new.collation.schema
        raise DuplicateObject(f'collation "{name}" already exists in schema "{schema}"')
    database = _database(context)
    after = tuple(new if collation == old else collation for collation in database.collations)
    return updated(replace(database, collations=after))


def _rename(context: Context, *, newname: str) -> Change:
    [old] = _owned_collations(context)
    return _replace_collation(
        context, old, old._replace(collation=replace(old.collation, name=newname))
    )


def _set_schema(context: Context, *, newschema: str) -> Change:
    [old] = _owned_collations(context)
    return _replace_collation(
        context, old, old._replace(collation=replace(old.collation, schema=newschema))
    )


def _set_owner(context: Context, *, newowner: RoleSpec) -> Change:
    [owner] = context.existing_roles([newowner])
    [old] = _owned_collations(context)
    context.require({"gives": {"schema": old.collation.schema, "owner": owner.name}})
    return _replace_collation(context, old, old._replace(owner=owner.oid))


def _comment(context: Context, *, comment: str) -> Change:
    [old] = _owned_collations(context)
    return _replace_collation(context, old, old._replace(comment=comment))


def _refresh_version() -> Change:
    # A collation keeps the version that it was created with.
    return Decision(notices=(Notice(SUCCESS, "version has not changed"),))


def _drop(context: Context, *, objects: tuple[List, ...]) -> Change:
    pairs = zip(objects, context.collations or (), strict=True)
    absent = (".".join(name.names) for name, found in pairs if not found)
    notices = tuple(skipped(f'collation "{name}" does not exist') for name in absent)
    if not (dropped := _owned_collations(context)):
        return Decision(notices=notices)
    database = _database(context)
    kept = tuple(collation for collation in database.collations if collation not in dropped)
    return replace(updated(replace(database, collations=kept)), notices=notices)


#: The handler of each kind of syntax node.
HANDLERS: dict[str, Callable[..., Change]] = {
    "AlterCollationStmt": _refresh_version,
    "AlterObjectSchemaStmt": _set_schema,
    "AlterOwnerStmt": _set_owner,
    "CommentStmt": _comment,
    "DefineStmt": _create,
    "DropStmt": _drop,
    "RenameStmt": _rename,
}
