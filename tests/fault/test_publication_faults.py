"""PostgreSQL, pg_recvlogical and Debezium get every transfer in order, despite faults."""

import json
import random
import shutil
import subprocess
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, SYSTEM_GROUP, leader_of, running_cluster, wait_until
from kit.harness import offline
from kit.sql.databases import Database
from kit.sql.postgres import POSTGRES_BIN, has_postgres, postgres
from kit.streams.publications import PROMPT, decoded, subscribed
from kit.streams.subscriptions import children
from kit.transactions.steady import settled

from phantomdb.base.errors import NotSupported
from phantomdb.logical import pgoutput

pytestmark = [
    pytest.mark.skipif(not has_postgres(), reason="needs PostgreSQL 15 and root"),
    pytest.mark.timeout(1200),
]

ACCOUNTS = 12
SCHEMA = """
    CREATE TABLE accounts (id int PRIMARY KEY, balance int);
    CREATE TABLE transfers (number int PRIMARY KEY, amount int)
"""
#: Each transfer reads the number of the one before, so they have one order.
TRANSFER = """
    INSERT INTO transfers SELECT coalesce(max(number), 0) + 1, {0} FROM transfers;
    UPDATE accounts SET balance = balance - {0} WHERE id = {1};
    UPDATE accounts SET balance = balance + {0} WHERE id = {2}
"""
CHANGE = "ALTER TABLE transfers ADD note text DEFAULT 'new', ALTER amount TYPE bigint"
STATE = (
    "SELECT count(*), coalesce(max(number), 0), (SELECT sum(balance) FROM accounts) FROM transfers"
)
DEBEZIUM = {
    "name": "bank",
    "topic.prefix": "bank",
    "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
    "plugin.name": "pgoutput",
    "database.hostname": "127.0.0.1",
    "database.user": "postgres",
    "database.dbname": "postgres",
    "offset.flush.interval.ms": 500,
    "converter.schemas.enable": "false",
}


def url_of(nodes):
    return (
        f"postgresql://postgres@{','.join(str(it.pg) for it in nodes)}/postgres?connect_timeout=3"
    )


@contextmanager
def transferring(url):
    has_ended = threading.Event()
    draw = random.Random(1)

    def run():
        while not has_ended.wait(0.1):
            with (
                suppress(psycopg.OperationalError, psycopg.errors.UniqueViolation),
                psycopg.connect(url, autocommit=True) as db,
            ):
                db.execute(TRANSFER.format(draw.randint(1, 99), *draw.sample(range(ACCOUNTS), 2)))

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


@contextmanager
def running(command, output: Path, **options):
    """Run a consumer, and append what it prints to a file."""
    log = output.with_suffix(".log")
    with (
        output.open("ab") as events,
        log.open("wb") as errors,
        subprocess.Popen(command, stdout=events, stderr=errors, **options) as process,
    ):
        try:
            yield process
        except BaseException as error:
            error.add_note(f"--- end of {log}\n{log.read_text()[-3000:]}")
            raise
        finally:
            process.kill()


