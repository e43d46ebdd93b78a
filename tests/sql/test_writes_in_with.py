"""Writes inside WITH under concurrency and at size. Their semantics are in `tests/sql`."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from kit.cluster.nodes import session

from phantomdb.tools.processes import NodeProcess

TABLES = """
    CREATE TABLE queued (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED);
    CREATE TABLE finished (id int, twice int)"""
TAKE = """
    WITH next AS (SELECT id FROM queued ORDER BY id LIMIT 3 {}),
        taken AS (DELETE FROM queued WHERE id IN (SELECT id FROM next) RETURNING *)
    INSERT INTO finished SELECT * FROM taken"""
TOTALS = "SELECT count(*), count(DISTINCT id), sum(twice - 2 * id) FROM finished"


def create(node: NodeProcess, rows: int, *, is_distributed: bool) -> None:
    with session(node) as db:
        db.execute(f"DROP TABLE IF EXISTS queued, finished; {TABLES}")
        for table in ("queued", "finished") if is_distributed else ():
            db.execute(f"SELECT create_distributed_table('{table}', 'id', shard_count => 4)")
        with db.cursor().copy("COPY queued FROM STDIN") as copy:
            copy.write("".join(f"{k}\n" for k in range(rows)))


@pytest.mark.slow
@pytest.mark.parametrize("is_distributed", [False, True])
@pytest.mark.parametrize("locking", ["", "FOR UPDATE SKIP LOCKED"])
def test_competing_workers_move_each_row_once(
    sharding_node: NodeProcess, locking: str, *, is_distributed: bool
) -> None:
    create(sharding_node, 90, is_distributed=is_distributed)

    def work(_: int) -> None:
        with session(sharding_node) as db:
            while db.execute("SELECT FROM queued LIMIT 1").rowcount:
                try:
                    db.execute(TAKE.format(locking))
                except psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected:
                    continue

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4)))
    with session(sharding_node) as db:
        assert db.execute(TOTALS).fetchone() == (90, 90, 0)
        db.execute("DROP TABLE queued, finished")


@pytest.mark.slow
@pytest.mark.parametrize("is_distributed", [False, True])
def test_many_rows_move_in_one_statement(
    sharding_node: NodeProcess, *, is_distributed: bool
) -> None:
    create(sharding_node, 60_000, is_distributed=is_distributed)
    with session(sharding_node) as db:
        db.execute("WITH gone AS (DELETE FROM queued RETURNING *) INSERT INTO finished TABLE gone")
        assert db.execute(TOTALS).fetchone() == (60_000, 60_000, 0)
        assert db.execute("SELECT count(*) FROM queued").fetchone() == (0,)
        db.execute("DROP TABLE queued, finished")
