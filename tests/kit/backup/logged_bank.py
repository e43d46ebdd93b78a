"""A sharded bank whose clients log their commits, to check a restore to any time against."""

import random
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import psycopg
from kit.cluster.nodes import session
from kit.sharding.spread import distribute

ACCOUNTS, BALANCE, STATEMENTS = 40, 1_000, 300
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
