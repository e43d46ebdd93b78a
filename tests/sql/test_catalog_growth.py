"""A statement about one table visits the same descriptors however many other tables there are."""

from functools import partial

import pytest
import sqlalchemy as sa
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.sql.databases import fresh_database

SIZES = [(2, 20), pytest.param((100, 5_000), marks=pytest.mark.slow)]
SUBJECT = """CREATE TABLE subject (
    id serial PRIMARY KEY, name text UNIQUE CHECK (name <> ''), boss int REFERENCES subject)"""
REFLECTION = [
    """SELECT attname, pg_get_expr(adbin, adrelid), col_description(attrelid, attnum)
       FROM pg_attribute LEFT JOIN pg_attrdef ON (attrelid, attnum) = (adrelid, adnum)
       WHERE attrelid = 'subject'::regclass""",
    "SELECT oid FROM pg_class WHERE relname ~ '^(subject)$' AND pg_table_is_visible(oid)",
    "SELECT 1 FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = 'few'",
    "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE confrelid = 'subject'::regclass",
    "SELECT to_regclass('absent'), pg_get_serial_sequence('subject', 'name')",
    "SELECT oid FROM pg_class WHERE relname = 'subject' OR relname = 'one' AND relkind = 'r'",
    "SELECT * FROM pg_indexes WHERE tablename = 'subject'",
    "SELECT * FROM information_schema.tables WHERE table_schema = 'few'",
    "SELECT * FROM information_schema.columns WHERE table_name = 'subject'",
    """SELECT k.column_name, u.table_name FROM information_schema.table_constraints c
       JOIN information_schema.key_column_usage k USING (constraint_schema, constraint_name)
       JOIN information_schema.constraint_column_usage u USING (constraint_schema, constraint_name)
       WHERE c.table_name = 'subject' AND c.constraint_type = 'FOREIGN KEY'""",
    """SELECT (SELECT count(*) FROM information_schema.columns WHERE table_name = t.tablename)
       FROM pg_tables t WHERE schemaname = 'few'""",
]
MIGRATION = [
    "CREATE TABLE step (id serial PRIMARY KEY, n int CHECK (n > 0), boss int REFERENCES subject)",
    "ALTER TABLE step ADD note text DEFAULT ''",
    "INSERT INTO step (n) VALUES (1)",
    "CREATE INDEX by_note ON step (note)",
    "COMMENT ON INDEX by_note IS 'a comment'",
    "ALTER TABLE step ADD FOREIGN KEY (n) REFERENCES step",
    "ALTER TABLE step ALTER note TYPE varchar(9)",
    "ALTER TABLE step RENAME note TO remark",
    "ALTER TABLE step DROP remark",
    "CREATE VIEW steps AS SELECT id FROM step",
    "SELECT attname FROM pg_attribute WHERE attrelid = 'steps'::regclass",
    "GRANT SELECT ON step TO PUBLIC",
    "GRANT SELECT ON ALL TABLES IN SCHEMA few TO PUBLIC",
    "ALTER TABLE step OWNER TO migrator",
    "REASSIGN OWNED BY migrator TO postgres",
    "CREATE STATISTICS of_step ON n, boss FROM step",
    "DROP STATISTICS of_step",
    "CLUSTER step USING step_pkey",
    "TRUNCATE step RESTART IDENTITY",
    "DROP TABLE step CASCADE",
]


def prepare(db):
    db.execute("DROP ROLE IF EXISTS migrator; CREATE ROLE migrator")
    db.execute(f"{SUBJECT}; CREATE SCHEMA few; CREATE TABLE few.one (id int)")
    db.execute("CREATE FUNCTION one() RETURNS int RETURN 1")


def add_tables(db, numbers):
    with db.transaction():
        for n in numbers:
            db.execute(f"CREATE TABLE t{n} (id int PRIMARY KEY CHECK (id > 0))")


def visits(nodes, actions):
    """Return the descriptors that each action visits.

    The first run fills caches. Background tasks only add to the count, so the least of the
    other runs is the action's own.
    """

    def count():
        return sum(metric(node, "phantomdb_descriptors_visited_total") for node in nodes)

    counts = {name: [] for name in actions}
    before = count()
    for _ in range(3):
        for name, action in actions.items():
            action()
            after = count()
            counts[name].append(after - before)
            before = after
    return {name: min(runs[1:]) for name, runs in counts.items()}


