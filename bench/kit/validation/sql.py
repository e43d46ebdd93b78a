"""Measures writes, transactions, sagas and queries on three nodes, and checks their answers."""

import runpy
import statistics
import time
from functools import partial
from pathlib import Path

from kit.clients.applications import dsn_of
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.endpoints import connect, peer_endpoint
from kit.pgbench import WORKLOADS, pgbench
from kit.sharding.spread import distribute, wait_spread
from kit.validation.cluster import timed
from kit.validation.sizes import Figures, Sizes

import phantomdb

_SHARDS = 12
_QUERIES = {
    "group_by": "SELECT kind, count(*), sum(amount) FROM orders GROUP BY kind",
    "colocated_join": """SELECT region, sum(amount) FROM orders JOIN customers USING (customer)
        GROUP BY region""",
    "other_join": """SELECT region, count(*) FROM orders o
        JOIN customers c ON c.customer = o.seller GROUP BY region""",
}


def consensus(directory: Path, sizes: Sizes) -> Figures:
    """Inserts into one Raft group. `test_replication_etcd.py` has such writes beside etcd's."""
    figures, inserted = {}, 0
    with running_cluster(directory) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        with session(leader) as db:
            db.execute(
                "CREATE TABLE history (high int, low int, delta int, PRIMARY KEY (high, low))"
            )
            for clients in (1, 16, 64, 500):
                each = max(4, round(1_000 * sizes.seconds / clients))
                ran = pgbench(
                    leader.pg.port, "point_insert", clients=clients, each=each, with_times=True
                )
                inserted += ran.count
                figures[f"c{clients}_per_s"] = ran.rate
                figures[f"c{clients}_p50_ms"] = ran.p50_us / 1_000
                figures[f"c{clients}_p99_ms"] = ran.p99_us / 1_000
        for node in cluster.nodes:
            with session(node) as db:
                assert db.execute("SELECT count(*) FROM history").fetchone() == (inserted,)
    return figures


def transactions(directory: Path, sizes: Sizes) -> Figures:
    """One client's transfers within a shard and across two, and sagas of five steps."""
    figures, booked = {}, 0
    with running_cluster(directory) as cluster, session(cluster.nodes[0]) as db:
        db.execute(
            """CREATE TABLE wallets (owner int, kind int, balance int8, PRIMARY KEY (owner, kind));
            INSERT INTO wallets
                SELECT o, k, 0 FROM generate_series(1, 1000) o, generate_series(1, 2) k;
            CREATE TABLE counters (id int PRIMARY KEY, n bigint);
            INSERT INTO counters SELECT generate_series(0, 15), 0"""
        )
        distribute(db, "wallets", "owner", shards=_SHARDS)
        wait_spread(cluster)
        port = cluster.nodes[0].pg.port
        for script in ("one_shard", "two_shards"):
            ran = pgbench(port, script, clients=1, seconds=sizes.seconds, with_times=True)
            figures[f"{script}_ms"] = ran.p50_us / 1_000
            booked += ran.count
        sums = db.execute("SELECT sum(balance) FROM wallets GROUP BY kind ORDER BY kind")
        assert sums.fetchall() == [(-booked,), (booked,)]

        workload = runpy.run_path(str(WORKLOADS / "counting_sagas.py"))
        saga, count = workload["database"], round(40 * sizes.seconds)
        with phantomdb.connect(dsn_of(cluster.nodes)) as client, client.sagas.worker(saga):
            began = time.perf_counter()
            handles = [client.sagas.start(saga, at % 16) for at in range(count)]
            assert [handle.wait(120) for handle in handles] == ["done"] * count
            figures["sagas_per_s"] = count / (time.perf_counter() - began)
        assert db.execute("SELECT sum(n) FROM counters").fetchone() == (count * workload["STEPS"],)
    return figures | {"two_shards_to_one": figures["two_shards_ms"] / figures["one_shard_ms"]}


def cross_shard_queries(directory: Path, sizes: Sizes) -> Figures:
    """The times of a group-by and two joins, and their ratios to those of PostgreSQL 15."""
    customers, figures = sizes.rows // 20, {}
    with (
        peer_endpoint() as peer,
        connect(peer) as theirs,
        running_cluster(directory) as cluster,
        session(cluster.nodes[0], statement_timeout_s=600) as ours,
    ):
        for db in (theirs, ours):
            db.execute(
                """CREATE TABLE customers (customer int PRIMARY KEY, region int);
                CREATE TABLE orders (customer int, id int, seller int, kind int, amount int,
                                     PRIMARY KEY (customer, id))"""
            )
            for table in ("customers", "orders") if db is ours else ():
                distribute(db, table, "customer", shards=_SHARDS)
            db.execute(
                f"INSERT INTO customers SELECT n, n % 7 FROM generate_series(0, {customers}) n"
            )
            db.execute(
                f"""INSERT INTO orders
                SELECT n % {customers}, n, n * 7 % {customers}, n % 13, n % 100
                FROM generate_series(1, {sizes.rows}) n"""
            )
            db.execute("ANALYZE")
        wait_spread(cluster)
        for name, query in _QUERIES.items():
            assert sorted(ours.execute(query)) == sorted(theirs.execute(query)), name
            own_s, peer_s = (
                statistics.median(timed(partial(db.execute, query)) for _ in range(5))
                for db in (ours, theirs)
            )
            figures |= {f"{name}_ms": 1_000 * own_s, f"{name}_to_postgres": own_s / peer_s}
    return figures
