"""The commands of docs/guide/migrating.md copy the data of real servers."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import psycopg
import pytest
import redis
from kit.cluster.nodes import running_cluster
from kit.harness.offline import install_node_modules
from kit.redis.resp import client, redis_server
from kit.search.indexes import client_of, corpus, ids, load, ok
from kit.search.opensearch import has_opensearch, opensearch
from kit.sql.postgres import POSTGRES_BIN, has_postgres, postgres

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
ROOT = Path(__file__).parents[2]
SHOP = """
    CREATE ROLE clerk LOGIN PASSWORD 'a long one';
    CREATE EXTENSION pg_trgm;
    CREATE TABLE items (id serial PRIMARY KEY, name text UNIQUE, meta jsonb);
    CREATE INDEX ON items USING gin (name gin_trgm_ops);
    CREATE TABLE sales (item int REFERENCES items, day date) PARTITION BY RANGE (day);
    CREATE TABLE old_sales PARTITION OF sales DEFAULT;
    CREATE VIEW sold AS SELECT name, day FROM items JOIN sales ON item = id;
    CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN NEW.name := NEW.name || '!'; RETURN NEW; END $$;
    CREATE TRIGGER shout BEFORE INSERT ON items FOR EACH ROW EXECUTE FUNCTION shout();
    INSERT INTO items (name) SELECT 'item ' || n FROM generate_series(1, 500) n;
    INSERT INTO sales SELECT id, date '2024-01-01' + id FROM items;
    GRANT SELECT ON sold TO clerk"""
SAAS = """
    CREATE EXTENSION citus;
    CREATE TABLE plans (id int PRIMARY KEY);
    CREATE TABLE tenants (id int PRIMARY KEY, plan int REFERENCES plans);
    CREATE TABLE events (tenant int REFERENCES tenants, day date) PARTITION BY RANGE (day);
    CREATE TABLE old_events PARTITION OF events DEFAULT;
    SELECT create_reference_table('plans');
    SELECT create_distributed_table('tenants', 'id');
    SELECT create_distributed_table('events', 'tenant');
    INSERT INTO plans VALUES (1);
    INSERT INTO tenants SELECT n, 1 FROM generate_series(1, 50) n;
    INSERT INTO events SELECT id, date '2024-01-01' + id FROM tenants"""


@pytest.fixture(scope="module")
def target(tmp_path_factory):
    folder = tmp_path_factory.mktemp("target")
    with running_cluster(folder, nodes=1, serves_resp=True, serves_search=True) as cluster:
        yield cluster.nodes[0]


def follow(heading, folder, ports):
    """Run the commands under a heading, with other ports, and return their output."""
    section = (ROOT / "docs/guide/migrating.md").read_text().split(f"\n## {heading}")[1]
    script = re.search(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)[1]
    script = re.sub("|".join(map(str, ports)), lambda it: str(ports[int(it[0])]), script)
    folders = POSTGRES_BIN, Path(sys.executable).parent, folder / "node_modules/.bin"
    path = os.pathsep.join([*map(str, folders), os.environ["PATH"]])
    command = ["bash", "-e", "-o", "pipefail", "-c", script]
    return subprocess.check_output(
        command, cwd=folder, env=os.environ | {"PATH": path}, text=True, timeout=300
    )


def run(port, database, text, user="postgres"):
    with psycopg.connect(host="127.0.0.1", port=port, user=user, dbname=database) as db:
        db.autocommit = True
        cursor = db.execute(text)
        return cursor.fetchall() if cursor.description else None


@pytest.mark.skipif(not has_postgres(), reason="needs PostgreSQL 15")
@pytest.mark.parametrize("heading", ["From PostgreSQL", "From a dump of PostgreSQL"])
def test_a_database_of_postgresql_arrives_with_its_roles_triggers_and_sequences(heading, tmp_path):
    with postgres(wal_level="logical") as source, running_cluster(tmp_path, nodes=1) as cluster:
        [target] = cluster.nodes
        english = "TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en'"
        run(source, "postgres", f"CREATE DATABASE shop {english}")
        run(source, "shop", SHOP)
        follow(heading, tmp_path, {5432: source, 5001: target.pg.port})
        for text, user in (
            ("SELECT * FROM sold ORDER BY day", "clerk"),
            ("SELECT 'a' < 'B'", "clerk"),
            ("INSERT INTO items (name) VALUES ('new') RETURNING id, name", "postgres"),
        ):
            assert run(target.pg.port, "shop", text, user) == run(source, "shop", text, user)


@pytest.mark.skipif(not has_postgres(), reason="needs PostgreSQL 15")
def test_tables_keep_the_distribution_that_the_catalogs_of_citus_show(target, node, tmp_path):
    source = node.pg.port
    run(source, "postgres", "CREATE DATABASE saas")
    try:
        run(source, "saas", SAAS)
        follow("From Citus", tmp_path, {5432: source, 5001: target.pg.port})
        for text in (
            "SELECT table_name::text, distribution_column FROM citus_tables ORDER BY 1",
            "SELECT * FROM events JOIN tenants ON id = tenant ORDER BY id",
        ):
            assert run(target.pg.port, "saas", text) == run(source, "saas", text) != []
    finally:
        run(source, "postgres", "DROP DATABASE saas WITH (FORCE)")


def test_keys_of_redis_arrive_with_their_expiry_and_consumer_groups(target, tmp_path):
    writes = [
        "SET text hello EX 1000",
        "RPUSH list " + " ".join(map(str, range(300))),
        "HSET hash a 1 b 2",
        "SADD set a",
        "ZADD ranks 1.5 a inf b",
        "PFADD visitors a b c",
        *(f"XADD stream {n}-1 n {n}" for n in range(1, 4)),
        "XGROUP CREATE stream workers 0",
        "XREADGROUP GROUP workers one COUNT 2 STREAMS stream >",
        "XGROUP CREATE empty workers $ MKSTREAM",
        "SET moved 1",
        "MOVE moved 3",
    ]
    reads = [
        *("DBSIZE", "GET text", "PEXPIRETIME text", "LRANGE list 0 -1", "HGETALL hash"),
        *("SMEMBERS set", "ZRANGE ranks 0 -1 WITHSCORES", "PFCOUNT visitors", "XRANGE stream - +"),
        *("XINFO GROUPS stream", "XPENDING stream workers", "XINFO GROUPS empty"),
        *("SELECT 3", "GET moved"),
    ]
    with (
        redis_server(tmp_path) as source,
        redis.Redis("127.0.0.1", source.port) as old,
        client(target) as new,
    ):
        for command in writes:
            old.execute_command(*command.split())
        assert "errors: 0" in follow(
            "From Redis", tmp_path, {6379: source.port, 6381: target.resp.port}
        )
        for command in reads:
            words = command.split()
            assert new.execute_command(*words) == old.execute_command(*words), command


@pytest.mark.skipif(not (has_opensearch() and shutil.which("npm")), reason="needs Java and Node")
def test_an_index_of_opensearch_arrives_with_its_mapping_and_aliases(target, tmp_path):
    for file in (ROOT / "tests/clients/search").glob("package*.json"):
        shutil.copy(file, tmp_path)
    install_node_modules(tmp_path)
    with opensearch() as source, client_of(source) as old:
        load(old, corpus(1_500), shards=2, replicas=1, name="books")
        ok(source, "PUT", "/books/_alias/sold", {"filter": {"term": {"sold": True}}})
        ok(source, "POST", "/books/_refresh")
        ports = {9200: source.search.port, 9201: target.search.port}
        assert '"count":1500' in follow("From Elasticsearch", tmp_path, ports)
        assert ok(target, "GET", "/books/_mapping") == ok(source, "GET", "/books/_mapping")
        body = {"query": {"match": {"title": "oldfox"}}, "sort": "n", "size": 1_500}
        found, wanted = (ids(ok(it, "POST", "/sold/_search", body)) for it in (target, source))
        assert found == wanted != []
