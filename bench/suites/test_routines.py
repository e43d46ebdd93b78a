"""The cost of routines on three nodes, beside PostgreSQL 15 with two synchronous standbys.

Three figures: an update by key with and without a trigger that stamps a column, a PL/pgSQL loop of
arithmetic, and TPC-C's new order as one call and as separate statements.

`PHANTOMDB_BENCH_S` is how long a cell takes, 5 s by default. `PHANTOMDB_BENCH_TINY=1` shrinks the
data to check the suite itself; its figures mean nothing.
"""

import os
import time
from dataclasses import replace
from pathlib import Path

import pytest
from kit.cells import SECONDS, rate_and_cpu
from kit.cpu import used_s
from kit.endpoints import REPLICATED, connect, measure, replicated_endpoint, three_endpoints
from kit.pgbench import pgbench
from kit.targets import verdict
from kit.tpcc import data
from kit.tpcc.terminal import ByFunction, RowByRow

IS_TINY = os.environ.get("PHANTOMDB_BENCH_TINY") == "1"
SCALE = data.Scale(1, items=500, customers=30) if IS_TINY else data.Scale(1)
STEPS = 500_000 if IS_TINY else 5_000_000

ACCOUNTS = """
    CREATE TABLE accounts (aid int PRIMARY KEY, abalance int NOT NULL, updated timestamptz);
    INSERT INTO accounts SELECT aid, 0 FROM generate_series(1, 10000) aid
"""
STAMP = """
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN NEW.updated := now(); RETURN NEW; END $$;
    CREATE TRIGGER stamp BEFORE UPDATE ON accounts FOR EACH ROW EXECUTE FUNCTION stamp()
"""
LOOP = """
    CREATE FUNCTION residues(steps int) RETURNS bigint LANGUAGE plpgsql AS $$
    DECLARE total bigint := 0;
    BEGIN
        FOR i IN 1..steps LOOP
            IF i % 3 <> 0 THEN total := total + i % 7 * 2; END IF;
        END LOOP;
        RETURN total;
    END $$
"""


@pytest.fixture(scope="module")
def endpoints(tmp_path_factory):
    directory = tmp_path_factory.mktemp("routines")
    with (
        replicated_endpoint(shared_buffers="256MB", autovacuum="on") as peer,
        three_endpoints(directory, memory_bytes=256 << 20) as (leader, _),
    ):
        yield {REPLICATED: peer, "leader": leader}


def in_two_databases(endpoints, *names):
    """Create a database of each name on each server, and return their endpoints."""
    variants = {}
    for server, endpoint in endpoints.items():
        for name in names:
            with connect(endpoint) as db:
                db.execute(f"CREATE DATABASE {name}")
            variants[f"{server}, {name}"] = replace(endpoint, database=name)
    return variants


@pytest.mark.timeout(900)
def test_an_update_with_a_stamping_trigger(benchmark, endpoints):
    variants = in_two_databases(endpoints, "plain", "stamped")
    for endpoint in variants.values():
        with connect(endpoint) as db:
            db.execute(ACCOUNTS if endpoint.database == "plain" else f"{ACCOUNTS}; {STAMP}")

    def take(endpoint):
        before = used_s(endpoint.pids)
        ran = pgbench(
            endpoint.port, "point_update", clients=16, seconds=SECONDS, database=endpoint.database
        )
        return ran.rate, (used_s(endpoint.pids) - before) / ran.count * 1e6

    cells = measure(benchmark, variants, "updates a second", take, peer="leader, plain")
    cost = cells["leader, plain"].rate / cells["leader, stamped"].rate
    print(verdict("routines", "time with a trigger", cost))
    with connect(variants["leader, stamped"]) as db:
        unstamped = "SELECT count(*) FROM accounts WHERE abalance <> 0 AND updated IS NULL"
        assert db.execute(unstamped).fetchone() == (0,)


@pytest.mark.timeout(900)
def test_a_loop_of_arithmetic(benchmark, endpoints):
    expected = sum(i % 7 * 2 for i in range(1, STEPS + 1) if i % 3)
    for endpoint in endpoints.values():
        with connect(endpoint) as db:
            db.execute(LOOP)

    def loop(db):
        assert db.execute(f"SELECT residues({STEPS})").fetchone() == (expected,)
        return STEPS

    def take(endpoint):
        with connect(endpoint) as db:
            return rate_and_cpu(endpoint.pids, lambda: loop(db))

    cells = measure(benchmark, endpoints, "iterations a second", take, peer=REPLICATED)
    print(verdict("routines", "time of a loop", cells[REPLICATED].rate / cells["leader"].rate))


@pytest.mark.timeout(1800)
def test_a_new_order_as_one_call(benchmark, endpoints):
    terminals = {"statements": RowByRow, "call": ByFunction}
    variants = in_two_databases(endpoints, *terminals)
    for endpoint in variants.values():
        with connect(endpoint) as db:
            data.create(db)
            data.load(db, SCALE)
            db.execute(Path(data.__file__).with_name("new_order.sql").read_text())

    def take(endpoint):
        with connect(endpoint) as db:
            terminal = terminals[endpoint.database](db, data.Draws(1, SCALE), 0)
            before, end, orders = used_s(endpoint.pids), time.monotonic() + SECONDS, 0
            while time.monotonic() < end:
                terminal.new_order()
                orders += 1
            return orders / SECONDS, (used_s(endpoint.pids) - before) / orders * 1e6

    cells = measure(benchmark, variants, "new orders a second", take, peer="leader, statements")
    gain = cells["leader, call"].rate / cells["leader, statements"].rate
    print(verdict("routines", "speed of one call", gain))
    for name, endpoint in variants.items():
        with connect(endpoint) as db:
            assert data.violated_conditions(db) == [], name
