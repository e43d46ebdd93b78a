"""A statement that has paused for a call, while other sessions lock, commit or cancel."""

from contextlib import ExitStack
from pathlib import Path

import pytest
from kit.clients.frontend import Frontend, query
from kit.cluster.nodes import running_cluster, wait_until
from kit.harness.marks import slow_except
from kit.sql.databases import fresh_database
from kit.sql.layouts import LAYOUTS, layout_of
from kit.transactions.waiting import blocked, result

SCHEMA = """
CREATE TABLE item (id int PRIMARY KEY, n int);
CREATE TABLE part (id int PRIMARY KEY, item int REFERENCES item ON DELETE CASCADE);
CREATE TABLE log (n int);
INSERT INTO item VALUES (1, 10), (2, 20), (3, 30);
CREATE FUNCTION paused(n int) RETURNS int LANGUAGE plpgsql AS $$
    BEGIN PERFORM pg_advisory_xact_lock(7701); RETURN n; END $$;
CREATE FUNCTION logged(n int) RETURNS int LANGUAGE plpgsql AS $$
    BEGIN INSERT INTO log VALUES (n); RAISE NOTICE '%', n; RETURN n; END $$;
CREATE FUNCTION dynamic(n int) RETURNS int LANGUAGE plpgsql AS $$
    BEGIN EXECUTE 'SELECT 1'; RETURN n; END $$;
CREATE FUNCTION read_item() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN PERFORM FROM item WHERE id = 1 FOR SHARE; RETURN coalesce(NEW, OLD); END $$;
"""
HOLD = "BEGIN; SELECT paused(0)"
ITEMS = "SELECT n FROM item ORDER BY id"
LOG = "SELECT n FROM log ORDER BY n"
#: Pauses after it has written one row.
HALF_WRITTEN = "INSERT INTO item VALUES (4, logged(4)), (5, paused(5))"


@pytest.fixture(params=LAYOUTS)
def pair(request):
    layout = layout_of(request)
    with layout.sessions(2) as (a, b):
        a.execute(SCHEMA)
        layout.distribute(a, "item", "part")
        yield a, b


def around(pair, statement, change):
    """Run a statement, and commit a change while it is in `paused()`."""
    a, b = pair
    b.execute(HOLD)
    finish = blocked(a, statement, observer=b)
    b.execute(f"{change}; COMMIT")
    return finish()


def behind(pair, statement, change):
    """Run a statement that waits for the locks of a change."""
    a, b = pair
    b.execute(f"BEGIN; {change}")
    finish = blocked(a, statement, observer=b)
    b.execute("COMMIT")
    return finish()


def test_a_wait_for_a_row_repeats_no_call_for_earlier_rows(pair):
    a, _ = pair
    notices = []
    a.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    change = "UPDATE item SET n = 21 WHERE id = 2"
    assert behind(pair, "UPDATE item SET n = logged(n) + 1", change) == "UPDATE 3"
    assert sorted(notices) == ["10", "21", "30"]
    assert result(a, ITEMS) == [(11,), (22,), (31,)]


def test_a_wait_for_a_schema_change_precedes_the_first_call(pair):
    a, _ = pair
    notices = []
    a.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    insert = "INSERT INTO item SELECT k, logged(k) FROM generate_series(4, 5) k"
    assert behind(pair, insert, "ALTER TABLE item ADD extra int") == "INSERT 0 2"
    assert notices == ["4", "5"]


def test_a_restart_undoes_the_writes_of_earlier_calls(pair):
    upsert = """INSERT INTO item SELECT k, logged(k) FROM generate_series(4, 6) k
        ON CONFLICT (id) DO UPDATE SET n = item.n + 1 RETURNING n"""
    assert behind(pair, upsert, "INSERT INTO item VALUES (5, 50)") == [(4,), (51,), (6,)]
    assert result(pair[0], LOG) == [(4,), (5,), (6,)]


def test_a_key_that_is_freed_during_a_pause_can_be_taken(pair):
    insert = "INSERT INTO item SELECT k, paused(k) FROM generate_series(3, 3) k"
    delete = "DELETE FROM item WHERE id = 3"
    assert around(pair, f"{insert} ON CONFLICT DO NOTHING", delete) == "INSERT 0 1"
    assert around(pair, insert, delete) == "INSERT 0 1"
    assert around(pair, "UPDATE item SET id = paused(3) WHERE id = 1", delete) == "UPDATE 1"


@pytest.mark.slow
@pytest.mark.parametrize("level", ["REPEATABLE READ", "SERIALIZABLE"])
def test_a_first_statement_that_pauses_takes_the_snapshot(tmp_path, level):
    # Only a cluster without shards leaves the snapshot to a leader.
    with running_cluster(tmp_path, nodes=1) as cluster:
        port = cluster.nodes[0].pg.port
        with Frontend.connect(port) as a, Frontend.connect(port) as b:
            a.query(SCHEMA)
            a.query(f"BEGIN ISOLATION LEVEL {level}")
            assert len(a.query("SELECT dynamic(n) FROM item").rows) == 3
            b.query("DELETE FROM item")
            assert len(a.query(ITEMS).rows) == 3


