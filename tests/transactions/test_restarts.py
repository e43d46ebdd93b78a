"""At READ COMMITTED, contention fails no statement, and every restart loop ends."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.sql.layouts import LAYOUTS, layout_of
from kit.transactions.waiting import blocked, result

CLIENTS = 32
ROUNDS = 6
TOTAL = CLIENTS * ROUNDS
COUNTER = """
CREATE TABLE counter (id int PRIMARY KEY, name text UNIQUE, n int);
INSERT INTO counter VALUES (1, 'visits', 0), (2, 'step', 1);
CREATE FUNCTION step() RETURNS int STABLE LANGUAGE plpgsql AS $$
    DECLARE size int; BEGIN SELECT n INTO size FROM counter WHERE id = 2; RETURN size; END $$
"""
IN_TURN = "(SELECT sum(n) % 2 + 1 FROM counter)"
FAMILY = """
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (id int PRIMARY KEY REFERENCES parent ON DELETE CASCADE);
CREATE TABLE keyless (id int);
CREATE TABLE drawn (id int, key uuid PRIMARY KEY DEFAULT gen_random_uuid());
INSERT INTO parent SELECT generate_series(1, 2000);
INSERT INTO child TABLE parent
"""


@pytest.fixture(params=LAYOUTS)
def layout(request):
    return layout_of(request)


def outcomes(clients, statement, rounds=ROUNDS):
    def run(db):
        return Counter(result(db, statement) for _ in range(rounds))

    with ThreadPoolExecutor(len(clients)) as threads:
        return sum(threads.map(run, clients), Counter())


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE counter SET n = n + 1 WHERE name = 'visits'",
        "UPDATE counter SET n = n + step() WHERE name = 'visits'",
        "INSERT INTO counter VALUES (3, 'visits') ON CONFLICT (name) DO UPDATE SET n = counter.n+1",
    ],
)
def test_updates_of_a_hot_row_take_turns(layout, statement):
    with layout.sessions(CLIENTS) as clients:
        clients[0].execute(COUNTER)
        layout.distribute(clients[0], "counter")
        assert outcomes(clients, statement).keys() <= {"UPDATE 1", "INSERT 0 1"}
        assert result(clients[0], "SELECT n FROM counter WHERE id = 1") == [(TOTAL,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("statement", "tag"),
    [
        ("DELETE FROM parent WHERE id = (SELECT min(id) FROM parent)", "DELETE 1"),
        (f"UPDATE counter SET n = n + 1 WHERE id = {IN_TURN}", "UPDATE 1"),
        (f"UPDATE counter SET n = n + 1 WHERE id = {IN_TURN} AND step() > 0", "UPDATE 1"),
    ],
)
def test_a_statement_that_picks_another_row_in_each_run_succeeds(layout, statement, tag):
    with layout.sessions(CLIENTS) as clients:
        clients[0].execute(f"{FAMILY}; {COUNTER}")
        layout.distribute(clients[0], "parent", "child", "counter")
        assert outcomes(clients, statement, rounds=2) == {tag: 2 * CLIENTS}


def test_a_delete_of_parents_ends_although_its_keys_never_repeat(layout):
    with layout.sessions(3) as clients:
        clients[0].execute(FAMILY)
        layout.distribute(clients[0], "parent", "child")
        for archive, order in [("keyless", "id"), ("drawn", "id"), ("keyless", "random()")]:
            picked = f"SELECT id FROM parent ORDER BY {order} LIMIT 5"
            statement = f"""WITH gone AS (DELETE FROM parent WHERE id IN ({picked}) RETURNING id)
                INSERT INTO {archive} TABLE gone"""
            assert outcomes(clients, statement, rounds=1) == {"INSERT 0 5": 3}
        assert result(clients[0], "SELECT count(*) FROM child") == [(2000 - 45,)]


def test_a_writer_that_waits_for_its_table_holds_none_of_its_rows(layout):
    insert = "INSERT INTO t VALUES (1), (2), (3), (4), (5), (6), (7), (8)"
    with layout.sessions(2) as (holder, writer):
        holder.execute("CREATE TABLE t (id int PRIMARY KEY)")
        layout.distribute(holder, "t")
        holder.execute("BEGIN; LOCK TABLE t")
        waiting = blocked(writer, insert, observer=holder)
        assert result(holder, insert) == "INSERT 0 8"
        holder.execute("COMMIT")
        assert waiting() == "23505"


def test_a_statement_that_starts_again_takes_each_session_lock_once(layout):
    with layout.sessions(2) as (holder, locker):
        holder.execute(
            "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1), (2), (3)"
        )
        layout.distribute(holder, "t")
        holder.execute("BEGIN; UPDATE t SET n = 1 WHERE id = 3")
        locker.execute("BEGIN; SELECT pg_advisory_lock(1)")
        update = "UPDATE t SET n = 2 WHERE pg_try_advisory_lock(id)"
        waiting = blocked(locker, update, observer=holder)
        holder.execute("COMMIT")
        assert waiting() == "UPDATE 3"

        locker.execute("SELECT pg_advisory_lock(2)")
        unlock = "SELECT count(*) FROM generate_series(1, 9) WHERE pg_advisory_unlock($1)"
        assert [locker.execute(unlock, [it]).fetchone()[0] for it in (1, 2, 3)] == [2, 2, 1]


@pytest.mark.parametrize(
    ("before", "condition", "after"),
    [
        (
            "SELECT pg_advisory_lock(it) FROM unnest('{1, 2, 2, 3}'::int[]) it",
            "pg_advisory_unlock(id)",
            "SELECT pg_advisory_unlock(1), pg_advisory_unlock(2), pg_advisory_unlock(2)",
        ),
        ("SELECT setseed(0.5)", "random() >= 0", "SELECT random()"),
        ("SELECT setval('s', 1)", "follows_first_value(id)", "SELECT 1"),
    ],
)
def test_a_statement_that_starts_again_finds_its_session_as_it_was(
    layout, before, condition, after
):
    update = f"UPDATE t SET n = 2 WHERE {condition}"
    with layout.sessions(2) as (holder, writer):
        holder.execute("""
            CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1), (2), (3);
            CREATE SEQUENCE s; CREATE TABLE seen (value bigint);
            CREATE FUNCTION follows_first_value(int) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
                INSERT INTO seen VALUES (currval('s'));
                PERFORM nextval('s');
                RETURN EXISTS (SELECT FROM seen WHERE value = 1);
            END $$
        """)
        layout.distribute(holder, "t")
        writer.execute(before)
        assert result(writer, update) == "UPDATE 3"
        undisturbed = result(writer, after)

        holder.execute("DELETE FROM seen")
        holder.execute("BEGIN; UPDATE t SET n = 1 WHERE id = 3")
        writer.execute(before)
        waiting = blocked(writer, update, observer=holder)
        holder.execute("COMMIT")
        assert waiting() == "UPDATE 3"
        assert result(writer, after) == undisturbed
