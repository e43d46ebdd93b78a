"""Many rows at once: how long do a COPY, aggregates, joins and sorts take beside PostgreSQL?

The rows are the 336,776 flights of 2013 and the planes and airlines that flew them (nycflights13).
Two endpoints in one run, in a random order each round: PostgreSQL 15 with one copy, and the leader
of three nodes. Both fsync every commit, both have been asked for each answer before, and give the
same one. The figures are medians of milliseconds, and their ratio to PostgreSQL's.
"""

import random
from collections.abc import Iterator
from functools import partial

import pytest
from kit.cells import median_ms
from kit.copying import copy, rows_of
from kit.endpoints import PEER, ROUNDS, Endpoint, connect, peer_endpoint, three_endpoints
from kit.table import times_figures, times_row
from pytest_benchmark.fixture import BenchmarkFixture

from phantomdb.tools.demo import flights

#: How often the flights are copied in.
COPIES = 5

QUERIES = {
    "count(*)": "SELECT count(*) FROM flights",
    "sum of a column": "SELECT sum(distance) FROM flights",
    "group by carrier": "SELECT carrier, count(*), avg(arr_delay) FROM flights GROUP BY carrier",
    "group by day": "SELECT month, day, count(*), max(dep_delay) FROM flights GROUP BY month, day",
    "LIKE": "SELECT count(*) FROM flights WHERE tailnum LIKE '%7A%'",
    "three-way join": (
        "SELECT a.name, p.manufacturer, count(*), avg(f.dep_delay) FROM flights f"
        " JOIN planes p ON p.tailnum = f.tailnum JOIN airlines a ON a.carrier = f.carrier"
        " GROUP BY a.name, p.manufacturer"
    ),
    "self-join": (
        "SELECT count(*) FROM flights f JOIN flights g"
        " ON g.time_hour = f.time_hour AND g.dest = f.dest"
    ),
    "top 10": "SELECT tailnum, arr_delay FROM flights ORDER BY arr_delay DESC NULLS LAST, tailnum"
    " LIMIT 10",
}


def compare(benchmark: BenchmarkFixture, what: str, times_ms: dict[str, list[float]]) -> None:
    benchmark.extra_info.update(times_figures(PEER, times_ms))
    print(f"\n{times_row(what, PEER, times_ms)}")


@pytest.fixture(scope="module")
def endpoints(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Endpoint]]:
    """Give the endpoints, each with all tables but flights filled."""
    # PostgreSQL's defaults, which the tests' oracle turns off.
    peer_settings = {"autovacuum": "on", "shared_buffers": "256MB"}
    with (
        peer_endpoint(**peer_settings) as peer,
        three_endpoints(tmp_path_factory.mktemp("scans")) as (leader, _),
    ):
        found = {PEER: peer, "three nodes": leader}
        for endpoint in found.values():
            with connect(endpoint) as db:
                for table in flights.TABLES:
                    db.execute(table.create())
                for table in (flights.PLANES, flights.AIRLINES):
                    copy(db, table, rows_of(table))
        yield found


@pytest.fixture(scope="module")
def copy_times(endpoints: dict[str, Endpoint]) -> dict[str, list[float]]:
    """Fill flights, more than once, and return how long that took, in milliseconds."""
    rows = rows_of(flights.FLIGHTS)
    times: dict[str, list[float]] = {name: [] for name in endpoints}
    for _ in range(COPIES):
        for name in random.sample(list(endpoints), len(endpoints)):
            with connect(endpoints[name]) as db:
                db.execute("TRUNCATE flights")
                times[name].append(copy(db, flights.FLIGHTS, rows) * 1e3)
    for endpoint in endpoints.values():
        with connect(endpoint) as db:
            db.execute("VACUUM ANALYZE")
    return times


@pytest.mark.timeout(900)
def test_copy(benchmark: BenchmarkFixture, copy_times: dict[str, list[float]]) -> None:
    benchmark.pedantic(lambda: None, rounds=1, iterations=1)
    compare(benchmark, f"COPY of {flights.FLIGHTS.rows:,} rows", copy_times)


@pytest.mark.timeout(900)
@pytest.mark.usefixtures("copy_times")
@pytest.mark.parametrize("what", QUERIES)
def test_a_query(benchmark: BenchmarkFixture, endpoints: dict[str, Endpoint], what: str) -> None:
    times: dict[str, list[float]] = {name: [] for name in endpoints}
    answers: dict[str, list[tuple[object, ...]]] = {}
    connections = {name: connect(endpoint) for name, endpoint in endpoints.items()}

    def ask(name: str) -> None:
        answers[name] = connections[name].execute(QUERIES[what]).fetchall()

    def one_round() -> None:
        for name in random.sample(list(endpoints), len(endpoints)):
            times[name].append(median_ms(partial(ask, name)))

    for name in endpoints:
        ask(name)
    assert sorted(answers["three nodes"]) == sorted(answers[PEER])
    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    compare(benchmark, what, times)
    for connection in connections.values():
        connection.close()