def test_foreign_keys_see_the_commits_during_a_pause(pair):
    insert = "INSERT INTO part SELECT k, paused({}) FROM generate_series(1, 2) k"
    assert around(pair, insert.format(3), "DELETE FROM item WHERE id = 3") == "23503"
    assert around(pair, insert.format(8), "INSERT INTO item VALUES (8)") == "INSERT 0 2"
    delete = "DELETE FROM item WHERE id = paused(8)"
    assert around(pair, delete, "INSERT INTO part VALUES (3, 8)") == "DELETE 1"
    assert result(pair[0], "TABLE part") == []


def test_a_cascade_with_a_trigger_removes_a_child_that_it_waited_for(pair):
    a, _ = pair
    a.execute(
        "CREATE TRIGGER reads BEFORE DELETE ON part FOR EACH ROW EXECUTE FUNCTION read_item()"
    )
    delete = "DELETE FROM item WHERE id = 2"
    assert behind(pair, delete, "INSERT INTO part VALUES (1, 2)") == "DELETE 1"
    assert result(a, "TABLE part") == []


def test_workers_of_a_queue_lock_one_row_each(pair):
    take = "SELECT logged(id) FROM item ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
    a, b = pair
    with a.transaction(), b.transaction():
        assert [result(a, take), result(b, take)] == [[(1,)], [(2,)]]


def test_a_cancelled_pause_leaves_no_rows_or_locks(pair):
    a, b = pair
    b.execute(HOLD)
    a.execute("BEGIN; SELECT logged(0); SAVEPOINT attempt")
    finish = blocked(a, HALF_WRITTEN, observer=b)
    a.cancel()
    assert finish() == "57014"
    a.execute("ROLLBACK TO attempt")
    b.execute("INSERT INTO item VALUES (4, 40); COMMIT")
    a.execute("COMMIT")
    assert result(a, ITEMS) == [(10,), (20,), (30,), (40,)]
    assert result(a, LOG) == [(0,)]


def test_a_disconnected_pause_leaves_no_rows_or_locks(node):
    with fresh_database(node.pg.port) as database, database.connect() as db:
        db.execute(SCHEMA)
        db.execute(HOLD)
        with Frontend.connect(database.port, database=database.name) as client:
            client.send(query(HALF_WRITTEN))
            wait_for_waiters(node, db, 1)
        # Until the node has seen the disconnection, the next statement would be a deadlock.
        wait_for_waiters(node, db, 0)
        db.execute("SET lock_timeout = '30s'; INSERT INTO item VALUES (4, 40); COMMIT")
        assert result(db, ITEMS) == [(10,), (20,), (30,), (40,)]
        assert result(db, LOG) == []


def test_reads_that_pause_conflict_in_serializable_transactions(pair):
    for key, db in enumerate(pair, start=1):
        db.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        db.execute(f"SELECT logged(n) FROM item WHERE id = {key}")
    a, b = pair
    a.execute("UPDATE item SET n = logged(0) WHERE id = 2; COMMIT")
    assert result(b, "UPDATE item SET n = logged(0) WHERE id = 1; COMMIT") == "40001"


def wait_for_waiters(node, db, count):
    waiters = "SELECT count(DISTINCT pid) FROM pg_locks WHERE NOT granted"
    wait_until(node, f"{count} sessions wait", lambda: result(db, waiters) == [(count,)])


def thread_count(node):
    return len(list(Path(f"/proc/{node.pid}/task").iterdir()))


@pytest.mark.parametrize("count", slow_except([50, 500], {50}))
def test_sessions_that_wait_inside_a_trigger_hold_no_threads(quiet_node, count):
    with fresh_database(quiet_node.pg.port) as database, ExitStack() as stack:
        holder, other = (stack.enter_context(database.connect()) for _ in range(2))
        holder.execute(SCHEMA)
        holder.execute(
            "CREATE TRIGGER reads BEFORE INSERT ON part FOR EACH ROW EXECUTE FUNCTION read_item()"
        )
        holder.execute("BEGIN; UPDATE item SET n = 0 WHERE id = 1")
        clients = [
            stack.enter_context(Frontend.connect(database.port, database=database.name))
            for _ in range(count)
        ]
        before = thread_count(quiet_node)

        # The trigger of a single row would run before the executor starts.
        for key, client in enumerate(clients, start=1):
            client.send(query(f"INSERT INTO part VALUES ({key}), (-{key})"))
        wait_for_waiters(quiet_node, other, count)
        assert thread_count(quiet_node) <= before
        assert result(other, "UPDATE item SET n = logged(n) WHERE id > 1") == "UPDATE 2"
        heavy = "SELECT count(DISTINCT k) FROM generate_series(1, 50000) k"
        assert result(other, heavy) == [(50000,)]

        holder.execute("COMMIT")
        assert [client.answer().tags for client in clients] == [["INSERT 0 2"]] * count
        assert result(other, "SELECT count(*) FROM part") == [(2 * count,)]
