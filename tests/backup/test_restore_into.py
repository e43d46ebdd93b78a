"""One table or database of a backup comes back into a running cluster."""

import json
from contextlib import ExitStack
from datetime import UTC, datetime
from types import SimpleNamespace

import psycopg
import pytest
from kit.backup.backups import attempt, back_up, run
from kit.cluster.nodes import running_cluster, session
from kit.redis.resp import client
from kit.search.indexes import send

from phantomdb.base.errors import PhantomError
from phantomdb.cli.backups.extract import Extraction
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.extraction.scratch import serving
from phantomdb.tools.extraction.transfer import Transfer

pytestmark = pytest.mark.slow

ODD = '"Odd.*"" ;%s"'
SHOP = f"""
CREATE TABLE customers (id int PRIMARY KEY);
INSERT INTO customers VALUES (1), (2);
CREATE TABLE orders (id serial PRIMARY KEY, note text UNIQUE CHECK (note <> ''));
SELECT create_distributed_table('orders', 'id', shard_count => 2);
ALTER TABLE orders OWNER TO clerk;
CREATE TABLE orders_before (other int);
CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN NEW.note = upper(NEW.note); RETURN NEW; END';
CREATE TABLE visits (
    id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, note text,
    host int REFERENCES customers, guest int REFERENCES customers);
INSERT INTO visits (note, host, guest) VALUES ('quiet', 1, 2);
CREATE TRIGGER shout BEFORE INSERT ON visits FOR EACH ROW EXECUTE FUNCTION shout();
CREATE STATISTICS of_visits ON host, guest FROM visits;
CREATE TABLE {ODD} (day int PRIMARY KEY) PARTITION BY RANGE (day);
CREATE TABLE early PARTITION OF {ODD} FOR VALUES FROM (0) TO (10);
CREATE TABLE late PARTITION OF {ODD} DEFAULT;
INSERT INTO {ODD} VALUES (1), (11);
CREATE TABLE wages (id serial, amount int);
GRANT INSERT ON wages TO clerk;
CREATE SEQUENCE tickets START 50;
CREATE TABLE calls (id serial, ticket int DEFAULT nextval('tickets'), day int)
    PARTITION BY LIST (day);
CREATE SCHEMA days;
CREATE TABLE days.monday PARTITION OF calls FOR VALUES IN (1);
CREATE TABLE days.tuesday PARTITION OF calls FOR VALUES IN (2);
ALTER TABLE days.monday OWNER TO clerk;
INSERT INTO calls (day) VALUES (1), (2);
CREATE VIEW notes AS SELECT note FROM orders;
"""
MISTAKES = """
UPDATE orders SET note = 'spoiled ' || id; DROP TABLE visits, orders_before;
DELETE FROM customers WHERE id = 2; CREATE SCHEMA saved
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    home = tmp_path_factory.mktemp("site")
    with (
        running_cluster(home, nodes=1, serves_resp=True, serves_search=True) as cluster,
        session(cluster.nodes[0]) as first,
    ):
        [node], folder = cluster.nodes, home / "backups"
        first.execute("CREATE ROLE clerk LOGIN; CREATE ROLE gone")
        first.execute("CREATE TABLE owned AS SELECT 7 AS k; GRANT SELECT ON owned TO gone")
        first.execute("CREATE TABLE cached (k int PRIMARY KEY) WITH (phantom.key_prefix = 'c:')")
        first.execute("INSERT INTO cached VALUES (1)")
        assert send(node.search, "PUT", "/products/_doc/1", {"title": "lamp"})[0] == 201
        with client(node) as cache:
            cache.set("greeting", "hello")
        first.execute("CREATE DATABASE shop OWNER clerk")
        first.execute("REVOKE CONNECT ON DATABASE shop FROM PUBLIC")
        first.execute("ALTER DATABASE shop SET lock_timeout = '77s'")
        first.execute(f"ALTER ROLE clerk IN DATABASE shop SET search_path = {ODD}, 'a,b', public")
        first.execute("ALTER ROLE clerk IN DATABASE shop SET app.motto = 'it''s, \\ so'")
        first.execute("COMMENT ON DATABASE shop IS 'Ann''s'")
        first.execute(
            "CREATE ROLE guest; GRANT CONNECT ON DATABASE shop TO guest WITH GRANT OPTION"
        )
        first.execute("CREATE ROLE deputy LOGIN CREATEDB IN ROLE clerk")
        first.execute("CREATE DATABASE plain OWNER clerk")
        with psycopg.connect(first.info.dsn, dbname="shop", autocommit=True) as shop:
            shop.execute(SHOP)
            back_up(node, folder)
            shop.execute("INSERT INTO orders (note) VALUES ('one'), ('two')")
            at = back_up(node, folder, "follow")["time"]
            shop.execute(MISTAKES)
            first.execute("DROP TABLE owned; DROP ROLE gone")
            back_up(node, folder, "follow")
            yield SimpleNamespace(node=node, folder=folder, at=at, first=first, shop=shop)


@pytest.fixture
def restore(site, tmp_path):
    """Give a function that returns the command's warnings, or its errors if it must fail."""

    def command(*words, code=0):
        words = site.folder, "--into", site.node.pg, "--at", site.at, "--json", *words
        done = attempt("restore", *words, cwd=tmp_path)
        assert (done.returncode, list(tmp_path.iterdir())) == (code, []), done.stderr
        # The running cluster keeps its slots and prepared transactions.
        assert code or "not_restored" not in json.loads(done.stdout)
        return done.stderr if code else json.loads(done.stdout)["warnings"]

    return command


