"""CREATE, ALTER, DROP and COMMENT ON DATABASE."""

from collections.abc import Container
from dataclasses import replace

from phantomdb.base.errors import InUse, Notice, NotSupported, PhantomError, UsageError
from phantomdb.control.catalog.decisions import (
    WARNING,
    Change,
    Decision,
    InvalidSyntax,
    WrongObjectType,
    skipped,
    unsupported,
    updated,
)
from phantomdb.control.catalog.locales import BYTE_ORDERS, Collation, InvalidLocale
from phantomdb.control.catalog.roles.changes import LOGIN_FROM, SUPERUSER_SETTINGS
from phantomdb.control.catalog.roles.databases import (
    CreateDatabase,
    DuplicateDatabase,
    UndefinedDatabase,
)
from phantomdb.control.catalog.roles.descriptor import Database, Role
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import (
    BOOLEANS,
    DefElem,
    RoleSpec,
    String,
    VariableSetKind,
    VariableSetStmt,
)
from phantomdb.control.catalog.templates.copy import CopyDatabase
from phantomdb.control.catalog.templates.refusals import check_copyable
from phantomdb.control.catalog.templates.renumbering import Content

#: The database that every cluster has.
_INITIAL = "postgres"
#: PostgreSQL's template databases. Here they are only names for an empty one.
_TEMPLATES = ("template0", "template1")
#: Separates a stored schema name from the number of its database.
_DATABASE_SEPARATOR = "\x01"
#: The supported values of the options of CREATE DATABASE, and the options that take any value.
_SUPPORTED_VALUES = {
    "encoding": ("utf8", "utf-8", "unicode", "6"),
    "locale_provider": ("libc", "icu", "builtin"),
    "builtin_locale": BYTE_ORDERS,
    "connection_limit": ("-1",),
    "collation_version": (),
    "icu_rules": (),
    "location": (),
}
_LOCALES = ("locale", "lc_collate", "lc_ctype", "icu_locale")
_UNRESTRICTED_OPTIONS = ("owner", "template", "strategy", "tablespace", "oid", *_LOCALES)
_FLAGS = ("is_template", "allow_connections")
_CASELESS_OPTIONS = ("encoding", "locale_provider", *_FLAGS)


class InvalidName(PhantomError, sqlstate="42602"):
    """The name has a character that cannot be stored."""


def _check_new_name(context: Context, name: str) -> None:
    if _DATABASE_SEPARATOR in name:
        raise InvalidName("a name with a control character")
    if name in _TEMPLATES or context.databases(name):
        raise DuplicateDatabase(f'database "{name}" already exists')


def _refuse_initial(name: str) -> None:
    if name == _INITIAL:
        raise unsupported(f"a change of the database {name}")


def _owned_database(context: Context, name: str) -> Database:
    """Return a database, which the current role must own."""
    [database] = context.existing_databases(name)
    context.require_owner(database.access, "database", name)
    return database


def _read_options(
    context: Context, options: tuple[DefElem, ...], command: str, known: Container[str]
) -> dict[str, str]:
    """Check the options of CREATE or ALTER DATABASE, and return those that are not DEFAULT."""
    words: dict[str, str] = {}
    for option in options:
        name = option.defname
        if name in words or name not in known:
            is_repeated = name in words
            error = InvalidSyntax(
                "conflicting or redundant options"
                if is_repeated
                else f'option "{name}" not recognized'
            )
            error.position = context.position(option.location)
            raise error
        word = option.word.lower() if name in _CASELESS_OPTIONS else option.word
        if word and name in _FLAGS and word not in BOOLEANS:
            raise InvalidSyntax(f"{name} requires a Boolean value")
        if word and word not in _SUPPORTED_VALUES.get(name, [word]):
            raise unsupported(f"{command} DATABASE with {name.upper()} {option.word}")
        words[name] = word
    return {option.defname: words[option.defname] for option in options if option.arg}


