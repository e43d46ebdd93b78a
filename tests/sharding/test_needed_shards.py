"""Small statements ask only the shards that they need, however many there are."""

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session
from kit.harness.marks import slow_except
from kit.sharding.spread import distribute
from kit.transactions.steady import settled
from kit.transactions.waiting import blocked, connections, result

PEOPLE = 3000
RUNS = 10
BOSS = "SELECT b.id FROM people a JOIN people b ON b.id = a.boss WHERE"
#: Each statement for the person {n}, with its result, and the most requests that it may send.
STATEMENTS = [
    ("SELECT boss - id FROM people WHERE email = 'e{n}'", [(1,)], 2),
    ("SELECT id FROM people WHERE email = 'nobody{n}'", [], 1),
    ("SELECT id FROM people WHERE email = nullif('{n}', '{n}')", [], 1),
    (f"SELECT id - {{n}} FROM ({BOSS} a.id = {{n}}) it", [(1,)], 2),
    (f"SELECT id - {{n}} FROM ({BOSS} a.email = 'e{{n}}') it", [(1,)], 3),
    ("SELECT id - {n} FROM people WHERE id = (SELECT boss FROM people WHERE id = {n})", [(1,)], 2),
    # Two fences, the write and the commit.
    ("UPDATE people SET visits = 1 WHERE email = 'e{n}'", "UPDATE 1", 4),
    # The write, the fence and the lock of its check, and the commit: all in one group.
    ("BEGIN; INSERT INTO notes VALUES ({n}, 1); COMMIT", "BEGIN", 4),
]


@pytest.fixture(scope="module", params=slow_except([4, 256], {4}))
def sessions(counted_node, request):
    with connections(counted_node, counted_node, counted_node) as opened:
        db = opened[0]
        db.execute("""
            CREATE TABLE people (id int PRIMARY KEY, email text UNIQUE, boss int, visits int);
            CREATE TABLE notes (person int, n int, PRIMARY KEY (person, n))""")
        distribute(db, "people", "id", shards=request.param)
        db.execute("""
            SELECT create_distributed_table('notes', 'person', colocate_with => 'people');
            ALTER TABLE notes ADD FOREIGN KEY (person) REFERENCES people INITIALLY DEFERRED""")
        db.execute(
            f"INSERT INTO people SELECT g, 'e' || g, g + 1 FROM generate_series(0, {PEOPLE}) g"
        )
        db.execute("ANALYZE people")
        yield opened


@pytest.mark.parametrize(("statement", "expected", "requests"), STATEMENTS)
def test_requests_do_not_grow_with_the_shards(
    counted_node, sessions, statement, expected, requests
):
    before = metric(counted_node, "phantomdb_leader_requests_total")
    for n in range(RUNS):
        assert result(sessions[0], statement.format(n=n)) == expected
    assert metric(counted_node, "phantomdb_leader_requests_total") - before <= requests * RUNS


def test_a_statement_that_outgrows_its_guess_returns_each_row_once(sessions):
    chain = "20"
    for _ in range(12):
        chain = f"(SELECT boss FROM people WHERE id = {chain})"
    assert result(sessions[0], f"SELECT {chain}") == [(32,)]

    wide = "SELECT g, repeat(email, 300) FROM people, generate_series(1, 3000) g WHERE email = 'e7'"
    last = "SELECT 0, email FROM people WHERE email = 'e8'"
    rows = result(sessions[0], f"{wide} UNION ALL {last}")
    assert sorted(number for number, _ in rows) == list(range(3001))


def test_a_deferred_check_sees_the_writes_of_all_shards(sessions):
    db = sessions[0]
    for n in range(100, 108):
        valid = f"INSERT INTO notes VALUES ({n}, 2)"
        assert result(db, f"BEGIN; {valid}; INSERT INTO notes VALUES (-{n}, 2); COMMIT") == "23503"
        assert result(db, valid) == "INSERT 0 1"
        assert result(db, f"BEGIN; DELETE FROM people WHERE email = 'e{n}'; COMMIT") == "23503"


