"""Heavy statements wait for their turn, visibly and interruptibly, and others pass them."""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.sharding.spread import distribute, wait_spread
from kit.transactions.waiting import result

#: Holds a few MiB, and then computes for ever.
ENDLESS = """WITH t AS MATERIALIZED
    (SELECT repeat(md5(i::text), 32) AS pad FROM generate_series(1, 6000) i)
    SELECT count(*) FROM (SELECT max(pad) AS pad FROM t) a, t b, t c, t d
    WHERE a.pad || b.pad < c.pad || d.pad"""
REPORT = "SELECT count(*) FROM (SELECT DISTINCT i, repeat(md5(i::text), 100) FROM {}) t"
ROWS = 9_000
#: More than a node ever admits.
CROWD = 4 * len(os.sched_getaffinity(0)) + 1


@pytest.fixture(scope="module", params=[1, pytest.param(3, marks=pytest.mark.slow)])
def ends(request, tmp_path_factory):
    """A gateway, and the leader of the local tables."""
    directory = tmp_path_factory.mktemp("admission")
    with running_cluster(directory, nodes=request.param, sql_memory_bytes=256 << 20) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE here (i int PRIMARY KEY, n int); CREATE SEQUENCE numbers")
            db.execute("CREATE TABLE spread (i int PRIMARY KEY)")
            distribute(db, "spread", "i", shards=3)
            wait_spread(cluster)
            for table in ("here", "spread"):
                db.execute(f"INSERT INTO {table} SELECT generate_series(1, {ROWS})")
        leader = leader_of(cluster, ROWS_GROUP)
        yield cluster.nodes[cluster.nodes.index(leader) - 1], leader


def heavy(node):
    return sum(metric(node, f"phantomdb_heavy_statements_{it}") for it in ("admitted", "queued"))


@contextmanager
def crowded(node):
    with ExitStack() as stack:
        clients = [stack.enter_context(session(node)) for _ in range(CROWD)]
        threads = stack.enter_context(ThreadPoolExecutor(CROWD))
        answers = [threads.submit(result, db, ENDLESS) for db in clients]
        for db in clients:
            stack.callback(db.cancel_safe)
        wait_until(node, "the crowd has arrived", lambda: heavy(node) == CROWD)
        yield
    assert {it.result() for it in answers} == {"57014"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "rows",
    [f"generate_series(1, {ROWS}) i", "here WHERE i > 0 * (SELECT nextval('numbers'))", "spread"],
    ids=["without tables", "at a leader", "in fragments"],
)
def test_a_queued_statement_is_shown_can_be_ended_and_runs_in_its_turn(ends, rows):
    gateway, leader = ends
    node, report = leader if "series" in rows else gateway, REPORT.format(rows)
    with session(node) as db, session(node) as other, ThreadPoolExecutor(1) as thread:
        waits = f"SELECT wait_event FROM pg_stat_activity WHERE pid = {db.info.backend_pid}"

        def queued():
            answer = thread.submit(result, db, report)
            wait_until(node, "it waits", lambda: result(other, waits) == [("admission",)])
            return answer

        with crowded(leader):
            answer = queued()
            assert result(other, "UPDATE here SET n = 1 WHERE i = 7") == "UPDATE 1"
            assert result(other, "SELECT count(*) FROM spread") == [(ROWS,)]
            db.cancel_safe()
            assert answer.result() == "57014"
            assert result(db, f"SET LOCAL statement_timeout = 300; {report}") == "57014"
            wait_until(leader, "both have left the queue", lambda: heavy(leader) == CROWD)
            answer = queued()
        assert answer.result() == [(ROWS,)]
    wait_until(leader, "no slot is held", lambda: heavy(leader) == 0)


def test_idle_cursors_keep_nobody_waiting(ends):
    _, node = ends
    rows = "SELECT i, repeat(md5(i::text), 32) FROM here ORDER BY 2"
    with ExitStack() as stack:
        db, *readers = (stack.enter_context(session(node)) for _ in range(CROWD + 1))
        for reader in readers:
            reader.execute(f"BEGIN; DECLARE c NO SCROLL CURSOR FOR {rows}; FETCH c")
        wait_until(node, "all cursors are heavy", lambda: heavy(node) == CROWD)
        assert result(db, REPORT.format("here")) == [(ROWS,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "grouping",
    ["pad FROM {} GROUP BY pad", "string_agg(pad, '') FROM {} GROUP BY i % 5000"],
    ids=["spills", "cannot spill"],
)
@pytest.mark.parametrize(
    ("clients", "kilobytes", "memory_mib"),
    [(30, 40_000, 128), pytest.param(60, 160_000, 512, marks=pytest.mark.timeout(1200))],
    ids=["30x40MB", "60x160MB"],
)
def test_a_crowd_waits_for_memory_and_none_fails(
    tmp_path, grouping, clients, kilobytes, memory_mib
):
    rows = "(SELECT i, repeat(md5(i::text), 32) AS pad FROM numbers) r"
    query = f"SELECT sum(length(pad)) FROM (SELECT {grouping.format(rows)}) t (pad)"
    with running_cluster(tmp_path, nodes=1, sql_memory_bytes=memory_mib << 20) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute(f"CREATE TABLE numbers AS SELECT generate_series(1, {kilobytes}) AS i")

        def run(_):
            with session(cluster.nodes[0], statement_timeout_s=clients * 10) as db:
                return db.execute(query).fetchone()

        with ThreadPoolExecutor(clients) as threads:
            assert set(threads.map(run, range(clients))) == {(kilobytes * 1024,)}
