"""PostgreSQL copies and follows a database of a cluster."""

import random
from contextlib import suppress

import pytest
from kit.cluster.gauges import reset_peak_memory, resident_mib
from kit.cluster.nodes import wait_until
from kit.sql import typed_tables
from kit.streams.subscriptions import children, peak_mib
from psycopg import errors

pytestmark = pytest.mark.slow


def test_tables_are_copied_followed_and_added(pair):
    pair.both("""
        CREATE TABLE t (k int PRIMARY KEY, v text) PARTITION BY HASH (k);
        CREATE TABLE t0 PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER 0);
        CREATE TABLE t1 PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER 1);
        CREATE TABLE keyless (n int); ALTER TABLE keyless REPLICA IDENTITY FULL;
        CREATE TABLE child (k int REFERENCES t ON DELETE CASCADE)
    """)
    pair.source.execute("""
        INSERT INTO t SELECT generate_series(1, 9); INSERT INTO keyless VALUES (1), (1), (2);
        INSERT INTO child VALUES (1), (2)
    """)
    pair.subscribe("TABLE t, child WITH (publish_via_partition_root)", "streaming")
    pair.source.execute("ALTER PUBLICATION p ADD TABLE keyless")
    pair.target.execute("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
    pair.source.execute("UPDATE keyless SET n = n + 1")
    pair.wait_copied()
    pair.source.execute("""
        UPDATE keyless SET n = n + 1; DELETE FROM t WHERE k = 1;
        UPDATE t SET v = repeat('large', 1000000) WHERE k = 2
    """)
    pair.assert_equal("t", "keyless", "child")
    pair.source.execute("TRUNCATE t, child")
    pair.assert_equal("t", "child")
    pair.target.execute("DROP SUBSCRIPTION s")
    assert not pair.source.execute("TABLE pg_replication_slots").rowcount


def test_shuffled_unique_keys_never_stop_the_subscriber(pair):
    pair.both("""
        CREATE TABLE t (k int PRIMARY KEY, a int UNIQUE, b numeric UNIQUE, c int, d int);
        CREATE UNIQUE INDEX ON t ((c + 1)); CREATE UNIQUE INDEX ON t ((k % 2)) WHERE d < 3
    """)
    pair.subscribe()
    draw = random.Random(1)
    for _ in range(25):
        with pair.source.transaction():
            for _ in range(30):
                k, column = draw.randrange(6), draw.choice("abcd")
                value = f"{draw.randrange(7)}.{'0' * draw.randrange(3)}"
                write = f"INSERT INTO t (k, {column}) VALUES ({k}, {value})"
                write += f" ON CONFLICT (k) DO UPDATE SET {column} = {value}"
                with suppress(errors.UniqueViolation), pair.source.transaction():
                    pair.source.execute(
                        write if draw.randrange(12) else f"DELETE FROM t WHERE k = {k}"
                    )
    pair.assert_equal("t")


def test_writes_in_the_transaction_of_a_rewrite_arrive(pair):
    pair.both("CREATE TABLE t (k int PRIMARY KEY, v text)")
    pair.source.execute("INSERT INTO t SELECT generate_series(1, 5), 'abc'")
    pair.subscribe()
    rewrite = "ALTER TABLE t ALTER k TYPE smallint"
    pair.target.execute(rewrite)
    pair.source.execute(f"DELETE FROM t WHERE k = 1; {rewrite}; UPDATE t SET v = 0 WHERE k = 2")
    pair.assert_equal("t")

    pair.both("ALTER TABLE t REPLICA IDENTITY FULL")
    with pair.source.transaction():
        pair.both("ALTER TABLE t ALTER k TYPE bigint")
        with pair.source.cursor().copy("COPY t FROM STDIN") as copy:
            copy.write("".join(f"{k}\t1\n" for k in range(10, 5000)))
    pair.assert_equal("t")


@pytest.mark.timeout(900)
def test_every_type_arrives_as_a_value_and_as_a_key(pair):
    pair.source.execute(typed_tables.PRELUDE)
    # PostgreSQL has no pgvector here, so it stores vectors as text.
    pair.target.execute(typed_tables.PRELUDE.replace("EXTENSION vector", "DOMAIN vector AS text"))
    pair.target.execute("CREATE DOMAIN halfvec AS text; CREATE DOMAIN sparsevec AS text")
    pair.both("CREATE TABLE vectors (a vector, b halfvec, c sparsevec)")
    bases = [
        it for it in typed_tables.SAMPLES if not it.startswith(("vector", "halfvec", "sparsevec"))
    ]
    for base in bases:
        typed_tables.create(pair.source, base)
        typed_tables.create(pair.target, base)
    pair.subscribe(options="copy_data = false")
    pair.source.execute("INSERT INTO vectors VALUES ('[0.1]', '[2]', '{1:3}/9')")
    for write in (typed_tables.fill, typed_tables.change):
        for base in bases:
            write(pair.source, base)
        pair.assert_equal("vectors", *(table for it in bases for table in typed_tables.tables(it)))


@pytest.mark.timeout(1200)
def test_a_transaction_of_a_million_rows_leaves_whole_in_flat_memory(pair):
    pair.both("CREATE TABLE t (k int PRIMARY KEY, v text)")
    pair.subscribe()
    insert = "INSERT INTO t SELECT k, repeat(md5(k::text), 6) FROM generate_series({}, {}) k".format
    pair.source.execute(insert(-100_000, -1))
    pair.catch_up()
    [decoder] = children(pair.node)
    decoder_mib = peak_mib(decoder)

    pair.source.execute(insert(1, 1_000_000))
    reset_peak_memory(pair.node)
    node_mib = max(resident_mib(pair.node))
    ends = "SELECT FROM t WHERE k IN (1, 1000000)"
    wait_until(pair.node, "the commit", lambda: pair.target.execute(ends).rowcount, seconds=900)
    totals = "SELECT count(*), sum(k), sum(ascii(v)) FROM t"
    arrived = pair.target.execute(totals).fetchone()
    # The rows have 200 MB. The node's memtables and caches still fill up.
    assert peak_mib(decoder) < decoder_mib + 16
    assert max(resident_mib(pair.node)) < node_mib + 150
    assert arrived == pair.source.execute(totals).fetchone()
