"""A trigger fires in the cluster where its row is written, and not again in the linked one."""

import pytest
from kit.streams.regions import linked, run_sql, wait_equal

from phantomdb.server.search.indexes import versions

pytestmark = pytest.mark.slow

SCHEMA = """
    CREATE TABLE pages (k int PRIMARY KEY, body text, edits int DEFAULT 0);
    CREATE TABLE edits (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), page int, kind text);
    CREATE FUNCTION count_edit() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN NEW.edits := NEW.edits + 1; RETURN NEW; END $$;
    CREATE FUNCTION log_edit() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN INSERT INTO edits (page, kind) VALUES (coalesce(NEW.k, OLD.k), TG_OP);
        RETURN NULL; END $$;
    CREATE TRIGGER counted BEFORE INSERT OR UPDATE ON pages
        FOR EACH ROW EXECUTE FUNCTION count_edit();
    CREATE TRIGGER logged AFTER INSERT OR UPDATE OR DELETE ON pages
        FOR EACH ROW EXECUTE FUNCTION log_edit()
"""


def test_neither_the_first_copy_nor_later_changes_fire_triggers(pair, tmp_path):
    eu, us = pair
    pages, edits = "SELECT * FROM pages ORDER BY k", "SELECT page, kind FROM edits ORDER BY 1, 2"
    run_sql(pair, SCHEMA)
    run_sql([eu], "INSERT INTO pages VALUES (1, 'a'), (2, 'b')")
    with linked("pages", pair, "pages,edits", tmp_path) as link:
        link.start()
        assert wait_equal(link, pair, pages) == [(1, "a", 1), (2, "b", 1)]
        run_sql([us], "UPDATE pages SET body = 'c' WHERE k = 1; DELETE FROM pages WHERE k = 2")
        assert wait_equal(link, pair, pages) == [(1, "c", 2)]
        logged = [(1, "INSERT"), (1, "UPDATE"), (2, "DELETE"), (2, "INSERT")]
        assert wait_equal(link, pair, edits) == logged


def test_the_trigger_of_a_search_index_leaves_a_links_rows_equal(pair, tmp_path):
    eu, _ = pair
    table = "CREATE TABLE docs (_id text PRIMARY KEY, _version int8, _seq_no int8)"
    setup = [
        "CREATE SCHEMA es_meta",
        *versions.CREATE_FUNCTION,
        table,
        *versions.trigger_statements("docs"),
    ]
    run_sql(pair, "; ".join(setup))
    run_sql([eu], "INSERT INTO docs VALUES ('a', 5, 50)")
    with linked("docs", pair, "docs", tmp_path) as link:
        link.start()
        assert wait_equal(link, pair, "SELECT * FROM docs") == [("a", 5, 50)]
        run_sql([eu], "DELETE FROM docs; INSERT INTO docs VALUES ('a', 1, 10)")
        assert wait_equal(link, pair, "SELECT * FROM docs") == [("a", 1, 10)]
