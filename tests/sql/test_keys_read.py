"""Statements as ORMs and job queues write them read about as many keys as they need rows.

Each statement in `keys_read/` follows a comment with its name and the rows that it needs from all
its tables. Keys are counted by the nodes' storage engines, deleted ones included.
"""

import re
from contextlib import contextmanager
from pathlib import Path

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import COMMAND, running_cluster
from kit.sharding.spread import distribute, start_shard_groups
from kit.sql.databases import fresh_database
from kit.sql.short_queries import WARM_UP_RUNS

CORPUS = Path(__file__).with_name("keys_read")
AUTHORS = ("django", "sqlalchemy", "active_record", "queues")
#: A row costs an index entry and its own key, and batches double, which may read twice the need.
KEYS_PER_ROW = 4
#: For the smallest batches, and for the 64 deleted keys that a scan walks before it skips.
KEYS_SPARE = 80
SHARDS = 3
DISTRIBUTED_BY = dict.fromkeys(("users", "orders", "comments", "jobs", "outbox"), "id") | {
    "items": "order_id"
}


def statements(author):
    """Return the name, the needed rows and the text of each statement of a file."""
    text = (CORPUS / f"{author}.sql").read_text()
    found = re.findall(r"^-- (.+): (\d+)\n([^;]+);$", text, re.MULTILINE)
    assert len(found) == text.count(";")
    return [(name, int(rows), sql) for name, rows, sql in found]


@contextmanager
def shop(port, *, is_distributed=False):
    with fresh_database(port, "keys_read") as made, made.connect() as db:
        db.execute((CORPUS / "schema.sql").read_text())
        for table, column in DISTRIBUTED_BY.items() if is_distributed else ():
            distribute(db, table, column, shards=SHARDS)
        db.execute("DELETE FROM outbox WHERE id NOT BETWEEN 3001 AND 3100")
        db.execute("ANALYZE")
        # The first scans walk over the deleted keys, so that later ones need not.
        db.execute("SELECT count(*) FROM outbox")
        db.execute("SELECT id FROM outbox ORDER BY id LIMIT 1 FOR UPDATE")
        yield db


def answer(db, sql):
    with db.transaction(force_rollback=True):
        cursor = db.execute(sql)
        return cursor.rowcount, sorted(cursor.fetchall(), key=repr) if cursor.description else None


def check(wanted, found, nodes, author, *, shards=1):
    """Compare each answer with PostgreSQL's, and each count of keys with its bound."""

    def keys_read():
        return sum(metric(node, "phantomdb_keys_read_total") for node in nodes)

    def cost(sql, expected):
        before = keys_read()
        assert answer(found, sql) == expected, sql
        return keys_read() - before

    costly = []
    for name, rows, sql in statements(author):
        # Each shard may supply all the rows of a LIMIT.
        expected, bound = answer(wanted, sql), (KEYS_PER_ROW * rows + KEYS_SPARE) * shards
        keys = cost(sql, expected)
        if keys > bound:
            # A statement reads the same keys each time, but a node's background work adds some.
            keys = min(cost(sql, expected), cost(sql, expected))
        if not 0 < keys <= bound:
            costly.append(f"{name}: {keys} keys for {rows} rows")

        # The bound also holds once the statement has a kept plan.
        for _ in range(WARM_UP_RUNS):
            assert answer(found, sql) == expected, sql
        if all(cost(sql, expected) > bound for _ in range(2)):
            costly.append(f"{name}: over {bound} keys when warm")
    assert not costly, "\n".join(costly)


@pytest.fixture(scope="module")
def wanted(oracle):
    with shop(oracle) as db:
        yield db


@pytest.fixture(scope="module")
def local(counted_node):
    with shop(counted_node.pg.port) as db:
        yield db


@pytest.fixture(scope="module")
def quiet_cluster(tmp_path_factory):
    """Run three nodes whose counters do not include the background work for other tests."""
    command = (*COMMAND, "--session-threads", "2")
    with running_cluster(tmp_path_factory.mktemp("quiet"), command=command) as cluster:
        start_shard_groups(cluster, SHARDS)
        yield cluster


@pytest.fixture(scope="module")
def distributed(quiet_cluster):
    with shop(quiet_cluster.nodes[0].pg.port, is_distributed=True) as db:
        yield db


def test_the_corpus_has_a_hundred_statements():
    assert sum(len(statements(author)) for author in AUTHORS) >= 100


@pytest.mark.parametrize("author", AUTHORS)
def test_keys_are_bounded_by_the_rows_needed(wanted, local, counted_node, author):
    check(wanted, local, [counted_node], author)


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("author", AUTHORS)
def test_keys_of_distributed_tables_are_bounded_by_the_rows_needed(
    wanted, distributed, quiet_cluster, author
):
    check(wanted, distributed, quiet_cluster.nodes, author, shards=SHARDS)
