"""Transactions across shards, through two gateways of three nodes."""

import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise, permutations

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import wait_until
from kit.transactions.waiting import blocked, connections, result

ACCOUNTS = 16
TOTAL = [(100 * ACCOUNTS,)]
SUM = "SELECT sum(balance) FROM account"


@pytest.fixture
def sessions(sharding_cluster):
    """Give a session on each node, and accounts in four shards."""
    with connections(*sharding_cluster.nodes) as opened:
        db = opened[0]
        db.execute(
            "CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL, name text UNIQUE)"
        )
        db.execute("SELECT create_distributed_table('account', 'id', shard_count => 4)")
        db.execute("INSERT INTO account SELECT i, 100 FROM generate_series(1, $1) i", [ACCOUNTS])
        yield opened


@pytest.fixture
def apart(sessions):
    """Give two accounts in different shards."""
    shard = "get_shard_id_for_distribution_column('account', id)"
    rows = result(sessions[0], f"SELECT min(id) FROM account GROUP BY {shard} ORDER BY 1")
    return rows[0][0], rows[1][0]


def add(key, amount):
    return f"UPDATE account SET balance = balance + {amount} WHERE id = {key}"


def total(cluster, name):
    return sum(metric(node, f"phantomdb_{name}") for node in cluster.nodes)


def test_a_transfer_commits_on_both_shards_and_leaves_no_record(sharding_cluster, sessions, apart):
    def wait_for_none(gauge, **options):
        what, first = f"no {gauge} are left", sharding_cluster.nodes[0]
        wait_until(first, what, lambda: total(sharding_cluster, gauge) == 0, **options)

    # If a commit of an earlier test was left to recovery, its outcomes stay for a minute.
    wait_for_none("commit_outcomes", seconds=90)
    a, b, _ = sessions
    commits = 'commits_total{path="several_groups"}'
    before = total(sharding_cluster, commits)
    with a.transaction():
        a.execute(add(apart[0], -30))
        a.execute(add(apart[1], 30))
        assert result(b, "SELECT count(*) FROM account WHERE balance <> 100") == [(0,)]
    assert result(b, "SELECT balance FROM account WHERE balance <> 100 ORDER BY 1") == [
        (70,),
        (130,),
    ]
    wait_until(
        sharding_cluster.nodes[0],
        "the commit is counted",
        lambda: total(sharding_cluster, commits) == before + 1,
    )
    wait_for_none("prepared_parts")
    wait_for_none("commit_outcomes")


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_sums_are_right_during_transfers(sessions, level):
    def transfer(db, step):
        for turn in range(25):
            keys = 1 + turn % ACCOUNTS, 1 + (turn + step) % ACCOUNTS
            text = f"BEGIN ISOLATION LEVEL {level}; {add(keys[0], -1)}; {add(keys[1], 1)}; COMMIT"
            if result(db, text) != "BEGIN":
                db.execute("ROLLBACK")

    a, b, reader = sessions
    with ThreadPoolExecutor(2) as threads:
        running = [threads.submit(transfer, a, 3), threads.submit(transfer, b, 5)]
        while not all(it.done() for it in running):
            assert result(reader, SUM) == TOTAL
        for it in running:
            it.result()
    assert result(reader, SUM) == TOTAL
    assert result(reader, "SELECT count(*) > 0 FROM account WHERE balance <> 100") == [(True,)]


def test_a_snapshot_covers_shards_that_it_has_not_read_yet(sessions, apart):
    a, b, _ = sessions
    a.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert result(a, f"SELECT balance FROM account WHERE id = {apart[0]}") == [(100,)]
    b.execute(f"{add(apart[0], -1)}; {add(apart[1], 1)}")
    assert result(a, f"SELECT balance FROM account WHERE id = {apart[1]}") == [(100,)]
    assert result(a, add(apart[1], 1)) == "40001"
    a.execute("ROLLBACK")


