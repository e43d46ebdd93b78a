"""A snapshot shows its own rows or fails with 40001, whatever schema changes follow it."""

import pytest
from kit.sql.layouts import LAYOUTS, layout_of
from kit.transactions.waiting import result

SCHEMA = """
CREATE TABLE plain (id int PRIMARY KEY, n int);
CREATE TABLE spare (id int PRIMARY KEY, n int);
CREATE TABLE parted (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (10);
CREATE TABLE high PARTITION OF parted FOR VALUES FROM (10) TO (20) PARTITION BY LIST (id);
CREATE TABLE rest PARTITION OF high DEFAULT;
CREATE VIEW shown AS SELECT * FROM spare;
CREATE FUNCTION kept(n int) RETURNS int LANGUAGE plpgsql AS $$
    BEGIN PERFORM FROM pg_database; RETURN n; END $$;
INSERT INTO plain VALUES (1, 1);
INSERT INTO spare VALUES (21, 1);
INSERT INTO parted VALUES (1, 1), (11, 1)
"""
NEW_PARTITION = "CREATE TABLE more PARTITION OF parted FOR VALUES FROM (20) TO (30)"
COPY = "CREATE TABLE copied AS TABLE plain"
CHANGES = {
    "dropped partition": ("TABLE parted", "DROP TABLE low"),
    "dropped subpartition": ("SELECT * FROM parted WHERE id = 11", "DROP TABLE rest"),
    "detached": ("SELECT * FROM parted WHERE id = 1", "ALTER TABLE parted DETACH PARTITION low"),
    "moved from the default": (
        "SELECT * FROM parted WHERE id = 11",
        "DELETE FROM rest; CREATE TABLE eleven PARTITION OF high FOR VALUES IN (11)",
    ),
    "swapped": ("TABLE plain", f"{COPY}; DROP TABLE plain; ALTER TABLE copied RENAME TO plain"),
    "swapped with an older table": (
        "SELECT * FROM plain WHERE id = 1",
        "ALTER TABLE plain RENAME TO former; ALTER TABLE spare RENAME TO plain",
    ),
    "view": ("TABLE shown", f"{COPY}; CREATE OR REPLACE VIEW shown AS TABLE copied"),
    "view under a call": (
        "SELECT kept(n) FROM shown",
        f"{COPY}; CREATE OR REPLACE VIEW shown AS TABLE copied",
    ),
    "column": (
        "SELECT n FROM plain",
        "ALTER TABLE plain DROP n; ALTER TABLE plain ADD n int; UPDATE plain SET n = 1",
    ),
}


@pytest.fixture(params=LAYOUTS)
def pair(request):
    layout = layout_of(request)
    with layout.sessions(2) as (a, b):
        a.execute(SCHEMA)
        layout.distribute(a, "plain", "spare", "parted")
        yield a, b


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_that_would_hide_rows_fails_the_reader(pair, name):
    (a, b), (query, change) = pair, CHANGES[name]
    a.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert a.execute(query).fetchall()
    b.execute(change)
    assert result(a, query) == "40001"


def test_harmless_changes_fail_no_reader(pair):
    a, b = pair
    a.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE plain")
    b.execute(f"{NEW_PARTITION}; INSERT INTO parted VALUES (21, 1); {COPY}")
    b.execute("ALTER TABLE plain ADD more int; ALTER TABLE spare RENAME TO renamed")
    for table, count in [("parted", 2), ("plain", 1), ("renamed", 1), ("shown", 1), ("copied", 0)]:
        assert result(a, f"SELECT count(*) FROM {table}") == [(count,)]


@pytest.mark.parametrize(
    ("query", "change", "write"),
    [
        ("TABLE plain", "ALTER TABLE plain ALTER n TYPE bigint", "UPDATE plain SET n = 0"),
        ("SELECT n FROM plain WHERE id = 1", "TRUNCATE plain", "INSERT INTO plain VALUES (1, 0)"),
        ("SELECT n FROM parted WHERE id = 21", NEW_PARTITION, "INSERT INTO parted VALUES (21, 0)"),
    ],
)
def test_write_skew_does_not_commit_across_new_storage(pair, query, change, write):
    a, b = pair
    a.execute(f"BEGIN ISOLATION LEVEL SERIALIZABLE; {query}")
    b.execute(change)
    b.execute(f"BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE spare; {write}; COMMIT")
    a.execute("UPDATE spare SET n = 0")
    assert result(a, "COMMIT") == "40001"
