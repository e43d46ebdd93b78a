"""What distributing a table costs, beside a local table and PostgreSQL 15 in the same run.

One cluster of three has the same tables twice: local in one database, and over 32 shards in
another. Each test sets up only what it needs, so `-k` runs any of them alone. A target is printed
as met or missed, and never asserted. Answers are checked outside the timing.

`PHANTOMDB_BENCH_S` is how long a cell takes, 5 s by default. `PHANTOMDB_BENCH_TINY=1` shrinks the
data to check the suite itself; its figures mean nothing.
"""

import os
import random
import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

import pytest
from kit.cells import SECONDS, median_ms, repeat
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.copying import copy, rows_of
from kit.cpu import settle, used_s
from kit.endpoints import (
    PEER,
    REPLICATED,
    ROUNDS,
    Endpoint,
    connect,
    measure,
    peer_endpoint,
    replicated_endpoint,
)
from kit.pgbench import SUMS, Ran, builtin, initialize, pgbench
from kit.sharding.spread import start_shard_groups, wait_spread
from kit.table import times_figures, times_row
from kit.targets import verdict

from phantomdb.tools.demo.flights import FLIGHTS
from phantomdb.tools.processes import Cluster

pytestmark = pytest.mark.timeout(900)

IS_TINY = os.environ.get("PHANTOMDB_BENCH_TINY") == "1"
SCALE = 1 if IS_TINY else 10
INDEXED_ROWS = 2_000 if IS_TINY else 1_000_000
FLIGHTS_MAX = 2_000 if IS_TINY else None
SHARDS, IDLE_SHARDS = 32, 128
#: Half of it is block cache, as much as PostgreSQL has in shared buffers.
MEMORY_BYTES = 512 << 20
LOCAL, DISTRIBUTED = "local", "distributed"
GROUP_BY = "SELECT carrier, count(*), avg(arr_delay) FROM flights GROUP BY carrier"
PGBENCH_COLUMNS = {"accounts": "aid", "branches": "bid", "tellers": "tid", "history": "aid"}


@pytest.fixture(scope="module")
def peer() -> Iterator[Endpoint]:
    with peer_endpoint(shared_buffers="256MB", autovacuum="on") as endpoint:
        yield endpoint


@pytest.fixture(scope="module")
def replicated() -> Iterator[Endpoint]:
    with replicated_endpoint(shared_buffers="256MB", autovacuum="on") as endpoint:
        yield endpoint


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("shards"), memory_bytes=MEMORY_BYTES) as running:
        start_shard_groups(running, SHARDS)
        with connect(Endpoint(running.nodes[0].pg.port, [])) as db:
            for name in (LOCAL, DISTRIBUTED):
                db.execute(f'CREATE DATABASE "{name}"')
        yield running


def through(peer: Endpoint, cluster: Cluster, *, leader: bool) -> dict[str, Endpoint]:
    """Return PostgreSQL, and both databases through the leader of local tables or a follower."""
    wait_spread(cluster)
    leading = leader_of(cluster, ROWS_GROUP)
    node = next(node for node in cluster.nodes if (node is leading) == leader)
    ours = Endpoint(node.pg.port, [node.pid for node in cluster.nodes])
    settle(peer.pids + ours.pids)  # The previous test may have left compactions behind.
    return {PEER: peer} | {name: replace(ours, database=name) for name in (LOCAL, DISTRIBUTED)}


def create(endpoint: Endpoint, table: str, columns: str, *, by: str, rows: str) -> None:
    """Create and fill a table, which is distributed in the database for that."""
    with connect(endpoint) as db:
        db.execute(f"DROP TABLE IF EXISTS {table}")
        db.execute(f"CREATE TABLE {table} ({columns})")
        if endpoint.database == DISTRIBUTED:
            db.execute("SELECT create_distributed_table(%s, %s)", (table, by))
        db.execute(f"INSERT INTO {table} {rows}")


def rate_and_cpu(run: Callable[..., Ran], endpoint: Endpoint) -> tuple[float, float]:
    before = used_s(endpoint.pids)
    ran = run(port=endpoint.port, database=endpoint.database, seconds=SECONDS)
    return ran.rate, (used_s(endpoint.pids) - before) / ran.count * 1e6


def report(benchmark, test: str, what: str, value: float) -> None:
    """Record a figure, and print it beside its target."""
    benchmark.extra_info[what] = round(value, 3)
    print(verdict("shards", f"{test}: {what}", value))


