"""The runbooks' steps, with the commands as they are written there.

Those that need a failing device, an injected fault or many lost nodes are beside the other tests of
that fault. They too take their commands, codes and messages from the runbook.
"""

import re
import shutil
from pathlib import Path

import psycopg
import pytest
import redis
from kit.backup.backups import attempt, back_up, run
from kit.clients.applications import dsn_of
from kit.cluster.members import wait_state
from kit.cluster.nodes import LOOK_S, ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.cluster.runbooks import RUNBOOKS, command_of, quoted_in
from kit.redis.resp import client
from kit.sharding.spread import distribute
from kit.streams.regions import linked, rows, run_sql, wait_equal
from kit.streams.regions import wait_state as wait_link
from kit.transactions.steady import settled

import phantomdb
from phantomdb.client import view
from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(600)
PATIENT = (*COMMAND, "--network", "shared")


def step(title, beginning, *more, **places):
    """Run a runbook's command, which must succeed, and return its output."""
    done = attempt(*command_of(title, beginning, **places), *more)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def alone(tmp_path_factory):
    folder = tmp_path_factory.mktemp("alone")
    with running_cluster(folder, nodes=1, serves_resp=True) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def three(tmp_path):
    with running_cluster(tmp_path, command=PATIENT) as cluster:
        with session(cluster.nodes[0]) as db:
            settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS t AS SELECT 7 AS v"))
        yield cluster


@pytest.mark.smoke
def test_every_runbook_has_a_test():
    titles = re.findall(r"^## (.*)", RUNBOOKS.read_text(), re.MULTILINE)
    texts = (it.read_text() for it in Path(__file__).parents[1].rglob("test_*.py"))
    readers = "".join(it for it in texts if "from kit.cluster.runbooks import" in it)
    assert [it for it in titles if f'"{it}"' not in readers] == []


def test_a_node_is_down(three):
    title = "A node is down"
    down = leader_of(three, ROWS_GROUP)
    other = next(it for it in three.nodes if it is not down)
    down.kill()
    wait_state([other], down, quoted_in(title, "unreachable"))
    with session(other) as db:
        settled(lambda: db.execute("UPDATE t SET v = 8"))
    down.start()
    down.wait_ready()

    def is_streaming():
        listed = step(title, "ha list", address=other.admin)
        return re.search(rf"{down.name} .*{quoted_in(title, 'streaming')}", listed)

    wait_until(other, "it streams", is_streaming)
    assert rows(down, "SELECT v FROM t") == [(8,)]


@pytest.mark.parametrize("is_removed_first", [False, True])
def test_a_disk_is_lost(three, is_removed_first):
    title = "A disk is lost"
    sick, other, last = three.nodes
    with session(other) as db:
        settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS spread AS SELECT 8 AS v"))
        distribute(db, "spread", "v", shards=6)
    sick.stop()
    shutil.rmtree(sick.directory)
    wait_state([other, last], sick, "stopped")
    if is_removed_first:
        run("node", "remove", sick.name, "--yes", "--address", other.admin)
    new = three.add(quoted_in(title, "--replace"), name=sick.name)

    def is_safe():
        shown = attempt(*command_of(title, "status", address=new.admin)).stdout
        return {quoted_in(title, "healthy"), quoted_in(title, "survives")} <= {*shown.splitlines()}

    wait_until(new, "every group has replaced the lost copy", is_safe)
    last.kill()
    assert rows(new, "SELECT v FROM t") == [(7,)]
    assert rows(new, "SELECT v FROM spread") == [(8,)]


@pytest.mark.parametrize("copies", [1, 2])
def test_a_disk_is_lost_with_a_vote_that_a_dropped_shard_needs(three, copies):
    title = "A disk is lost"
    other, _, sick = three.nodes
    with session(other) as db:
        db.execute(f"SET phantom.shard_copies = {copies}")
        settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS scratch (k int)"))
        distribute(db, "scratch", "k", shards=3)
        settled(lambda: db.execute("DROP TABLE IF EXISTS scratch"))
    sick.stop()
    shutil.rmtree(sick.directory)
    wait_state([other], sick, "stopped")
    three.add(quoted_in(title, "--replace"), name=sick.name)

    def seen():
        return view.ask(other.admin, LOOK_S)

    wait_until(other, "the copies are replaced", lambda: seen().survivable_failures == 1)
    # The lost node had one copy in three.
    wait_until(other, "only its groups are left", lambda: len(seen().problems()) == copies)
    unled = [str(it.id) for it in seen().groups if it.leader is None]
    assert len(unled) == copies
    run("shard", "abandon", *unled, "--yes", "--address", other.admin)
    wait_until(other, "it is healthy", lambda: not seen().problems())

    # The next table gets those groups.
    with session(other) as db:
        db.execute(f"SET phantom.shard_copies = {copies}")
        settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS next (k int)"))
        distribute(db, "next", "k", shards=3)
        db.execute("INSERT INTO next SELECT generate_series(1, 100)")
    assert rows(other, "SELECT count(*) FROM next") == [(100,)]
    assert len(seen().groups) == 5


