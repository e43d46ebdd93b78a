"""A bulk load is atomic when a leader is killed, and shares no key with a concurrent writer."""

import random
import time
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.sharding.spread import start_shard_groups
from kit.sql.loading import MANY, copy_in, create, lines, totals, totals_of
from kit.transactions.steady import LEADER_CHANGED, settled
from kit.transactions.waiting import connections, result

pytestmark = pytest.mark.slow
in_groups = pytest.mark.parametrize("layout", ["local", "distributed"])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("loads")) as running:
        start_shard_groups(running, 4)
        yield running


def sqlstate_of(load):
    """Return the SQLSTATE with which a load has failed, or None."""
    error = load.exception()
    assert error is None or isinstance(error, psycopg.Error), error
    return error and error.sqlstate


@in_groups
def test_of_concurrent_loads_with_one_common_key_exactly_one_commits(cluster, layout):
    with connections(*cluster.nodes) as dbs, ThreadPoolExecutor() as pool:
        create(dbs[0], layout)
        for position in 0, MANY // 2, MANY:
            # The loads interleave in one span.
            ids = [[*range(first, 3 * MANY, 3)] for first in range(3)]
            for own in ids:
                own.insert(position, -1)
            loads = [pool.submit(copy_in, db, lines(own)) for db, own in zip(dbs, ids, strict=True)]
            ends = [sqlstate_of(load) for load in loads]
            assert sorted(ends, key=str) == ["23505", "23505", None]
            assert totals(dbs[0]) == totals_of(ids[ends.index(None)])
            dbs[0].execute("TRUNCATE t")


@in_groups
def test_no_insert_is_overwritten_by_a_load_of_its_key(cluster, layout):
    """Inserts race for each key while the load's parts are checked, logged and applied."""
    with connections(*cluster.nodes) as (db, *writers), ThreadPoolExecutor() as pool:
        create(db, layout)
        draw, began = random.Random(1), time.monotonic()
        copy_in(db, lines(range(-MANY, 0)))
        load_s = time.monotonic() - began

        def insert(writer, key, delay_s, has_loaded):
            has_loaded.wait(delay_s)
            return result(writer, f"INSERT INTO t VALUES ({key}, -1)")

        for first in range(0, 20 * MANY, MANY):
            ids, has_loaded = range(first, first + MANY), Event()
            data, keys = lines(ids), draw.sample(ids, len(writers))
            inserts = [
                pool.submit(insert, writer, key, draw.uniform(0, load_s), has_loaded)
                for writer, key in zip(writers, keys, strict=True)
            ]
            end = sqlstate_of(pool.submit(copy_in, db, data))
            has_loaded.set()
            ends = [it.result() for it in inserts]
            assert {end, *ends} <= {None, "23505", "INSERT 0 1"}
            inserted = ends.count("INSERT 0 1")
            assert (end is None) == (inserted == 0)
            counts = f"SELECT count(*), count(pad) FROM t WHERE id >= {first}"
            assert result(db, counts) == [(inserted, 0) if inserted else (MANY, MANY)]


@in_groups
def test_a_load_whose_leader_is_killed_leaves_no_row_and_can_be_repeated(cluster, layout):
    leader = leader_of(cluster, ROWS_GROUP)
    gateway = next(it for it in cluster.nodes if it is not leader)
    ids = range(12 * MANY)

    def open_intents():
        return metric(gateway, "phantomdb_open_intents")

    def load(db):
        with db.cursor().copy("COPY t FROM STDIN") as copy:
            for first in ids[::MANY]:
                copy.write("".join(lines(range(first, first + MANY))))
                if first == 6 * MANY:
                    wait_until(gateway, "each group has intents", lambda: open_intents() >= 4)
                    leader.kill()

    with session(gateway) as db:
        settled(lambda: db.execute("DROP TABLE IF EXISTS t"))
        create(db, layout)
        start_shard_groups(cluster, 4)
        with pytest.raises(psycopg.Error) as failed:
            load(db)
        assert failed.value.sqlstate in LEADER_CHANGED
        wait_until(gateway, "no intent is left", lambda: not open_intents())
        assert settled(lambda: totals(db)) == (0, 0)
        assert settled(lambda: copy_in(db, lines(ids))) == len(ids)
    leader.start()
    leader.wait_ready()
    start_shard_groups(cluster, 4)
    with session(leader) as db:
        assert settled(lambda: totals(db)) == totals_of(ids)
