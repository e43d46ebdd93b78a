"""Statements by key, and of many rows, driven over prepared statements: how many a second?

Five endpoints in one run, in a random order each round: PostgreSQL 15 with one copy and with three,
three nodes of PhantomDB through the leader of the rows and through a follower, and one node alone.
All fsync every commit. The figures are the ratios of medians to the first one's, of rates and of
processor time a statement (of all processes of an endpoint: rates of few clients on few cores
depend on thread scheduling).

`PHANTOMDB_BENCH_S` is how long a cell takes, 5 s by default; each rate is also taken with
everything on one core.
"""

import random
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from functools import partial

import psycopg
import pytest
from kit.cells import SECONDS, rate_and_cpu
from kit.cpu import one_core, used_s
from kit.endpoints import (
    PEER,
    REPLICATED,
    Endpoint,
    connect,
    one_endpoint,
    peer_endpoint,
    replicated_endpoint,
    three_endpoints,
)
from kit.endpoints import measure as measure_endpoints
from kit.pgbench import pgbench as run_pgbench
from pytest_benchmark.fixture import BenchmarkFixture

ACCOUNTS = 10_000
#: Rows of one INSERT, and of one result.
BULK_ROWS = 1_000
RESULT_ROWS = 100_000


@pytest.fixture(scope="module")
def endpoints(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Endpoint]]:
    """Give the endpoints, each with the same rows behind it."""
    directory = tmp_path_factory.mktemp("point")
    with (
        peer_endpoint() as peer,
        replicated_endpoint() as replicated,
        three_endpoints(directory / "three") as (leader, follower),
        one_endpoint(directory / "one") as alone,
    ):
        for endpoint in (peer, replicated, leader, alone):
            fill(endpoint)
        yield {
            PEER: peer,
            REPLICATED: replicated,
            "leader": leader,
            "follower": follower,
            "one node": alone,
        }


def fill(endpoint: Endpoint) -> None:
    with connect(endpoint) as db:
        db.execute("CREATE TABLE accounts (aid int4 PRIMARY KEY, abalance int4, filler text)")
        db.execute(
            "CREATE TABLE history (high int4, low int4, delta int4, PRIMARY KEY (high, low))"
        )
        db.execute("CREATE TABLE result (k int4 PRIMARY KEY, v int4, t text)")
        db.execute("CREATE TABLE bulk (k int8 PRIMARY KEY, v int4, t text)")
        for first in range(1, ACCOUNTS + 1, 1_000):
            rows = ", ".join(f"({aid}, 0, '{'x' * 84}')" for aid in range(first, first + 1_000))
            db.execute(f"INSERT INTO accounts VALUES {rows}")
        for first in range(0, RESULT_ROWS, 5_000):
            rows = ", ".join(f"({k}, {k % 97}, 'row {k}')" for k in range(first, first + 5_000))
            db.execute(f"INSERT INTO result VALUES {rows}")


def pgbench(endpoint: Endpoint, script: str, clients: int) -> tuple[float, float]:
    """Return statements a second and microseconds of CPU of each."""
    before = used_s(endpoint.pids)
    ran = run_pgbench(endpoint.port, script, clients=clients, seconds=SECONDS)
    return ran.rate, (used_s(endpoint.pids) - before) / ran.count * 1e6


def loop(endpoint: Endpoint, run: Callable[[psycopg.Connection], None]) -> tuple[float, float]:
    """Run something again and again on one connection: times a second, CPU of each."""

    def once(db: psycopg.Connection) -> int:
        run(db)
        return 1

    with connect(endpoint) as db:
        run(db)
        return rate_and_cpu(endpoint.pids, partial(once, db))


def measure(
    benchmark: BenchmarkFixture,
    endpoints: dict[str, Endpoint],
    what: str,
    take: Callable[[Endpoint], tuple[float, float]],
) -> None:
    """Measure all endpoints, and check that their rows are intact."""
    measure_endpoints(benchmark, endpoints, what, take)
    for name, endpoint in endpoints.items():
        with connect(endpoint) as db:
            counted = db.execute("SELECT count(*) FROM accounts").fetchone()
            assert counted == (ACCOUNTS,), f"{name}: the answer is checked outside the timing"


@pytest.mark.timeout(900)
@pytest.mark.parametrize("cores", ["all cores", "one core"])
@pytest.mark.parametrize("clients", [1, 8, 64])
@pytest.mark.parametrize("script", ["point_select", "point_update", "point_insert"])
def test_statements_a_second(
    benchmark: BenchmarkFixture,
    endpoints: dict[str, Endpoint],
    script: str,
    clients: int,
    cores: str,
) -> None:
    pids = [pid for endpoint in endpoints.values() for pid in endpoint.pids]
    with one_core(pids) if cores == "one core" else nullcontext():
        what = f"{script.removeprefix('point_')} c{clients}, {cores}"
        measure(benchmark, endpoints, what, lambda endpoint: pgbench(endpoint, script, clients))


@pytest.mark.timeout(900)
def test_an_insert_of_a_thousand_rows(
    benchmark: BenchmarkFixture, endpoints: dict[str, Endpoint]
) -> None:
    def insert(db: psycopg.Connection) -> None:
        first = random.randrange(1 << 62)
        rows = ", ".join(f"({first + k}, {k}, 'row {k}')" for k in range(BULK_ROWS))
        assert db.execute(f"INSERT INTO bulk VALUES {rows}").rowcount == BULK_ROWS

    measure(
        benchmark,
        endpoints,
        f"insert of {BULK_ROWS:,} rows",
        lambda endpoint: loop(endpoint, insert),
    )


@pytest.mark.timeout(900)
def test_a_full_result(benchmark: BenchmarkFixture, endpoints: dict[str, Endpoint]) -> None:
    def select(db: psycopg.Connection) -> None:
        # The rows are counted where they come in: the client's own time is in both.
        found = db.pgconn.exec_(b"SELECT k, v, t FROM result")
        assert found.ntuples == RESULT_ROWS, found.error_message

    measure(
        benchmark,
        endpoints,
        f"result of {RESULT_ROWS:,} rows",
        lambda endpoint: loop(endpoint, select),
    )
