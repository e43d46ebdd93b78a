"""Databases get homes by default in large clusters, and move into them when asked."""

from uuid import uuid4

import pytest
from kit.cluster.nodes import running_cluster, session
from kit.sharding.rebalancing import run
from kit.sql.databases import Database, fresh_database
from kit.transactions.waiting import blocked, result

PLACED = """
    SELECT string_agg(table_name::text, ' ' ORDER BY table_name::text)
    FROM phantom_shards GROUP BY raft_group ORDER BY 1"""
INTO_HOME = "SELECT phantom_database_distribute()"
OUT_OF_HOME = "SELECT phantom_database_undistribute()"


@pytest.fixture
def database(sharding_node):
    with fresh_database(sharding_node.pg.port) as created:
        yield created


@pytest.mark.parametrize("padding", [0, 1_200_000], ids=["by steps", "online"])
def test_a_database_moves_into_a_home_and_out_again(database, padding):
    with database.connect() as db:
        db.execute(f"""
            CREATE TABLE people (id serial PRIMARY KEY, note text);
            CREATE SCHEMA mail;
            CREATE TABLE mail.sent (person int REFERENCES people);
            SET citus.enable_schema_based_sharding = on;
            CREATE SCHEMA apart;
            CREATE TABLE apart.t ();
            INSERT INTO people (note) VALUES (repeat('x', {padding}));
            INSERT INTO mail.sent VALUES (1)""")
        db.execute(INTO_HOME)
        db.execute("CREATE TABLE late (); INSERT INTO people DEFAULT VALUES")
        assert result(db, PLACED) == [("apart.t",), ("late mail.sent people",)]

        db.execute(OUT_OF_HOME)
        db.execute("CREATE TABLE later (); INSERT INTO people DEFAULT VALUES")
        assert result(db, PLACED) == [("apart.t",)]
        assert result(db, "SELECT count(*), sum(length(note)) FROM people") == [(3, padding)]
        assert result(db, "DELETE FROM people") == "23503"


@pytest.mark.parametrize("is_move_first", [False, True])
def test_a_move_takes_the_tables_that_appear_meanwhile(database, is_move_first):
    statements = ["CREATE TABLE late AS SELECT 1 AS n", INTO_HOME]
    first, second = reversed(statements) if is_move_first else statements
    with database.connect() as db, database.connect() as other, database.connect() as observer:
        db.execute(f"BEGIN; {first}")
        finish = blocked(other, second, observer=observer)
        db.execute("COMMIT")
        finish()
        assert result(db, PLACED) == [("late",)]
        assert result(db, "TABLE late") == [(1,)]


@pytest.mark.parametrize(("has_home", "move"), [(False, INTO_HOME), (True, OUT_OF_HOME)])
def test_advisory_locks_and_idempotency_keys_stay_in_force(sharding_node, has_home, move):
    write = f"SET LOCAL phantom.idempotency_key = '{uuid4()}'; INSERT INTO t VALUES (1)"
    with (
        fresh_database(sharding_node.pg.port, has_home=has_home) as it,
        it.connect() as db,
        it.connect() as other,
    ):
        db.execute("SELECT pg_advisory_lock(1)")
        db.execute("CREATE TABLE t (k int)")
        db.execute(write)
        other.execute(move)

        assert result(other, "SELECT pg_try_advisory_lock(1)") == [(False,)]
        assert result(other, write) == "PH010"
        db.execute("CREATE VIEW v AS TABLE t")
        db.execute("BEGIN; SAVEPOINT s; SELECT pg_advisory_xact_lock(2); ROLLBACK TO s")
        assert result(other, "SELECT pg_advisory_xact_lock(2)") == [("",)]
        db.execute("INSERT INTO v VALUES (2); COMMIT")
        assert result(other, "SELECT count(*) FROM t") == [(2,)]


def test_only_its_owner_moves_a_database_and_nobody_the_first(sharding_node, database):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute("CREATE ROLE lodger; SET LOCAL ROLE lodger")
        assert result(db, INTO_HOME) == "42501"
    with session(sharding_node) as db:
        assert result(db, INTO_HOME) == "0A000"


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 4])
def test_homes_are_the_default_and_are_proposed_beyond_three_nodes(tmp_path, nodes):
    with running_cluster(tmp_path, nodes=nodes) as cluster, session(cluster.nodes[0]) as db:
        node = cluster.nodes[0]
        for choice, has_home in ("auto", nodes > 3), ("on", True), ("off", False):
            db.execute(f"SET phantom.database_homes = {choice}")
            db.execute(f"CREATE DATABASE with_{choice}")
            with Database(node.pg.port, f"with_{choice}").connect() as new:
                new.execute("CREATE TABLE t ()")
                assert result(new, PLACED) == [("t",)] * has_home
        assert run(node, "rebalance", "plan")["databases_without_homes"] == ["with_off"] * (
            nodes > 3
        )


def test_a_repeated_option_of_a_new_database_is_refused(sharding_node):
    with session(sharding_node) as db:
        assert result(db, "CREATE DATABASE twice OWNER postgres OWNER postgres") == "42601"
