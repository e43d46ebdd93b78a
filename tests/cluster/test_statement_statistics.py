"""`pg_stat_statements`, and the sessions of all nodes in the admin API."""

import itertools
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest
from kit.cluster.availability import get
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.redis.resp import login_role
from kit.sharding.spread import distribute
from kit.transactions.waiting import blocked

from phantomdb.base.errors import PhantomError
from phantomdb.client.admin import Admin
from phantomdb.tools.processes import COMMAND

NUMBERS = itertools.count()


def counted(db, words, columns="query, calls, rows, rows_read"):
    """Return the statements that contain these words, but for definitions."""
    found = f"SELECT {columns} FROM pg_stat_statements WHERE strpos(query, $1) > 0"
    found += " AND query !~ '^CREATE|generate_series' ORDER BY query"
    return db.execute(found, [words]).fetchall()


def filled(db):
    """Create a table of 100 rows, and return its name."""
    name = f"counted_{next(NUMBERS)}_t"
    db.execute(f"CREATE TABLE {name} (k int PRIMARY KEY, v int)")
    db.execute(f"INSERT INTO {name} SELECT k, k % 10 FROM generate_series(1, 100) k")
    return name


def reset(db):
    """Empty the tables of all nodes. A full one may evict a test's statement before it is read."""
    db.execute("SELECT pg_stat_statements_reset()")


@pytest.fixture
def db(node):
    with session(node) as db:
        reset(db)
        yield db


def test_the_calls_on_all_nodes_are_added_up(shared_cluster):
    with session(shared_cluster.nodes[0]) as db:
        reset(db)
        t = filled(db)
    for number, node in enumerate(shared_cluster.nodes, 1):
        with session(node) as db:
            db.execute(f"SELECT v FROM {t} WHERE k = {number}")
            db.execute(f"SELECT v FROM {t} WHERE k = $1", [number], prepare=True)
            db.execute(f"SELECT k FROM {t} WHERE v = {number}")
            db.execute(f"UPDATE {t} SET v = v WHERE v = {number}")
    for node in shared_cluster.nodes:
        with session(node) as db:
            assert counted(db, t) == [
                (f"SELECT k FROM {t} WHERE v = $1", 3, 30, 300),
                (f"SELECT v FROM {t} WHERE k = $1", 6, 6, 6),
                (f"UPDATE {t} SET v = v WHERE v = $1", 3, 30, 300),
            ]


@pytest.mark.slow
def test_the_rows_that_other_nodes_read_in_shards_are_counted(sharding_cluster):
    with session(sharding_cluster.nodes[1]) as db:
        reset(db)
        t = filled(db)
        distribute(db, t, "k", shards=6)
        db.execute(f"SELECT count(*) FROM {t} WHERE v = 3")
        db.execute(f"SELECT k FROM {t} WHERE v = 3 ORDER BY 1")
        db.execute(f"DELETE FROM {t} WHERE v = 3")
        assert counted(db, f"FROM {t} WHERE", "rows, rows_read") == [(10, 100), (1, 100), (10, 100)]


def test_an_index_lowers_the_rows_read(db):
    t = filled(db)
    db.execute(f"CREATE INDEX ON {t} (v)")
    db.execute(f"SELECT * FROM {t} WHERE v = 3")
    assert counted(db, t, "rows, rows_read") == [(10, 10)]


@pytest.mark.parametrize(
    ("sent", "shown"),
    [
        ("SELECT  -1.5e-3,\n'it''s', E'\\'', $a$;$a$ /* x /* y */ */", None),
        ('SELECT 1::numeric(5, 2) AS "1 \' a"', 'SELECT $1::numeric(5, 2) AS "1 \' a"'),
        ("SELECT 'é' AS é1 -- 'x'\n", "SELECT $1 AS é1"),
    ],
)
def test_constants_and_comments_are_left_out(db, sent, shown):
    mark = f"mark_{next(NUMBERS)}_t"
    db.execute(f"{sent}, true AS {mark} ORDER BY 1 LIMIT 7;")
    [(text,)] = counted(db, mark, "query")
    head, _, tail = text.partition(f", true AS {mark} ")
    assert head.rstrip() == (shown or "SELECT -$1, $2, $3, $4")
    assert tail.startswith("ORDER BY 1 LIMIT $")


def test_a_password_is_not_kept(db):
    db.execute("CREATE ROLE counted_role PASSWORD 'a well kept secret'")
    db.execute("DROP ROLE counted_role")
    texts = db.execute("SELECT query FROM pg_stat_statements WHERE query ~ 'counted_role'")
    assert sorted(texts) == [("CREATE ROLE counted_role PASSWORD $1",), ("DROP ROLE counted_role",)]