def test_a_serializable_lookup_has_read_an_absent_entry(sessions):
    first, second, _ = sessions
    for n in range(200, 206):
        first.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        assert result(first, f"SELECT FROM people WHERE email = 'new{n}'") == []
        second.execute(f"UPDATE people SET email = 'new{n}' WHERE email = 'e{n}'")
        first.execute("UPDATE people SET visits = 2 WHERE id = 300")
        assert result(first, "COMMIT") == "40001"


def test_a_snapshot_holds_in_the_shards_that_are_opened_later(sessions):
    first, second, _ = sessions
    first.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM people WHERE email = ''")
    second.execute("UPDATE people SET boss = 0, email = 'x' || id WHERE id BETWEEN 400 AND 405")
    for n in range(400, 406):
        assert result(first, f"{BOSS} a.email = 'e{n}'") == [(n + 1,)]
        renamed = f"UPDATE people SET email = 'y{n}' WHERE email = 'e{n + 10}'"
        assert result(first, renamed) == "UPDATE 1"
    assert result(first, "COMMIT") == "COMMIT"


@pytest.mark.parametrize(("email", "tag"), [("'late'", "UPDATE 1"), ("NULL", "UPDATE 0")])
def test_a_write_that_finds_no_row_waits_for_a_table_lock(sessions, email, tag):
    first, second, third = sessions
    first.execute("BEGIN; LOCK people; UPDATE people SET email = 'late' WHERE id = 500")
    finish = blocked(second, f"UPDATE people SET visits = 3 WHERE email = {email}", observer=third)
    first.execute("COMMIT")
    assert finish() == tag


def test_a_long_statement_is_not_repeated_for_each_shard(counted_node, sessions):
    db = sessions[0]
    db.execute("INSERT INTO notes SELECT 600, generate_series(1, 300)")
    count = "SELECT count(*) FROM notes WHERE person = 600 AND n + g > 0"
    slow = f"SELECT sum(({count})) FROM generate_series(1, 600) g"
    lookups = ", ".join(f"({BOSS} a.email = 'e{n}')" for n in range(3))

    def keys_read(query):
        before = metric(counted_node, "phantomdb_keys_read_total")
        assert result(db, query)[0][0] == 180_000
        return metric(counted_node, "phantomdb_keys_read_total") - before

    assert keys_read(f"SELECT ({slow}), {lookups}") < 1.5 * keys_read(slow)


def test_a_cursor_returns_the_rows_before_an_error(sessions):
    query = "SELECT 1 / (9000 - g) FROM people, generate_series(1, 10000) g WHERE email = 'e5'"
    with sessions[0].transaction():
        sessions[0].execute(f"DECLARE c CURSOR FOR {query}")
        assert result(sessions[0], "FETCH c") == [(0,)]


@pytest.mark.slow
def test_all_leaders_may_raise_the_timestamp_while_an_indispensable_node_is_down(tmp_path):
    shards = 8
    lookup = "SELECT id FROM people WHERE email = 'ann'"
    with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
        *survivors, victim = cluster.nodes
        db.execute("CREATE TABLE people (id int PRIMARY KEY, email text UNIQUE)")
        distribute(db, "people", "id", shards=shards)
        db.execute("INSERT INTO people VALUES (1, 'ann')")
        db.execute("CREATE TABLE lone (k int); SET phantom.shard_copies = 1")
        distribute(db, "lone", "k", shards=3)
        victim.kill()
        settled(lambda: db.execute("TABLE people"))

        def requests():
            return sum(metric(it, "phantomdb_leader_requests_total") for it in survivors)

        before = requests()
        for _ in range(100):
            assert result(db, lookup) == [(1,)]
        # One round of fences collects the clocks, and a second uses the highest.
        assert requests() - before >= 100 * 2 * shards