def create(context: Context, *, dbname: str, options: tuple[DefElem, ...]) -> Change:
    """CREATE DATABASE."""
    words = _read_options(
        context, options, "CREATE", {*_SUPPORTED_VALUES, *_UNRESTRICTED_OPTIONS, *_FLAGS}
    )
    owner_name = words.get("owner", context.session.role)
    owner = context.roles([owner_name]).named(owner_name)
    context.require({"creates_databases": "create database"}, {"member_of": owner.name})
    template = _template(context, words.get("template", "template1"))
    creation = CreateDatabase(
        dbname,
        owner.oid,
        _inherited_collation(words, template) if template else _collation(words),
        is_template=BOOLEANS[words.get("is_template", "false")],
        allows_connections=BOOLEANS[words.get("allow_connections", "true")],
    )
    _check_new_name(context, dbname)
    if template is None:
        return creation

    objects = context.look_up({"database_objects": template.oid}, tuple[Content, ...])
    check_copyable(objects)
    return CopyDatabase(creation, template, objects, template.name == context.session.database)


def _template(context: Context, name: str) -> Database | None:
    """Return a template that the current role may copy, or `None` for an empty one."""
    if name in _TEMPLATES:
        return None
    template = context.databases(name).get(name)
    if template is None:
        raise UndefinedDatabase(f'template database "{name}" does not exist')
    if not template.is_template:
        refusal = f'permission denied to copy database "{name}"'
        context.require({"acts_for": {"role": template.access.owner, "refusal": refusal}})
    return template


def _inherited_collation(options: dict[str, str], template: Database) -> str:
    """Return the template's collation, by which its indexes are sorted. Refuse any other."""
    old = Collation.read(template.collation)
    if template.collation == "default":
        old = Collation(collate="C", ctype="C.UTF-8")
    locale = options.get("locale")
    compared = {
        "collation": (options.get("lc_collate", locale), old.collate),
        "LC_CTYPE": (options.get("lc_ctype", locale), old.ctype),
        "locale provider": (options.get("locale_provider"), "icu" if old.icu_locale else "libc"),
        "ICU locale": (options.get("icu_locale"), old.icu_locale),
    }
    for what, (wanted, inherited) in compared.items():
        if (
            wanted
            and wanted != inherited
            and not (wanted in BYTE_ORDERS and inherited in BYTE_ORDERS)
        ):
            differs = "does not match" if what == "locale provider" else "is incompatible with the"
            raise UsageError(
                f"new {what} ({wanted}) {differs} {what} of the template database ({inherited})",
                hint="Leave the option out, or use TEMPLATE template0.",
            )
    return template.collation


def alter(context: Context, *, dbname: str, options: tuple[DefElem, ...]) -> Change:
    """ALTER DATABASE with IS_TEMPLATE or ALLOW_CONNECTIONS."""
    words = _read_options(context, options, "ALTER", {*_FLAGS, "connection_limit", "tablespace"})
    if "tablespace" in words:
        raise unsupported("ALTER DATABASE .. SET TABLESPACE")
    _refuse_initial(dbname)
    database = _owned_database(context, dbname)

    named = {option.defname for option in options}
    if "is_template" in named:
        database = replace(database, is_template=BOOLEANS[words.get("is_template", "false")])
    if "allow_connections" in named:
        allows = BOOLEANS[words.get("allow_connections", "true")]
        if not allows and dbname == context.session.database:
            raise UsageError("cannot disallow connections for current database")
        database = replace(database, allows_connections=allows)
    return updated(database)


def _collation(options: dict[str, str]) -> str:
    """Return the stored form of a new database's collation."""
    locale = options.get("locale")
    collate = options.get("lc_collate") or locale or "C"
    ctype = options.get("lc_ctype") or locale or "C.UTF-8"
    provider = options.get("locale_provider", "").lower()
    if provider == "icu":
        if (tag := options.get("icu_locale", locale)) is None:
            raise InvalidLocale("ICU locale must be specified")
        return replace(Collation.of_icu(tag), collate=collate, ctype=ctype).stored()
    if "icu_locale" in options:
        raise InvalidLocale("ICU locale cannot be specified unless locale provider is ICU")
    if provider == "builtin" or (collate in BYTE_ORDERS and ctype in BYTE_ORDERS):
        return "default"
    return Collation.of_libc(collate, ctype).stored()


