"""Two forms that earlier releases accepted, and PostgreSQL refuses, work only in stored texts."""

import psycopg
import pytest
from kit.databases import fresh_database

FORMS = {
    "42601": "(1, 2) = (SELECT ROW(1, 2))",
    "42883": """jsonb_extract_path_text('{"a": [7]}', ARRAY['a', '0']) = '7'""",
}


@pytest.mark.parametrize("sqlstate", FORMS)
def test_routines_and_views_keep_a_form_that_statements_may_not_use(node, sqlstate):
    form = FORMS[sqlstate]
    with fresh_database(node.pg.port) as made, made.connect() as db:
        for statement in (f"SELECT {form}", f"CREATE VIEW v AS SELECT {form} AS holds"):
            with pytest.raises(psycopg.Error) as refused:
                db.execute(statement)
            assert refused.value.sqlstate == sqlstate

        # A routine's body is the only way left to store a view as those releases did.
        db.execute(f"""
            CREATE FUNCTION holds() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN RETURN {form}; END $$;
            CREATE PROCEDURE define() LANGUAGE plpgsql
                AS $$ BEGIN CREATE VIEW v AS SELECT {form} AS holds; END $$""")
        db.execute("CALL define()")
        assert db.execute("SELECT holds(), holds FROM v").fetchall() == [(True, True)]
