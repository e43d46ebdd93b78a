"""Sequences live in the home of their schema, and move with it."""

import pytest
from kit.sql.databases import fresh_database
from kit.transactions.waiting import blocked, result

MOVE = "SELECT citus_schema_undistribute('one')"


@pytest.fixture
def sessions(sharding_node):
    with (
        fresh_database(sharding_node.pg.port) as it,
        it.connect() as db,
        it.connect() as other,
        it.connect() as observer,
    ):
        db.execute(
            "SET citus.enable_schema_based_sharding = on; CREATE SCHEMA one; CREATE SCHEMA two"
        )
        db.execute(
            "CREATE SEQUENCE s; CREATE SEQUENCE one.s START 100; CREATE SEQUENCE two.s START 200"
        )
        yield db, other, observer


@pytest.fixture
def db(sessions):
    return sessions[0]


@pytest.mark.parametrize("schema", ["public", "one"])
def test_a_statement_draws_from_several_groups_without_gaps(db, schema):
    db.execute(f"""CREATE TABLE {schema}.t (
        k int, a int DEFAULT nextval('two.s'), b int DEFAULT nextval('s'),
        c int DEFAULT nextval('one.s'))""")
    db.execute(f"INSERT INTO {schema}.t VALUES (0)")
    db.execute(f"INSERT INTO {schema}.t SELECT generate_series(1, 70)")
    with db.cursor().copy(f"COPY {schema}.t (k) FROM STDIN") as copy:
        copy.write("".join(f"{k}\n" for k in range(71, 5_000)))

    assert result(db, f"SELECT DISTINCT a - k, b - k, c - k FROM {schema}.t") == [(200, 1, 100)]
    last = "SELECT last_value FROM pg_sequences ORDER BY 1"
    assert result(db, last) == [(5_000,), (5_099,), (5_199,)]
    db.execute("SELECT setval(oid, 7) FROM pg_class WHERE relkind = 'S'")
    assert result(db, "SELECT nextval('s'), nextval('one.s'), nextval('two.s')") == [(8, 8, 8)]


def test_a_move_keeps_the_state_of_its_sequences_and_of_its_session(db):
    db.execute("CREATE SEQUENCE one.unused START 5; CREATE SEQUENCE one.down INCREMENT -2")
    db.execute("SELECT setval('one.down', -50, false); SELECT nextval('one.s')")
    db.execute(f"BEGIN; {MOVE}; ROLLBACK")
    assert result(db, "SELECT nextval('one.s')") == [(101,)]

    db.execute(MOVE)
    assert result(db, "SELECT currval('one.s')") == [(101,)]
    drawn = "SELECT nextval('one.s'), nextval('one.unused'), nextval('one.down')"
    assert result(db, drawn) == [(102, 5, -50)]


@pytest.mark.parametrize("start", ["SELECT", "BEGIN; CREATE TABLE t ()"])
@pytest.mark.parametrize(("call", "value"), [("nextval('one.s')", 100), ("setval('one.s', 7)", 7)])
def test_a_call_waits_for_a_move(sessions, start, call, value):
    db, mover, observer = sessions
    db.execute(start)
    mover.execute(f"BEGIN; {MOVE}")
    finish = blocked(db, f"SELECT {call}", observer=observer)
    mover.execute("COMMIT")
    assert finish() == [(value,)]
    assert result(observer, "SELECT nextval('one.s')") == [(value + 1,)]


def test_a_move_does_not_use_up_a_small_sequence(db):
    db.execute("SELECT nextval('one.s'); ALTER SEQUENCE one.s MAXVALUE 105")
    db.execute("BEGIN; ALTER SEQUENCE one.s RESTART; SELECT nextval('one.s'); ROLLBACK")
    db.execute(MOVE)
    assert result(db, "SELECT nextval('one.s')") == [(101,)]


@pytest.mark.parametrize("name", ["s", "one.s"])
def test_a_waiting_setval_does_not_block_the_transaction_that_it_waits_for(sessions, name):
    db, other, observer = sessions
    db.execute(f"BEGIN; SET statement_timeout = '20s'; ALTER SEQUENCE {name} INCREMENT 2")
    finish = blocked(other, f"SELECT setval('{name}', 50)", observer=observer)
    db.execute(f"SELECT nextval('{name}'); SELECT setval('{name}', 9); COMMIT")
    assert finish() == [(50,)]
    assert result(db, f"SELECT nextval('{name}')") == [(52,)]


@pytest.mark.parametrize("function", ["nextval", "pg_sequence_last_value"])
def test_an_unknown_oid_is_refused(db, function):
    assert result(db, f"SELECT {function}(999999999)") == "42P01"
    assert result(db, f"SELECT {function}(n) FROM generate_series(0, 1) n") == "42P01"


def test_a_home_with_only_a_sequence_stays_in_use(db):
    db.execute("SELECT nextval('one.s'); ALTER SEQUENCE one.s RENAME TO left_behind")
    db.execute("ALTER SEQUENCE one.left_behind SET SCHEMA public; DROP SCHEMA one")
    assert result(db, "SELECT nextval('left_behind')") == [(101,)]


def test_an_owner_needs_no_privileges_to_move_or_rewrite_its_relations(db):
    with db.transaction(force_rollback=True):
        db.execute("""
            CREATE TABLE of_another (n int) PARTITION BY LIST (n);
            CREATE ROLE ascetic;
            CREATE SCHEMA cell AUTHORIZATION ascetic;
            SET LOCAL ROLE ascetic;
            CREATE TABLE cell.t (id serial PRIMARY KEY, n int);
            INSERT INTO cell.t (n) VALUES (7);
            CREATE MATERIALIZED VIEW cell.m AS SELECT 1 AS n;
            CREATE TABLE cell.p (n int) PARTITION BY LIST (n);
            CREATE TABLE cell.rest PARTITION OF cell.p DEFAULT;
            REVOKE ALL ON cell.t, cell.t_id_seq, cell.m, cell.p, cell.rest FROM ascetic""")
        db.execute("SELECT citus_schema_distribute('cell')")
        db.execute("ALTER TABLE cell.t ALTER n TYPE text, ADD CHECK (id > 0)")
        db.execute("REFRESH MATERIALIZED VIEW cell.m")
        db.execute("CREATE TABLE cell.two PARTITION OF cell.p FOR VALUES IN (2)")
        for refused in (
            "CREATE TABLE cell.taken PARTITION OF of_another DEFAULT",
            "CREATE TABLE cell.taken PARTITION OF of_another FOR VALUES IN ('a')",
            "ALTER TABLE cell.t ALTER n TYPE int USING pg_sequence_last_value('cell.t_id_seq')",
            "TABLE cell.t",
            "ALTER TABLE cell.t ADD m int DEFAULT nextval('cell.t_id_seq')",
        ):
            with db.transaction(force_rollback=True):
                assert result(db, refused) == "42501"
        db.execute("RESET ROLE")
        assert result(db, "SELECT n, nextval('cell.t_id_seq') FROM cell.t") == [("7", 2)]
