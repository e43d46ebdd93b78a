"""A database's copy is whole or absent, whatever happens while it is made."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, wait_until
from kit.sql.databases import Database
from kit.transactions.steady import settled

TABLES = 40
COPY = "CREATE DATABASE copied TEMPLATE original"
COPYING = "SELECT pid FROM phantom_stat_progress WHERE command IS NOT NULL"
ROWS = " UNION ALL ".join(f"SELECT id FROM t{n} WHERE id > 0" for n in range(TABLES))


def run(node, database, sql):
    with Database(node.pg.port, database).connect() as db:
        cursor = db.execute(sql)
        return cursor.description and cursor.fetchall()


def create_original(node):
    run(node, "postgres", "CREATE DATABASE original")
    for n in range(TABLES):
        fill = f"INSERT INTO t{n} SELECT FROM generate_series(1, 500)"
        run(node, "original", f"CREATE TABLE t{n} (id serial UNIQUE); {fill}")
    run(node, "original", "SELECT create_distributed_table('t0', 'id', shard_count => 2)")


@pytest.mark.parametrize("event", ["kill", "cancel", "write"])
def test_a_disturbed_copy_is_whole_or_absent(tmp_path, event):
    with running_cluster(tmp_path, nodes=1) as cluster, ThreadPoolExecutor() as pool:
        [node] = cluster.nodes
        create_original(node)

        copying = pool.submit(run, node, "postgres", COPY)
        wait_until(node, "rows are copied", lambda: run(node, "postgres", COPYING))
        if event == "write":
            run(node, "original", "INSERT INTO t0 DEFAULT VALUES")
            copying.result()
        else:
            if event == "kill":
                node.kill()
                node.start()
                node.wait_ready()
            else:
                run(node, "postgres", f"SELECT pg_cancel_backend(pid) FROM ({COPYING}) copy")
            with pytest.raises(psycopg.OperationalError):
                copying.result()
            settled(lambda: run(node, "postgres", COPY))

        node.kill()
        node.start()
        node.wait_ready()
        assert len(settled(lambda: run(node, "copied", ROWS))) == 500 * TABLES
        assert run(node, "copied", "SELECT nextval('t0_id_seq') > 500") == [(True,)]


def test_a_copy_that_loses_its_leader_is_whole_or_absent(tmp_path):
    with running_cluster(tmp_path) as cluster, ThreadPoolExecutor() as pool:
        create_original(cluster.nodes[0])
        leader = leader_of(cluster, ROWS_GROUP)
        gateway, other = (it for it in cluster.nodes if it is not leader)

        copying = pool.submit(run, gateway, "postgres", COPY)
        wait_until(gateway, "rows are copied", lambda: run(gateway, "postgres", COPYING))
        leader.kill()
        error = copying.exception(timeout=120)
        leader.start()
        leader.wait_ready()

        if error:
            assert error.sqlstate == "40001"
            settled(lambda: run(other, "postgres", COPY))
        for database in ("original", "copied"):
            assert len(settled(partial(run, leader, database, ROWS))) == 500 * TABLES
            assert run(other, database, "SELECT nextval('t0_id_seq') > 500") == [(True,)]
