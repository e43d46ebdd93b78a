"""Acceptance: the Redis protocol through redis-py, and keys that belong to tables, on three nodes.

The names of classes and functions are fixed, because users select tests by name. Times are recorded
as properties of their tests, and never asserted.
"""

import json
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
import redis
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.harness.lending import three_of
from kit.harness.named import TARGET
from kit.redis.resp import client, login_role, memory_limit

from phantomdb.server.redis.space.settings import POLICIES

pytestmark = [pytest.mark.redis, pytest.mark.portable(listener="resp")]

USERS = """
    CREATE TABLE acceptance_users (
        id int PRIMARY KEY, name text NOT NULL, visits int CHECK (visits >= 0)
    );
    ALTER TABLE acceptance_users
        SET (phantom.key_prefix = 'acceptance:user:', phantom.follow_prefix = 'acceptance:page:');
    INSERT INTO acceptance_users SELECT n, 'user ' || n, 0 FROM generate_series(1, 20) n
"""


@pytest.fixture
def caches(cache_cluster, request):
    """A client of each node, in alternating protocols, on an empty database.

    Tables are bound to database 0. On a named cluster, that one is never flushed.
    """
    options = {"db": 0} if "db" in request.fixturenames else {}
    with ExitStack() as stack:
        clients = [
            stack.enter_context(client(node, protocol=2 + at % 2, **options))
            for at, node in enumerate(three_of(cache_cluster))
        ]
        if not TARGET:
            clients[0].flushall()
        elif options:
            stack.callback(clients[0].delete, "acceptance:changes")
        else:
            clients[0].flushdb()
        yield clients


@pytest.fixture
def cache(caches):
    return caches[0]


@pytest.fixture
def db(cache_cluster):
    first = cache_cluster.nodes[0]
    with TARGET.connect(first.pg, "postgres") if TARGET else session(first) as db:
        db.execute(USERS)
        for node in cache_cluster.nodes:
            with client(node, db=0) as cache:
                wait_until(node, "it has the prefix", lambda it=cache: it.get("acceptance:user:1"))
        yield db
        db.execute("DROP TABLE acceptance_users")


def is_refused(cache):
    try:
        return not cache.set("probe", 1)
    except redis.OutOfMemoryError:
        return True


class TestRedisCacheSetup:
    @pytest.mark.parametrize("protocol", [2, 3])
    def test_redis_connection(self, cache_cluster, protocol):
        with login_role(cache_cluster.nodes[0], "phantom_cache") as login:
            for node in cache_cluster.nodes:
                with client(node, protocol=protocol, **login) as cache:
                    assert cache.ping()
                    assert cache.set("greeting", "hello")
                    about = cache.client_info()
                    assert (about["user"], int(about["resp"])) == (login["username"], protocol)
            with (
                client(node, protocol=protocol, **login | {"password": "wrong"}) as cache,
                pytest.raises(redis.AuthenticationError),
            ):
                cache.ping()

    @pytest.mark.own_nodes
    def test_redis_info(self, cache_cluster, cache):
        before = cache.info()
        assert before["redis_version"].startswith("7.")
        assert (before["role"], before["cluster_enabled"], before["loading"]) == ("master", 0, 0)
        assert "db0" not in before
        cache.set("a", "x" * 1_000)
        cache.set("b", 1, ex=1_000)
        assert (cache.strlen("a"), cache.get("b"), cache.get("c")) == (1_000, b"1", None)
        after = cache.info()
        assert after["keyspace_hits"] - before["keyspace_hits"] == 2
        assert after["keyspace_misses"] - before["keyspace_misses"] == 1
        assert after["total_commands_processed"] - before["total_commands_processed"] == 6
        assert (after["db0"]["keys"], after["db0"]["expires"]) == (2, 1)
        assert 1_000 < after["used_memory"] < 1_200
        assert set(cache.info("clients")) == {
            "connected_clients",
            "blocked_clients",
            "tracking_clients",
        }
        assert metric(cache_cluster.nodes[0], "phantomdb_resp_hits_total") == after["keyspace_hits"]

    @pytest.mark.slow
    @pytest.mark.own_nodes
    @pytest.mark.parametrize("policy", POLICIES)
    def test_redis_memory_policy(self, cache_cluster, caches, policy):
        """Half of 120 keys expire. A quarter, of both kinds, is used or expires last."""
        first, second, third = caches
        node, keys = cache_cluster.nodes[0], [f"key:{number:03}" for number in range(120)]
        lasting, hot = set(keys[::2]), keys[:30]
        with memory_limit(second, "1gb", policy):
            assert third.config_get("maxmemory-policy") == {"maxmemory-policy": policy}
            with first.pipeline() as pipeline:
                for at, key in enumerate(keys):
                    pipeline.set(key, "x" * 1_000, ex=None if key in lasting else 10_000 - 10 * at)
                pipeline.execute()
            time.sleep(1.1 * policy.endswith("lru"))  # Uses are recorded coarsely.
            for _ in range(20):
                third.mget(hot)  # Through a node that does not evict.
            limit = first.info("memory")["used_memory"] * 3 // 4
            second.config_set("maxmemory", limit)
            if policy == "noeviction":
                for cache in caches:
                    wait_until(node, "writes get OOM", lambda cache=cache: is_refused(cache))
                assert first.exists(*keys) == len(keys)
                assert second.delete(*keys[:60]) == 60
                wait_until(node, "writes go on", lambda: not is_refused(third))
                return
            wait_until(node, "keys are evicted", lambda: first.info()["used_memory"] <= limit)
        kept = {key.decode() for key in first.keys("key:*")}
        assert 85 <= len(kept) <= 90
        assert (lasting <= kept) == policy.startswith("volatile")
        assert (set(hot) <= kept) == (not policy.endswith("random"))


