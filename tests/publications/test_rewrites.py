"""A rewrite sends no rows, and the writes beside it are sent or refused."""

import pytest
from kit.publications import CREATE_SLOT, Stream
from psycopg import errors

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE t (k int PRIMARY KEY, u int NOT NULL, v int)"
PARTITIONED = f"{TABLE} PARTITION BY LIST (k); CREATE TABLE rest PARTITION OF t DEFAULT"
INDEXED = f"{TABLE}; CREATE UNIQUE INDEX i ON t (u); ALTER TABLE t REPLICA IDENTITY USING INDEX i"
FULL = "ALTER TABLE t REPLICA IDENTITY FULL"


def publish(db, schema):
    db.execute(f"{schema}; INSERT INTO t VALUES (1, 1, 1)")
    db.execute("CREATE PUBLICATION p FOR TABLE t WITH (publish_via_partition_root)")
    db.execute(CREATE_SLOT)


@pytest.mark.parametrize(
    ("schema", "action"),
    [
        (TABLE, "ALTER k TYPE numeric(3, 1)"),
        (INDEXED, "ALTER u TYPE numeric(3, 1)"),
        (f"{TABLE}; {FULL}", "ADD s serial"),
        (f"{PARTITIONED}; {FULL}", "ALTER v TYPE numeric(3, 1)"),
    ],
    ids=["key", "index", "full", "root"],
)
def test_a_write_beside_a_rewrite_of_the_identity_is_refused(database, db, schema, action):
    publish(db, schema)
    rewrite, write = f"ALTER TABLE t {action}", "INSERT INTO t VALUES (2, 2, 2)"
    for statements in (f"{rewrite}; {write}", f"BEGIN; {write}; {rewrite}; COMMIT"):
        with pytest.raises(errors.FeatureNotSupported, match='published table "t"'):
            db.execute(statements)
        assert db.execute("SELECT t::text FROM t").fetchall() == [("(1,1,1)",)]

    db.execute(f"TRUNCATE t; {rewrite}; {write}")
    with Stream(database) as stream:
        assert [it[0] for it in stream.changes()] == ["TRUNCATE", "INSERT"]


def test_a_copy_that_is_taken_before_a_rewrite_is_no_write(database, db):
    publish(db, f"{TABLE}; CREATE TABLE saved (LIKE t)")
    db.execute("INSERT INTO saved TABLE t; ALTER TABLE t ALTER k TYPE text")
    with Stream(database) as stream:
        assert stream.changes() == []


def test_a_rewrite_to_the_same_type_sends_nothing(database, db):
    publish(db, TABLE)
    db.execute("ALTER TABLE t ALTER v TYPE int USING 100 * v")
    db.execute("UPDATE t SET u = 2")
    with Stream(database) as stream:
        assert stream.changes() == [("UPDATE", "t", None, "1,2,100")]


@pytest.mark.parametrize("schema", [TABLE, PARTITIONED], ids=["plain", "partitioned"])
def test_indirect_writes_beside_a_rewrite_arrive(pair, schema):
    pair.both(f"""
        {schema}; CREATE TABLE parent (k int PRIMARY KEY); CREATE VIEW shown AS SELECT k, u FROM t;
        ALTER TABLE t ADD FOREIGN KEY (k) REFERENCES parent ON DELETE CASCADE;
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO t VALUES (NEW.k, 0, 0); RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER f AFTER INSERT ON parent INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION f()
    """)
    pair.subscribe()
    for write in (
        "INSERT INTO parent VALUES (1), (2), (3)",
        "DELETE FROM parent WHERE k = 1",
        "UPDATE shown SET u = 1 WHERE k = 2",
        "MERGE INTO t USING parent p ON t.k = p.k WHEN MATCHED THEN UPDATE SET u = u + 1",
        "INSERT INTO t VALUES (2, 0) ON CONFLICT (k) DO UPDATE SET u = 9",
        "WITH gone AS (DELETE FROM t WHERE k = 3 RETURNING k) TABLE gone",
    ):
        pair.source.execute(f"ALTER TABLE t ALTER v TYPE int USING v + 0; {write}")
        pair.assert_equal("t", "parent")