def debezium(folder, node):
    own = {"database.port": node.pg.port, "offset.storage.file.filename": "offsets"}
    properties = [f"{name}={it}" for name, it in (DEBEZIUM | own).items()]
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", "lib/*", "Follow.java", *properties]
    return running(command, folder / "events", cwd=folder)


def of_debezium(folder):
    """Return the rows of its snapshot and of each transaction. A repeated event counts once."""
    commits = {}
    for line in (folder / "events").read_text().split("\n")[:-1]:
        event = json.loads(line)
        rows = commits.setdefault(event["op"] == "r" or event["source"]["txId"], {})
        key = line if event["op"] == "r" else event["source"]["lsn"]
        assert rows.setdefault(key, event["after"]) == event["after"]
    return [list(it.values()) for it in commits.values()]


def of_recvlogical(file):
    """Return the rows of each transaction. The file has a newline after each message."""
    commits, columns, message = {}, {}, b""
    for line in file.read_bytes().split(b"\n")[:-1]:
        try:
            found = decoded(message + line)
        except NotSupported:
            message += line + b"\n"
            continue
        message = b""
        match found:
            case pgoutput.Begin():
                rows = []
            case pgoutput.Relation():
                columns[found.oid] = [it.name for it in found.columns]
            case pgoutput.Change():
                values = (it.decode() if it.isalpha() else int(it) for it in found.new)
                rows.append(dict(zip(columns[found.relation], values, strict=True)))
            case pgoutput.Commit():
                assert commits.setdefault(found.commit_lsn, rows) == rows
    return list(commits.values())


def transfers_in(commits):
    return [row for rows in commits for row in rows if "number" in row]


def assert_whole(commits, count, wanted_balances):
    balances = {}
    for rows in commits:
        balances |= {it["id"]: it["balance"] for it in rows if "id" in it}
        assert sum(balances.values()) == 0
    assert balances == wanted_balances
    first, later = transfers_in(commits[:1]), transfers_in(commits[1:])
    numbers = sorted(it["number"] for it in first) + [it["number"] for it in later]
    assert numbers == [*range(1, count + 1)]
    assert (later[0].get("note"), later[-1].get("note")) == (None, "new")


def count_at(db):
    count, last, total = db.execute(STATE).fetchone()
    assert (count, total) == (last, 0)
    return count


def test_three_consumers_get_every_transfer_through_faults_and_a_schema_change(tmp_path):
    java = shutil.copytree(Path(__file__).parents[1] / "clients/debezium", tmp_path / "java")
    offline.install(offline.FETCH_JARS, cwd=java)
    received = tmp_path / "received"
    with postgres(**PROMPT) as port, running_cluster(tmp_path / "cluster") as cluster:
        # The rows follow the primary, but their first election may have had another winner.
        primary = leader_of(cluster, SYSTEM_GROUP)
        other, witness = (it for it in cluster.nodes if it is not primary)
        url = url_of([primary, other, witness])
        recvlogical = [POSTGRES_BIN / "pg_recvlogical", "-d", url, "--slot=received"]
        start = ["--start", "-f-", "-s1", "-oproto_version=1", "-opublication_names=received"]

        def wait_for(count):
            def have_it():
                time.sleep(0.3)
                streams = of_debezium(java), of_recvlogical(received)
                return (
                    min(count_at(pair.target), *(len(transfers_in(it)) for it in streams)) >= count
                )

            wait_until(witness, f"all consumers have {count} transfers", have_it, seconds=180)

        def wait_for_more():
            wait_for(count_at(pair.target) + 20)

        with subscribed(Database(witness.pg.port, "postgres"), witness, port) as pair:
            pair.url = url
            pair.both(SCHEMA)
            pair.source.execute(
                "SELECT create_distributed_table('accounts', 'id', shard_count => 4)"
            )
            pair.source.execute("CREATE PUBLICATION received FOR ALL TABLES")
            subprocess.run([*recvlogical, "--create-slot", "-Ppgoutput"], check=True, timeout=60)
            pair.source.execute(
                f"INSERT INTO accounts SELECT generate_series(0, {ACCOUNTS - 1}), 0"
            )

            with running([*recvlogical, *start], received), ExitStack() as load:
                load.enter_context(transferring(url_of([witness])))
                with debezium(java, primary):
                    pair.subscribe()
                    wait_for_more()
                    children(primary)[0].kill()
                    wait_for_more()
                    primary.kill()
                with debezium(java, other):
                    wait_for_more()
                    pair.target.execute(CHANGE)
                    settled(lambda: pair.source.execute(CHANGE))
                    primary.start()
                    primary.wait_ready()

                    # A frozen primary wakes with a decoder that another has replaced.
                    frozen = leader_of(cluster, ROWS_GROUP)
                    frozen.pause()
                    successor = leader_of(cluster, ROWS_GROUP, without=[frozen])
                    wait_until(successor, "it decodes", lambda: children(successor), seconds=60)
                    frozen.resume()
                    wait_for_more()
                    load.close()
                    count = count_at(pair.source)
                    wait_for(count)

            pair.assert_equal("accounts", "transfers")
            balances = dict(pair.source.execute("TABLE accounts").fetchall())
            assert_whole(of_recvlogical(received), count, balances)
            assert_whole(of_debezium(java), count, balances)
