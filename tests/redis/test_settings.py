"""Keyspace notifications, SENTINEL and CLUSTER, which are off until CONFIG SET enables them."""

from contextlib import contextmanager

import pytest
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.redis.resp import Raw, memory_limit
from redis.cluster import RedisCluster
from redis.crc import key_slot
from redis.sentinel import Sentinel


@contextmanager
def setting(cache, name, value):
    before = cache.config_get(name)[name]
    cache.config_set(name, value)
    try:
        yield
    finally:
        cache.config_set(name, before)


def test_a_plain_client_sees_a_plain_server(raw):
    assert "sentinel-master-name" in raw("SENTINEL", "MASTERS")
    assert "cluster support disabled" in raw("CLUSTER", "SHARDS")
    assert b"redis_mode:standalone" in raw("INFO", "server")


def test_a_sentinel_client_finds_the_node(cache_node, cache, raw):
    address = cache_node.resp.host, cache_node.resp.port
    with setting(cache, "sentinel-master-name", "main"):
        monitor = Sentinel([address])
        assert monitor.discover_master("main") == address
        with monitor.slave_for("main") as found:
            assert found.set("a", 1)
        monitor.sentinels[0].close()
        assert raw("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "other") == "*-1"
        assert raw("SENTINEL", "MASTER", "other").startswith("-ERR No such master")
        assert b"cluster_enabled:0" in raw("INFO", "cluster")


def test_a_cluster_client_finds_the_node(cache_node, cache, raw):
    host, port = cache_node.resp.host, cache_node.resp.port
    with setting(cache, "cluster-enabled", "yes"), RedisCluster(host, port) as cluster:
        assert (cluster.rpush("l", 2, 1), cluster.sort("l")) == (2, [b"1", b"2"])
        [[_, slots, _, [node]]] = raw("CLUSTER", "SHARDS")
        assert (slots, node[:4]) == (
            [":0", ":16383"],
            [b"id", raw("CLUSTER", "MYID"), b"port", f":{port}"],
        )
        assert cluster.cluster_nodes()[f"{host}:{port}"]["slots"] == [["0", "16383"]]
        assert cluster.cluster_info()["cluster_state"] == "ok"
        for key in (b"a", b"{a}b", b"a{}{b}", b"}{b", b"x{{a}}"):
            assert raw("CLUSTER", "KEYSLOT", key) == f":{key_slot(key)}"


@pytest.mark.slow
def test_each_expired_or_evicted_key_is_announced_once(cache_node, cache, raw):
    def received(count):
        return sorted(tuple(subscriber.read()[2:]) for _ in range(count))

    with setting(cache, "notify-keyspace-events", "KEx"), Raw(cache_node.resp.port) as subscriber:
        subscriber("PSUBSCRIBE", "__key*")
        raw.pipeline([["SET", "swept", 1, "PX", 1], ["SET", "kept", 1, "EX", 1_000]])
        assert received(2) == [
            (b"__keyevent@0__:expired", b"swept"),
            (b"__keyspace@0__:swept", b"expired"),
        ]
        cache.config_set("notify-keyspace-events", "Exe")
        cache.pipeline().rpush("reused", 1).pexpire("reused", 1).execute()
        while cache.exists("reused"):
            pass
        assert (cache.rpush("reused", 2), received(1)) == (
            1,
            [(b"__keyevent@0__:expired", b"reused")],
        )
        with memory_limit(cache, 1, "volatile-ttl"):
            assert received(1) == [(b"__keyevent@0__:evicted", b"kept")]


@pytest.mark.slow
def test_generic_events_start_once_no_connection_could_delete_unannounced(tmp_path):
    configure = ("CONFIG", "SET", "notify-keyspace-events")
    with running_cluster(tmp_path, nodes=3, serves_resp=True) as cluster:
        one, two, _ = cluster.nodes
        with Raw(one.resp.port) as operator, Raw(two.resp.port) as subscriber:
            subscriber("SUBSCRIBE", "__keyevent@0__:del")
            wait_until(one, "it knows its peers", lambda: operator("PUBSUB", "CHANNELS"))
            with Raw(two.resp.port) as early:
                early("SET", "session", 1)
                assert "1 open connection" in operator(*configure, "Egx")
            wait_until(one, "it is accepted", lambda: operator(*configure, "Egx") == "+OK")
            with Raw(two.resp.port) as late:
                assert late("DEL", "session") == ":1"
            assert subscriber.read()[2] == b"session"

            # A node that learns of the setting without having been asked closes such connections.
            assert operator(*configure, "") == "+OK"
            with session(one) as db:
                db.execute("UPDATE kv.settings SET value = 'Eg' WHERE name LIKE 'notify%'")
            with pytest.raises(EOFError):
                operator.read()
