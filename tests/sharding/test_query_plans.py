"""Distributed plans on three nodes: strategies, pruning, EXPLAIN, the plan cache and cancelling."""

import math
import threading
from contextlib import closing

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import wait_until
from kit.sharding.plans import (
    DISTRIBUTE_TENANTS,
    STRATEGIES,
    TENANTS,
    is_same_answer,
    placements,
    planned_and_spanning,
)
from kit.sharding.plans import strategies as strategies_of
from kit.sharding.spread import shard_of, wait_spread
from kit.sql.databases import fresh_database
from psycopg import errors

#: Each task joins its rows with a series that would take hours.
ENDLESS = "SELECT count(*) FROM events, generate_series(1, 10000000000 + id) n WHERE n < 0"
SUM = "SELECT sum(amount) FROM events"


@pytest.fixture(scope="module")
def database(sharding_cluster):
    with fresh_database(sharding_cluster.nodes[0].pg.port, "planned") as made:
        with made.connect() as db:
            db.execute(TENANTS + DISTRIBUTE_TENANTS)
        yield made


@pytest.fixture
def db(sharding_cluster, database):
    wait_spread(sharding_cluster)
    with closing(database.connect()) as opened:
        yield opened


def fragments_running(cluster):
    return sum(metric(node, "phantomdb_fragments_running") for node in cluster.nodes)


@pytest.mark.parametrize(("sql", "expected"), STRATEGIES.items())
def test_a_query_gets_its_strategy_and_the_spanning_answer(db, sql, expected):
    assert strategies_of(db, sql) == expected
    planned, spanning = planned_and_spanning(db, sql)
    assert planned
    assert is_same_answer(sql, planned, spanning)


def test_tasks_filter_the_outer_table_of_a_join_that_probes_a_larger_one(sharding_cluster):
    unmatched = """
        FROM tenants t WHERE t.tenant % 3 > 0 AND plan >= (SELECT avg(plan) FROM tenants)
        AND NOT EXISTS (SELECT FROM visits WHERE visit = t.tenant * 4)"""
    with fresh_database(sharding_cluster.nodes[0].pg.port) as made, made.connect() as db:
        db.execute(TENANTS + DISTRIBUTE_TENANTS)
        db.execute("ANALYZE")
        db.execute("UPDATE pg_class SET reltuples = 1e5 WHERE relname = 'tenants'")
        db.execute("UPDATE pg_class SET reltuples = 1e6 WHERE relname = 'visits'")
        for sql in (
            f"SELECT plan, count(*), min(email) {unmatched} GROUP BY 1",
            f"SELECT t, ctid {unmatched}",
            """SELECT * FROM tenants t LEFT JOIN visits v ON visit = t.tenant * 4
                WHERE plan <> 1 AND coalesce(v.tenant, plan) > 1""",
        ):
            assert "gather rows" in strategies_of(db, sql), sql
            planned, spanning = planned_and_spanning(db, sql)
            assert planned
            assert is_same_answer(sql, planned, spanning)
        assert "gather rows" not in strategies_of(db, f"SELECT array_agg(email) {unmatched}")


def test_values_of_every_type_cross_nodes_unchanged(db):
    db.execute("CREATE TYPE mood AS ENUM ('sad', 'glad')")
    values = """amount / 7.00, (amount / 3.0)::real, 'NaN'::float8 * id, id::text::char(4),
        amount * interval '1 day 1 second', date '2020-01-01' + id, to_timestamp(amount), id > 3,
        md5(id::text)::uuid, md5(id::text)::bytea, jsonb_build_object('a', id), to_json(id),
        ARRAY[id, NULL], (CASE WHEN id > 2 THEN 'glad' END)::mood, NULL,
        'events'::regclass, current_date, current_database(), id::oid, 'x'::name"""
    states = "sum(amount / 8.0::float8), avg(amount * interval '1 s'), bit_xor(id), min(id || '')"
    for sql in (
        f"SELECT {values} FROM events ORDER BY amount, tenant, events.id LIMIT 40",
        f"SELECT id, {states}, bool_and(amount > 5), max(ARRAY[amount]) FROM events GROUP BY 1",
    ):
        assert strategies_of(db, sql) != ["spanning"]
        assert is_same_answer(sql, *planned_and_spanning(db, sql))
    db.execute("DROP TYPE mood")


