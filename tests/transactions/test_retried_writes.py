"""A write that has to run again still has its deferred keys checked."""

import pytest
from kit.sharding.spread import distribute
from kit.transactions.waiting import blocked, connections

KEY = "ALTER TABLE children ADD FOREIGN KEY (parent) REFERENCES parents INITIALLY DEFERRED"


@pytest.mark.parametrize("shards", [0, 2])
@pytest.mark.parametrize("is_key_new", [False, True])
@pytest.mark.parametrize(
    "write",
    ["DELETE FROM parents WHERE id = 1", "BEGIN; INSERT INTO children VALUES (2, 9); COMMIT"],
)
def test_a_write_after_a_schema_change_leaves_no_orphan(sharding_node, shards, is_key_new, write):
    with connections(*[sharding_node] * 3) as (db, changer, observer):
        for table in "parents", "children":
            db.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, parent int)")
            db.execute(f"INSERT INTO {table} VALUES (1, 1)")
            if shards:
                distribute(db, table, "id", shards=shards)
        changer.execute(f"BEGIN; {KEY}" if is_key_new else f"BEGIN; {KEY}; COMMIT; BEGIN")
        changer.execute("ALTER TABLE parents ADD note text; ALTER TABLE children ADD note text")

        finish = blocked(db, write, observer=observer)
        changer.execute("COMMIT")

        assert finish() == "23503"
