"""Schemas and databases whose tables live whole in a shard group of their own."""

from uuid import uuid4

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session
from kit.sql.databases import fresh_database
from kit.transactions.waiting import blocked, result

SHOP = """
    CREATE TABLE shop.people (id int PRIMARY KEY, email text UNIQUE);
    CREATE TABLE shop.orders (id int PRIMARY KEY, person int REFERENCES shop.people, n int);
    CREATE INDEX ON shop.orders (person);
    CREATE TABLE shop.log (n serial, note text);
    CREATE TABLE shop.old_log () INHERITS (shop.log);
    CREATE TABLE shop.days (day int) PARTITION BY RANGE (day);
    CREATE TABLE shop.all_days PARTITION OF shop.days DEFAULT;
    INSERT INTO shop.people SELECT g, 'e' || g FROM generate_series(1, 20) g;
    INSERT INTO shop.orders SELECT g, g, 0 FROM generate_series(1, 20) g;
    INSERT INTO shop.log (note) VALUES ('a'), ('a');
    INSERT INTO shop.old_log (note) VALUES ('b');
    INSERT INTO shop.days VALUES (1)"""
CONTENTS = """
    SELECT (SELECT count(*) FROM shop.people p JOIN shop.orders ON person = p.id),
        (SELECT id FROM shop.people WHERE email = 'e7'), (SELECT count(*) FROM shop.days),
        (SELECT sum(n) FROM shop.log), (SELECT count(*) FROM shop.old_log)"""
GROUPS = "SELECT count(*), count(DISTINCT raft_group) FROM phantom_shards"
SCHEMAS = "SELECT schema_name::text FROM citus_schemas ORDER BY 1"
TABLES = 6


@pytest.fixture
def database(quiet_node):
    with fresh_database(quiet_node.pg.port) as created:
        yield created


@pytest.fixture
def db(database):
    with database.connect() as opened:
        yield opened


def test_new_schemas_get_homes_of_their_own_even_without_tables(db):
    db.execute("CREATE SCHEMA plain; SET citus.enable_schema_based_sharding = on")
    db.execute("CREATE SCHEMA empty; CREATE SCHEMA shop; CREATE SCHEMA IF NOT EXISTS plain")
    db.execute(SHOP)
    db.execute("CREATE TABLE spread (k int); SELECT create_distributed_table('spread', NULL)")
    db.execute("GRANT USAGE ON SCHEMA empty TO PUBLIC; ALTER SCHEMA empty RENAME TO late")
    db.execute("CREATE TABLE late.t (); CREATE TABLE plain.t ()")

    assert result(db, SCHEMAS) == [("late",), ("shop",)]
    assert result(db, GROUPS) == [(TABLES + 2, 3)]
    assert result(db, CONTENTS) == [(20, 7, 1, 6, 1)]


def test_schemas_of_overlapping_transactions_get_different_homes(database, db):
    with database.connect() as other, db.transaction():
        for name, creator in ("one", db), ("two", other):
            creator.execute(f"SET citus.enable_schema_based_sharding = on; CREATE SCHEMA {name}")
    assert result(db, "SELECT count(DISTINCT colocation_id) FROM citus_schemas") == [(2,)]