def test_partial_sums_of_floats_are_exact(db):
    """A single sum rounds after each row instead, as PostgreSQL's does."""
    query = "SELECT {}(amount / 7.0::float8) FROM events GROUP BY id ORDER BY id"
    exact = [(math.fsum(values),) for (values,) in db.execute(query.format("array_agg"))]
    assert strategies_of(db, query.format("sum")) != ["spanning"]
    assert db.execute(query.format("sum")).fetchall() == exact


def test_shards_are_pruned_by_the_parameters_of_each_execution(db):
    sql = "SELECT count(*) FROM events WHERE tenant = ANY (%s::int[])"
    for tenants in ([1], [2, 3, 4], [None], []):
        shards = {shard_of(db, "events", it) for it in tenants if it}
        [step] = placements(db, sql, [tenants])
        assert step["Task Count"] == max(len(shards), 1)
        assert step["Shards Pruned"].startswith(f"{6 - step['Task Count']} of 6 in events")
        found = db.execute(sql, [tenants], prepare=True).fetchone()
        assert found == (5 * len([it for it in tenants if it]),)


def test_a_value_that_fails_prunes_nothing_and_fails_the_query(db):
    with pytest.raises(errors.DivisionByZero):
        db.execute("SELECT count(*) FROM events WHERE tenant = 1 / %s", [0])


def test_explain_analyze_shows_each_nodes_rows_and_time(db):
    sql = "SELECT id FROM events WHERE amount >= 0"
    [step] = placements(db, sql, analyze=True)
    assert [node["Task Count"] for node in step["Nodes"]] == [2, 2, 2]
    assert sum(node["Actual Rows"] for node in step["Nodes"]) == step["Actual Rows"] == 200
    assert all(node["Actual End Time"] > node["Actual Start Time"] for node in step["Nodes"])
    text = "\n".join(line for (line,) in db.execute(f"EXPLAIN ANALYZE {sql}"))
    for part in ("Strategy: gather rows", "Reason: ", "Task Count: 6", "Node 3: tasks=2 (actual"):
        assert part in text
    assert "Seq Scan on events (actual" in text


def test_explain_runs_nothing_and_says_why_a_query_spans(db):
    assert strategies_of(db, ENDLESS) == ["partial aggregate"]
    assert strategies_of(db, "DELETE FROM events") == ["spanning"]
    assert strategies_of(db, "DELETE FROM events WHERE tenant = 7") == ["pinned or spanning"]
    db.execute("SELECT pg_advisory_lock(1)")
    assert strategies_of(db, SUM) == ["partial aggregate"]
    db.execute("SET phantom.pushdown = off")
    [step] = placements(db, SUM)
    assert (step["Strategy"], step["Reason"]) == ("spanning", "phantom.pushdown is off")


def test_a_repeated_statement_is_planned_once(quiet_node):
    sql = "SELECT min(amount) + 1 FROM events WHERE tenant = %s"
    with fresh_database(quiet_node.pg.port) as made, made.connect() as db:
        db.execute(TENANTS + DISTRIBUTE_TENANTS)
        before = metric(quiet_node, "phantomdb_query_plans_total")
        for tenant in range(1, 21):
            assert db.execute(sql, [tenant]).fetchone() == (tenant + 1,)
        assert metric(quiet_node, "phantomdb_query_plans_total") == before + 1


def test_fragments_see_their_transactions_writes_and_snapshot(db, database):
    [(total,)] = db.execute(SUM)
    with database.connect() as other:
        db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        assert db.execute(SUM).fetchone() == (total,)
        other.execute("INSERT INTO events SELECT n, 99, 0, 1 FROM generate_series(1, 40) n")
        try:
            assert db.execute(SUM).fetchone() == (total,)
            assert len(placements(db, SUM, analyze=True)[0]["Nodes"]) == 3
            db.execute("UPDATE events SET amount = amount + 1 WHERE id = 1")
            assert db.execute(SUM).fetchone() == (total + 40,)
            [step] = placements(db, SUM)
            assert step["Kept on Gateway"] == "the transaction has uncommitted writes"
        finally:
            db.execute("ROLLBACK")
            other.execute("DELETE FROM events WHERE id = 99")


def test_pruned_reads_still_conflict_under_serializable(db, database):
    with database.connect() as other:
        for session, read, written in ((db, 1, 2), (other, 2, 1)):
            session.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
            session.execute(f"{SUM} WHERE tenant = {read}")
            session.execute(f"INSERT INTO events VALUES ({written}, 98, 0, 0)")
        db.execute("COMMIT")
        try:
            with pytest.raises(errors.SerializationFailure):
                other.execute("COMMIT")
        finally:
            db.execute("DELETE FROM events WHERE id = 98")


