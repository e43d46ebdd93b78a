"""A subscription's tables equal the source's, whatever the changes and the kinds of table."""

import random
from contextlib import suppress

import psycopg
import pytest
from kit.cluster.gauges import reset_peak_memory, resident_mib
from kit.sql import typed_tables
from kit.sql.edge_values import ENUM
from kit.streams.subscriptions import children, lines, peak_mib

LARGE = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 500) n)"
DISTRIBUTE = "SELECT create_distributed_table('{}', 'k', shard_count => 4)".format
PARTITIONED = """
    CREATE TABLE {0} ({1}) PARTITION BY RANGE (k);
    CREATE TABLE {0}_low PARTITION OF {0} FOR VALUES FROM (MINVALUE) TO (20);
    CREATE TABLE {0}_high PARTITION OF {0} DEFAULT;
""".format


def test_local_partitioned_and_distributed_tables_are_copied_and_followed(pair):
    tables = ("plain", "parted", "spread")
    columns = 'k int PRIMARY KEY, "v ""1" text, large text'
    pair.both(f"CREATE TABLE plain ({columns}); CREATE TABLE spread ({columns})")
    pair.source.execute(f"CREATE TABLE parted ({columns})")
    pair.target.execute(PARTITIONED("parted", columns))
    pair.target.execute(DISTRIBUTE("spread"))

    def run(statements):
        pair.source.execute(";".join(statements.replace("@", it) for it in tables))

    run(f"INSERT INTO @ SELECT k, k, {LARGE} FROM generate_series(1, 30) k")
    pair.subscribe()
    status = pair.status()
    assert (status.tables, status.tables_ready, status.rows_copied) == (3, 3, 90)
    for statements in (
        # An unchanged large value is not sent, and must not become NULL.
        """UPDATE @ SET "v ""1" = E'\\\\N\\t"\\n' || nullif(k, 3); UPDATE @ SET k = k""",
        "UPDATE @ SET k = 100 WHERE k = 1",
        f"INSERT INTO @ SELECT k, 'NULL', {LARGE} FROM generate_series(31, 40) k",
        """UPDATE @ SET "v ""1" = E'\\\\\\r' WHERE k > 35; DELETE FROM @ WHERE k % 3 = 0""",
        "INSERT INTO @ VALUES (3); TRUNCATE @; INSERT INTO @ VALUES (2, '', NULL)",
    ):
        run(statements)
        pair.assert_equal(*tables)


@pytest.mark.slow
def test_cascades_identities_and_generated_columns_arrive_as_the_source_has_them(pair):
    # The child has the lower OID, so it is copied before its parent.
    pair.both("""
        CREATE TABLE child (
            k int PRIMARY KEY, parent int, twice int GENERATED ALWAYS AS (2 * k) STORED
        );
        CREATE TABLE parent (
            k int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n int GENERATED ALWAYS AS IDENTITY
        );
        ALTER TABLE child ADD FOREIGN KEY (parent) REFERENCES parent
            ON DELETE CASCADE ON UPDATE CASCADE
    """)
    pair.source.execute("INSERT INTO parent SELECT FROM generate_series(1, 20)")
    pair.source.execute("INSERT INTO child SELECT k, k FROM parent")
    pair.subscribe()
    for statement in (
        "DELETE FROM parent WHERE k = 1",
        "UPDATE parent SET n = DEFAULT; UPDATE parent SET k = DEFAULT WHERE k = 2",
        "UPDATE child SET k = -k; INSERT INTO child VALUES (50, 5)",
        "TRUNCATE parent RESTART IDENTITY CASCADE; INSERT INTO parent DEFAULT VALUES",
    ):
        pair.source.execute(statement)
        pair.assert_equal("parent", "child")

    # The worker's switch does nothing without the replica role.
    pair.target.execute("SET phantom.applies_changes = on")
    with pytest.raises(psycopg.errors.GeneratedAlways):
        pair.target.execute("UPDATE parent SET n = 1")


