"""An older index is stale if its expressions can reach a corrected function."""

from dataclasses import replace

import pytest

from phantomdb.control.catalog.descriptors import Index, Table
from phantomdb.control.catalog.formulas import Formula
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.corrections.stale import current_mark, stale_indexes

BODIES = {
    1: "SELECT SUBSTRING(v FROM pattern)",
    2: "SELECT to_char(day, 'FMRM')",
    3: "SELECT SUBSTRING(v FROM 2 FOR 1)",
}
ROUTINES = {oid: Routine(oid, 1, "public", "f", source=body) for oid, body in BODIES.items()}


def table_with(text):
    condition = Formula(text, text)
    index = Index(12, 13, "i", ((1, 0),), is_unique=False, is_constraint=False, condition=condition)
    return Table(10, 1, 11, 1, "public", "t", (), (), "", indexes=(index,))


@pytest.mark.parametrize(
    "text",
    [
        "(regexp_match($1, 'a'::text))[1]",
        '"substring"($1, $2)',
        "\"substring\"(left($1, 2), '(a)'::text)",
        "to_tsvector('finnish'::regconfig, $1)",
        "jsonb_to_tsvector('pg_catalog.French', $1, $2)",
        "plainto_tsquery($2, $1)",
        "jsonb_path_query_first($1, '$.keyvalue()'::jsonpath)",
        'pg_proc."1"($1)',
        'pg_proc."2"($1)',
    ],
)
def test_an_index_that_reaches_a_corrected_function_is_stale_unless_it_is_marked(text):
    table = table_with(text)
    assert stale_indexes(table, ROUTINES) == list(table.indexes)
    assert stale_indexes(replace(table, hints=(current_mark(12),)), ROUTINES) == []


@pytest.mark.parametrize(
    "text",
    [
        "($1 ~ '(a|ab)'::text)",
        '"substring"($1, 1, 2)',
        "to_tsvector('english'::regconfig, $1)",
        'pg_proc."3"($1)',
    ],
)
def test_other_indexes_are_not_stale(text):
    assert stale_indexes(table_with(text), ROUTINES) == []