def test_write_skew_across_shards_fails_under_serializable(sessions, apart):
    a, b, _ = sessions
    for db, (read, written) in (a, apart), (b, apart[::-1]):
        db.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        db.execute(f"SELECT balance FROM account WHERE id = {read}")
        db.execute(add(written, -100))
    assert [result(db, "COMMIT") for db in (a, b)] == ["COMMIT", "40001"]


def test_a_deadlock_across_shards_fails_the_younger_transaction(sharding_cluster, sessions, apart):
    a, b, observer = sessions
    before = total(sharding_cluster, "shard_deadlocks_total")
    for db, key in zip((a, b), apart, strict=True):
        db.execute(f"BEGIN; {add(key, 1)}")
    older = blocked(a, add(apart[1], -1), observer=observer)
    assert result(b, add(apart[0], -1)) == "40P01"
    b.execute("ROLLBACK")
    assert older() == "UPDATE 1"
    a.execute("COMMIT")
    assert result(observer, SUM) == TOTAL
    wait_until(
        sharding_cluster.nodes[0],
        "it is counted",
        lambda: total(sharding_cluster, "shard_deadlocks_total") > before,
    )


def test_a_deadlock_of_a_row_and_an_advisory_lock_is_broken(sessions):
    a, b, observer = sessions
    a.execute(f"BEGIN; {add(1, 0)}")
    b.execute("BEGIN; SELECT pg_advisory_xact_lock(28)")
    older = blocked(a, "SELECT 1 FROM pg_advisory_xact_lock(28)", observer=observer)
    assert result(b, add(1, 0)) == "40P01"
    b.execute("ROLLBACK")
    assert older() == [(1,)]
    a.execute("COMMIT")


def test_a_savepoint_undoes_writes_and_locks_in_every_shard(sessions, apart):
    a, b, _ = sessions
    a.execute(f"BEGIN; {add(apart[0], 5)}; SAVEPOINT s; UPDATE account SET balance = 0")
    assert result(b, f"SELECT 1 FROM account WHERE id = {apart[1]} FOR UPDATE NOWAIT") == "55P03"
    a.execute("ROLLBACK TO s")
    assert result(b, add(apart[1], -5)) == "UPDATE 1"
    a.execute("COMMIT")
    assert result(b, SUM) == TOTAL


def test_updates_of_all_shards_queue_instead_of_deadlocking(sessions):
    def raise_all(db):
        return [result(db, "UPDATE account SET balance = balance + 1") for _ in range(5)]

    with ThreadPoolExecutor(3) as threads:
        assert list(threads.map(raise_all, sessions)) == [[f"UPDATE {ACCOUNTS}"] * 5] * 3
    assert result(sessions[0], "SELECT DISTINCT balance FROM account") == [(115,)]


def test_a_unique_value_is_unique_across_shards(sessions, apart):
    a, b, observer = sessions
    a.execute(f"BEGIN; UPDATE account SET name = 'x' WHERE id = {apart[0]}")
    second = blocked(b, f"UPDATE account SET name = 'x' WHERE id = {apart[1]}", observer=observer)
    a.execute("COMMIT")
    assert second() == "23505"
    assert result(b, "SELECT id FROM account WHERE name = 'x'") == [(apart[0],)]


def test_a_parent_cannot_go_while_another_shard_gets_its_child(sessions):
    a, b, observer = sessions
    a.execute("CREATE TABLE card (id int PRIMARY KEY, account int REFERENCES account)")
    a.execute("SELECT create_distributed_table('card', 'id', shard_count => 4)")
    a.execute("BEGIN; INSERT INTO card SELECT i, 1 FROM generate_series(20, 27) i")
    deletion = blocked(b, "DELETE FROM account WHERE id = 1", observer=observer)
    a.execute("COMMIT")
    assert deletion() == "23503"


def test_an_idempotency_key_commits_with_the_shards(sessions, apart):
    key = "SET LOCAL phantom.idempotency_key = 'transfer-1'"
    text = f"BEGIN; {key}; {add(apart[0], -1)}; {add(apart[1], 1)}"
    a, b, _ = sessions
    a.execute(f"{text}; COMMIT")
    assert result(b, text) == "PH010"
    b.execute("ROLLBACK")
    assert result(b, "SELECT max(balance) FROM account") == [(101,)]


