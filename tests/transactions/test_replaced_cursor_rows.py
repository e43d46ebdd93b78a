"""A locking cursor skips a row that was deleted, even if another row has taken its key."""

from collections.abc import Iterator

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of
from kit.sql.databases import Connection, fresh_database
from kit.transactions.steady import settled
from kit.transactions.waiting import blocked
from psycopg.errors import SerializationFailure

TABLES = """
CREATE TABLE jobs (id int PRIMARY KEY, state text DEFAULT 'new');
INSERT INTO jobs SELECT generate_series(1, 6);
CREATE TABLE filler (id int PRIMARY KEY, note text);
"""
OURS = ["local", "distributed", "follower", "distributed on three nodes"]
DECLARE = "DECLARE c CURSOR FOR SELECT * FROM jobs ORDER BY id FOR UPDATE"
DELETE = "DELETE FROM jobs WHERE id = 3"
INSERT = "INSERT INTO jobs VALUES (3, 'other')"
#: Fills the write buffer, so that later writes become intents.
FILL = "INSERT INTO filler SELECT g, repeat('x', 3000) FROM generate_series(1, 1000) g"
#: Each is a list of transactions.
REPLACEMENTS = [
    [DELETE, INSERT],
    [f"{DELETE}; {INSERT}"],
    [f"{DELETE}; {INSERT}", "UPDATE jobs SET state = 'later' WHERE id = 3"],
    [f"BEGIN; {DELETE}; SAVEPOINT s; {INSERT}; ROLLBACK TO s; {INSERT}; RELEASE s; COMMIT"],
    [f"WITH gone AS ({DELETE} RETURNING id) INSERT INTO jobs SELECT id, 'other' FROM gone"],
    [f"DO $$ BEGIN {DELETE}; {INSERT} ON CONFLICT (id) DO UPDATE SET state = 'x'; END $$"],
]


@pytest.fixture(params=["postgresql", *OURS])
def sessions(request: pytest.FixtureRequest) -> Iterator[tuple[Connection, Connection]]:
    """Give a session in a transaction, and one that commits each statement."""
    kind = request.param
    if kind == "postgresql":
        port = request.getfixturevalue("oracle")
    elif kind in ("local", "distributed"):
        port = request.getfixturevalue("sharding_node").pg.port
    else:
        cluster = request.getfixturevalue("sharding_cluster")
        leader = leader_of(cluster, ROWS_GROUP)
        port = next(it for it in cluster.nodes if it is not leader).pg.port
    with fresh_database(port) as database, database.connect() as other, database.begun() as own:
        settled(lambda: other.execute(TABLES))
        if kind.startswith("distributed"):
            distribute = "SELECT create_distributed_table('jobs', 'id', shard_count => 3)"
            settled(lambda: other.execute(distribute))
        yield own, other


def ids(db, query):
    return [row[0] for row in db.execute(query)]


def test_a_replaced_row_is_skipped_and_an_updated_one_is_followed(sessions):
    own, other = sessions
    for wait in "", "SKIP LOCKED":
        for transactions in REPLACEMENTS:
            own.execute(f"{DECLARE} {wait}")
            for transaction in transactions:
                other.execute(transaction)
            state = other.execute("UPDATE jobs SET state = state || '+' WHERE id = 4 RETURNING *")
            assert ids(own, "FETCH 2 FROM c") == [1, 2]
            assert own.execute("FETCH 2 FROM c").fetchall() == [state.fetchone(), (5, "new")]
            assert ids(other, "SELECT id FROM jobs ORDER BY id FOR UPDATE SKIP LOCKED") == [3, 6]
            own.commit()


def test_a_row_that_is_not_replaced_after_the_listing_is_fetched(sessions):
    own, other = sessions
    other.execute(f"{DELETE}; {INSERT}")
    other.execute("DELETE FROM jobs WHERE id = 4")
    other.execute("INSERT INTO jobs VALUES (4)")
    own.execute(DECLARE)
    other.execute(f"BEGIN; {DELETE}; {INSERT}; ROLLBACK")
    other.execute(f"BEGIN; SAVEPOINT s; {DELETE}; {INSERT}; ROLLBACK TO s; {FILL} LIMIT 1; COMMIT")
    other.execute("UPDATE jobs SET state = 'updated'")
    assert own.execute("FETCH ALL FROM c").fetchall() == [(it, "updated") for it in range(1, 7)]
    own.commit()


def test_each_cursor_of_a_transaction_has_its_own_listing(sessions):
    own, other = sessions
    keys = "SELECT id FROM jobs WHERE id IN (2, 3, 4) FOR SHARE"
    own.execute(f"DECLARE before CURSOR FOR {keys}")
    other.execute(f"{DELETE}; {INSERT}")
    own.execute(f"DECLARE after CURSOR FOR {keys}")
    assert sorted(ids(own, "FETCH ALL FROM after")) == [2, 3, 4]
    assert sorted(ids(own, "FETCH ALL FROM before")) == [2, 4]