def test_statements_in_a_home_cost_the_requests_of_local_tables(quiet_node):
    statements = [
        "INSERT INTO shop.people VALUES (100 + {n}, 'new{n}')",
        "INSERT INTO shop.orders VALUES (100 + {n}, 1, 0)",
        "SELECT * FROM shop.people p JOIN shop.orders ON person = p.id WHERE email = 'e{n}'",
        "UPDATE shop.orders SET n = n + 1 WHERE person = {n}",
        "BEGIN; UPDATE shop.people SET email = 'x{n}' WHERE id = {n}; TABLE shop.log; COMMIT",
        "DELETE FROM shop.people WHERE email = 'new{n}'",
        "BEGIN; INSERT INTO shop.notes VALUES ({n}); COMMIT",
        "INSERT INTO shop.log (note) VALUES ('c')",
        "INSERT INTO shop.log (note) SELECT email FROM shop.people",
        "SELECT nextval('shop.log_n_seq')",
        "BEGIN; SELECT pg_advisory_xact_lock({n}); UPDATE shop.orders SET n = 0; COMMIT",
        "SELECT pg_advisory_lock(0)",
        "UPDATE shop.orders SET n = 1 WHERE id = {n}",
        "SELECT pg_advisory_unlock(0)",
        "BEGIN; SET LOCAL phantom.idempotency_key = '{key}'; DELETE FROM shop.log; COMMIT",
    ]
    names = "phantomdb_leader_requests_total", 'phantomdb_group_commit{group="2"}'

    def costs(*, has_home):
        with fresh_database(quiet_node.pg.port, has_home=has_home) as it, it.connect() as db:
            db.execute(f"CREATE SCHEMA shop; {SHOP}")
            db.execute("CREATE TABLE shop.notes (id int REFERENCES shop.people INITIALLY DEFERRED)")
            before = [metric(quiet_node, name) for name in names]
            for n in range(1, 21):
                for statement in statements:
                    db.execute(statement.format(n=n, key=uuid4()))
            # Whole numbers for each round leave out the node's own few requests.
            after = [metric(quiet_node, name) for name in names]
            return [(new - old) // 20 for old, new in zip(before, after, strict=True)]

    requests, entries = costs(has_home=False)
    assert entries > 0
    assert costs(has_home=True) == [requests, 0]


def test_a_large_transaction_in_a_home_costs_the_requests_of_local_tables(quiet_node):
    def requests(*, has_home):
        with fresh_database(quiet_node.pg.port, has_home=has_home) as it, it.connect() as db:
            db.execute("CREATE TABLE t (id serial PRIMARY KEY, v text)")
            before = metric(quiet_node, "phantomdb_leader_requests_total")
            with db.transaction():
                for _ in range(50):
                    db.execute("INSERT INTO t (v) VALUES (repeat('x', 100000))")
            assert result(db, "SELECT max(id), sum(length(v)) FROM t") == [(50, 5_000_000)]
            return metric(quiet_node, "phantomdb_leader_requests_total") - before

    assert requests(has_home=True) <= requests(has_home=False) + 5


@pytest.mark.parametrize("padding", [0, 400_000], ids=["by steps", "online"])
def test_a_schema_moves_into_a_home_and_out_again(db, padding):
    db.execute(f"CREATE SCHEMA shop; {SHOP}; UPDATE shop.log SET note = repeat('x', {padding})")
    contents = result(db, CONTENTS)

    for call, groups in [("distribute", (TABLES, 1)), ("undistribute", (0, 0))]:
        db.execute(f"SELECT citus_schema_{call}(%s)", ["shop"])
        assert result(db, GROUPS) == [groups]
        assert result(db, SCHEMAS) == [("shop",)] * groups[1]
        assert result(db, CONTENTS) == contents
        assert result(db, "INSERT INTO shop.people VALUES (0, 'e1')") == "23505"
        assert result(db, "DELETE FROM shop.people") == "23503"


def test_deferred_keys_of_a_home_are_checked_at_commit_as_savepoints_left_them(db):
    db.execute(f"SET citus.enable_schema_based_sharding = on; CREATE SCHEMA shop; {SHOP}")
    db.execute("CREATE TABLE shop.notes (id int REFERENCES shop.people INITIALLY DEFERRED)")
    note, person = "INSERT INTO shop.notes VALUES (50)", "INSERT INTO shop.people VALUES (50)"

    for steps in note, f"{note}; SAVEPOINT s; {person}; ROLLBACK TO s":
        db.execute(f"BEGIN; {steps}")
        assert result(db, "COMMIT") == "23503"
    db.execute(f"BEGIN; SAVEPOINT s; {note}; ROLLBACK TO s; COMMIT")
    db.execute(f"BEGIN; {note}; {person}; COMMIT")
    assert result(db, "DELETE FROM shop.people WHERE id = 50") == "23503"
    assert result(db, "TABLE shop.notes") == [(50,)]


def test_a_move_takes_the_tables_that_appear_meanwhile(database, db):
    db.execute(f"CREATE SCHEMA shop; {SHOP}")
    with database.connect() as creator, database.connect() as observer:
        creator.execute("BEGIN; CREATE TABLE shop.late AS SELECT 1 AS n")
        finish = blocked(db, "SELECT citus_schema_distribute('shop')", observer=observer)
        creator.execute("COMMIT")
        assert finish() == [("",)]
    assert result(db, GROUPS) == [(TABLES + 1, 1)]
    assert result(db, "TABLE shop.late") == [(1,)]


def test_tables_of_a_home_can_be_distributed_and_linked_to_others(db):
    db.execute(f"SET citus.enable_schema_based_sharding = on; CREATE SCHEMA shop; {SHOP}")
    contents = result(db, CONTENTS)
    db.execute("SELECT create_distributed_table('shop.orders', 'id', shard_count => 2)")
    db.execute("SELECT create_distributed_table('shop.days', 'day', shard_count => 2)")
    db.execute("CREATE TABLE shop.late_days PARTITION OF shop.days FOR VALUES FROM (5) TO (9)")
    db.execute("CREATE SCHEMA mail; CREATE TABLE mail.sent (person int REFERENCES shop.people)")

    assert result(db, CONTENTS) == contents
    assert result(db, "INSERT INTO mail.sent VALUES (0)") == "23503"
    db.execute("INSERT INTO mail.sent VALUES (1); DELETE FROM shop.orders")
    assert result(db, "DELETE FROM shop.people WHERE email = 'e1'") == "23503"
    kinds = "SELECT citus_table_type, count(*) FROM citus_tables GROUP BY 1 ORDER BY 1"
    assert result(db, kinds) == [("distributed", 4), ("schema", 4)]


@pytest.mark.parametrize(
    ("call", "sqlstate"),
    [
        ("citus_schema_distribute('public')", "0A000"),
        ("citus_schema_distribute('nowhere')", "3F000"),
        ("citus_schema_distribute(NULL)", "22004"),
        ("create_distributed_table('t', NULL, shard_count => 2)", "22023"),
        ("create_distributed_table('t', 'k', colocate_with => 'whole')", "22023"),
        ("alter_distributed_table('whole', shard_count => 2)", "22023"),
    ],
)
def test_a_wrong_call_is_refused(db, call, sqlstate):
    db.execute("CREATE TABLE t (k int); CREATE TABLE whole (k int)")
    db.execute("SELECT create_distributed_table('whole', NULL)")
    assert result(db, f"SELECT {call}") == sqlstate


@pytest.mark.parametrize(
    "statement",
    [
        "SET citus.enable_schema_based_sharding = on; CREATE SCHEMA shop",
        "CREATE SCHEMA shop; SELECT citus_schema_distribute('shop')",
    ],
)
def test_an_empty_home_with_few_copies_gets_a_warning(db, statement):
    notices = []
    db.add_notice_handler(lambda it: notices.append(it.message_primary))
    db.execute(f"SET phantom.shard_copies = 1; {statement}")
    assert notices == ['the home of "shop" has only one copy']


@pytest.mark.parametrize("moved", ["nothing", "child", "parent"])
def test_a_local_parent_takes_no_part_in_the_commits_of_a_home(quiet_node, db, moved):
    db.execute("CREATE TABLE plans (id int PRIMARY KEY); INSERT INTO plans VALUES (1), (2)")
    if moved == "parent":
        db.execute("SELECT create_distributed_table('plans', NULL)")
    db.execute(f"SET citus.enable_schema_based_sharding = {moved != 'child'}; CREATE SCHEMA shop")
    db.execute("CREATE TABLE shop.people (id serial PRIMARY KEY, plan int REFERENCES plans)")
    db.execute("SELECT citus_schema_distribute('shop')")
    if moved == "parent":
        db.execute("SELECT undistribute_table('plans')")

    before = metric(quiet_node, 'phantomdb_group_commit{group="2"}')
    for _ in range(20):
        db.execute("INSERT INTO shop.people (plan) VALUES (1)")
    assert metric(quiet_node, 'phantomdb_group_commit{group="2"}') - before < 10
    assert result(db, "DELETE FROM plans WHERE id = 1") == "23503"
    db.execute("DELETE FROM plans WHERE id = 2")
    assert result(db, "INSERT INTO shop.people (plan) VALUES (2)") == "23503"

    # To its users, the parent is still an ordinary table.
    assert result(db, "SELECT table_name::text FROM citus_tables") == [("shop.people",)]
    for change in (
        "CREATE TABLE old_plans () INHERITS (plans)",
        "DROP TABLE old_plans; SELECT create_distributed_table('plans', 'id', shard_count => 2)",
    ):
        db.execute(change)
        db.execute("INSERT INTO shop.people (plan) VALUES (1)")
        assert result(db, "DELETE FROM plans") == "23503"


@pytest.mark.parametrize("column", ["NULL", "'plan'"])
def test_a_child_that_leaves_its_reference_parent_waits_for_locks_on_it(database, db, column):
    db.execute("CREATE TABLE plans (id int PRIMARY KEY); SELECT create_reference_table('plans')")
    db.execute("INSERT INTO plans VALUES (1); CREATE TABLE people (plan int REFERENCES plans)")
    db.execute("SET citus.shard_count = 2")
    with database.connect() as holder, database.connect() as observer:
        holder.execute("BEGIN; SELECT FROM plans FOR UPDATE")
        finish = blocked(
            db, f"SELECT create_distributed_table('people', {column})", observer=observer
        )
        holder.execute("COMMIT")
        assert finish() == [("",)]


def test_the_table_locks_of_a_home_are_listed_once(db):
    db.execute(f"SET citus.enable_schema_based_sharding = on; CREATE SCHEMA shop; {SHOP}")
    modes = """
        SELECT mode FROM pg_locks JOIN pg_database d ON d.oid = database
        WHERE relation = 'shop.orders'::regclass AND datname = current_database()"""
    for statement, mode in ("DELETE FROM", "RowExclusiveLock"), ("LOCK", "AccessExclusiveLock"):
        with db.transaction():
            db.execute(f"{statement} shop.orders")
            assert result(db, modes) == [(mode,)]


def test_only_its_owner_moves_a_schema(db):
    with db.transaction(force_rollback=True):
        db.execute("CREATE SCHEMA shop; CREATE ROLE lodger; SET LOCAL ROLE lodger")
        assert result(db, "SELECT citus_schema_distribute('shop')") == "42501"


def test_labels_set_and_show_homes(db):
    db.execute(f"CREATE SCHEMA shop; SECURITY LABEL FOR phantom ON SCHEMA shop IS 'home'; {SHOP}")
    label = "shard_count=1, colocation=1, distribution_column="
    db.execute(f"CREATE TABLE t (); SECURITY LABEL FOR phantom ON TABLE t IS '{label}'")
    assert result(db, GROUPS) == [(TABLES + 1, 2)]
    assert result(db, "SELECT label FROM pg_seclabels ORDER BY 1") == [("home",), (label,)]


@pytest.mark.slow
def test_a_schema_moves_to_each_node_that_is_asked_for(tmp_path):
    with running_cluster(tmp_path, nodes=4) as cluster, session(cluster.nodes[0]) as db:
        db.execute(f"SET citus.enable_schema_based_sharding = on; CREATE SCHEMA shop; {SHOP}")
        contents = result(db, CONTENTS)
        for node in cluster.nodes:
            db.execute("SELECT citus_rebalance_wait()")
            db.execute("SELECT citus_schema_move('shop', 'localhost', $1)", [node.pg.port])
            assert result(db, CONTENTS) == contents
            assert result(db, "SELECT DISTINCT leader FROM phantom_shards") == [(node.name,)]
