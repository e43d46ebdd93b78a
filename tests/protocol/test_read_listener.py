"""Each listener says what it does: the main one takes writes, and that for readers refuses them."""

import psycopg
import pytest
from kit.cluster.nodes import session
from kit.transactions.waiting import result

from phantomdb.tools.demo.sessions import connect

ROLE = """SELECT pg_is_in_recovery(), current_setting('in_hot_standby'),
    current_setting('transaction_read_only')"""


@pytest.fixture(scope="module")
def tables(shared_node):
    with session(shared_node) as db:
        db.execute("""
            CREATE SCHEMA readers; SET search_path = readers;
            CREATE TABLE orders (id serial PRIMARY KEY); INSERT INTO orders DEFAULT VALUES;
            CREATE MATERIALIZED VIEW report AS TABLE orders;
            CREATE FUNCTION wipe() RETURNS void LANGUAGE sql SECURITY DEFINER
                AS 'DELETE FROM readers.orders';
            CREATE PROCEDURE wipe_later() LANGUAGE plpgsql AS $$ BEGIN
                SET default_transaction_read_only = off; COMMIT; DELETE FROM readers.orders;
            END $$""")
        yield
        assert result(db, "TABLE orders") == [(1,)]
        db.execute("DROP SCHEMA readers CASCADE")


@pytest.fixture
def reader(shared_node, tables):  # noqa: ARG001 - a fixture
    with connect(shared_node.pg_read) as db:
        db.execute("SET search_path = readers")
        yield db


def test_every_node_takes_writers_and_its_read_listener_takes_readers(shared_cluster):
    for node in shared_cluster.nodes:
        for address, wanted, refused, role in (
            (node.pg, ("primary", "read-write"), "standby", (False, "off", "off")),
            (node.pg_read, ("standby", "read-only"), "read-write", (True, "on", "on")),
        ):
            url = f"postgresql://postgres@{address}/postgres?target_session_attrs="
            for attributes in wanted:
                with psycopg.connect(url + attributes) as db:
                    assert result(db, ROLE) == [role]
            with pytest.raises(psycopg.OperationalError):
                psycopg.connect(url + refused)


def test_a_session_that_asks_for_the_nodes_role_finds_one_primary(shared_cluster):
    roles = []
    for node in shared_cluster.nodes:
        with session(node) as db:
            db.execute("SET phantom.show_node_role = on")
            roles += result(db, ROLE)
    assert sorted(roles) == [(False, "off", "off"), (True, "on", "off"), (True, "on", "off")]


@pytest.mark.parametrize(
    "statement",
    [
        "BEGIN READ WRITE",
        "BEGIN; SET TRANSACTION READ WRITE",
        "SET transaction_read_only = off",
        "SELECT set_config('transaction_read_only', 'off', false)",
    ],
)
def test_a_reader_cannot_ask_for_read_write_mode(reader, statement):
    assert result(reader, statement) == "0A000"


@pytest.mark.parametrize(
    "before",
    [
        "SET default_transaction_read_only = off",
        "SET SESSION CHARACTERISTICS AS TRANSACTION READ WRITE",
        "BEGIN; RESET transaction_read_only",
        "BEGIN; RESET ALL",
        "DISCARD ALL",
    ],
)
def test_no_setting_lets_a_reader_write(reader, before):
    reader.execute(before)
    assert result(reader, ROLE) == [(True, "on", "on")]
    assert result(reader, "DELETE FROM readers.orders") == "25006"


@pytest.mark.parametrize(
    "statement",
    [
        "WITH gone AS (DELETE FROM orders RETURNING id) TABLE gone",
        "EXPLAIN ANALYZE DELETE FROM orders",
        "SELECT wipe()",
        "CALL wipe_later()",
        "SELECT FROM orders FOR UPDATE",
        "SELECT nextval('orders_id_seq')",
        "SELECT lo_create(0)",
        "CREATE TEMP TABLE scratch ()",
        "TRUNCATE orders",
        "REFRESH MATERIALIZED VIEW report",
        "ANALYZE orders",
        "VACUUM orders",
        "REINDEX TABLE orders",
        "BEGIN; LOCK orders",
        "DO 'BEGIN LOCK orders; END'",
        "NOTIFY orders",
        "SELECT pg_notify('orders', '')",
        "SELECT pg_logical_emit_message(false, 'prefix', 'text')",
        "SELECT pg_create_logical_replication_slot('of_reader', 'pgoutput')",
        "SELECT pg_drop_replication_slot('of_writer')",
        "COMMIT PREPARED 'of_writer'",
        "ALTER SYSTEM RESET ALL",
    ],
)
def test_a_reader_changes_nothing_that_others_see(reader, statement):
    reader.execute("SET default_transaction_read_only = off")
    assert result(reader, statement) == "25006"


def test_a_reader_reads_as_on_a_standby(reader):
    reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; LOCK orders IN ACCESS SHARE MODE")
    assert result(reader, "TABLE orders") == [(1,)]
    assert result(reader, "EXPLAIN DELETE FROM orders")[0][0].startswith("Delete")


def test_the_read_listener_takes_no_replication_connection(node):
    with pytest.raises(psycopg.OperationalError, match="while in recovery"):
        psycopg.connect(f"postgresql://postgres@{node.pg_read}/postgres?replication=database")
