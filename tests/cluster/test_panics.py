"""A panic in one request fails that request with XX000, releases what it held, and ends no node."""

import json
import signal
import urllib.error
import urllib.request

import psycopg
import pytest
from kit.cluster import panics
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.cluster.runbooks import quoted_in

SETUP = """
    CREATE TABLE t (k int PRIMARY KEY, n int);
    INSERT INTO t SELECT i, 0 FROM generate_series(1, 20000) i;
    CREATE TABLE spread (k int PRIMARY KEY, n int);
    SELECT create_distributed_table('spread', 'k', shard_count => 2);
    INSERT INTO spread SELECT i, 0 FROM generate_series(1, 20000) i;
    CREATE EXTENSION vector
"""
#: A fail point, how often it is passed first, and a statement that reaches it.
STATEMENTS = {
    "binding": ("binder", 0, "SELECT 'never bound before'"),
    "a query without tables": ("executor", 0, "SELECT generate_series(1, 3)"),
    "a sort": ("executor", 1, "SELECT * FROM t ORDER BY n, k DESC"),
    "an update of all rows": ("executor", 1, "UPDATE t SET n = n + 1"),
    "one of several fragments": ("executor", 1, "SELECT n, count(*) FROM spread GROUP BY n"),
    "an update of all shards": ("executor", 1, "UPDATE spread SET n = n + 1"),
    "keys": ("computation of keys", 0, "UPDATE t SET n = n + 1 WHERE k = 1"),
    "an update by key": ("point plan", 0, "UPDATE t SET n = n + 1 WHERE k = 1"),
    "an update by key in a shard": ("point plan", 0, "UPDATE spread SET n = n + 1 WHERE k = 1"),
    "the second row of a result": ("output of values", 1, "SELECT * FROM t WHERE k < 5"),
}
HELD = ("phantomdb_sql_memory_bytes", "phantomdb_requests", "phantomdb_fragments_running")


def fill(node):
    with session(node) as db:
        for statement in SETUP.split(";"):
            db.execute(statement)


@pytest.fixture(scope="module")
def lone(tmp_path_factory):
    directory = tmp_path_factory.mktemp("panics")
    with running_cluster(directory, nodes=1, command=panics.COMMAND, serves_search=True) as cluster:
        fill(cluster.nodes[0])
        yield cluster.nodes[0]


def assert_nothing_is_left(node):
    wait_until(node, "nothing is held", lambda: not any(metric(node, name) for name in HELD))
    with session(node) as db:
        db.execute("SET lock_timeout = '20s'")
        for table in ("t", "spread"):
            assert db.execute(f"UPDATE {table} SET n = n WHERE k = 1").rowcount == 1
            assert db.execute(f"SELECT count(*), sum(n) FROM {table}").fetchall() == [(20000, 0)]


@pytest.mark.parametrize("name", STATEMENTS)
def test_a_panic_fails_only_its_statement(lone, name):
    fail_point, skipped, statement = STATEMENTS[name]
    before = len(panics.contained(lone))
    counted = metric(lone, "phantomdb_contained_panics_total")
    with session(lone) as db:
        panics.inject(lone, fail_point, skipped=skipped)
        with pytest.raises(psycopg.errors.InternalError_, match=f"in the {fail_point}, at "):
            db.execute(statement)
        assert db.execute("SELECT 1").fetchall() == [(1,)]
    wait_until(lone, "it is logged", lambda: len(panics.contained(lone)) == before + 1)
    assert metric(lone, "phantomdb_contained_panics_total") == counted + 1
    assert_nothing_is_left(lone)


def test_the_log_has_the_line_that_the_runbook_asks_for(lone):
    title = "A statement fails with an internal error"
    searched = quoted_in(title, "contained a panic")
    before = lone.log.read_text().count(searched)
    with session(lone) as db:
        panics.inject(lone, "point plan")
        with pytest.raises(psycopg.Error, match="internal error in the") as raised:
            db.execute("UPDATE t SET n = n + 1 WHERE k = 1")
    assert raised.value.sqlstate == quoted_in(title, "XX000")
    wait_until(lone, "it is logged", lambda: lone.log.read_text().count(searched) == before + 1)


