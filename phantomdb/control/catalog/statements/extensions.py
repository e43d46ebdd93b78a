"""CREATE, DROP and COMMENT ON EXTENSION.

An extension's types, functions and views are built in. Creating it only records it, as a schema
with a reserved name, which `pg_extension` then shows.
"""

from dataclasses import dataclass

from phantomdb.base.errors import AbsentFeature, Notice, NotSupported
from phantomdb.control.catalog.decisions import (
    Change,
    Decision,
    DependentObjectsExist,
    DuplicateObject,
    UndefinedObject,
    skipped,
    unsupported,
)
from phantomdb.control.catalog.namespaces import CommentSchema, CreateSchema
from phantomdb.control.catalog.statements.context import Context, Schema
from phantomdb.control.catalog.statements.syntax import DefElem, String

#: The extensions that come with PostgreSQL.
_CONTRIB = """
    adminpack amcheck autoinc bloom btree_gin btree_gist citext cube dblink dict_int dict_xsyn
    earthdistance file_fdw fuzzystrmatch hstore insert_username intagg intarray isn lo ltree
    moddatetime old_snapshot pageinspect pg_buffercache pg_freespacemap pg_prewarm
    pg_stat_statements pg_surgery pg_trgm pg_visibility pg_walinspect pgcrypto pgrowlocks
    pgstattuple postgres_fdw refint seg sslinfo tablefunc tcn tsm_system_rows tsm_system_time
    unaccent uuid-ossp xml2""".split()  # noqa: SIM905 - a paragraph is shorter than a list
#: The extension that every database has.
_PLPGSQL = "plpgsql"


@dataclass(frozen=True, slots=True)
class Extension:
    """An available extension. A database has it if it has the schema `marker`."""

    name: str
    version: str
    comment: str
    marker: str
    is_in_public: bool


def available_extensions(context: Context) -> dict[str, Extension]:
    """Return the extensions that can be created, by name."""
    return {
        extension.name: extension
        for extension in context.look_up("extensions", tuple[Extension, ...])
    }


def _available_extension(context: Context, command: str, name: str) -> Extension:
    available = available_extensions(context)
    if name not in available:
        names = ", ".join(extension for extension in available if extension != _PLPGSQL)
        # A PostgreSQL server may lack any extension outside contrib too, so migrations catch that
        # error.
        kind = AbsentFeature if name in _CONTRIB else NotSupported
        message = f'{command} EXTENSION "{name}" is not supported'
        raise kind(message, hint=f"The extensions are {names}.")
    return available[name]


def _marker(context: Context, extension: Extension) -> Schema | None:
    return context.schemas(extension.marker).get(extension.marker)


def create(
    context: Context, *, extname: str, if_not_exists: bool, options: tuple[DefElem, ...]
) -> Change:
    """CREATE EXTENSION."""
    extension = _available_extension(context, "CREATE", extname)
    home = "public" if extension.is_in_public else "pg_catalog"
    if any(
        option.defname == "schema" and option.word not in (home, "pg_catalog") for option in options
    ):
        raise AbsentFeature(f'extension "{extname}" must be installed in schema "{home}"')

    if _marker(context, extension):
        message = f'extension "{extname}" already exists'
        if not if_not_exists:
            raise DuplicateObject(message)
        return Decision(notices=(Notice(DuplicateObject.sqlstate, f"{message}, skipping"),))
    context.require("creates_schemas")
    return CreateSchema(extension.marker, if_not_exists=False, existing=None)


def drop(context: Context, *, objects: tuple[String, ...], missing_ok: bool) -> Change:
    """DROP EXTENSION."""
    if len(objects) > 1:
        hint = "Drop each with a statement of its own."
        raise unsupported("DROP EXTENSION of several extensions", hint=hint)
    name = objects[0].sval
    if name == _PLPGSQL:
        raise unsupported("DROP EXTENSION plpgsql")

    marker = _marker(context, _available_extension(context, "DROP", name))
    if marker is None:
        message = f'extension "{name}" does not exist'
        if not missing_ok:
            raise UndefinedObject(message)
        return Decision(notices=(skipped(message),))
    context.require_owner(marker.access, "extension", name)

    if dependent := context.look_up({"extension_dependent": name}, str):
        undo = "call undistribute_table() on them" if name == "citus" else "their columns"
        raise DependentObjectsExist(
            f"cannot drop extension {name} because other objects depend on it",
            detail=f"table {dependent} depends on extension {name}",
            hint=f"Drop such tables, or {undo}.",
        )
    return Decision({marker.oid: None})


def comment_on(context: Context, name: str, text: str | None) -> Change:
    """COMMENT ON EXTENSION, which dumps contain."""
    extension = available_extensions(context).get(name)
    if extension is None or (marker := _marker(context, extension)) is None:
        raise UndefinedObject(f'extension "{name}" does not exist')
    if name == _PLPGSQL:
        # Older dumps repeat its comment.
        if text != extension.comment:
            raise unsupported("changing the comment on plpgsql")
        return Decision()
    context.require_owner(marker.access, "extension", name)
    return CommentSchema(marker.name, text, marker.row)