def test_times_and_errors_are_counted_for_each_statement_of_a_query(db):
    db.execute("SELECT pg_sleep(0.05) AS timed_t; SELECT pg_sleep(0.15) AS timed_t")
    with pytest.raises(psycopg.errors.DivisionByZero):
        db.execute("SELECT 1 / (random() * 0)::int AS failed_t")
    times = "calls, min_exec_time, max_exec_time, total_exec_time, mean_exec_time, stddev_exec_time"
    [(calls, least, most, total, mean, deviation)] = counted(db, "timed_t", times)
    assert (calls, least >= 50, most >= 150) == (2, True, True)
    assert (total, mean, deviation) == pytest.approx((least + most, total / 2, (most - least) / 2))
    assert counted(db, "failed_t", "calls, errors") == [(1, 1)]


def test_a_role_reads_only_its_own_texts_and_cannot_reset(node, db):
    db.execute("SELECT 1 AS private_t")
    with login_role(node) as login:
        db.execute(f"SET ROLE {login['username']}")
        db.execute("SELECT 1 AS own_private_t")
        assert counted(db, "private_t", "query") == [("SELECT $1 AS own_private_t",)]
        assert set(counted(db, "<insufficient privilege>", "queryid")) == {(None,)}
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            db.execute("SELECT pg_stat_statements_reset()")


def test_a_reset_reaches_all_nodes(shared_cluster):
    with session(shared_cluster.nodes[0]) as one, session(shared_cluster.nodes[1]) as other:
        one.execute("CREATE EXTENSION IF NOT EXISTS pg_stat_statements")
        reset(one)
        one.execute("SELECT 1 AS reset_t")
        assert counted(other, "reset_t")
        other.execute("SELECT pg_stat_statements_reset()")
        assert not counted(one, "reset_t")
        one.execute("DROP EXTENSION pg_stat_statements")


@pytest.mark.slow
def test_the_table_is_bounded_and_keeps_what_took_longest(tmp_path):
    command = (*COMMAND, "--tracked-statements", "50")
    with running_cluster(tmp_path, nodes=3, command=command) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("SELECT pg_sleep(1) AS slow_t")
            for number in range(300):
                db.execute(f"SELECT 1 AS c{number}" + ", 'é' AS é" * 900 * (number > 295))
            sizes = "SELECT count(*), max(octet_length(query)) FROM pg_stat_statements"
            [(count, longest)] = db.execute(sizes)
            assert (45 <= count <= 50, 3_990 < longest <= 4_000) == (True, True)
            assert counted(db, "slow_t")

            notices = []
            db.add_notice_handler(lambda it: notices.append(it.message_primary))
            cluster.nodes[2].stop()
            assert counted(db, "slow_t")
            assert notices == ["n3 has not answered, so its statements are not included"]
        assert get(cluster.nodes[0], "/v1/sessions")["missing"] == ["n3"]


@pytest.mark.slow
def test_counting_can_be_turned_off(tmp_path):
    command = (*COMMAND, "--tracked-statements", "0")
    with running_cluster(tmp_path, nodes=1, command=command) as one, session(one.nodes[0]) as db:
        db.execute("SELECT 1")
        assert db.execute("SELECT * FROM pg_stat_statements").fetchall() == []


def test_any_node_lists_and_ends_the_sessions_of_the_others(shared_cluster):
    first, second, third = shared_cluster.nodes
    admin = Admin(third.admin)
    with session(third) as other, session(second) as waiter, closing(session(first)) as holder:
        update = f"UPDATE {filled(holder)} SET v = 0 WHERE k = 1"
        holder.execute(f"BEGIN; {update}")
        finish = blocked(waiter, update, observer=other)
        pids = [it.info.backend_pid for it in (holder, waiter)]
        found = {it["pid"]: it for it in get(third, "/v1/sessions")["sessions"]}
        assert [(found[it]["node"], found[it]["blockers"]) for it in pids] == [
            (first.name, []),
            (second.name, pids[:1]),
        ]
        assert found[pids[1]]["statement"] == update
        admin.ask("POST", "/v1/sessions/cancel", {"pid": pids[0], "terminate": True})
        finish()

        with ThreadPoolExecutor(1) as thread:
            sleep = thread.submit(waiter.execute, "SELECT pg_sleep(60)")
            wait_until(third, "it sleeps", lambda: "pg_sleep" in str(get(third, "/v1/sessions")))
            admin.ask("POST", "/v1/sessions/cancel", {"pid": pids[1]})
            assert "user request" in str(sleep.exception())
        for pid, words in ((pids[1], "no session"), (-1, "must be"), ("1", "pid")):
            with pytest.raises(PhantomError, match=words):
                admin.ask("POST", "/v1/sessions/cancel", {"pid": pid})