def test_the_cache_is_full(alone):
    title = "The cache is full"
    limit, policy = (quoted_in(title, f"CONFIG SET maxmemory{it}`") for it in ("", "-policy"))
    with client(alone) as cache:

        def is_refused():
            try:
                return not cache.set("new", "x")
            except redis.exceptions.OutOfMemoryError:
                return True

        cache.mset({f"k{it}": "x" * 10_000 for it in range(200)})
        for cure in (f"{limit} 100mb", f"{policy} allkeys-lru"):
            cache.execute_command(*limit.split(), "1mb")
            wait_until(alone, "it is full", is_refused)
            assert cache.get("k0")
            cache.execute_command(*cure.split())
            wait_until(alone, "it takes writes", lambda: not is_refused())


def test_statements_run_out_of_memory(tmp_path):
    title = "Statements run out of memory"
    option = quoted_in(title, "--sql-memory")
    unspillable = """SELECT cardinality(array_agg(i ORDER BY repeat(i::text, 200))) AS max
        FROM generate_series(1, 30000) i"""
    with running_cluster(tmp_path, nodes=1, sql_memory_bytes=16 << 20) as cluster:
        [node] = cluster.nodes
        with session(node) as db, pytest.raises(psycopg.Error) as raised:
            db.execute(f"CREATE TABLE result AS {unspillable}")
        assert raised.value.sqlstate == quoted_in(title, "53200")
        assert option in str(raised.value.diag.message_hint)
        node.stop()
        node.start(option, "256MiB")
        node.wait_ready()
        run_sql([node], f"CREATE TABLE result AS {unspillable}")
        assert rows(node, "TABLE result") == [(30000,)]


def test_backups_have_stopped_and_then_are_given_up(alone, tmp_path):
    title = "Backups have stopped"
    back_up(alone, tmp_path, quoted_in(title, "backup create").split()[1])
    before = step(title, "backup list", "--json", DIR=tmp_path)
    run_sql([alone], "CREATE TABLE written_later (k int)")
    back_up(alone, tmp_path, quoted_in(title, "follow"))
    assert step(title, "backup list", "--json", DIR=tmp_path) != before

    title = "A backup, feed or link is behind"
    [name] = (it["name"] for it in run(*command_of(title, "hold list", address=alone.admin)))
    step(title, "hold release", NAME=name, address=alone.admin)
    assert name not in step(title, "hold list", address=alone.admin)


def test_a_link_is_not_running(alone, tmp_path):
    title = "A link is not running"
    with running_cluster(tmp_path, nodes=1) as other:
        pair = (alone, other.nodes[0])
        run_sql(pair, "CREATE TABLE stock (k int PRIMARY KEY)")
        with linked("shop", pair, "stock", tmp_path) as link:
            link.start()
            wait_link(link, alone, "shop", "running")
            link.stop()
            run_sql([alone], "INSERT INTO stock VALUES (1)")
            assert re.search("shop .*stopped", step(title, "region status", address=alone.admin))
            link.start()
            assert wait_equal(link, pair, "SELECT k FROM stock") == [(1,)]
            link.stop()
        step(title, "region unlink", "shop", "--yes", "--other", pair[1].admin, address=alone.admin)
        assert "shop" not in step(title, "region status", address=alone.admin)


def test_sagas_do_not_finish(alone):
    title = "Sagas do not finish"
    failures, dsn = [phantomdb.Refused("no courier")], dsn_of([alone])

    def ship(_):
        if failures:
            raise failures.pop()

    saga = phantomdb.Saga("order")
    saga.step(name="charge", pivot=True)(lambda _: None)
    saga.step(name="ship")(ship)
    with phantomdb.connect(dsn) as app:
        waiting = app.sagas.start(saga, {}, key="order-81")
        assert re.search("order .*running", step(title, "saga list`", "--dsn", dsn))
        with app.sagas.worker(saga):
            assert waiting.wait(60) == "stuck"
            assert "order-81" in step(title, "saga list --state stuck", "--dsn", dsn)
            assert attempt("saga", "retry", "order-81", "--dsn", dsn).returncode == 0
            assert waiting.wait(60) == "done"