def test_an_error_in_a_fragment_is_raised_only_if_its_rows_are_read(db):
    failing = "SELECT sum(1 / (tenant - 7)) FROM events"
    with pytest.raises(errors.DivisionByZero):
        db.execute(failing)
    unread = f"SELECT CASE WHEN count(*) < 0 THEN ({failing}) END FROM kinds"
    assert db.execute(unread).fetchone() == (None,)


def test_a_result_larger_than_the_credit_arrives_whole(db):
    sql = """SELECT n, repeat('x', 500 + id) FROM events, generate_series(1, 60) n
             WHERE amount >= 0 ORDER BY n LIMIT 12000"""
    assert strategies_of(db, sql) == ["top-k"]
    assert db.execute(f"SELECT count(*), sum(n) FROM ({sql}) s").fetchone() == (12_000, 200 * 1830)


@pytest.mark.parametrize("how", ["cancel", "timeout", "disconnect"])
def test_an_abandoned_query_stops_on_every_node(sharding_cluster, db, database, how):
    gateway, ended = sharding_cluster.nodes[0], []

    def run():
        try:
            db.execute(ENDLESS)
        except psycopg.Error as error:
            ended.append(error.sqlstate)

    db.execute(f"SET statement_timeout = {300 if how == 'timeout' else 60_000}")
    pid, thread = db.info.backend_pid, threading.Thread(target=run)
    thread.start()
    if how != "timeout":
        wait_until(gateway, "both peers work", lambda: fragments_running(sharding_cluster) == 2)
        with database.connect() as other:
            function = "pg_cancel_backend" if how == "cancel" else "pg_terminate_backend"
            other.execute(f"SELECT {function}({pid})")
    thread.join()
    assert ended == ["57P01" if how == "disconnect" else "57014"]

    def is_quiet():
        held = [metric(node, "phantomdb_sql_memory_bytes") for node in sharding_cluster.nodes]
        return not fragments_running(sharding_cluster) and not any(held)

    wait_until(gateway, "no fragment runs or holds memory", is_quiet)


@pytest.mark.slow
@pytest.mark.parametrize("has_home", [False, True])
def test_a_large_table_in_one_group_is_split_among_the_workers(sharding_node, has_home):
    with fresh_database(sharding_node.pg.port, has_home=has_home) as made, made.connect() as db:
        db.execute("""
            CREATE TABLE heads (k int PRIMARY KEY, v int);
            CREATE TABLE lines (k bigint, n int, v int, PRIMARY KEY (k, n));
            CREATE TABLE keyless (k int, v int);
            CREATE INDEX ON lines (v);
            INSERT INTO heads SELECT k, k % 7 FROM generate_series(1, 20000) k;
            INSERT INTO lines SELECT k / 3, k % 3, k % 1000 FROM generate_series(1, 70000) k;
            INSERT INTO keyless SELECT k, v FROM lines""")
        db.execute("ANALYZE")
        for sql in (
            "SELECT v % 5, count(*), sum(k) FROM keyless GROUP BY 1",
            "SELECT k, count(*) FROM lines GROUP BY k HAVING count(*) < 3",
            "SELECT h.v, count(*), count(h.k) FROM lines LEFT JOIN heads h USING (k) GROUP BY 1",
            "SELECT count(*) FROM lines x JOIN lines y ON y.k = x.v AND y.n = 1",
            "SELECT count(*) FROM lines JOIN heads h ON lines.v = h.k WHERE h.v + h.k < 9",
            "SELECT k, n FROM lines WHERE k % 4000 = 0",
        ):
            [step] = placements(db, sql)
            assert step["Strategy"].startswith("parallel scan"), sql
            assert step["Task Count"] > 1
            planned = db.execute(sql).fetchall()
            db.execute("SET max_parallel_workers_per_gather = 0")
            assert not placements(db, sql)
            assert sorted(planned, key=repr) == sorted(db.execute(sql).fetchall(), key=repr), sql
            db.execute("RESET max_parallel_workers_per_gather")
        for sql in (
            "SELECT sum(n) FROM lines WHERE v = 3",
            "SELECT * FROM lines ORDER BY k LIMIT 3",
        ):
            assert not placements(db, sql)
