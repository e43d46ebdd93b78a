"""A subscription's first copy of pgbench's tables, and its rate on a backlog, beside PostgreSQL's.

One node and one durable PostgreSQL subscribe to the same source, and run in turn. PostgreSQL has a
subscriber's default of asynchronous commits. Times run from the worker's first connection.

`PHANTOMDB_BENCH_SCALE` is pgbench's scale, 20 by default. `PHANTOMDB_BENCH_S` is the duration of
the load that makes the backlog, 30 s.
"""

import os
import time

import pytest
from kit import pgbench
from kit.cluster.nodes import running_cluster
from kit.sql.databases import Database
from kit.sql.postgres import DURABLE, postgres
from kit.streams.subscriptions import LOGICAL
from kit.targets import verdict

pytestmark = pytest.mark.timeout(3_600)

SCALE = int(os.environ.get("PHANTOMDB_BENCH_SCALE", "20"))
SECONDS = float(os.environ.get("PHANTOMDB_BENCH_S", "30"))
SENDERS = "SELECT count(*) > 0 FROM pg_stat_replication"
COPIED = "SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel"
MARKED = "SELECT count(*) > 0 FROM marker"
TOTALS = (
    "SELECT (SELECT count(*) FROM pgbench_history), count(*), sum(abalance) FROM pgbench_accounts"
)


def wait(db, query, *, expected=True):
    while db.execute(query).fetchone() != (expected,):
        time.sleep(0.05)


def run_until(source, db, name, query):
    """Enable a subscription until a query is true, and return the seconds that it has run."""
    wait(source, SENDERS, expected=False)
    db.execute(f"ALTER SUBSCRIPTION {name} ENABLE")
    wait(source, SENDERS)
    began = time.monotonic()
    wait(db, query)
    took_s = time.monotonic() - began
    db.execute(f"ALTER SUBSCRIPTION {name} DISABLE")
    return took_s


def measure(publisher, source, targets):
    pgbench.initialize(publisher.port, "dtgvp", scale=SCALE)
    source.execute("CREATE TABLE marker (n int); CREATE PUBLICATION p FOR ALL TABLES")
    figures = {}
    for name, db in targets.items():
        pgbench.initialize(db.info.port, "dtp", scale=SCALE)
        db.execute("CREATE TABLE marker (n int)")
        db.execute(
            f"CREATE SUBSCRIPTION {name} CONNECTION '{publisher.url}' PUBLICATION p"
            " WITH (enabled = false)"
        )
        figures[f"{name} copy s"] = run_until(source, db, name, COPIED)

    pgbench.builtin(publisher.port, "tpcb-like", clients=4, seconds=SECONDS, protocol="prepared")
    source.execute("INSERT INTO marker VALUES (1)")
    totals = source.execute(TOTALS).fetchone()
    for name, db in targets.items():
        figures[f"{name} tps"] = totals[0] / run_until(source, db, name, MARKED)
        assert db.execute(TOTALS).fetchone() == totals
    return figures


def test_first_copy_and_backlog(benchmark, tmp_path):
    with (
        postgres(**LOGICAL, shared_buffers="256MB") as source_port,
        postgres(**DURABLE, shared_buffers="512MB", wal_retrieve_retry_interval="100") as peer_port,
        running_cluster(tmp_path, nodes=1, memory_bytes=512 << 20) as cluster,
        (publisher := Database(source_port, "postgres")).connect() as source,
        Database(peer_port, "postgres").connect() as peer,
        Database(cluster.nodes[0].pg.port, "postgres").connect() as own,
    ):
        targets = {"postgresql": peer, "phantomdb": own}
        figures = benchmark.pedantic(measure, (publisher, source, targets), rounds=1)
    for name, value in figures.items():
        benchmark.extra_info[name] = round(value, 3)
        print(f"  {name}: {value:,.2f}")
    for target, figure in (("rate of a backlog", "tps"), ("time of the first copy", "copy s")):
        ratio = figures[f"phantomdb {figure}"] / figures[f"postgresql {figure}"]
        print(verdict("subscriptions", f"{target}, to PostgreSQL's", ratio))