@pytest.mark.slow
def test_a_change_of_a_keyless_table_reaches_one_of_several_equal_rows(pair):
    tables = ("plain", "parted", "spread")
    columns = "k int, n numeric, j json, large text"
    pair.both(f"CREATE TABLE plain ({columns}); CREATE TABLE spread ({columns})")
    pair.source.execute(f"CREATE TABLE parted ({columns})")
    pair.target.execute(PARTITIONED("parted", columns))
    pair.target.execute(DISTRIBUTE("spread"))
    rows = f"(1, 1.0, '[]'::json, {LARGE}), (1, 1.00, '[]', {LARGE}), (30, NULL, NULL, NULL)"
    for table in tables:
        pair.both(f"ALTER TABLE {table} REPLICA IDENTITY FULL")
        pair.source.execute(
            f"INSERT INTO {table} VALUES {rows}, {rows}, {rows}, (30, NULL, NULL, '')"
        )
    pair.subscribe()
    for table in tables:
        one = f"ctid = (SELECT max(ctid) FROM {table} WHERE {{}})".format
        pair.source.execute(f"""
            UPDATE {table} SET k = 25 WHERE {one("scale(n) = 2")};
            UPDATE {table} SET k = k WHERE {one("k = 1")};
            DELETE FROM {table} WHERE {one("large IS NULL")};
            DELETE FROM {table} WHERE large = '';
            INSERT INTO {table} VALUES {rows}; DELETE FROM {table} WHERE {one("scale(n) = 1")}
        """)
    pair.assert_equal(*tables)


@pytest.mark.slow
def test_an_empty_value_of_a_keyless_table_does_not_match_null(pair):
    pair.both("CREATE TABLE t (v tsvector, b varbit); ALTER TABLE t REPLICA IDENTITY FULL")
    pair.subscribe()
    pair.source.execute("""
        INSERT INTO t VALUES (NULL, NULL), ('', NULL), (NULL, ''), (NULL, NULL);
        DELETE FROM t WHERE v = ''; UPDATE t SET v = 'a' WHERE b = ''
    """)
    pair.assert_equal("t")


@pytest.mark.slow
@pytest.mark.parametrize("rows", [1, 20])
def test_a_value_is_not_rounded_to_the_former_type_of_its_column(pair, rows):
    pair.source.execute("CREATE TABLE t (k int PRIMARY KEY, v float8)")
    pair.target.execute("CREATE TABLE t (k int PRIMARY KEY, v real)")
    pair.subscribe()
    pair.source.execute(f"INSERT INTO t SELECT generate_series(1, {rows})")
    pair.catch_up()
    pair.target.execute("ALTER TABLE t ALTER v TYPE float8")
    pair.source.execute("UPDATE t SET v = pi()")
    pair.assert_equal("t")


@pytest.mark.slow
def test_a_worker_has_its_databases_time_zone_but_not_its_idempotency_key(pair):
    pair.source.execute("CREATE TABLE t (at timestamp); INSERT INTO t VALUES ('2020-01-01 09:00')")
    pair.target.execute("CREATE TABLE t (at timestamptz)")
    pair.target.execute("ALTER DATABASE subscriber SET TimeZone = 'Asia/Tokyo'")
    pair.subscribe()
    assert lines(pair.target, "t") == [b"2020-01-01 00:00:00+00"]

    pair.alter("DISABLE")
    pair.target.execute("ALTER DATABASE subscriber SET phantom.idempotency_key = 'once'")
    pair.alter("ENABLE")
    pair.source.execute("INSERT INTO t TABLE t")
    pair.catch_up()
    assert lines(pair.target, "t") == [b"2020-01-01 00:00:00+00"] * 2


@pytest.mark.slow
def test_merged_changes_have_the_effect_of_the_sources_order(pair):
    columns = "k int, part text DEFAULT 'a', u int NOT NULL UNIQUE, large text"
    pair.both(f"""
        CREATE TABLE keyed ({columns}, PRIMARY KEY (k));
        CREATE TABLE spread ({columns}, PRIMARY KEY (k, part));
        CREATE TABLE whole ({columns}, PRIMARY KEY (k)); ALTER TABLE whole REPLICA IDENTITY FULL;
        CREATE TABLE indexed ({columns});
        ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_u_key;
        CREATE TABLE deferring (k int PRIMARY KEY, u int UNIQUE DEFERRABLE, large text)
    """)
    tables = ("keyed", "spread", "whole", "indexed", "deferring")
    pair.target.execute(DISTRIBUTE("spread"))
    pair.subscribe()
    forms = [
        f"INSERT INTO {{0}} (k, u, large) VALUES ({{1}}, {{2}}, {LARGE})",
        "INSERT INTO {0} (k, u) VALUES ({1}, {2})",
        "UPDATE {0} SET u = {2} WHERE k = {1}",
        "UPDATE {0} SET k = {2} WHERE k = {1}",
        "UPDATE {0} SET u = 11 - u",
        f"UPDATE {{0}} SET large = {LARGE} || {{2}} WHERE k = {{1}}",
        "DELETE FROM {0} WHERE k = {1}",
    ]
    draw = random.Random(1)
    for _ in range(15):
        with pair.source.transaction():
            for _ in range(150):
                values = draw.choice(tables), draw.randrange(12), draw.randrange(12)
                with suppress(psycopg.errors.UniqueViolation), pair.source.transaction():
                    pair.source.execute(draw.choice(forms).format(*values))
        pair.assert_equal(*tables)


