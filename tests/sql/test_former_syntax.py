"""Two forms that earlier releases accepted, and PostgreSQL refuses, work only in stored texts.

`tests/upgrade/stored_services.py` has a view with both, which release 0.3.0 stored.
"""

import psycopg
import pytest
from kit.sql.databases import fresh_database

FORMS = {
    "42601": "(1, 2) = (SELECT ROW(1, 2))",
    "42883": """jsonb_extract_path_text('{"a": [7]}', ARRAY['a', '0']) = '7'""",
}


@pytest.mark.parametrize("sqlstate", FORMS)
def test_routines_keep_a_form_that_statements_may_not_use(node, sqlstate):
    form = FORMS[sqlstate]
    with fresh_database(node.pg.port) as made, made.connect() as db:
        for statement in (f"SELECT {form}", f"CREATE VIEW v AS SELECT {form} AS holds"):
            with pytest.raises(psycopg.Error) as refused:
                db.execute(statement)
            assert refused.value.sqlstate == sqlstate

        body = f"BEGIN RETURN {form}; END"
        db.execute(f"CREATE FUNCTION holds() RETURNS bool LANGUAGE plpgsql AS $$ {body} $$")
        assert db.execute("SELECT holds()").fetchall() == [(True,)]