@pytest.mark.parametrize(("end", "rows"), [("COMMIT", 3_000), ("ROLLBACK", 0)])
def test_a_large_transaction_is_all_or_nothing(sessions, end, rows):
    a, b, _ = sessions
    a.execute("CREATE TABLE wide (id serial, filler text)")
    a.execute("SELECT create_distributed_table('wide', 'id', shard_count => 4)")
    a.execute("BEGIN")
    with a.cursor().copy("COPY wide (filler) FROM STDIN") as copy:
        copy.write(("x" * 2_000 + "\n") * 3_000)
    count = "SELECT count(DISTINCT id) FROM wide"
    assert (result(a, count), result(b, count)) == ([(3_000,)], [(0,)])
    a.execute(end)
    assert result(b, count) == [(rows,)]


def test_distributing_a_table_keeps_the_rows_written_meanwhile(sessions):
    a, b, _ = sessions
    a.execute("CREATE TABLE event (id int PRIMARY KEY)")

    def insert():
        for key in range(60):
            b.execute("INSERT INTO event VALUES ($1)", [key])

    with ThreadPoolExecutor(1) as thread:
        inserting = thread.submit(insert)
        a.execute("SELECT create_distributed_table('event', 'id', shard_count => 4)")
        a.execute("CREATE INDEX ON event (id DESC)")
        a.execute("SELECT undistribute_table('event')")
        inserting.result()
    assert result(a, "SELECT count(*) FROM event") == [(60,)]


def test_a_cancelled_statement_releases_its_locks_in_every_shard(sessions, apart):
    a, b, observer = sessions
    a.execute(f"BEGIN; {add(apart[1], 0)}")
    b.execute("SET lock_timeout = 200")
    with pytest.raises(psycopg.errors.LockNotAvailable):
        b.execute("UPDATE account SET balance = 0")
    a.execute("COMMIT")
    assert result(observer, "UPDATE account SET name = NULL") == f"UPDATE {ACCOUNTS}"
    assert result(observer, SUM) == TOTAL


@pytest.mark.parametrize(
    "change",
    ["ALTER TABLE account ADD note text", "CREATE INDEX ON account (balance)", "LOCK account"],
)
def test_a_waiting_schema_change_lets_holders_finish_and_queues_new_writers(
    sessions, apart, change
):
    holder, changer, late = sessions
    holder.execute(f"BEGIN; {add(apart[0], 1)}")
    changer.execute("BEGIN")
    changed = blocked(changer, change, observer=holder)
    written = blocked(late, add(apart[1], -1 - ACCOUNTS), observer=holder)
    assert result(holder, "UPDATE account SET balance = balance + 1") == f"UPDATE {ACCOUNTS}"
    holder.execute("COMMIT")
    assert changed().split()[0] == change.split()[0]
    assert result(changer, SUM) == [(101 * ACCOUNTS + 1,)]
    changer.execute("COMMIT")
    assert written() == "UPDATE 1"
    assert result(holder, SUM) == TOTAL


def test_a_writer_that_queued_behind_a_table_lock_sees_the_rows_of_its_holder(sessions, apart):
    holder, locker, late = sessions
    holder.execute(f"BEGIN; {add(apart[0], 1)}")
    locker.execute("BEGIN")
    locked = blocked(locker, "LOCK account IN EXCLUSIVE MODE", observer=holder)
    written = blocked(late, "UPDATE account SET balance = 0", observer=holder)
    holder.execute("COMMIT")
    assert locked() == "LOCK TABLE"
    locker.execute("INSERT INTO account VALUES (0, 5); COMMIT")
    assert written() == f"UPDATE {ACCOUNTS + 1}"


