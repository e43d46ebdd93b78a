"""The signatures of PostgreSQL's operators and functions, and of pgvector's."""

import re

from kit.clients.frontend import Frontend

#: Functions that wait, or that act on sessions, settings or the cluster.
HAS_EFFECTS = re.compile(r"pg_sleep|advisory|_backend|set_config|pg_notify|pg_reload|pg_promote")
TYPE_NAMES = """ARRAY(
    SELECT regexp_replace(typname, '^_(.*)', '\\1[]')
    FROM unnest({}) WITH ORDINALITY a (oid, at) JOIN pg_type USING (oid) ORDER BY at)"""
OPERATORS = f"""
    SELECT oprname, 'o', array_to_string({TYPE_NAMES.format("ARRAY[oprleft, oprright]")}, ' ')
    FROM pg_operator ORDER BY oid"""
FUNCTIONS = f"""
    SELECT proname, prokind, array_to_string({TYPE_NAMES.format("proargtypes::oid[]")}, ' ')
    FROM pg_proc WHERE pronamespace = 'pg_catalog'::regnamespace ORDER BY oid"""
#: Syntax, and pgvector's calls, with the types of their operands.
OTHER_CALLS = [
    *((f"{{}} {name} {{}}", "vector vector") for name in ("<->", "<=>", "<#>", "<+>", "+", "*")),
    *((f"{name}({{}})", "vector") for name in ("vector_norm", "l2_normalize", "avg", "sum")),
    *((f"{{}} {name} {{}}", "halfvec halfvec") for name in ("<->", "<=>", "+", "*", "||")),
    *((f"{name}({{}})", "halfvec") for name in ("l2_norm", "l2_normalize", "avg", "sum")),
    *((f"{{}} {name} {{}}", "sparsevec sparsevec") for name in ("<->", "<=>", "<#>", "<+>", "<")),
    *((f"{name}({{}})", "sparsevec") for name in ("l2_norm", "l2_normalize")),
    *(("subvector({}, {}, {})", f"{kind} int4 int4") for kind in ("vector", "halfvec")),
    ("({})[{}]", "anyarray int4"),
    ("({})[{}:{}]", "anyarray int4 int4"),
    ("({})[{}:][:{}]", "anyarray int4 int4"),
    ("({})[{}]", "jsonb text"),
    ("{} = ANY ({})", "anyelement anyarray"),
    ("{} < ALL ({})", "anyelement anyarray"),
    ("ARRAY[{}, {}]", "anyarray anyarray"),
    ("greatest({}, {})", "anyelement anyelement"),
    ("nullif({}, {})", "anyarray anyarray"),
    ("{} IS DISTINCT FROM {}", "any any"),
    ("coalesce({}, {})", "any any"),
    ("to_jsonb(ROW({}, {}))", "any any"),
    ("{} LIKE {} ESCAPE {}", "text text text"),
    ("percentile_cont({}) WITHIN GROUP (ORDER BY {})", "float8 any"),
    ("percentile_disc({}) WITHIN GROUP (ORDER BY {})", "float8[] any"),
]


def calls(oracle: int) -> list[tuple[str, list[str]]]:
    """Return a template for each operator and function, and the types of its operands."""
    found = [(template, types.split()) for template, types in OTHER_CALLS]
    with Frontend.connect(oracle) as peer:
        rows = peer.query(OPERATORS).values() + peer.query(FUNCTIONS).values()
    for name, kind, listed in rows:
        types = listed.split()
        if kind == "o":
            found.append((f"{{}} {name} {{}}" if len(types) == 2 else f"{name} {{}}", types))
        elif not HAS_EFFECTS.search(name):
            call = f'"{name}"({", ".join(["{}"] * len(types))})'
            found += [(call, types)] * (kind != "w")
            found += [(f"{call} OVER (ROWS 1 PRECEDING)", types)] * (kind != "f")
    return found