def test_a_fetch_that_waits_for_a_replacement_skips_the_row(sessions):
    own, other = sessions
    own.execute(DECLARE)
    with other.transaction():
        other.execute(f"{DELETE}; {INSERT}")
        fetched = blocked(own, "FETCH ALL FROM c", observer=other)
    assert fetched() == [(it, "new") for it in (1, 2, 4, 5, 6)]


@pytest.mark.parametrize("sessions", ["postgresql", "local", "follower"], indirect=True)
def test_large_transactions_and_copy_replace_rows_too(sessions):
    own, other = sessions
    for script in f"{FILL}; {DELETE}; {INSERT}", f"{DELETE}; {FILL}; {INSERT}":
        other.execute("TRUNCATE filler")
        with other.transaction():
            other.execute(script)
            own.execute(DECLARE)
        assert ids(own, "FETCH ALL FROM c") == [1, 2, 4, 5, 6]
        own.commit()

    own.execute(DECLARE)
    with other.transaction():
        other.execute(DELETE)
        with other.cursor().copy("COPY jobs FROM STDIN") as copy:
            copy.write("".join(f"{it}\t{'x' * 100}\n" for it in (3, *range(7, 1000))))
    assert ids(own, "FETCH ALL FROM c") == [1, 2, 4, 5, 6]


@pytest.mark.parametrize("sessions", ["postgresql", "local"], indirect=True)
def test_a_trigger_replaces_a_row_of_a_partition_under_a_join(sessions):
    own, other = sessions
    other.execute("""
        CREATE TABLE parts (job int PRIMARY KEY) PARTITION BY HASH (job);
        CREATE TABLE even PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 0);
        CREATE TABLE odd PARTITION OF parts FOR VALUES WITH (MODULUS 2, REMAINDER 1);
        INSERT INTO parts SELECT id FROM jobs;
        CREATE FUNCTION replace() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN DELETE FROM parts WHERE job = NEW.job; RETURN NEW; END';
        CREATE TRIGGER replace BEFORE INSERT ON parts FOR EACH ROW EXECUTE FUNCTION replace()""")
    own.execute("DECLARE c CURSOR FOR SELECT id FROM jobs JOIN parts ON job = id FOR UPDATE")
    other.execute("INSERT INTO parts VALUES (2), (3)")
    gone = "DELETE FROM parts WHERE job = 5 RETURNING *"
    other.execute(f"WITH gone AS ({gone}) INSERT INTO parts TABLE gone")
    assert sorted(ids(own, "FETCH ALL FROM c")) == [1, 4, 6]


@pytest.mark.parametrize("sessions", ["local", "distributed on three nodes"], indirect=True)
def test_a_row_that_may_have_been_replaced_fails_the_fetch_unless_it_may_be_skipped(sessions):
    own, other = sessions
    merge = """MERGE INTO jobs USING (VALUES (3), (4), (0)) s (id) ON jobs.id = s.id
        WHEN MATCHED AND s.id = 3 THEN DELETE WHEN MATCHED THEN UPDATE SET state = 'merged'
        WHEN NOT MATCHED THEN INSERT VALUES (3)"""
    swap = "UPDATE jobs SET id = 7 - id WHERE id IN (3, 4)"
    for change in merge, swap:
        own.execute(f"{DECLARE} SKIP LOCKED")
        other.execute(change)
        assert ids(own, "FETCH ALL FROM c") == [1, 2, 5, 6]
        own.commit()

        own.execute(DECLARE)
        other.execute(change)
        assert ids(own, "FETCH 2 FROM c") == [1, 2]
        with pytest.raises(SerializationFailure, match="may have replaced a row"):
            own.execute("FETCH c")
        own.rollback()


@pytest.mark.parametrize("sessions", ["local"], indirect=True)
def test_a_fetch_fails_after_replacements_of_too_many_rows_to_mark(sessions):
    own, other = sessions
    other.execute("INSERT INTO jobs SELECT generate_series(7, 40000)")
    for change in (
        "WITH gone AS (DELETE FROM jobs RETURNING *) INSERT INTO jobs TABLE gone",
        "TRUNCATE jobs; INSERT INTO jobs VALUES (1)",
    ):
        own.execute(DECLARE)
        other.execute(change)
        with pytest.raises(SerializationFailure, match="replaced"):
            own.execute("FETCH c")
        own.rollback()


@pytest.mark.parametrize("sessions", ["local"], indirect=True)
def test_transactions_that_replace_different_rows_do_not_wait_for_each_other(sessions):
    own, other = sessions
    own.execute(f"{DELETE}; {INSERT}; PREPARE TRANSACTION 'replacing'")
    try:
        other.execute("SET lock_timeout = '10s'")
        other.execute("DELETE FROM jobs WHERE id = 4; INSERT INTO jobs VALUES (4)")
        own.execute(DECLARE)
    finally:
        other.execute("COMMIT PREPARED 'replacing'")
    assert ids(own, "FETCH ALL FROM c") == [1, 2, 4, 5, 6]
