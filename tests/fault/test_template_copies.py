"""A database's copy is whole or absent, whatever happens while it is made."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from kit.cluster import running_cluster, wait_until
from kit.databases import Database
from kit.steady import settled

TABLES = 40
COPY = "CREATE DATABASE copied TEMPLATE original"
COPYING = "SELECT pid FROM phantom_stat_progress WHERE command IS NOT NULL"
ROWS = " UNION ALL ".join(f"SELECT id FROM t{n} WHERE id > 0" for n in range(TABLES))


def run(node, database, sql):
    with Database(node.pg.port, database).connect() as db:
        cursor = db.execute(sql)
        return cursor.description and cursor.fetchall()


@pytest.mark.parametrize("event", ["kill", "cancel", "write"])
def test_a_disturbed_copy_is_whole_or_absent(tmp_path, event):
    with running_cluster(tmp_path, nodes=1) as cluster, ThreadPoolExecutor() as pool:
        [node] = cluster.nodes
        run(node, "postgres", "CREATE DATABASE original")
        for n in range(TABLES):
            fill = f"INSERT INTO t{n} SELECT FROM generate_series(1, 500)"
            run(node, "original", f"CREATE TABLE t{n} (id serial UNIQUE); {fill}")
        run(node, "original", "SELECT create_distributed_table('t0', 'id', shard_count => 2)")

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
