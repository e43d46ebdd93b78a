"""A replicated TRUNCATE of a table that foreign keys reference."""

import pytest

pytestmark = pytest.mark.slow

PARENT = "CREATE TABLE parent (k serial PRIMARY KEY)"
PARTITIONED = " PARTITION BY LIST (k); CREATE TABLE {0}_rest PARTITION OF {0} DEFAULT".format
CHILD = "CREATE TABLE child (k int PRIMARY KEY REFERENCES parent ON DELETE CASCADE)"


def test_it_stays_a_truncate_although_it_names_only_the_referencing_partitions(pair):
    pair.both(f"{PARENT}; {CHILD}{PARTITIONED('child')}")
    pair.target.execute("""
        CREATE TABLE seen (verb text);
        CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO public.seen VALUES (TG_OP); RETURN NULL; END $$;
        CREATE TRIGGER deleted BEFORE DELETE ON parent FOR EACH ROW EXECUTE FUNCTION see();
        CREATE TRIGGER truncated AFTER TRUNCATE ON parent EXECUTE FUNCTION see();
        ALTER TABLE parent ENABLE ALWAYS TRIGGER deleted, ENABLE ALWAYS TRIGGER truncated;
        SELECT setval('parent_k_seq', 50)
    """)
    pair.subscribe()
    pair.source.execute("""
        INSERT INTO parent VALUES (1), (30); INSERT INTO child TABLE parent;
        TRUNCATE parent RESTART IDENTITY CASCADE; INSERT INTO parent VALUES (2)
    """)
    pair.assert_equal("parent", "child")
    seen = pair.target.execute("SELECT verb, nextval('parent_k_seq') FROM seen")
    assert seen.fetchall() == [("TRUNCATE", 1)]


@pytest.mark.parametrize("partitioned", [None, "parent", "child"])
def test_it_pauses_instead_of_leaving_local_rows_without_their_parents(pair, partitioned):
    pair.both(PARENT + PARTITIONED("parent") * (partitioned == "parent"))
    pair.target.execute(CHILD + PARTITIONED("child") * (partitioned == "child"))
    pair.source.execute("INSERT INTO parent VALUES (1)")
    pair.subscribe()
    pair.target.execute("INSERT INTO child VALUES (1)")
    pair.source.execute("TRUNCATE parent CASCADE")
    assert "Table public.child" in pair.wait_for("paused").error
    assert pair.target.execute("TABLE parent").fetchall() == [(1,)]

    pair.target.execute("DELETE FROM child")
    pair.alter("ENABLE")
    pair.assert_equal("parent")