@pytest.fixture
def restore_watching(site, tmp_path, monkeypatch):
    """Give a function that restores from `shop`, and calls `watch` once `pg_restore` has ended."""
    load = Transfer.load

    def write(data):
        return run("restore", site.folder, "--at", site.at, "--data", data)[0]

    def command(watch, table, name, into=str(site.node.pg)):
        def load_and_watch(*arguments):
            load(*arguments)
            watch()

        monkeypatch.setattr(Transfer, "load", load_and_watch)
        Extraction(into, "shop", table, name, tmp_path, no_owner=False).run(write)

    return command


def column(db, query):
    return sorted(row[0] for row in db.execute(query))


def test_a_table_comes_back_as_of_a_time_beside_the_live_one(site, restore):
    assert restore("--database=shop", "--table=Orders", "--as=orders_before") == []
    db = site.shop
    assert column(db, "SELECT note FROM orders_before") == ["one", "two"]
    assert column(db, "TABLE notes") == ["spoiled 1", "spoiled 2"]
    assert column(db, "INSERT INTO orders_before DEFAULT VALUES RETURNING id > 2") == [True]
    own = "WHERE tablename = 'orders_before'"
    assert column(db, f"SELECT tableowner FROM pg_tables {own}") == ["clerk"]
    assert column(db, f"SELECT indexname FROM pg_indexes {own}") == [
        "orders_before_note_key",
        "orders_before_pkey",
    ]
    assert column(db, "SELECT shard_count FROM citus_tables") == [2, 2]


def test_only_the_old_name_gets_triggers_and_the_foreign_keys_that_still_hold(site, restore):
    assert len(restore("--database=shop", "--table=visits", "--as=saved.visits")) == 4
    [warning] = restore("--database=shop", "--table=visits")
    assert column(site.shop, "SELECT stxrelid::regclass::text FROM pg_statistic_ext") == ["visits"]
    assert "visits_guest_fkey" in warning
    site.shop.execute("INSERT INTO saved.visits (note, host) VALUES ('new', 9)")
    site.shop.execute("INSERT INTO visits (note) VALUES ('new')")
    assert column(site.shop, "SELECT note FROM saved.visits") == ["new", "quiet"]
    assert column(site.shop, "SELECT note FROM visits") == ["NEW", "quiet"]
    with pytest.raises(psycopg.errors.ForeignKeyViolation):
        site.shop.execute("INSERT INTO visits (host) VALUES (9)")


def test_partitions_come_back_with_their_table_or_detached(site, restore):
    longest = f'saved."{"é" * 31}?"'
    restore("--database=shop", "--table", ODD, "--as", longest)
    assert "not attached" in restore("--database=shop", "--table=early", "--as=early_before")[0]
    found = [column(site.shop, f"TABLE {it}") for it in (longest, "early_before", ODD)]
    assert found == [[1, 11], [1], [1, 11]]