def test_a_panic_aborts_the_transaction_but_not_what_precedes_a_savepoint(lone):
    with session(lone) as db:
        db.execute("BEGIN; UPDATE t SET n = 5 WHERE k = 2; SAVEPOINT s")
        panics.inject(lone, "point plan")
        with pytest.raises(psycopg.errors.InternalError_):
            db.execute("UPDATE t SET n = 7 WHERE k = 1")
        with pytest.raises(psycopg.errors.InFailedSqlTransaction):
            db.execute("SELECT 1")
        db.execute("ROLLBACK TO s")
        assert db.execute("SELECT sum(n) FROM t").fetchall() == [(5,)]
        db.execute("ROLLBACK")
    assert_nothing_is_left(lone)


def test_a_panic_in_a_parameter_or_in_copy_fails_only_its_statement(lone):
    with session(lone) as db:
        panics.inject(lone, "input of values")
        with pytest.raises(psycopg.errors.InternalError_):
            db.execute("SELECT $1::date", ["2024-01-01"])
        panics.inject(lone, "input of values", skipped=1)
        with (
            pytest.raises(psycopg.errors.InternalError_),
            db.cursor().copy("COPY t FROM STDIN") as copy,
        ):
            copy.write("-1\t1\n-2\t1\n-3\t1\n")
    assert_nothing_is_left(lone)


def ask(node, method, path, body):
    request = urllib.request.Request(
        f"http://{node.search}{path}",
        json.dumps(body).encode(),
        {"Content-Type": "application/json"},
        method=method,
    )
    try:
        with urllib.request.urlopen(request, timeout=45) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return json.load(error)


@pytest.mark.parametrize("fail_point", ["search", "index build"])
def test_a_search_index_is_searched_again_after_a_panic(lone, fail_point):
    index, before = fail_point.replace(" ", "-"), len(panics.contained(lone))
    ask(lone, "PUT", f"/{index}", {"settings": {"number_of_shards": 1}})
    panics.inject(lone, fail_point)
    ask(lone, "PUT", f"/{index}/_doc/1", {"title": "owl"})

    def finds():
        reply = ask(lone, "POST", f"/{index}/_search", {"query": {"match": {"title": "owl"}}})
        assert "error" in reply or reply["hits"]["hits"], reply
        return "error" not in reply

    wait_until(lone, "it panics", lambda: finds() and len(panics.contained(lone)) > before)


def test_a_vector_search_is_right_after_a_panic_in_its_index(lone):
    before = len(panics.contained(lone))
    with session(lone) as db:
        db.execute("CREATE TABLE v AS SELECT k, ARRAY[k, 1]::vector(2) e FROM t WHERE k <= 100")
        panics.inject(lone, "index build")
        db.execute("CREATE INDEX ON v USING hnsw (e vector_l2_ops)")
        wait_until(lone, "it panics", lambda: len(panics.contained(lone)) > before)
        assert db.execute("SELECT k FROM v ORDER BY e <-> '[7,1]' LIMIT 1").fetchall() == [(7,)]


@pytest.mark.slow
def test_a_panic_in_apply_stops_the_node_and_loses_nothing(lone):
    with session(lone) as db:
        panics.inject(lone, "apply")
        with pytest.raises(psycopg.OperationalError):
            db.execute("UPDATE t SET n = 0 WHERE k = 1")
    assert lone.wait_stopped() == -signal.SIGABRT
    assert "injected at apply" in lone.log_tail()
    lone.start()
    lone.wait_ready()
    assert_nothing_is_left(lone)


@pytest.mark.slow
def test_a_panic_at_another_node_or_between_remote_reads_fails_only_its_statement(tmp_path):
    with running_cluster(tmp_path, command=panics.COMMAND) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        gateway = next(node for node in cluster.nodes if node is not leader)
        with session(gateway) as db:
            db.execute("SET phantom.shard_copies = 1")
            for statement in SETUP.split(";"):
                db.execute(statement)
            for fail_point in ("decoding of a plan", "point plan"):
                panics.inject(leader, fail_point)
                with pytest.raises(psycopg.errors.InternalError_, match=fail_point):
                    db.execute("UPDATE t SET n = n + 1 WHERE k = 1")
            # Without fragments, the gateway fetches the other nodes' shards from a coroutine.
            db.execute("SET phantom.pushdown = off")
            before = metric(gateway, "phantomdb_remote_shard_reads_total")
            panics.inject(gateway, "executor", skipped=1)
            with pytest.raises(psycopg.errors.InternalError_):
                db.execute("SELECT count(*) FROM spread")
            assert metric(gateway, "phantomdb_remote_shard_reads_total") > before
        for node in cluster.nodes:
            assert_nothing_is_left(node)
