"""A transaction reuses a key that another has freed since its snapshot.

PostgreSQL then shows both rows. Here, reading the key fails rather than hide the snapshot's row.
"""

import pytest
from kit.sql.databases import fresh_database
from psycopg.errors import SerializationFailure

LARGE = "INSERT INTO pair SELECT k, k FROM generate_series(100, 20000) k"


@pytest.fixture(params=["local", "distributed"])
def db(request, shared_node):
    """Give a session whose snapshot still has the deleted row (1, 10)."""
    with (
        fresh_database(shared_node.pg.port) as database,
        database.connect() as db,
        database.connect() as other,
    ):
        db.execute("CREATE TABLE pair (k int PRIMARY KEY, v int UNIQUE)")
        if request.param == "distributed":
            db.execute("SELECT create_distributed_table('pair', 'k', shard_count => 2)")
        db.execute("INSERT INTO pair VALUES (1, 10), (2, 20), (3, 30)")
        db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pair")
        other.execute("DELETE FROM pair WHERE k = 1")
        yield db


@pytest.mark.parametrize(
    ("write", "reused"),
    [
        ("INSERT INTO pair VALUES (1, 50)", "k = 1"),
        ("INSERT INTO pair VALUES (5, 10)", "v = 10"),
        ("INSERT INTO pair VALUES (1, 50), (6, 60), (7, 70)", "k + v = 11"),
        ("UPDATE pair SET v = 10 WHERE k = 2", "v = 10"),
        ("UPDATE pair SET k = 1 WHERE k = 2", "k = 1"),
    ],
)
def test_only_reads_of_the_reused_key_fail(db, write, reused):
    db.execute(write)
    for read in "SELECT * FROM pair", "DELETE FROM pair", "UPDATE pair SET v = -v":
        with pytest.raises(SerializationFailure), db.transaction():
            db.execute(f"{read} WHERE {reused}")
    db.execute("DELETE FROM pair WHERE k = 3; INSERT INTO pair SELECT 3, 30")
    assert db.execute("SELECT k FROM pair WHERE v = 30").fetchall() == [(3,)]
    assert db.execute("COMMIT").statusmessage == "COMMIT"


def test_an_upsert_changes_the_new_row(db):
    upsert = "INSERT INTO pair VALUES (1, 50) ON CONFLICT (k) DO UPDATE SET v = pair.v + 1"
    assert [db.execute(f"{upsert} RETURNING v").fetchone() for _ in range(2)] == [(50,), (51,)]


@pytest.mark.slow
@pytest.mark.parametrize("by_copy", [True, False])
def test_a_large_write_hides_no_row_either(db, by_copy):
    def write_and_read():
        if by_copy:
            with db.cursor().copy("COPY pair FROM STDIN") as copy:
                copy.write("".join(f"{k}\t{k}\n" for k in (1, *range(100, 20_000))))
        else:
            db.execute(f"{LARGE} UNION ALL SELECT 1, 1")
        db.execute("SELECT * FROM pair WHERE k = 1")

    with pytest.raises(SerializationFailure):
        write_and_read()