@pytest.mark.slow
def test_a_backlog_takes_far_fewer_statements_than_it_has_rows(pair):
    pair.both("CREATE TABLE counted (k int PRIMARY KEY, n int)")
    pair.source.execute("INSERT INTO counted SELECT k, 0 FROM generate_series(1, 20000) k")
    pair.target.execute(DISTRIBUTE("counted"))
    pair.subscribe()
    pair.alter("DISABLE")
    for k in range(2_000):
        pair.source.execute(f"UPDATE counted SET n = n + 1 WHERE k = {1 + k % 100 * 199}")
    pair.target.execute("SELECT pg_stat_statements_reset()")
    pair.alter("ENABLE")
    pair.assert_equal("counted")
    calls, rows, rows_read = pair.target.execute(
        "SELECT sum(calls), sum(rows), sum(rows_read) FROM pg_stat_statements"
        " WHERE query ILIKE 'update only%counted%'"
    ).fetchone()
    assert calls < 200
    assert rows_read <= 4 * rows


@pytest.mark.slow
def test_only_replica_triggers_fire_and_they_see_each_change_in_order(pair):
    pair.both("CREATE TABLE t (k int PRIMARY KEY, n int); CREATE TABLE other (n int)")
    pair.target.execute("""
        CREATE TABLE seen (name text, n int, others bigint);
        CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            INSERT INTO public.seen SELECT TG_NAME, NEW.n, count(*) FROM public.other;
            IF NEW.n = 3 THEN RETURN NULL; END IF;
            RETURN NEW;
        END $$;
        CREATE TRIGGER ordinary BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION see();
        CREATE TRIGGER replica BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION see();
        ALTER TABLE t ENABLE REPLICA TRIGGER replica
    """)
    pair.subscribe()
    step = "; INSERT INTO other VALUES (1); UPDATE t SET n = n + 1"
    pair.source.execute("INSERT INTO t VALUES (1, 0)" + step * 10)
    pair.assert_equal("t", "other")
    seen = pair.target.execute("TABLE seen ORDER BY n").fetchall()
    assert seen == [("replica", n, n) for n in range(1, 11)]


