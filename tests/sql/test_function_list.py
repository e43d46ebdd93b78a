"""Each function of PostgreSQL 15 can be called, or `absent_functions.toml` says why not."""

import tomllib
from fnmatch import fnmatchcase
from pathlib import Path

import pytest
from kit.clients.frontend import Frontend
from kit.sql.databases import Database

ABSENT = tomllib.loads(Path(__file__).with_name("absent_functions.toml").read_text())
#: Leaves out the functions that only the server can call, and those behind operators.
FUNCTIONS = """
    SELECT proname::text, proargtypes::regtype[]::text[], prorettype::regtype::text,
        provariadic NOT IN (0, '"any"'::regtype), proretset, coalesce(aggkind, prokind)::text
    FROM pg_proc LEFT JOIN pg_aggregate ON aggfnoid = oid
    WHERE pronamespace = 'pg_catalog'::regnamespace
        AND NOT (proargtypes::oid[] || prorettype)::regtype[] && '{internal,cstring,cstring[]}'
        AND coalesce(obj_description(oid, 'pg_proc'), '') NOT LIKE 'implementation of %'
"""
#: An argument for each pseudo-type.
ARGUMENTS = {
    **dict.fromkeys(['"any"', "anyelement", "anynonarray", "anycompatible"], "1"),
    **dict.fromkeys(["anyarray", "anycompatiblearray"], "ARRAY[1]"),
    "anyrange": "int4range(1, 2)",
    "anymultirange": "int4multirange()",
    "anyenum": "NULL::listed",
    "record": "ROW(1)",
    "boolean": "true",
    # The catalogs store these as text.
    "pg_node_tree": "NULL",
}


def call(name, types, is_variadic, kind):
    arguments = [ARGUMENTS.get(it, f"NULL::{it}") for it in types]
    if is_variadic:
        arguments[-1] = f"VARIADIC {arguments[-1]}"
    clause = "OVER ()" if kind == "w" else ""
    if kind in "oh":
        clause = f"WITHIN GROUP (ORDER BY {arguments.pop() if kind == 'o' else 1})"
    return f'"{name}"({", ".join(arguments)}) {clause}'


def absent_functions(oracle, node):
    """Yield the name and the types of each overload that the binder lacks."""
    with Database(oracle, "postgres").connect() as db:
        functions = db.execute(FUNCTIONS).fetchall()
    with Frontend.connect(node.pg.port) as db:
        assert not db.query("BEGIN; CREATE TYPE listed AS ENUM (); SAVEPOINT start").errors
        for name, types, result, is_variadic, is_set, kind in functions:
            # Nothing runs, since some functions have effects.
            sql = f"SELECT {'* FROM ' * is_set}{call(name, types, is_variadic, kind)}"
            errors = db.query(f"ROLLBACK TO start; PREPARE it AS {sql}; DEALLOCATE it").errors
            assert not any(it["C"] == "XX000" for it in errors), sql
            if any(it["M"].startswith(("function ", "type ")) for it in errors):
                yield name, [*types, result]


def is_meant(pattern, name, types):
    wanted_name, _, wanted_type = pattern.partition(":")
    return fnmatchcase(name, wanted_name) and any(
        fnmatchcase(it, wanted_type or "*") for it in types
    )


@pytest.mark.slow
def test_the_absent_functions_are_those_listed(oracle, node):
    absent = list(absent_functions(oracle, node))
    patterns = " ".join(ABSENT.values()).split()
    unlisted = {it[0] for it in absent if not any(is_meant(pattern, *it) for pattern in patterns)}
    outdated = [pattern for pattern in patterns if not any(is_meant(pattern, *it) for it in absent)]
    assert not unlisted, " ".join(sorted(unlisted))
    assert not outdated, " ".join(outdated)