def time_in_turns(benchmark, what: str, cases: dict[str, Callable[[], float]]) -> dict[str, float]:
    """Run each case once a round, in a random order; print and return the median milliseconds."""
    times: dict[str, list[float]] = {name: [] for name in cases}

    def one_round() -> None:
        for name in random.sample(list(cases), len(cases)):
            times[name].append(cases[name]())

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    benchmark.extra_info.update(times_figures(PEER, times))
    print(f"\n| | {' | '.join(cases)} |\n{times_row(what, PEER, times)}")
    return {name: statistics.median(taken) for name, taken in times.items()}


def median_of_cell(run: Callable[[Endpoint], float], endpoint: Endpoint) -> float:
    """Repeat an operation that times itself, and return its median."""
    return statistics.median(repeat(partial(run, endpoint)))


def test_idle(benchmark, peer, tmp_path):
    """First, so that no other cluster is running yet."""
    with running_cluster(tmp_path) as idle:
        start_shard_groups(idle, IDLE_SHARDS)
        endpoint = Endpoint(idle.nodes[0].pg.port, [])
        with connect(endpoint) as db:
            db.execute("CREATE TABLE idle AS SELECT generate_series(1, 1000) AS k")
            db.execute(
                f"SELECT create_distributed_table('idle', 'k', shard_count => {IDLE_SHARDS})"
            )
        time.sleep(SECONDS)  # The commit's outcomes are still being forgotten.
        servers = {PEER: peer.pids} | {node.name: [node.pid] for node in idle.nodes}
        before = {name: used_s(pids) for name, pids in servers.items()}
        began = time.monotonic()
        benchmark.pedantic(time.sleep, (4 * SECONDS,), rounds=1, iterations=1)
        seconds = time.monotonic() - began
        used = {name: 100 * (used_s(it) - before[name]) / seconds for name, it in servers.items()}
        with connect(endpoint) as db:
            assert db.execute("SELECT count(*) FROM idle").fetchone() == (1_000,)
    benchmark.extra_info.update({f"{name} % of a core": round(it, 2) for name, it in used.items()})
    print(f"\n| | {' | '.join(used)} |")
    print(f"| idle, {IDLE_SHARDS} shards | {' | '.join(f'{it:.1f} %' for it in used.values())} |")
    del used[PEER]
    report(benchmark, "idle", "busiest node, % of a core", max(used.values()))


@pytest.mark.parametrize("clients", [1, 8])
def test_select_by_key(benchmark, peer, cluster, clients):
    endpoints = through(peer, cluster, leader=False)
    rows = "SELECT aid, aid, 'filler' FROM generate_series(1, 10000) aid"
    for endpoint in endpoints.values():
        columns = "aid int PRIMARY KEY, abalance int, filler text"
        create(endpoint, "accounts", columns, by="aid", rows=rows)
        with connect(endpoint) as db:
            found = db.execute("SELECT abalance FROM accounts WHERE aid = %s", (77,)).fetchall()
            assert found == [(77,)]
    take = partial(rate_and_cpu, partial(pgbench, script="point_select", clients=clients))
    cells = measure(benchmark, endpoints, f"select by key, c{clients}", take)
    report(
        benchmark,
        "select_by_key",
        "distributed / local",
        cells[DISTRIBUTED].rate / cells[LOCAL].rate,
    )


def test_two_updates(benchmark, peer, replicated, cluster):
    endpoints = through(peer, cluster, leader=True) | {REPLICATED: replicated}
    rows = "SELECT owner, kind, 0 FROM generate_series(1, 1000) owner, generate_series(1, 2) kind"
    for endpoint in endpoints.values():
        columns = "owner int, kind int, balance bigint, PRIMARY KEY (owner, kind)"
        create(endpoint, "wallets", columns, by="owner", rows=rows)
    booked = dict.fromkeys(endpoints, 0)

    def latency_ms(name: str, script: str) -> float:
        at = endpoints[name]
        ran = pgbench(
            at.port, script, clients=1, seconds=SECONDS, with_times=True, database=at.database
        )
        booked[name] += ran.count
        return ran.p50_us / 1e3

    cases = {
        PEER: partial(latency_ms, PEER, "two_shards"),
        REPLICATED: partial(latency_ms, REPLICATED, "two_shards"),
        LOCAL: partial(latency_ms, LOCAL, "two_shards"),
        "one shard": partial(latency_ms, DISTRIBUTED, "one_shard"),
        "two shards": partial(latency_ms, DISTRIBUTED, "two_shards"),
    }
    took = time_in_turns(benchmark, "two UPDATEs", cases)
    report(
        benchmark, "two_updates", "two shards / one shard", took["two shards"] / took["one shard"]
    )
    for name, endpoint in endpoints.items():
        with connect(endpoint) as db:
            sums = db.execute("SELECT sum(balance) FROM wallets GROUP BY kind ORDER BY kind")
            assert sums.fetchall() == [(-booked[name],), (booked[name],)], name