def test_default_privileges_do_not_open_a_restored_table(site, restore):
    defaults = "ALTER DEFAULT PRIVILEGES IN SCHEMA open GRANT"
    site.shop.execute(f"""
        CREATE SCHEMA open; {defaults} SELECT ON TABLES TO PUBLIC;
        {defaults} ALL ON TABLES TO clerk WITH GRANT OPTION; {defaults} ALL ON SEQUENCES TO clerk
    """)
    assert restore("--database=shop", "--table=wages", "--as=open.pay") == []
    grants = """
        SELECT a::text FROM pg_class, unnest(relacl) a
        WHERE oid IN ('open.pay'::regclass, 'open.pay_id_seq'::regclass) AND a::text !~ '^postgres'
    """
    assert column(site.shop, grants) == ["clerk=a/postgres"]


def test_default_privileges_open_a_table_at_no_time(site, restore_watching, request):
    db = site.shop
    for kind in ("TABLES", "SEQUENCES", "SCHEMAS"):
        db.execute(f"ALTER DEFAULT PRIVILEGES GRANT ALL ON {kind} TO guest")
        revoke = f"ALTER DEFAULT PRIVILEGES REVOKE ALL ON {kind} FROM guest"
        request.addfinalizer(lambda revoke=revoke: db.execute(revoke))
    schemas = column(db, "SELECT nspname FROM pg_namespace")

    def check_closed():
        is_open = """
            SELECT has_table_privilege('guest', oid, 'SELECT')
                AND has_schema_privilege('guest', relnamespace, 'USAGE')
            FROM pg_class WHERE relname ~ '^private'"""
        assert column(db, is_open) == [False] * 5  # Three tables and two sequences.

    restore_watching(check_closed, "calls", "private")
    check_closed()
    assert column(db, "SELECT day FROM private") == [1, 2]
    with pytest.raises(PhantomError, match="already exists"):
        restore_watching(lambda: db.execute("CREATE TABLE raced ()"), "wages", "raced")
    assert column(db, "SELECT nspname FROM pg_namespace") == schemas


def test_a_copy_of_a_partition_has_sequences_of_its_own(site, restore):
    db = site.shop
    db.execute("SELECT setval('calls_id_seq', 5000), setval('tickets', 6000)")
    assert len(restore("--database=shop", "--table=days.monday", "--as=saved.monday")) == 1
    insert = "INSERT INTO {} (day) VALUES (2) RETURNING id, ticket".format
    [(number, ticket)] = db.execute(insert("saved.monday"))
    assert 2 < number < 5000
    assert 51 < ticket < 6000
    assert db.execute(insert("calls")).fetchall() == [(5001, 6001)]

    # Under its old name, it is meant to be attached again.
    db.execute("DROP TABLE days.tuesday")
    assert "live sequence" in restore("--database=shop", "--table=days.tuesday")[-1]
    assert db.execute(insert("days.tuesday")).fetchall() == [(5002, 6002)]

    db.execute("DROP TABLE days.tuesday, calls; DROP SEQUENCE tickets")
    restore("--database=shop", "--table=days.tuesday")
    assert db.execute(insert("days.tuesday")).fetchall() == [(number, ticket)]


def test_a_database_without_its_grants_is_closed_to_other_roles(site, restore):
    warnings = restore("--database=shop", "--as=ownerless", "--no-owner")
    may_connect = "SELECT has_database_privilege('clerk', 'ownerless', 'CONNECT')"
    assert column(site.first, may_connect) == [False]
    assert "CONNECT" in warnings[0]


def test_a_copy_of_an_index_counts_the_writes_of_sql(site, restore):
    assert restore("--table=es.products", "--as=products_before") == []
    site.first.execute("UPDATE es.products_before SET _source = '{}'")
    assert send(site.node.search, "GET", "/products_before/_doc/1")[1]["_version"] == 2
    site.first.execute("DROP TABLE es.products_before")  # A later test counts all documents.


