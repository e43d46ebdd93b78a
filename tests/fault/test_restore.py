"""A sharded bank is backed up under load and through a failover, and restored to drawn times."""

import itertools
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import psycopg
from kit.backups import Printing, back_up, restored, run
from kit.cluster import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.spread import distribute

from phantomdb.client.admin import Admin
from phantomdb.feed import Source

ACCOUNTS, BALANCE, STATEMENTS = 40, 1_000, 300
PHASE_S = 4
#: A restore may include commits that began this much after its time: clocks differ between nodes.
LATE = timedelta(milliseconds=250)


def transfer(db, number, draw):
    payer, payee = sorted(draw.sample(range(ACCOUNTS), 2))
    amount = draw.randint(-50, 50)
    db.execute(f"UPDATE accounts SET balance = balance - {amount} WHERE id = {payer}")
    db.execute(f"UPDATE accounts SET balance = balance + {amount} WHERE id = {payee}")
    db.execute(f"INSERT INTO transfers VALUES ({number}, {payer}, {payee}, {amount})")


def rewrite_statements(db, number, _):
    """Write 3 MB, which takes intents. Every third such transaction is rolled back."""
    db.execute(f"UPDATE statements SET round = {number}, body = repeat('{number % 10}', 10000)")
    if number % 3 == 0:
        db.execute("SELECT 1 / 0")


def change_schema(db, number, _):
    db.execute(f"CREATE TABLE t{number} AS SELECT {number} AS k")
    db.execute(f"TRUNCATE scratch; INSERT INTO scratch VALUES ({number})")
    db.execute(f"ALTER TABLE accounts ADD c{number} int DEFAULT {number}")
    db.execute("DROP INDEX IF EXISTS by_payer; CREATE INDEX by_payer ON transfers (payer)")


#: Each kind of transaction, and the pause after it.
WORK = ((transfer, 0.01), (transfer, 0.01), (rewrite_statements, 0.5), (change_schema, 1.0))


def work(cluster, act, pause_s, numbers, stop, log):
    """Log each transaction's kind, and when it began and was acknowledged."""
    draw = random.Random(next(numbers))
    while not stop.wait(pause_s):
        with suppress(psycopg.Error), session(draw.choice(cluster.nodes)) as db:
            while not stop.wait(pause_s):
                entry = log[(number := next(numbers))] = [act, datetime.now(UTC), None]
                with db.transaction():
                    act(db, number, draw)
                    db.execute(f"INSERT INTO commits VALUES ({number})")
                entry[2] = datetime.now(UTC)


def create_bank(db):
    db.execute("CREATE TABLE accounts (id int PRIMARY KEY, balance int)")
    db.execute("CREATE TABLE transfers (id int PRIMARY KEY, payer int, payee int, amount int)")
    db.execute("CREATE TABLE statements (id int PRIMARY KEY, round int, body text)")
    db.execute("CREATE TABLE commits (id int PRIMARY KEY); CREATE TABLE scratch (k int)")
    for table in ("accounts", "transfers", "statements"):
        distribute(db, table, "id", shards=4)
    db.execute(f"INSERT INTO accounts SELECT generate_series(0, {ACCOUNTS - 1}), {BALANCE}")
    db.execute(f"INSERT INTO statements SELECT generate_series(1, {STATEMENTS}), 0, ''")


def check_bank(db, log, at):
    commits = {number for (number,) in db.execute("TABLE commits")}
    assert commits >= {
        n for n, (_, _, acknowledged) in log.items() if acknowledged and acknowledged <= at
    }
    assert commits <= {n for n, (_, begun, _) in log.items() if begun <= at + LATE}
    done = {act: sorted(n for n in commits if log[n][0] is act) for act, _ in WORK}
    balances = dict.fromkeys(range(ACCOUNTS), BALANCE)
    transfers = db.execute("SELECT * FROM transfers ORDER BY id").fetchall()
    for _, payer, payee, amount in transfers:
        balances[payer] -= amount
        balances[payee] += amount
    assert [row[0] for row in transfers] == done[transfer]
    assert dict(db.execute("SELECT id, balance FROM accounts").fetchall()) == balances
    by_index = db.execute("SELECT count(*) FROM transfers WHERE payer = 1").fetchone()
    assert by_index == (sum(row[1] == 1 for row in transfers),)
    rounds = db.execute("SELECT round, count(*) FROM statements GROUP BY 1").fetchall()
    assert rounds == [(max(done[rewrite_statements], default=0), STATEMENTS)]
    changes = done[change_schema]
    tables = db.execute("SELECT relname FROM pg_class WHERE relname ~ '^t[0-9]+$'")
    assert sorted(int(name[1:]) for (name,) in tables) == changes
    assert list(db.execute("SELECT * FROM accounts LIMIT 1").fetchone()[2:]) == changes
    assert db.execute("TABLE scratch").fetchall() == [(n,) for n in changes[-1:]]


def back_up_under_load(cluster, folder):
    """Take two full backups and follow, while the follower and then a leader are killed."""
    first = cluster.nodes[0]
    first.watch(PHASE_S / 2)
    back_up(first, folder)
    with Printing("backup", "follow", folder, "--address", first.admin, "--every", 1) as follower:
        wait_until(first, "changes are added", lambda: len(follower.lines) > PHASE_S)
    victim = leader_of(cluster, ROWS_GROUP)
    other = next(node for node in cluster.nodes if node is not victim)
    with Printing("backup", "follow", folder, "--address", victim.admin, "--every", 1) as follower:
        wait_until(other, "the follower resumes", lambda: follower.reached("ts"))
        victim.kill()
        back_up(other, folder)
        victim.start()
        victim.wait_ready()
        other.watch(PHASE_S)
        with Source(Admin(other.admin)) as source:
            now = source.now()
        wait_until(other, "the follower catches up", lambda: follower.reached("ts") >= now)


def test_a_bank_under_load_is_restored_to_drawn_times(tmp_path):
    folder, log, numbers, stop = tmp_path / "backups", {}, itertools.count(1), threading.Event()
    with running_cluster(tmp_path / "bank") as cluster, ThreadPoolExecutor(len(WORK)) as pool:
        with session(cluster.nodes[0]) as db:
            create_bank(db)
        workers = [pool.submit(work, cluster, *it, numbers, stop, log) for it in WORK]
        try:
            back_up_under_load(cluster, folder)
        finally:
            stop.set()
        for worker in workers:
            worker.result()
    chain, later = run("backup", "list", folder)
    assert chain["to"] == later["to"]
    start, end = (datetime.fromisoformat(chain[it]) for it in ("from", "to"))
    inside = [(act, at) for act, _, at in log.values() if at and start < at < end]
    assert {act for act, _ in inside} == {act for act, _ in WORK}
    draw = random.Random(os.environ.get("PHANTOM_SEED", "1"))
    # Half of the times are those of acknowledgements, which leave no slack.
    times = [start + (end - start) * draw.random() for _ in range(5)]
    times += [draw.choice([at for it, at in inside if it is act]) for act, _ in (*WORK, WORK[2])]
    for number, at in enumerate(times):
        with (
            restored(folder, tmp_path / str(number), at.isoformat()) as copy,
            session(copy.nodes[0]) as db,
        ):
            check_bank(db, log, at)
