"""A rewrite sends no rows, and the writes beside it are sent or refused."""

import pytest
from kit.streams.publications import CREATE_SLOT, Stream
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
        (TABLE, "ALTER k TYPE bigint USING k + 10"),
        (INDEXED, "ALTER u TYPE int USING v"),
        (f"{PARTITIONED}; {FULL}", "ALTER v TYPE int USING v::bool::int"),
        (TABLE, "ALTER k TYPE real; ALTER TABLE t ALTER k TYPE int"),
        (INDEXED, "ALTER k TYPE int USING k + 10"),
        (TABLE, "ALTER v TYPE int USING 100 * v"),
        (TABLE, "ADD r uuid DEFAULT gen_random_uuid()"),
    ],
    ids=lambda it: "" if "CREATE" in it else it,
)
def test_a_write_beside_a_rewrite_that_changes_values_is_refused(database, db, schema, action):
    publish(db, schema)
    rewrite, write = f"ALTER TABLE t {action}", "INSERT INTO t VALUES (2, 2, 2)"
    for statements in (f"{rewrite}; {write}", f"BEGIN; {write}; {rewrite}; COMMIT"):
        with pytest.raises(errors.FeatureNotSupported, match=r'published table "(t|rest)"'):
            db.execute(statements)
        assert db.execute("SELECT t::text FROM t").fetchall() == [("(1,1,1)",)]

    db.execute(f"TRUNCATE t; {rewrite}; {write}")
    with Stream(database) as stream:
        assert [it[0] for it in stream.changes()] == ["TRUNCATE", "INSERT"]


def test_a_key_that_keeps_its_values_can_be_widened_beside_a_write(database, db):
    publish(db, f"{TABLE}; INSERT INTO t VALUES (5, 5, 5)")
    db.execute("ALTER TABLE t ALTER k TYPE int USING k + 10")
    db.execute("""
        BEGIN; SAVEPOINT s; ALTER TABLE t ALTER k TYPE int USING -k; ROLLBACK TO s;
        ALTER TABLE t ALTER k TYPE bigint USING k::bigint; UPDATE t SET v = 2 WHERE u = 1; COMMIT
    """)
    with Stream(database) as stream:
        assert stream.changes() == [("UPDATE", "t", None, "11,1,2")]


def test_a_rewrite_that_began_before_the_first_publication_counts(database, db):
    db.execute(TABLE)
    with database.connect() as early:
        early.execute("BEGIN; INSERT INTO t VALUES (1, 1); ALTER TABLE t ALTER k TYPE int USING -k")
        db.execute("CREATE PUBLICATION p FOR ALL TABLES")
        with pytest.raises(errors.FeatureNotSupported, match='column "k"'):
            early.execute("COMMIT")


@pytest.mark.parametrize("kept", [1, 2])
def test_duplicates_can_be_deleted_for_a_new_primary_key(pair, kept):
    pair.both(f"CREATE TABLE t (k int, v int); {FULL}")
    pair.source.execute("INSERT INTO t VALUES (1, 1), (1, 2)")
    pair.subscribe()
    pair.source.execute(f"DELETE FROM t WHERE v <> {kept}; ALTER TABLE t ADD PRIMARY KEY (k)")
    pair.assert_equal("t")


def test_a_new_generated_column_changes_no_row(database, db):
    publish(db, TABLE)
    db.execute(
        "ALTER TABLE t ADD g int GENERATED ALWAYS AS (v) STORED; INSERT INTO t VALUES (2, 2)"
    )
    with Stream(database) as stream:
        assert stream.changes() == [("INSERT", "t", None, "2,2,~")]


def test_a_write_beside_a_change_of_persistence_is_refused(db):
    db.execute(f"{TABLE}; CREATE PUBLICATION p FOR ALL TABLES")
    db.execute("CREATE PUBLICATION by_name FOR TABLE t")
    for change in ("ALTER TABLE t SET UNLOGGED", "ALTER TABLE t SET LOGGED"):
        with pytest.raises(errors.FeatureNotSupported, match="logged or unlogged"):
            db.execute(f"INSERT INTO t VALUES (1, 1); {change}")
        db.execute(change)


def test_an_unlogged_table_is_published_by_name(database, db):
    publish(db, TABLE)
    db.execute("DELETE FROM t; ALTER TABLE t SET UNLOGGED")
    db.execute("INSERT INTO t VALUES (2, 2)")
    with Stream(database) as stream:
        assert [it[0] for it in stream.changes()] == ["DELETE", "INSERT"]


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
        pair.source.execute(f"ALTER TABLE t ALTER v TYPE int USING v; {write}")
        pair.assert_equal("t", "parent")