def test_a_copy_leaves_the_keys_of_redis_to_the_live_table(site, restore):
    assert "phantom.key_prefix" in restore("--table=cached", "--as=cached_before")[0]
    site.first.execute("DROP TABLE cached")
    assert restore("--table=cached") == []
    with client(site.node) as cache:
        assert cache.exists("c:1")


def test_a_database_comes_back_with_its_owner_grants_and_settings(site, restore):
    name = "host='Shop' \"before\""
    assert restore("--database=shop", "--as", name) == []
    access = "SELECT datdba, unnest(datacl)::text FROM pg_database"
    access += " WHERE datname = current_database() ORDER BY 2"
    with psycopg.connect(site.first.info.dsn, dbname=name) as db:
        assert column(db, "TABLE notes") + column(db, "SHOW lock_timeout") == ["one", "two", "77s"]
        assert db.execute(access).fetchall() == site.shop.execute(access).fetchall()
        settings = """
            SELECT setrole, setconfig, shobj_description(setdatabase, 'pg_database')
            FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase
            WHERE datname = current_database() ORDER BY 1"""
        assert db.execute(settings).fetchall() == site.shop.execute(settings).fetchall()


def test_a_member_of_the_owner_restores_a_database_that_was_open_to_all(site, restore):
    into = f"--into=host={site.node.pg.host} port={site.node.pg.port} user=deputy"
    assert restore(into, "--database=plain", "--as=plain_before") == []
    access = "SELECT unnest(datacl)::text FROM pg_database WHERE datname = 'plain_before'"
    assert column(site.first, access) == ["=Tc/clerk", "clerk=CTc/clerk"]


def test_a_database_takes_no_clients_until_it_has_its_name(site, restore_watching):
    def connect():
        [name] = column(site.first, "SELECT datname FROM pg_database WHERE datname ~ '^restoring'")
        with pytest.raises(psycopg.OperationalError, match="permission denied"):
            psycopg.connect(site.first.info.dsn, dbname=name, user="clerk")
        # A superuser's monitoring may connect to every database.
        sessions.callback(psycopg.connect(site.first.info.dsn, dbname=name).close)

    with ExitStack() as sessions:
        restore_watching(connect, None, "watched")
    with psycopg.connect(site.first.info.dsn, dbname="watched", user="clerk") as db:
        assert column(db, "SELECT note FROM orders") == ["one", "two"]


def test_a_restore_that_fails_at_its_end_leaves_nothing(site, restore):
    names = "SELECT datname FROM pg_database UNION SELECT relname FROM pg_class"
    before = column(site.first, names)
    for words in (["--table=owned"], ["--database=postgres", "--as=copy"]):
        assert 'role "gone" does not exist' in restore(*words, code=3)
        assert column(site.first, names) == before
    restore("--database=postgres", "--as=copy", "--no-owner")
    with psycopg.connect(site.first.info.dsn, dbname="copy") as db:
        assert column(db, "TABLE owned") == [7]
    assert send(site.node.search, "PUT", "/products/_doc/2", {"title": "desk"})[0] == 201
    assert send(site.node.search, "GET", "/_count")[1]["count"] == 2


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--database=shop", "already exists"),
        ("--database=shop --table=orders", "already exists"),
        ("--database=never", 'has no database "never"'),
        ("--database=shop --table=notes --as=n", "has no table"),
        ("--table=a.b.c", "not a table's name"),
        ("--table=t --as=nowhere.t", 'schema "nowhere" does not exist'),
        ("--table=t --as=" + "n" * 64, "1 to 63 bytes"),
        ("--table=t --data=new", "either --data"),
        ("--as=t", "either --data"),
    ],
)
def test_wrong_names_and_options_are_explained(restore, words, message):
    assert message in restore(*words.split(), code=2)


def test_the_private_node_ignores_a_real_nodes_variables_and_trusts_nobody(tmp_path, monkeypatch):
    monkeypatch.setenv("PHANTOMDB_CONFIG", str(tmp_path / "absent.toml"))
    world = RealWorld.make()
    with serving(tmp_path / "data", datetime.now(UTC), world.clock, world.random) as server:
        assert server.has_database("postgres")
        with pytest.raises(psycopg.OperationalError, match="password"):
            psycopg.connect(host="127.0.0.1", port=server.parameters["port"], user="postgres")