def rename(context: Context, name: str, new: str) -> Change:
    """ALTER DATABASE .. RENAME TO."""
    if name == context.session.database:
        raise NotSupported("current database cannot be renamed")
    _refuse_initial(name)
    database = _owned_database(context, name)
    context.require({"creates_databases": "rename database"})
    _check_new_name(context, new)
    return replace(updated(replace(database, name=new)), unused_database=(database.oid, name))


def set_owner(context: Context, *, object_: String, newowner: RoleSpec) -> Change:
    """ALTER DATABASE .. OWNER TO."""
    [owner] = context.existing_roles([newowner])
    database = _owned_database(context, object_.sval)
    context.require({"creates_databases": "change owner of database"}, {"member_of": owner.name})
    return updated(replace(database, access=database.access.with_owner(owner.oid)))


def comment_on(context: Context, name: str, text: str | None) -> Change:
    """COMMENT ON DATABASE."""
    _refuse_initial(name)
    return updated(replace(_owned_database(context, name), comment=text))


def alter_setting(context: Context, *, dbname: str, setstmt: VariableSetStmt) -> Change:
    """ALTER DATABASE .. SET or RESET."""
    return set_in(context, dbname, None, setstmt)


def set_in(context: Context, name: str, role: Role | None, clause: VariableSetStmt) -> Change:
    """Change an initial setting of the sessions in a database, for one role or for all."""
    setting = clause.setting
    # Login rules belong to roles, and a database's owner must not choose other sessions' roles.
    if setting in (LOGIN_FROM, "role", "session_authorization"):
        raise unsupported(f'parameter "{setting}" for a database')
    if role is None:
        database = _owned_database(context, name)
    else:
        context.require({"configures": role.name})
        [database] = context.existing_databases(name)

    role_oid = role.oid if role else 0
    protected = () if context.caller.is_superuser else SUPERUSER_SETTINGS
    kept = (
        entry
        for entry in database.settings
        if setting or entry[0] != role_oid or entry[1] in protected
    )
    values = {entry[:2]: entry[2] for entry in kept} | {(role_oid, setting): context.setting_value}
    settings = tuple((*key, value) for key, value in values.items() if value is not None)
    decision = updated(replace(database, settings=settings))
    return replace(decision, notices=setting_warnings(context, clause))


def setting_warnings(context: Context, clause: VariableSetStmt) -> tuple[Notice, ...]:
    """Warn of a value that the binder has left out, because it configures PostgreSQL's log."""
    if clause.kind is not VariableSetKind.SET_VALUE or context.setting_value is not None:
        return ()
    message = f'parameter "{clause.setting}" is not supported, and was not stored'
    return (Notice(WARNING, message, hint="Nodes log statements by --slow-statement-ms."),)


def drop(
    context: Context, *, dbname: str, missing_ok: bool, options: tuple[DefElem, ...]
) -> Change:
    """DROP DATABASE, with all its contents. FORCE is the only option."""
    if dbname == context.session.database:
        raise InUse("cannot drop the currently open database")
    _refuse_initial(dbname)
    if missing_ok and not context.databases(dbname):
        return Decision(notices=(skipped(f'database "{dbname}" does not exist'),))

    database = _owned_database(context, dbname)
    if database.is_template:
        raise WrongObjectType("cannot drop a template database")
    contents = context.look_up({"database_contents": database.oid}, tuple[int, ...])
    return Decision(
        dict.fromkeys([*contents, database.oid]),
        unused_database=(database.oid, dbname),
        terminating_role=context.session.role if options else None,
    )
