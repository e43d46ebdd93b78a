"""Checks the owners of the schemas that PhantomDB creates on first use.

Any role with CREATE on the database can create one of them first. Its functions, views and
triggers would then run with the rights of the superuser that uses the schema.
"""

from collections.abc import Sequence

from phantomdb.base.errors import Refused

#: Keeps a user's function from standing in for one that a transaction creates objects with.
OWN_PATH = "SET LOCAL search_path = pg_catalog"
#: Finds the schema `$1` and its relations and functions, if neither a superuser nor the caller owns
#: them. All operands have equal types, so no user's operator fits better than the built-in one.
FOREIGN_OBJECTS = """
    SELECT kind, name::text, rolname::text FROM pg_catalog.pg_roles r JOIN (
        SELECT 'schema' AS kind, ''::name AS name, nspowner AS owner
            FROM pg_catalog.pg_namespace WHERE nspname = $1::name
        UNION ALL SELECT 'relation', relname, relowner FROM pg_catalog.pg_class WHERE relnamespace =
            (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = $1::name)
        UNION ALL SELECT 'function', proname, proowner FROM pg_catalog.pg_proc WHERE pronamespace =
            (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = $1::name)
    ) o ON r.oid = owner WHERE NOT rolsuper AND rolname <> current_user ORDER BY 2 LIMIT 1"""
#: The same for the schema alone, if its tables are meant to have other owners.
FOREIGN_SCHEMA = """
    SELECT 'schema', '', rolname::text
    FROM pg_catalog.pg_namespace JOIN pg_catalog.pg_roles r ON r.oid = nspowner
    WHERE nspname = $1::name AND NOT rolsuper"""


def refuse_foreign(schema: str, rows: Sequence[Sequence[object]]) -> None:
    """Raise `Refused` if one of the queries above has returned a row."""
    for kind, name, owner in rows:
        subject = f"{schema}.{name}" if name else schema
        raise Refused(
            f'{kind} "{subject}" must be owned by a superuser, not by "{owner}"',
            hint="Drop or rename it. If you trust its contents, give it to a superuser instead.",
        )