def statements(db, texts):
    return {text: partial(db.execute, text, prepare=False) for text in texts}


def assert_equal_visits(nodes, db, sizes, actions):
    few, many = sizes
    add_tables(db, range(few))
    among_few = visits(nodes, actions)
    add_tables(db, range(few, many))
    assert visits(nodes, actions) == among_few
    # The counter does see a statement about all tables.
    [of_all] = visits(nodes, statements(db, ["SELECT count(*) FROM pg_class"])).values()
    assert of_all >= many


@pytest.mark.slow
@pytest.mark.parametrize("sizes", SIZES)
def test_reflection_and_schema_changes_visit_no_other_tables(quiet_node, sizes):
    with fresh_database(quiet_node.pg.port) as database, database.connect() as db:
        prepare(db)
        engine = database.engine()
        actions = statements(db, REFLECTION + MIGRATION)
        actions["SQLAlchemy"] = lambda: sa.Table("subject", sa.MetaData(), autoload_with=engine)
        try:
            assert_equal_visits([quiet_node], db, sizes, actions)
        finally:
            engine.dispose()


def assert_linear_migration(nodes, gateway, sizes):
    with fresh_database(gateway.pg.port) as database, database.connect() as db:
        prepare(db)
        with db.transaction(force_rollback=True):
            assert_equal_visits(nodes, db, sizes, statements(db, MIGRATION))


@pytest.mark.slow
@pytest.mark.parametrize("sizes", SIZES)
def test_a_migration_does_not_revisit_the_tables_that_it_has_made(quiet_node, sizes):
    assert_linear_migration([quiet_node], quiet_node, sizes)


@pytest.mark.slow
def test_a_remote_leader_does_not_revisit_a_migrations_tables(tmp_path):
    with running_cluster(tmp_path, nodes=2) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        follower = next(node for node in cluster.nodes if node is not leader)
        assert_linear_migration(cluster.nodes, follower, (10, 100))


def test_a_transactions_catalog_follows_rollbacks_and_other_sessions(quiet_node):
    listed = """SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_tables
                WHERE schemaname = 'public'"""
    with fresh_database(quiet_node.pg.port) as made, made.begun() as db, made.connect() as other:
        for session, statement, tables in [
            (db, "CREATE TABLE a (); SAVEPOINT s", "a"),
            (db, "ALTER TABLE a RENAME TO b; CREATE TABLE c ()", "b c"),
            (other, "CREATE TABLE d ()", "b c d"),
            (db, "DROP TABLE d", "b c"),
            (db, "ROLLBACK TO s; CREATE TABLE e ()", "a d e"),
        ]:
            session.execute(statement)
            assert db.execute(listed).fetchone() == (tables,)


def test_a_distributed_plan_depends_only_on_its_own_tables(quiet_node):
    with fresh_database(quiet_node.pg.port) as database, database.connect() as db:
        db.execute("CREATE TABLE spread (id int PRIMARY KEY, n int)")
        for statement, plans in [
            ("SELECT create_distributed_table('spread', 'id', shard_count => 2)", 1),
            ("CREATE TABLE other (id int); ANALYZE other", 0),
            ("ANALYZE spread", 1),
            ("ALTER TABLE spread ADD more int", 1),
        ]:
            db.execute(statement)
            before = metric(quiet_node, "phantomdb_query_plans_total")
            db.execute("SELECT max(n) FROM spread")
            assert metric(quiet_node, "phantomdb_query_plans_total") - before == plans, statement


@pytest.mark.slow
def test_the_tables_behind_system_views_do_not_count_against_a_querys_limit(quiet_node):
    arm = "SELECT 1 FROM information_schema.columns WHERE table_name = 'subject'"
    with fresh_database(quiet_node.pg.port) as database, database.connect() as db:
        prepare(db)
        assert len(db.execute(" UNION ALL ".join([arm] * 100)).fetchall()) == 300


def test_a_condition_on_a_system_view_does_not_fail_on_excluded_rows(quiet_node):
    serials = """SELECT column_name FROM information_schema.columns WHERE table_schema LIKE 'pub%'
                 AND pg_get_serial_sequence(table_name, column_name) IS NOT NULL"""
    with fresh_database(quiet_node.pg.port) as database, database.connect() as db:
        prepare(db)
        assert db.execute(serials).fetchall() == [("id",)]
