"""A release's workload beyond plain SQL: keys, documents, vectors, sagas and policies."""

import json

from kit.clients.applications import dsn_of
from kit.cluster.nodes import session
from kit.redis.resp import client
from kit.search.indexes import send, wait_green
from upgrade.workload import SCHEMAS

import phantomdb
from phantomdb.client.admin import Admin

LISTENERS = {"serves_resp": True, "serves_search": True}
#: The last day of 2199, so that the recorded keys do not expire.
EXPIRES_AT = 7_258_032_000
TABLES = """
CREATE SCHEMA {s}_more;
SET search_path = {s}_more, public;
CREATE TABLE users (id int PRIMARY KEY, name text,
    loud text GENERATED ALWAYS AS (upper(name)) STORED);
ALTER TABLE users SET (phantom.key_prefix = '{s}-user:', phantom.follow_prefix = '{s}-page:');
INSERT INTO users VALUES (1, 'Ada'), (2, 'Bo');
CREATE TABLE points (id int PRIMARY KEY, v vector(2));
INSERT INTO points SELECT n, ARRAY[n, n % 7]::vector FROM generate_series(1, 40) n;
CREATE INDEX ON points USING hnsw (v vector_l2_ops);
DELETE FROM points WHERE id = 10
"""
NEAREST = "SELECT id, v::text FROM {s}_more.points ORDER BY v <-> '[10.2,3]' LIMIT 3"
KEYS = """GET {s}:text,  HGET {s}:hash a, LRANGE {s}:list 0 -1, SCARD {s}:set,
    ZRANGE {s}:ranks 0 -1 WITHSCORES, EXISTS {s}:gone, GET {s}-user:1, GET {s}-page:1"""
SEARCH = {
    "query": {"match": {"title": "lamp"}},
    "sort": ["n"],
    "aggs": {"n": {"sum": {"field": "n"}}},
}


def order_saga():
    saga = phantomdb.Saga("order")
    saga.step(name="charge")(lambda step: step.input["price"])
    return saga


def write(node, name):
    """Write one round of the workload."""
    with session(node) as db:
        db.execute("CREATE EXTENSION IF NOT EXISTS vector")
        for statement in TABLES.format(s=name).split(";"):
            db.execute(statement)
    with client(node) as cache:
        cache.set(f"{name}:text", "näive", exat=EXPIRES_AT)
        cache.hset(f"{name}:hash", mapping={"a": 1, "b": 2})
        cache.rpush(f"{name}:list", "x", "y")
        cache.sadd(f"{name}:set", 1, 2, 3)
        cache.zadd(f"{name}:ranks", {"low": -1.5, "high": 2})
        cache.set(f"{name}:gone", 1)
        cache.delete(f"{name}:gone")
        cache.get(f"{name}-page:1")  # Only a fill after a miss is stored.
        cache.set(f"{name}-page:1", "<h1>Ada</h1>")
    assert send(node.search, "PUT", f"/{name}", {"settings": {"number_of_shards": 2}})[0] == 200
    for n, title in enumerate(("red lamp", "desk", "Lamp oil", "lamp shade")):
        assert send(node.search, "PUT", f"/{name}/_doc/{n}", {"title": title, "n": n})[0] == 201
    assert send(node.search, "DELETE", f"/{name}/_doc/3?refresh=true")[0] == 200
    with phantomdb.connect(dsn_of([node])) as app:
        app.sagas.start(order_saga(), {"price": 7}, key=name)
    policy = {"name": name, "metric": "cpu", "target": 60}
    Admin(node.admin).ask("PUT", "/v1/scale/policies", policy)


def read(node):
    """Return the answers that show the whole workload, as they are stored in JSON."""
    found = {}
    with session(node) as db, client(node, decode_responses=True, protocol=2) as cache:
        for name in SCHEMAS:
            found[f"{name} nearest"] = db.execute(NEAREST.format(s=name)).fetchall()
            for command in KEYS.format(s=name).split(","):
                found[command.strip()] = cache.execute_command(*command.split())
            # Earlier releases stored it by the cluster's clock, which may have lagged.
            found[f"{name} expires"] = cache.expiretime(f"{name}:text") >= EXPIRES_AT - 60
            wait_green(node, name)
            result = send(node.search, "POST", f"/{name}/_search", SEARCH)[1]
            found[f"{name} hits"] = [hit["_source"] for hit in result["hits"]["hits"]]
            found[f"{name} sum"] = result["aggregations"]
            found[f"{name} mapping"] = send(node.search, "GET", f"/{name}/_mapping")[1]
    policies = json.loads(Admin(node.admin).ask("GET", "/v1/scale/policies"))
    found["policies"] = [(it["name"], it["target"]) for it in policies]
    return json.loads(json.dumps(found))


def check_writes(node, name):
    """Check that one round's keys and indexes follow new writes, and that its saga finishes."""
    with session(node) as db, client(node) as cache:
        assert cache.get(f"{name}-page:1") == b"<h1>Ada</h1>"
        db.execute(f"UPDATE {name}_more.users SET name = 'Cy' WHERE id = 1")
        assert json.loads(cache.get(f"{name}-user:1"))["loud"] == "CY"
        assert cache.get(f"{name}-page:1") is None
        assert cache.rpush(f"{name}:list", "z") == 3
        db.execute(f"INSERT INTO {name}_more.points VALUES (99, '[10,3]')")
        assert db.execute(NEAREST.format(s=name)).fetchone()[0] == 99
    send(node.search, "PUT", f"/{name}/_doc/9?refresh=true", {"title": "lamp", "n": 9})
    assert send(node.search, "POST", f"/{name}/_search", SEARCH)[1]["hits"]["total"]["value"] == 3
    for n in range(10, 14):
        send(node.search, "PUT", f"/{name}/_doc/{n}?routing=r", {"title": "lamp", "n": n})
    hits = send(node.search, "POST", f"/{name}/_search", SEARCH)[1]["hits"]["hits"]
    assert [it.get("_routing") for it in hits] == [None] * 3 + ["r"] * 4
    assert send(node.search, "GET", f"/{name}/_count?routing=r&q=_routing:r")[1]["count"] == 4
    saga = order_saga()
    with phantomdb.connect(dsn_of([node])) as app, app.sagas.worker(saga):
        # The key finds the recorded saga. A new one would fail, because this input has no price.
        assert app.sagas.start(saga, {}, key=name).wait(60) == "done"
