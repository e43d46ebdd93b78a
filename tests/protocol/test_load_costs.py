"""The requests, log entries, lookups and memory of a COPY do not grow with each row.

The clusters are this module's own, since other tests' work would be counted too.
"""

import random

import psycopg
import pytest
from kit.cluster.gauges import MIB, metric, resident_mib, series
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.sharding.spread import start_shard_groups
from kit.sql.loading import copy_in, create, lines, totals, totals_of
from kit.transactions.waiting import connections

pytestmark = pytest.mark.slow

SHARDS = 6


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("loads")) as running:
        start_shard_groups(running, SHARDS)
        yield running


@pytest.fixture
def db(cluster):
    """Give a session on a node that does not lead the group of local tables."""
    gateway = next(it for it in cluster.nodes if it is not leader_of(cluster, ROWS_GROUP))
    with connections(gateway) as [db]:
        yield db


def counts(cluster):
    indexes = [series(node, "phantomdb_group_commit") for node in cluster.nodes]
    return {
        "entries": sum(max(it.get(group, 0) for it in indexes) for group in indexes[0]),
        "requests": sum(metric(it, "phantomdb_leader_requests_total") for it in cluster.nodes),
        "keys": sum(metric(it, "phantomdb_keys_read_total") for it in cluster.nodes),
    }


def cost(cluster, db, ids):
    """Copy rows of about 70 bytes, and return the growth of `counts`."""
    data, before = [f"{n}\t{n}\t{'x' * 60}\n" for n in ids], counts(cluster)
    assert copy_in(db, data, "COPY t (id, code, pad) FROM STDIN") == len(data)
    return {name: count - before[name] for name, count in counts(cluster).items()}


def least_cost(cluster, db, layout, rows):
    """Return the cost of filling a new table. Background work can only add to that of one run."""
    costs = []
    for _ in range(3):
        create(db, layout, shards=SHARDS)
        costs.append(cost(cluster, db, range(rows)))
        db.execute("DROP TABLE t")
    return {name: min(it[name] for it in costs) for name in costs[0]}


@pytest.mark.parametrize(("layout", "groups"), [("local", 1), ("distributed", SHARDS)])
def test_a_load_takes_a_few_entries_for_each_group_and_looks_no_key_up(cluster, db, layout, groups):
    small, large = (least_cost(cluster, db, layout, rows) for rows in (1_000, 100_000))
    # A write and a commit, which takes up to three entries across groups.
    assert small["requests"] <= 2 * groups + 2
    assert small["entries"] <= 3 * groups + 2
    assert large["requests"] <= 4 * groups + 6
    assert large["entries"] <= 6 * groups + 6
    assert large["keys"] <= 1_000


@pytest.mark.parametrize("is_partitioned", [False, True])
def test_indexes_defaults_and_foreign_keys_need_no_batches(cluster, db, is_partitioned):
    db.execute(f"""CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1);
        CREATE TABLE t (
            id int PRIMARY KEY, code int CHECK (code >= 0), pad varchar(60), n serial,
            parent int DEFAULT 1 REFERENCES p, at timestamptz DEFAULT now(), UNIQUE (code, id)
        ) {"PARTITION BY HASH (id)" * is_partitioned};
        CREATE INDEX ON t (lower(pad))""")
    for rest in range(2 * is_partitioned):
        bound = f"WITH (MODULUS 2, REMAINDER {rest})"
        db.execute(f"CREATE TABLE t{rest} PARTITION OF t FOR VALUES {bound}")
    # Batches would take 60 requests.
    assert cost(cluster, db, range(30_000))["requests"] <= 15
    assert db.execute("SELECT count(*) FROM t WHERE n = id + 1").fetchone() == (30_000,)


def test_a_load_among_stored_rows_reads_a_few_keys_for_each_of_its_own(cluster, db):
    create(db, "local")
    cost(cluster, db, range(0, 400_000, 2))
    ids = random.Random(1).sample(range(1, 400_000, 2), 20_000)
    db.execute("ANALYZE t")  # Otherwise an automatic one would read the table meanwhile.
    grown = cost(cluster, db, ids)
    assert grown["keys"] <= 6 * len(ids)
    assert grown["requests"] <= 10


def test_an_error_in_the_last_line_is_found_by_bisection(cluster, db):
    create(db, "local")
    before = counts(cluster)
    with pytest.raises(psycopg.errors.UniqueViolation):
        cost(cluster, db, [*range(100_000), 7])
    assert counts(cluster)["requests"] - before["requests"] <= 30


@pytest.mark.parametrize("layout", ["local", "distributed"])
def test_a_load_of_ten_times_the_rows_needs_no_more_memory(tmp_path, layout):
    memory = {"memory_bytes": 32 * MIB, "sql_memory_bytes": 32 * MIB}
    with running_cluster(tmp_path, nodes=1, **memory) as cluster, session(cluster.nodes[0]) as db:
        create(db, layout)
        peaks = []
        for ids in range(60_000), range(60_000, 660_000):
            with db.cursor().copy("COPY t FROM STDIN") as copy:
                for first in ids[::1_000]:
                    copy.write("".join(lines(range(first, first + 1_000))))
            peaks.append(resident_mib(cluster.nodes[0])[1])
        assert peaks[1] <= peaks[0] + 64, "the second load has 240 MiB"
        assert totals(db) == totals_of(range(660_000))
        assert metric(cluster.nodes[0], "phantomdb_sql_memory_refused_total") == 0
