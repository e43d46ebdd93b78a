"""Unmodified clients: redis-cli, redis-benchmark, redis-py and Django."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from kit.cluster.nodes import wait_until
from kit.redis.resp import Raw, client

DJANGO = """
import sys
from django.conf import settings
backend = "django.core.cache.backends.redis.RedisCache"
settings.configure(CACHES={"default": {"BACKEND": backend, "LOCATION": sys.argv[1]}})
from django.core.cache import cache
cache.set("user", {"name": "Ada"}, 100)
assert cache.get("user") == {"name": "Ada"}
assert not cache.add("user", 1) and cache.add("count", 1)
assert (cache.incr("count", 5), cache.decr("count")) == (6, 5)
cache.set_many({"a": [1], "b": None}, 100)
assert cache.get_many(["a", "b", "c"]) == {"a": [1], "b": None}
assert cache.touch("a", None) and not cache.touch("c")
assert cache.get_or_set("lazy", lambda: 7) == 7
cache.set("a", 1, 0)
cache.delete_many(["b"])
assert not cache.has_key("a") and not cache.has_key("b") and cache.delete("lazy")
cache.clear()
assert cache.get("user") is None
"""


def run(*command, given=b""):
    done = subprocess.run(command, input=given, capture_output=True, timeout=120, check=False)
    assert (done.returncode, done.stderr) == (0, b""), done.stdout
    return done.stdout.decode()


@pytest.mark.slow
def test_redis_cli_runs_commands_pipes_and_scans(cache_node, cache):
    cli = ("redis-cli", "-p", str(cache_node.resp.port))
    assert run(*cli, given=b'SET a "x y"\nGET a\nRPUSH l 1 2\n').split("\n") == [
        "OK",
        "x y",
        "2",
        "",
    ]
    assert run(*cli, "-3", "--no-raw", "LRANGE", "l", "0", "-1") == '1) "1"\n2) "2"\n'
    inline = b"".join(b"HSET h f%d v\r\n" % number for number in range(300))
    assert "errors: 0, replies: 300" in run(*cli, "--pipe", given=inline)
    assert sorted(run(*cli, "--scan").split()) == ["a", "h", "l"]
    assert "has 300 fields" in run(*cli, "--bigkeys")
    assert cache.hlen("h") == 300


@pytest.mark.slow
def test_redis_benchmark_runs_all_its_tests(cache_node, cache):
    out = run("redis-benchmark", "-p", str(cache_node.resp.port), "-n", "40", "-c", "5", "--csv")
    assert len(out.splitlines()) == 21
    assert (cache.get("counter:__rand_int__"), cache.llen("mylist")) == (b"40", 40)


@pytest.mark.slow
def test_djangos_cache_backend_works(cache_node):
    run(sys.executable, "-c", DJANGO, f"redis://{cache_node.resp}/1")


@pytest.mark.usefixtures("cache")
@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.slow
def test_a_lock_and_watch_each_keep_increments_apart(cache_node, protocol):
    def add(pipeline):
        number = int(pipeline.get("watched") or 0)
        pipeline.multi()
        pipeline.set("watched", number + 1)

    def work(_):
        for _ in range(5):
            with cache.lock("lock", timeout=100, sleep=0.005) as lock:
                cache.set("locked", int(cache.get("locked") or 0) + 1)
                assert lock.extend(10)
            cache.transaction(add, "watched")

    with client(cache_node, protocol=protocol) as cache, ThreadPoolExecutor(4) as pool:
        cache.script_flush()
        list(pool.map(work, range(4)))
        assert cache.mget("locked", "watched", "lock") == [b"20", b"20", None]


@pytest.mark.parametrize("is_transaction", [False, True])
def test_a_failed_command_leaves_its_pipeline_standing(cache, is_transaction):
    pipeline = cache.pipeline(transaction=is_transaction)
    pipeline.set("a", "x").incr("a").sadd("s", 1).set("k" * 5_000, 1).append("a", "y").get("a")
    replies = pipeline.execute(raise_on_error=False)
    failed = [at for at, reply in enumerate(replies) if isinstance(reply, redis.ResponseError)]
    assert (failed, replies[-1]) == ([1, 3], b"xy")


@pytest.mark.slow
def test_cursors_return_each_lasting_element_once_despite_writes(cache):
    names = {b"%d" % number for number in range(400)}
    cache.mset(dict.fromkeys(names, 1))
    cache.sadd("x:set", *names)
    cache.hset("x:hash", mapping=dict.fromkeys(names, 1))
    cache.zadd("x:sorted", dict.fromkeys(names, 1))
    for scan, write in (
        (cache.scan_iter(count=50), lambda name: cache.set(name, 1)),
        (cache.sscan_iter("x:set", count=50), lambda name: cache.sadd("x:set", name)),
        (cache.hscan_iter("x:hash", count=50), lambda name: cache.hset("x:hash", name, 1)),
        (cache.zscan_iter("x:sorted", count=50), lambda name: cache.zadd("x:sorted", {name: 1})),
    ):
        seen = []
        for found in scan:
            seen.append(found[0] if isinstance(found, tuple) else found)
            if len(seen) % 50 == 0:
                write(f"x:{len(seen)}")
        assert sorted(it for it in seen if not it.startswith(b"x:")) == sorted(names)


@pytest.mark.parametrize("size", [10, 400])
def test_random_members_are_members_and_vary(cache, size):
    names = {b"%d" % number for number in range(size)}
    cache.sadd("set", *names)
    assert len(set(cache.srandmember("set", 8)) & names) == 8
    repeated = cache.srandmember("set", -500)
    assert len(repeated) == 500
    assert len(set(repeated) & names) > 5
    assert len({cache.srandmember("set") for _ in range(15)}) > 1
    popped = [*cache.spop("set", 5), cache.spop("set")]
    assert sorted([*popped, *cache.smembers("set")]) == sorted(names)
    assert cache.randomkey() == b"set"


@pytest.mark.slow
def test_a_large_collection_is_read_at_one_moment(cache):
    cache.hset("totals", mapping=dict.fromkeys(range(300), 0))

    def move():
        for _ in range(30):
            cache.pipeline().hincrby("totals", 0, 1).hdel("totals", 1).execute()
            cache.pipeline().hincrby("totals", 0, -1).hset("totals", 1, 0).execute()

    with ThreadPoolExecutor(1) as pool:
        moving = pool.submit(move)
        while not moving.done():
            length, value = cache.pipeline(False).hlen("totals").hget("totals", 0).execute()  # noqa: FBT003
            assert length + int(value) == 300
        moving.result()


def test_blocked_clients_are_served_in_order_and_one_that_left_takes_nothing(cache_node, cache):
    def wait_blocked(count):
        def holds():
            return cache.info("clients")["blocked_clients"] == count

        wait_until(cache_node, f"{count} clients are blocked", holds)

    wait_blocked(0)
    port = cache_node.resp.port
    with Raw(port) as first, Raw(port) as second:
        with Raw(port) as leaving:
            for count, raw in enumerate((leaving, first, second), 1):
                raw.send("BLPOP", "other", "jobs", 0)
                wait_blocked(count)
        wait_blocked(2)
        cache.rpush("jobs", 1, 2, 3)
        assert (first.read(), second.read()) == ([b"jobs", b"1"], [b"jobs", b"2"])
    assert cache.lrange("jobs", 0, -1) == [b"3"]


def test_replies_can_be_muted_and_connections_killed(raw, cache):
    for words in ("CLIENT REPLY SKIP", "INCR n", "CLIENT REPLY OFF", "INCR n"):
        raw.send(*words.split())
    assert raw.pipeline([["CLIENT", "REPLY", "ON"], ["GET", "n"]]) == ["+OK", b"2"]
    number = raw("CLIENT", "ID")[1:]
    assert number in [it["id"] for it in cache.client_list()]
    assert cache.client_kill_filter(_id=number) == 1
    with pytest.raises(EOFError):
        raw.read()
    assert cache.command()["mset"]["step_count"] == 2


def test_concurrent_clients_of_large_collections_lose_and_repeat_nothing(cache):
    cache.rpush("jobs", *range(400))
    cache.zadd("scores", dict.fromkeys(range(200), 0))

    def work(worker):
        popped = []
        for number in range(8):
            popped.append(cache.lpop("jobs") if worker % 2 else cache.rpop("jobs"))
            cache.zincrby("scores", 1, 196 + number)
        return popped

    with ThreadPoolExecutor(12) as pool:
        popped = [int(job) for jobs in pool.map(work, range(12)) for job in jobs]
    assert sorted(popped) == [*range(48), *range(352, 400)]
    assert (cache.zcount("scores", 12, 12), cache.zcard("scores")) == (8, 204)
