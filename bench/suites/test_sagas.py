"""Saga steps a second on one node, beside DBOS on PostgreSQL 15. Both fsync every commit.

Each of 64 threads starts a saga of five steps, waits for its end, and starts the next. A database
step updates one row, exactly once; an external step does nothing, so only its bookkeeping counts.

DBOS takes its fastest path: the threads call workflows directly, with no queue, at READ COMMITTED
and with a connection each. PhantomDB's sagas go through a worker process, and the threads poll for
their end. Processor time is that of the server, the worker and the threads together.

`PHANTOMDB_BENCH_S` is how long a cell takes, 5 s by default.
"""

import runpy
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from dbos import DBOS, SQLAlchemyDatasource
from kit.cells import SECONDS
from kit.clients.applications import SagaWorker
from kit.cpu import used_s
from kit.endpoints import PEER, Endpoint, connect, measure, one_endpoint, peer_endpoint
from kit.pgbench import WORKLOADS
from sqlalchemy import create_engine

import phantomdb

AT_ONCE = 64
MODULE = WORKLOADS / "counting_sagas.py"
WORKLOAD = runpy.run_path(str(MODULE))
STEPS, COUNT = WORKLOAD["STEPS"], WORKLOAD["COUNT"]


@contextmanager
def dbos_workflows(endpoint):
    """Give a function that runs one workflow of a kind."""
    url = f"postgresql+psycopg://postgres@127.0.0.1:{endpoint.port}/postgres"
    engine = create_engine(url, pool_size=AT_ONCE, max_overflow=0)
    config = {"system_database_url": url, "sys_db_pool_size": AT_ONCE + 4, "log_level": "WARNING"}
    DBOS(config={"name": "bench", **config})
    source = SQLAlchemyDatasource.create(url, engine=engine)

    @source.transaction(isolation_level="READ COMMITTED")
    def database(counter):
        return source.sql_session().connection().exec_driver_sql(COUNT, (counter,)).rowcount

    @DBOS.step()
    def external(_):
        return 1

    @DBOS.workflow()
    def workflow(kind, counter):
        for _ in range(STEPS):
            (database if kind == "database" else external)(counter)

    DBOS.launch()
    try:
        yield workflow
    finally:
        DBOS.destroy(destroy_registry=True)
        engine.dispose()


@pytest.fixture(scope="module")
def sides(tmp_path_factory):
    """Give each side's endpoint, and the function that runs one saga there."""
    directory = tmp_path_factory.mktemp("sagas")
    with (
        peer_endpoint(max_connections="200", shared_buffers="256MB") as peer,
        one_endpoint(directory) as one,
    ):
        for endpoint in (peer, one):
            with connect(endpoint) as db:
                db.execute("CREATE TABLE counters (id int PRIMARY KEY, n bigint)")
                db.execute("INSERT INTO counters SELECT generate_series(1, %s::int), 0", [AT_ONCE])
        dsn = f"127.0.0.1:{one.port}"
        options = ("--concurrency", str(AT_ONCE))
        with (
            SagaWorker(MODULE, dsn, directory / "worker.log", *options) as worker,
            phantomdb.connect(dsn) as db,
            dbos_workflows(peer) as workflow,
        ):

            def saga(kind, counter):
                assert db.sagas.start(WORKLOAD[kind], counter).wait(60) == "done"

            worker.wait_ready()
            ours = Endpoint(one.port, [*one.pids, worker.process.pid])
            yield {PEER: (peer, workflow), "one node": (ours, saga)}


def counted(endpoint):
    with connect(endpoint) as db:
        return db.execute("SELECT sum(n) FROM counters").fetchone()[0]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("kind", ["database", "external"])
def test_steps_a_second(benchmark, sides, kind):
    def take(endpoint, seconds=SECONDS):
        [run_one] = [function for other, function in sides.values() if other is endpoint]

        def repeat(counter):
            sagas = 0
            while time.monotonic() < start + seconds:
                run_one(kind, counter)
                sagas += 1
            return sagas

        count_before = counted(endpoint)
        cpu_before = used_s(endpoint.pids) + time.process_time()
        start = time.monotonic()
        with ThreadPoolExecutor(AT_ONCE) as threads:
            steps = STEPS * sum(threads.map(repeat, range(1, AT_ONCE + 1)))
        took_s = time.monotonic() - start
        cpu_s = used_s(endpoint.pids) + time.process_time() - cpu_before
        assert counted(endpoint) - count_before == (steps if kind == "database" else 0)
        return steps / took_s, cpu_s / steps * 1e6

    endpoints = {name: endpoint for name, (endpoint, _) in sides.items()}
    for endpoint in endpoints.values():
        take(endpoint, seconds=1)  # Opens the connections of the pools.
    measure(benchmark, endpoints, f"{kind} steps, {AT_ONCE} sagas at once", take)