@pytest.mark.slow
@pytest.mark.parametrize("via_root", [False, True])
def test_filters_column_lists_partitions_and_children_are_published_once(pair, via_root):
    pair.both(PARTITIONED("parted", "k int PRIMARY KEY"))
    pair.both("CREATE TABLE elder (k int PRIMARY KEY); CREATE TABLE heir () INHERITS (elder)")
    pair.source.execute("CREATE TABLE t (k int PRIMARY KEY, a text, private text)")
    pair.target.execute("CREATE TABLE t (extra text DEFAULT 'own', a text, k bigint PRIMARY KEY)")
    pair.source.execute(f"""
        CREATE PUBLICATION p FOR TABLE t (k, a) WHERE (k < 2), parted, elder
            WITH (publish_via_partition_root = {via_root});
        CREATE PUBLICATION "q's ""x" FOR TABLE t (k, a) WHERE (k > 8), parted_low;
        INSERT INTO t SELECT k, k, k FROM generate_series(1, 9) k;
        INSERT INTO parted VALUES (1), (30);
        INSERT INTO elder VALUES (1); INSERT INTO heir VALUES (1)
    """)
    pair.create(publications='''p, "q's ""x"''')
    pair.wait_for("streaming")
    pair.source.execute("""
        UPDATE t SET k = 0 WHERE k = 5; UPDATE t SET k = 5 WHERE k = 1;
        UPDATE parted SET k = 40 - k; DELETE FROM ONLY elder; TRUNCATE ONLY elder
    """)
    pair.assert_equal("parted_low", "parted_high", "elder", "heir")
    assert lines(pair.target, "t") == [b"own\t5\t0", b"own\t9\t9"]


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_every_type_is_copied_and_applied_as_a_value_and_as_an_identity(pair):
    pair.target.execute(typed_tables.PRELUDE)
    pair.source.execute(typed_tables.PRELUDE.replace("CREATE EXTENSION vector;", ""))
    # Neither side's own formats may change a value.
    for db, name in ((pair.source, "publisher"), (pair.target, "subscriber")):
        for setting in ("DateStyle = 'SQL, DMY'", "extra_float_digits = -3", "TimeZone = 'Japan'"):
            db.execute(f"ALTER DATABASE {name} SET {setting}")
    # The source has no pgvector, so it stores vectors as text.
    vectors = [
        it for it in typed_tables.SAMPLES if it.startswith(("vector", "halfvec", "sparsevec"))
    ]
    pair.source.execute("CREATE DOMAIN vector AS text; CREATE DOMAIN halfvec AS text")
    pair.both("CREATE TABLE vectors (k int PRIMARY KEY, v vector, h halfvec)")
    add_vectors = "INSERT INTO vectors SELECT k, '[1.5]', '[2]' FROM generate_series(1, 20) k"
    pair.source.execute(add_vectors)

    bases = [it for it in typed_tables.SAMPLES if it not in vectors]
    assert ENUM in bases
    keyless = {f"keyless_{typed_tables.word(it)}": typed_tables.value_table(it) for it in bases}
    tables = ["vectors", *keyless, *(table for it in bases for table in typed_tables.tables(it))]
    for base in bases:
        typed_tables.create(pair.source, base)
        typed_tables.create(pair.target, base)
        typed_tables.fill(pair.source, base)
    for table, like in keyless.items():
        pair.both(f"CREATE TABLE {table} (LIKE {like}); ALTER TABLE {table} REPLICA IDENTITY FULL")
    pair.source.execute("CREATE PUBLICATION p FOR ALL TABLES")
    pair.create()
    pair.wait_for("streaming", 300)
    pair.assert_equal(*tables)

    with pair.source.transaction():
        pair.source.execute(f"DELETE FROM vectors; {add_vectors}")
        for base in bases:
            typed_tables.change(pair.source, base)
        for table, like in keyless.items():
            pair.source.execute(f"INSERT INTO {table} TABLE {like}; UPDATE {table} SET k = -k")
    pair.catch_up(300)
    pair.assert_equal(*tables)

    # Each table's description has ended a batch. Now the changes of all tables are merged.
    with pair.source.transaction():
        pair.source.execute("UPDATE vectors SET v = '[0.1,2]', h = '[3]'")
        for table in tables:
            if table.startswith(("key_", "value_")):
                pair.source.execute(f"UPDATE {table} SET k = k")
    pair.catch_up(300)
    pair.assert_equal(*tables)


@pytest.mark.slow
@pytest.mark.timeout(1200)
def test_a_transaction_of_a_million_rows_arrives_whole_in_flat_memory(pair):
    pair.both("CREATE TABLE t (k int PRIMARY KEY, v text)")
    pair.subscribe()
    insert = "INSERT INTO t SELECT k, repeat(md5(k::text), 6) FROM generate_series({}, {}) k".format
    pair.source.execute(insert(-100_000, -1))
    pair.catch_up(200)
    [worker] = children(pair.node)
    reset_peak_memory(pair.node)
    worker_mib = peak_mib(worker)
    node_mib = max(resident_mib(pair.node))

    pair.source.execute(insert(1, 1_000_000))
    ends = "SELECT FROM t WHERE k IN (1, 1000000)"

    def has_arrived():
        count = pair.target.execute(ends).rowcount
        assert count != 1
        return count

    pair.wait("the commit", has_arrived, 900)
    # The rows have 200 MB. The node's memtables and caches still fill up.
    assert peak_mib(worker) < worker_mib + 16
    assert max(resident_mib(pair.node)) < node_mib + 150
    totals = "SELECT count(*), sum(k), sum(ascii(v)) FROM t"
    assert pair.target.execute(totals).fetchone() == pair.source.execute(totals).fetchone()
