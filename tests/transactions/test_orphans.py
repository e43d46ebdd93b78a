"""A schema change does not make a later check of a foreign key miss a deleted parent."""

import pytest
from kit.sql.databases import fresh_database
from kit.transactions.waiting import result

SCHEMA = """
    CREATE TABLE parent (k int PRIMARY KEY, v int);
    CREATE TABLE child (r int);
    INSERT INTO parent VALUES (1, 1), (2, 2);
    INSERT INTO child VALUES (1)"""
KEY = "ALTER TABLE child ADD CONSTRAINT key FOREIGN KEY (r) REFERENCES parent"
DEFERRED = f"{KEY} INITIALLY DEFERRED"
REWRITE = "ALTER TABLE parent ADD z float8 DEFAULT random()"
DISTRIBUTE = "SELECT create_distributed_table('parent', 'k')"
DELETE = "DELETE FROM parent WHERE k = {k}"
REMOVE = DELETE.format(k=1)
INSERT = "INSERT INTO parent VALUES (1)"
#: Another child, whose trigger makes the session check all keys after the statement.
CASCADE = """
    CREATE TABLE other (r int REFERENCES parent ON DELETE CASCADE);
    INSERT INTO other VALUES (1), (2);
    CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN RAISE NOTICE 'deleted'; RETURN OLD; END $$;
    CREATE TRIGGER tell BEFORE DELETE ON other FOR EACH ROW EXECUTE FUNCTION tell()"""

#: The committed preparation, and the transaction.
CASES = {
    "rewritten before": (DEFERRED, f"{REWRITE}; {DELETE}"),
    "rewritten after": (DEFERRED, f"{DELETE}; {REWRITE}"),
    "distributed before": (DEFERRED, f"{DISTRIBUTE}; {DELETE}"),
    "distributed after": (DEFERRED, f"{DELETE}; {DISTRIBUTE}"),
    "both rewritten": (DEFERRED, f"{REWRITE}; {REWRITE.replace('parent', 'child')}; {DELETE}"),
    "new index": ("", f"ALTER TABLE parent ADD UNIQUE (v); {KEY} (v) INITIALLY DEFERRED; {DELETE}"),
    "other index": (
        f"ALTER TABLE parent ADD CONSTRAINT old UNIQUE (v); {KEY} (v) INITIALLY DEFERRED",
        f"CREATE UNIQUE INDEX ON parent (v); ALTER TABLE parent DROP CONSTRAINT old; {DELETE}",
    ),
    "repeated column": (
        (
            f"ALTER TABLE parent ADD CONSTRAINT old UNIQUE (v); {KEY} (v) INITIALLY DEFERRED; "
            "CREATE UNIQUE INDEX twice ON parent (v, v); ALTER TABLE parent DROP CONSTRAINT old"
        ),
        f"CREATE UNIQUE INDEX ON parent (v, v); DROP INDEX twice; {DELETE}",
    ),
    "new parent": (REMOVE, f"{INSERT}; {DEFERRED}; {DELETE}"),
    "validated": (
        f"{REMOVE}; {DEFERRED} NOT VALID",
        f"{INSERT}; ALTER TABLE child VALIDATE CONSTRAINT key; {DELETE}",
    ),
    "not deferrable": (f"{KEY}; {CASCADE}", f"{REWRITE}; {DELETE}"),
}


@pytest.fixture
def db(quiet_node):
    with fresh_database(quiet_node.pg.port) as database, database.connect() as session:
        session.execute(SCHEMA)
        yield session


@pytest.mark.parametrize("name", CASES)
def test_only_an_unreferenced_parent_can_go(db, name):
    preparation, transaction = CASES[name]
    db.execute(preparation)
    assert result(db, transaction.format(k=1)) == "23503"
    db.execute(transaction.format(k=2))
    assert result(db, "SELECT k FROM parent") == [(1,)]


def test_a_key_that_is_not_valid_refuses_a_check_that_it_cannot_make(db):
    db.execute(f"{DEFERRED} NOT VALID")
    assert result(db, f"{REWRITE}; {REMOVE}") == "0A000"
    assert result(db, f"{REMOVE}; {REWRITE}") == "55006"
    immediate = "ALTER TABLE child ALTER CONSTRAINT key DEFERRABLE INITIALLY IMMEDIATE"
    assert result(db, f"{REMOVE}; {immediate}; {REWRITE}") == "55006"
    assert result(db, f"INSERT INTO child VALUES (2); {REWRITE}") == "INSERT 0 1"
    transient = f"INSERT INTO parent VALUES (7); {DELETE.format(k=7)}"
    assert result(db, f"CREATE UNIQUE INDEX ON parent (k); {transient}") == "CREATE INDEX"


def test_a_new_key_does_not_check_the_old_rows_of_another(db):
    db.execute(DEFERRED)
    db.execute(f"SET LOCAL session_replication_role = replica; {REMOVE}")
    added = "ALTER TABLE child ADD second int REFERENCES parent INITIALLY DEFERRED"
    assert result(db, f"{added}; INSERT INTO child VALUES (2, 2)") == "ALTER TABLE"


def test_a_cascade_never_follows_a_key_that_a_trigger_has_replaced(db):
    db.execute("""
        CREATE TABLE parted (k int PRIMARY KEY) PARTITION BY LIST (k);
        CREATE TABLE low PARTITION OF parted FOR VALUES IN (1);
        CREATE TABLE high PARTITION OF parted DEFAULT;
        INSERT INTO parted VALUES (1), (15);
        ALTER TABLE child ADD FOREIGN KEY (r) REFERENCES parted ON UPDATE CASCADE;
        CREATE FUNCTION even() RETURNS trigger LANGUAGE plpgsql AS $$
            BEGIN NEW.k := NEW.k + NEW.k % 2; RETURN NEW; END $$;
        CREATE TRIGGER even BEFORE INSERT ON high FOR EACH ROW EXECUTE FUNCTION even()""")
    assert result(db, "UPDATE parted SET k = 15 WHERE k = 1") == "0A000"
    db.execute("UPDATE parted SET k = 20 WHERE k = 1")
    assert result(db, "TABLE child") == [(20,)]


def test_a_cascade_never_follows_keys_that_a_trigger_has_swapped(db):
    db.execute("""
        CREATE TABLE parted (k int PRIMARY KEY) PARTITION BY LIST (k);
        CREATE TABLE low PARTITION OF parted FOR VALUES IN (1, 2);
        CREATE TABLE high PARTITION OF parted DEFAULT;
        INSERT INTO parted VALUES (1), (2);
        ALTER TABLE child ADD FOREIGN KEY (r) REFERENCES parted ON UPDATE CASCADE;
        CREATE FUNCTION swap() RETURNS trigger LANGUAGE plpgsql AS $$
            BEGIN IF NEW.k < 20 THEN NEW.k := 23 - NEW.k; END IF; RETURN NEW; END $$;
        CREATE TRIGGER swap BEFORE INSERT ON high FOR EACH ROW EXECUTE FUNCTION swap()""")
    assert result(db, "UPDATE parted SET k = k + 10") == "0A000"
    db.execute("UPDATE parted SET k = k + 20")
    assert result(db, "TABLE child") == [(21,)]
