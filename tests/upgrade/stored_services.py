"""The part of the workload that release 0.3.0 could store first, and the checks that it goes on.

It has the newer formats of descriptors, homes, split shards and rows of several log entries, and
the state of slots, subscriptions, prepared transactions, Redis's functions and search templates.
"""

import psycopg
import pytest
from kit.cluster.nodes import session
from kit.redis.resp import client
from kit.search.indexes import send

OBJECTS = """
CREATE SCHEMA services;
SET search_path = services;
CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE places (name text COLLATE caseless UNIQUE, opens timetz, seat int,
    UNIQUE (seat) DEFERRABLE INITIALLY DEFERRED);
INSERT INTO places VALUES ('Oslo', '09:00+01', 1), ('bergen', '10:30-03', 2);
CREATE TABLE ports (depth int) INHERITS (places);
INSERT INTO ports VALUES ('Narvik', NULL, 3, 26);
CREATE STATISTICS seats ON name, seat FROM places;
CREATE FUNCTION seat_of(wanted text) RETURNS int
    RETURN (SELECT seat FROM places WHERE name = wanted);
CREATE TABLE blobs (k int PRIMARY KEY, body text);
INSERT INTO blobs VALUES (1, repeat('ab', 2200000));
SELECT lo_from_bytea(424242, 'large');
CREATE TABLE tenants (id int PRIMARY KEY);
SELECT create_distributed_table('tenants', 'id', shard_count => 2, colocate_with => 'none');
INSERT INTO tenants SELECT generate_series(1, 50);
SELECT isolate_tenant_to_new_shard('tenants', 7, 'CASCADE');
SET citus.enable_schema_based_sharding = on;
CREATE SCHEMA housed;
CREATE TABLE housed.visits (id serial PRIMARY KEY);
INSERT INTO housed.visits DEFAULT VALUES;
RESET citus.enable_schema_based_sharding;
CREATE TABLE outbox (id int PRIMARY KEY, note text);
CREATE PUBLICATION events FOR TABLE outbox;
SELECT pg_create_logical_replication_slot('reader', 'pgoutput');
INSERT INTO outbox VALUES (1, 'unread');
SELECT pg_current_wal_lsn();
CREATE SUBSCRIPTION idle CONNECTION 'host=127.0.0.1 port=1' PUBLICATION none WITH (connect = false);
BEGIN;
INSERT INTO tenants VALUES (51), (52), (53);
PREPARE TRANSACTION 'waiting';
"""
QUERIES = [
    "SELECT tableoid::regclass, * FROM services.places ORDER BY name",
    "SELECT services.seat_of('OSLO'), lo_get(424242)",
    "SELECT stxname, stxkeys FROM pg_statistic_ext",
    "SELECT length(body), md5(body) FROM services.blobs",
    "SELECT count(*), sum(id) FROM services.tenants",
    "SELECT count(*) FROM pg_dist_shard WHERE logicalrelid = 'services.tenants'::regclass",
    "SELECT id FROM housed.visits",
    "SELECT count(*) FROM citus_schemas",
    "SELECT pubname, tablename FROM pg_publication_tables",
    "SELECT subname, subenabled FROM pg_subscription",
]
#: Only releases up to 0.3.0 accept this view.
FORMER_VIEW = """
CREATE VIEW services.former_syntax AS SELECT (1, 2) = (SELECT ROW(1, 2)) AS is_equal,
    jsonb_extract_path_text('{"a": [7]}', ARRAY['a', '0']) AS element"""
FORMER_QUERY = "SELECT * FROM services.former_syntax"
LIBRARY = "#!lua name=stored\nredis.register_function('answer', function() return 42 end)"
TEMPLATE = {"index_patterns": ["logs-*"], "template": {"aliases": {"logs": {}}}}
CHANGES = """SELECT data FROM pg_logical_slot_get_binary_changes(
    'reader', NULL, NULL, 'proto_version', '1', 'publication_names', 'events')"""


def is_recorded(answers):
    """Whether a release's answers include those about these objects."""
    return QUERIES[0] in answers


def write_listeners(node):
    """Store a function of Redis and a template of search."""
    with client(node) as cache:
        cache.function_load(LIBRARY)
    assert send(node.search, "PUT", "/_index_template/logs", TEMPLATE)[0] == 200


def check(node):
    """Check that the slot, the prepared transaction and the other objects go on working."""
    with session(node) as db:
        db.execute("SET search_path = services")
        db.execute("INSERT INTO outbox VALUES (2, 'later')")
        inserts = [data for (data,) in db.execute(CHANGES) if data.startswith(b"I")]
        assert [it.endswith((b"unread", b"later")) for it in inserts] == [True, True]

        db.execute("COMMIT PREPARED 'waiting'")
        assert db.execute("SELECT count(*) FROM tenants").fetchall() == [(53,)]
        [(visit,)] = db.execute("INSERT INTO housed.visits DEFAULT VALUES RETURNING id")
        assert visit > 1
        db.execute("UPDATE ONLY places SET seat = 3 - seat")
        with pytest.raises(psycopg.errors.UniqueViolation):
            db.execute("INSERT INTO places VALUES ('BERGEN')")

    with client(node) as cache:
        assert cache.fcall("answer", 0) == 42
    assert send(node.search, "PUT", "/logs-1/_doc/1", {"line": "first"})[0] == 201
    assert send(node.search, "GET", "/logs/_doc/1")[0] == 200
