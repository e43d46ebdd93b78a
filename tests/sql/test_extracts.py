"""The extracts of PostgreSQL's catalogs that the core compiles in equal the oracle's catalogs.

`REWRITE=1 pytest tests/sql/test_extracts.py` writes them. OIDs from 10,000 on are left out, because
initdb assigns them.
"""

import os
from pathlib import Path

import pytest
from kit.clients.frontend import Frontend

FOLDER = Path(__file__).parents[2] / "rust_core/sql/values/types/src/postgres"
TYPE_NAME = r"(SELECT regexp_replace(typname, '^_(.*)', '\1[]') FROM pg_type WHERE oid = {})"
PARAMETERS = f"""
    SELECT string_agg(concat_ws(' ',
        CASE proargmodes[at] WHEN 'v' THEN 'VARIADIC' WHEN 'o' THEN 'OUT' END,
        nullif(proargnames[at], ''),
        {TYPE_NAME.format("type")},
        '= ' || pg_get_function_arg_default(p.oid, at::int)), ', ' ORDER BY at)
    FROM unnest(coalesce(proallargtypes, proargtypes::oid[])) WITH ORDINALITY a (type, at)"""
QUERIES = {
    "pg_proc": f"""
        SELECT concat_ws(' ', oid, format('%s(%s) ->', proname, ({PARAMETERS})),
            {TYPE_NAME.format("prorettype")},
            CASE WHEN proretset THEN 'set' END,
            CASE prokind WHEN 'a' THEN 'aggregate' WHEN 'w' THEN 'window' END,
            CASE provolatile WHEN 's' THEN 'stable' WHEN 'v' THEN 'volatile' END,
            CASE WHEN NOT proisstrict THEN 'nonstrict' END,
            CASE WHEN obj_description(oid, 'pg_proc') LIKE 'implementation of %'
                THEN 'operator' END)
        FROM pg_proc p WHERE oid < 10000 ORDER BY proname, oid""",
    "pg_operator": """
        SELECT concat_ws(' ', oid, oprname, oprleft, oprright, oprresult, oprcode::oid, oprcom,
            oprnegate)
        FROM pg_operator WHERE oid < 10000 ORDER BY oid""",
    "estimators": """
        SELECT concat_ws(' ', oid, oprrest::oid, oprjoin::oid)
        FROM pg_operator WHERE oid < 10000 AND oprrest <> 0 ORDER BY oid""",
    "sources": """
        SELECT concat_ws(' ', oid, CASE prolang WHEN 12 THEN prosrc END) FROM pg_proc
        WHERE oid < 10000 AND prolang <> 13 AND prokind <> 'a' AND prosrc <> proname
        ORDER BY oid""",
    "pg_cast": """
        SELECT concat_ws(' ', castsource, casttarget, castcontext, castmethod, castfunc)
        FROM pg_cast WHERE castsource < 10000 AND casttarget < 10000
        ORDER BY castsource, casttarget""",
    "setting_flags": """
        SELECT array_to_string(name || pg_settings_get_flags(name), ' ')
        FROM pg_settings ORDER BY name""",
    "foreign_keys": """
        SELECT concat_ws(' ', fktable::oid, array_to_string(fkcols, ','), pktable::oid,
            array_to_string(pkcols, ','), is_array, is_opt)
        FROM pg_get_catalog_foreign_keys()""",
    "pg_type": """
        SELECT concat_ws(' ', oid, typname, typcategory, typispreferred, typbyval, typalign,
            typstorage, typinput::oid, typoutput::oid, typreceive::oid, typsend::oid, typmodin::oid,
            typmodout::oid, typsubscript::oid, format_type(oid, NULL))
        FROM pg_type
        WHERE oid < 10000 AND typrelid = 0
            AND typelem NOT IN (SELECT oid FROM pg_type WHERE typrelid > 0)
        ORDER BY oid""",
}
#: The lines that PostgreSQL 15.19 and 15.20 have gained, for features that PhantomDB lacks.
GAINED = {
    "4551 binary_upgrade_set_next_attribute_versions(pg_lsn[]) -> void volatile",
    "composite_type_mismatch NOT_IN_SAMPLE",
    "output_plugin_libraries",
}


@pytest.mark.parametrize("catalog", QUERIES)
def test_an_extract_is_current(oracle, catalog):
    with Frontend.connect(oracle) as db:
        answer = db.query(QUERIES[catalog])
    assert not answer.errors
    lines = [line for (line,) in answer.values() if line not in GAINED]
    path = FOLDER / f"{catalog}.txt"
    if os.environ.get("REWRITE"):
        path.write_text("\n".join(lines) + "\n")
    assert path.read_text().splitlines() == lines