class TestCacheOperations:
    def test_cache_set_and_get(self, caches):
        values = {"text": "é".encode(), "": b"", b"\0\xff": bytes(range(256)), "big": b"x" * 2**20}
        for key, value in values.items():
            assert caches[0].set(key, value)
            assert [cache.get(key) for cache in caches] == [value] * 3
        assert caches[1].get("missing") is None

    def test_cache_with_ttl(self, cache_cluster, caches):
        first, second, third = caches
        first.set("long", 1, ex=1_000)
        second.set("long", 2, keepttl=True)
        assert 900 < third.ttl("long") <= 1_000
        assert third.persist("long")
        assert first.ttl("long") == -1
        first.set("short", 1, px=300)
        first.pipeline().rpush("list", 1).pexpire("list", 300).execute()
        wait_until(cache_cluster.nodes[0], "keys expire", lambda: not first.exists("short", "list"))
        for cache in caches:
            assert (cache.get("short"), cache.pttl("short"), cache.llen("list")) == (None, -2, 0)
        assert second.keys() == [b"long"]

    def test_cache_delete(self, caches):
        first, second, third = caches
        first.mset(dict.fromkeys("abcdef", 1))
        assert second.exists("a", "a", "b", "x") == 3
        assert second.delete("a", "b", "b", "x") == 2
        assert third.unlink("a", "c") == 1
        assert sorted(first.keys()) == [b"d", b"e", b"f"]

    @pytest.mark.slow
    def test_cache_multiple_keys(self, caches):
        keys = [f"key:{number}" for number in range(12)]
        caches[0].mset(dict.fromkeys(keys, 0))
        with ThreadPoolExecutor(1) as pool:
            writing = pool.submit(
                lambda: [caches[0].mset(dict.fromkeys(keys, n)) for n in range(25)]
            )
            while not writing.done():
                assert len(set(caches[1].mget(keys))) == 1
            assert all(writing.result())
        assert caches[2].mget([*keys, "missing"]) == [b"24"] * 12 + [None]