def test_tpcb(benchmark, peer, replicated, cluster):
    endpoints = through(peer, cluster, leader=True) | {REPLICATED: replicated}
    for name, endpoint in endpoints.items():
        initialize(endpoint.port, "dtp", scale=SCALE, database=endpoint.database)
        if name == DISTRIBUTED:
            with connect(endpoint) as db:
                for table, by in PGBENCH_COLUMNS.items():
                    db.execute("SELECT create_distributed_table(%s, %s)", (f"pgbench_{table}", by))
        initialize(endpoint.port, "gv", scale=SCALE, database=endpoint.database)
    run = partial(builtin, script="tpcb-like", clients=8, protocol="prepared")
    cells = measure(benchmark, endpoints, "TPC-B, c8", partial(rate_and_cpu, run))
    ratio = cells[DISTRIBUTED].rate / cells[PEER].rate
    report(benchmark, "tpcb", "distributed / postgres", ratio)
    for name, endpoint in endpoints.items():
        with connect(endpoint) as db:
            [sums] = db.execute(SUMS)
            assert len(set(sums)) == 1, f"{name}: {sums}"


def test_copy(benchmark, peer, cluster):
    endpoints = through(peer, cluster, leader=True)
    rows = rows_of(FLIGHTS, FLIGHTS_MAX)
    count = rows.count(b"\n")

    def copy_ms(endpoint: Endpoint) -> float:
        with connect(endpoint) as db:
            db.execute("DROP TABLE IF EXISTS flights")
            db.execute(FLIGHTS.create())
            if endpoint.database == DISTRIBUTED:
                db.execute(FLIGHTS.distribute())
            seconds = copy(db, FLIGHTS, rows)
            assert db.execute(FLIGHTS.count()).fetchone() == (count,)
        return seconds * 1e3

    cases = {
        name: partial(median_of_cell, copy_ms, endpoint) for name, endpoint in endpoints.items()
    }
    took = time_in_turns(benchmark, f"COPY of {count:,} flights", cases)
    report(benchmark, "copy", "local / postgres", took[LOCAL] / took[PEER])
    report(benchmark, "copy", "distributed / postgres", took[DISTRIBUTED] / took[PEER])


def test_index_builds(benchmark, peer, cluster):
    endpoints = through(peer, cluster, leader=True)
    rows = (
        f"SELECT n, n::int8 * 7919 % 100003, md5(n::text) FROM generate_series(1, {INDEXED_ROWS}) n"
    )
    for endpoint in endpoints.values():
        create(
            endpoint, "events", "id int PRIMARY KEY, account int, token text", by="id", rows=rows
        )
        with connect(endpoint) as db:
            db.execute("VACUUM ANALYZE events")

    def build_ms(endpoint: Endpoint) -> float:
        with connect(endpoint) as db:
            db.execute("DROP INDEX IF EXISTS by_account, by_token")
            began = time.perf_counter()
            db.execute("CREATE INDEX by_account ON events (account)")
            db.execute("CREATE INDEX by_token ON events (token)")
            return (time.perf_counter() - began) * 1e3

    cases = {
        name: partial(median_of_cell, build_ms, endpoint) for name, endpoint in endpoints.items()
    }
    took = time_in_turns(benchmark, f"two indexes on {INDEXED_ROWS:,} rows", cases)
    report(benchmark, "index builds", "local / postgres", took[LOCAL] / took[PEER])
    report(benchmark, "index builds", "distributed / postgres", took[DISTRIBUTED] / took[PEER])


def test_group_by(benchmark, peer, cluster):
    endpoints = through(peer, cluster, leader=True)
    rows = rows_of(FLIGHTS, FLIGHTS_MAX)
    with ExitStack() as stack:
        sessions = {name: stack.enter_context(connect(it)) for name, it in endpoints.items()}
        for name, db in sessions.items():
            db.execute("DROP TABLE IF EXISTS flights")
            db.execute(FLIGHTS.create())
            if name == DISTRIBUTED:
                db.execute(FLIGHTS.distribute())
            copy(db, FLIGHTS, rows)
            db.execute("VACUUM ANALYZE flights")
        answers = [sorted(db.execute(GROUP_BY)) for db in sessions.values()]
        assert all(answer == answers[0] for answer in answers)
        cases = {
            name: partial(median_ms, partial(db.execute, GROUP_BY)) for name, db in sessions.items()
        }
        took = time_in_turns(benchmark, "group by carrier", cases)
    report(benchmark, "group_by", "distributed / postgres", took[DISTRIBUTED] / took[PEER])