def test_the_holder_of_a_table_may_change_it_before_a_waiting_change(sessions, apart):
    holder, changer, observer = sessions
    holder.execute(f"BEGIN; {add(apart[0], 1)}")
    changed = blocked(changer, "ALTER TABLE account ADD second text", observer=observer)
    holder.execute("ALTER TABLE account ADD first text; COMMIT")
    assert changed() == "ALTER TABLE"
    columns = changer.execute("SELECT * FROM account").description
    assert [it.name for it in columns[-2:]] == ["first", "second"]


def test_a_schema_change_that_times_out_lets_writers_in_again(sessions, apart):
    holder, changer, late = sessions
    holder.execute(f"BEGIN; {add(apart[0], 1)}")
    changer.execute("SET lock_timeout = '50ms'")
    assert result(changer, "ALTER TABLE account ADD note text") == "55P03"
    assert result(late, add(apart[1], 1)) == "UPDATE 1"
    holder.execute("COMMIT")


@pytest.mark.slow
def test_schema_changes_and_transfers_neither_deadlock_nor_starve(sessions):
    def transfer(db, first):
        results = set()
        while not is_done.is_set():
            # Rows are locked in the order of their keys, which is not that of their shards.
            adds = "; ".join(add(key, 0) for key in range(first, ACCOUNTS, 3))
            results.add(result(db, f"BEGIN; {adds}; COMMIT"))
            db.execute("ROLLBACK")
        return results

    a, b, changer = sessions
    is_done = threading.Event()
    with ThreadPoolExecutor(2) as threads:
        running = [threads.submit(transfer, a, 1), threads.submit(transfer, b, 4)]
        changes = {result(changer, f"ALTER TABLE account ADD c{n} int") for n in range(20)}
        is_done.set()
    assert (changes, *(it.result() for it in running)) == ({"ALTER TABLE"}, {"BEGIN"}, {"BEGIN"})


@pytest.mark.slow
def test_a_commit_may_hold_more_locks_than_fit_into_an_entry(sessions):
    db = sessions[0]
    db.execute("""
        CREATE TABLE page (url text PRIMARY KEY);
        CREATE TABLE visit (id int PRIMARY KEY, url text REFERENCES page);
        SELECT create_reference_table('page');
        SELECT create_distributed_table('visit', 'id', shard_count => 4)""")
    urls = "lpad(g::text, 1000, 'x') FROM generate_series(1, 5000) g"
    db.execute(f"INSERT INTO page SELECT {urls}")
    assert result(db, f"INSERT INTO visit SELECT g, {urls}") == "INSERT 0 5000"


@pytest.mark.slow
@pytest.mark.parametrize("undo", ["ROLLBACK", "ROLLBACK TO s", "SELECT 1 / 0"])
def test_locks_are_free_on_every_node_once_their_rollback_is_answered(sessions, undo):
    for holder, other in list(permutations(sessions, 2)) * 50:
        holder.execute("BEGIN; SAVEPOINT s; UPDATE account SET balance = 0")
        result(holder, undo)
        assert result(other, "SELECT id FROM account WHERE id = 1 FOR UPDATE SKIP LOCKED") == [(1,)]
        result(holder, "ROLLBACK")


@pytest.mark.slow
def test_notices_arrive_while_a_routine_keeps_releasing_locks(sessions):
    until_noticed = """DO $$ BEGIN
        FOR i IN 1..1000 LOOP
            BEGIN
                UPDATE account SET balance = 2 WHERE id = 1 AND balance = 1;
                EXIT WHEN NOT FOUND;
                RAISE 'undone';
            EXCEPTION WHEN raise_exception THEN
                RAISE NOTICE 'again';
            END;
            ASSERT i < 1000, 'no notice has arrived';
        END LOOP;
    END $$"""
    for db, other in pairwise([*sessions, sessions[0]]):
        other.execute("UPDATE account SET balance = 1 WHERE id = 1")
        stop = "UPDATE account SET balance = 0 WHERE id = 1"
        db.add_notice_handler(lambda _, other=other, stop=stop: other.execute(stop))
        db.execute(until_noticed)