class TestCacheWithDatabase:
    def test_cache_database_sync(self, caches, db):
        cache = caches[1]
        assert json.loads(cache.get("acceptance:user:7")) == {
            "id": 7,
            "name": "user 7",
            "visits": 0,
        }
        with db.transaction():
            db.execute("UPDATE acceptance_users SET name = 'Ada' WHERE id IN (7, 8)")
            assert cache.hget("acceptance:user:7", "name") == b"user 7"
        assert [
            json.loads(it)["name"] for it in cache.mget("acceptance:user:7", "acceptance:user:8")
        ] == ["Ada"] * 2
        together = (
            cache.pipeline()
            .set("acceptance:user:30", '{"name": "Bo"}')
            .hincrby("acceptance:user:30", "visits", 2)
        )
        together.delete("acceptance:user:8").incr("acceptance:changes").hgetall(
            "acceptance:user:30"
        )
        row = {b"id": b"30", b"name": b"Bo", b"visits": b"2"}
        assert together.execute() == [True, 2, 1, 1, row]
        found = db.execute("SELECT * FROM acceptance_users WHERE id IN (8, 30)").fetchall()
        assert found == [(30, "Bo", 2)]

    @pytest.mark.parametrize("rounds", [30, pytest.param(1_000, marks=pytest.mark.slow)])
    def test_cache_invalidation_on_update(self, caches, db, rounds):
        for visits in range(1, rounds + 1):
            db.execute("UPDATE acceptance_users SET visits = $1 WHERE id = 7", (visits,))
            assert json.loads(caches[1 + visits % 2].get("acceptance:user:7"))["visits"] == visits

    @pytest.mark.own_nodes
    def test_cache_miss_loads_from_database(self, caches, db):
        """No step fills a cache: the first read of a row is a read of the table, like any other."""
        db.execute("INSERT INTO acceptance_users VALUES (99, 'cold', 1)")
        together = threading.Barrier(50)

        def read(number):
            together.wait()
            return json.loads(caches[number % 3].get("acceptance:user:99"))

        with ThreadPoolExecutor(50) as pool:
            assert list(pool.map(read, range(50))) == [{"id": 99, "name": "cold", "visits": 1}] * 50
        assert (caches[0].get("acceptance:user:100"), caches[0].dbsize()) == (None, 0)


class TestCachePerformance:
    def test_cache_vs_database_performance(self, cache, db, record_property):
        select = "SELECT row_to_json(u)::text FROM acceptance_users u WHERE id = 7"
        readers = {
            "get": lambda: cache.get("acceptance:user:7").decode(),
            "select": lambda: db.execute(select).fetchone()[0],
        }
        for name, read in readers.items():
            times = []
            for _ in range(50):
                began = time.monotonic()
                assert read() == '{"id":7,"name":"user 7","visits":0}'
                times.append(time.monotonic() - began)
            record_property(f"{name}_median_s", statistics.median(times))

    @pytest.mark.slow
    def test_cache_throughput(self, caches, record_property):
        def work(worker):
            cache = caches[worker % 3]
            for number in range(200):
                cache.set(f"{worker}:{number % 20}", number)
                assert cache.get(f"{worker}:{number % 20}") == b"%d" % number

        began = time.monotonic()
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(work, range(8)))
        record_property("commands_per_s", 8 * 400 / (time.monotonic() - began))


class TestCacheStrategies:
    @pytest.mark.slow
    @pytest.mark.destructive
    def test_write_through_cache(self, tmp_path):
        with running_cluster(tmp_path, serves_resp=True) as cluster:
            with session(cluster.nodes[0]) as db, client(cluster.nodes[1]) as cache:
                db.execute(USERS)
                assert cache.set("acceptance:user:7", '{"name": "Ada"}')
                assert cache.rpush("queue", "job") == 1
                cache.config_set("maxmemory", "1gb")
            for node in cluster.nodes:
                node.kill()
            for node in cluster.nodes:
                node.start()
            for node in cluster.nodes:
                node.wait_ready()
            with session(cluster.nodes[2]) as db, client(cluster.nodes[0]) as cache:
                assert db.execute("SELECT name FROM acceptance_users WHERE id = 7").fetchone() == (
                    "Ada",
                )
                assert (cache.hget("acceptance:user:7", "name"), cache.lpop("queue")) == (
                    b"Ada",
                    b"job",
                )
                assert cache.config_get("maxmemory") == {"maxmemory": str(2**30)}

    def test_cache_aside_pattern(self, caches, db):
        cache, other = caches[1:]
        assert cache.get("acceptance:page:1") is None
        assert cache.set("acceptance:page:1", "fresh", ex=100)
        assert other.get("acceptance:page:1") == b"fresh"
        db.execute("UPDATE acceptance_users SET visits = 1 WHERE id = 2")
        assert other.get("acceptance:page:1") == b"fresh"
        db.execute("UPDATE acceptance_users SET visits = 1 WHERE id = 1")
        assert [it.get("acceptance:page:1") for it in caches] == [None] * 3

        # A slow reader misses, the row changes, and a second reader misses before the first fills.
        assert cache.get("acceptance:page:3") is None
        db.execute("UPDATE acceptance_users SET name = 'new' WHERE id = 3")
        assert cache.get("acceptance:page:3") is None
        assert cache.set("acceptance:page:3", "stale", ex=100)
        assert [it.get("acceptance:page:3") for it in caches] == [None] * 3
        assert cache.keys("acceptance:page:*") == []
