"""Several serving processes share the requests of a node, which still acts as one server."""

import base64
import http.client
import json
import time
from contextlib import ExitStack, closing, contextmanager

import pytest
import redis
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.serving import children_of
from kit.redis.resp import Raw, client, login_role, memory_limit
from kit.search.indexes import ids, new_name, ok, wait_green

from phantomdb.server.admin.login import APART_S, FREE_GUESSES
from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.slow

PROCESSES = 3
#: Each process gets some of these.
KEYS = [f"key{it}" for it in range(12)]


def cluster_of(directory, nodes):
    command = ("env", f"PHANTOMDB_SERVING_PROCESSES={PROCESSES}", *COMMAND)
    return running_cluster(
        directory, nodes=nodes, command=command, serves_resp=True, serves_search=True
    )


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with cluster_of(tmp_path_factory.mktemp("several"), 1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def cache(node):
    with client(node) as opened:
        opened.flushall()
        yield opened


@contextmanager
def search_connections(node):
    """Give open connections, of which each process gets some."""
    with ExitStack() as stack:
        address = node.search.host, node.search.port
        made = [http.client.HTTPConnection(*address, timeout=60) for _ in range(2 * PROCESSES)]
        for connection in made:
            stack.enter_context(closing(connection)).connect()
        yield made


@contextmanager
def searchers(node):
    """Give functions that each send requests over a connection of their own."""

    def sender(connection):
        def send(method, path, body):
            connection.request(method, path, json.dumps(body), {"content-type": "application/json"})
            reply = json.loads(connection.getresponse().read())
            assert "error" not in reply, reply
            return reply

        return send

    with search_connections(node) as connections:
        yield [sender(it) for it in connections]


@contextmanager
def waking_each_process(node, times):
    before = {it: it.num_ctx_switches() for it in children_of(node)}
    yield
    woken = [sum(it.num_ctx_switches()) - sum(old) for it, old in before.items()]
    assert (len(woken), min(woken) >= times) == (PROCESSES, True), woken


def test_commands_are_spread_by_key_and_counted_together(node, cache):
    cache.config_resetstat()
    with waking_each_process(node, 60):
        for count in range(1, 31):
            assert {cache.hincrby(key, "n") for key in KEYS} == {count}
    assert {cache.hget(key, "n") for key in KEYS} == {b"30"}
    assert cache.info("stats")["keyspace_hits"] == len(KEYS)
    assert len(cache.client_list()) == 1


def test_a_connection_keeps_its_database_protocol_and_transaction(node, cache):
    with Raw(node.resp.port) as raw:
        raw.pipeline([("HELLO", 3), ("SELECT", 1)])
        for key in KEYS:
            assert raw("WATCH", key) == "+OK"
            replies = raw.pipeline([("hset", key, "f", 1), ("HGETALL", key), ("HGET", key)])
            assert replies[:2] == [":1", ("%", [b"f", b"1"])]
            assert "wrong number" in replies[2]
            assert [raw("MULTI"), raw("HDEL", key, "f"), raw("EXEC")] == ["+OK", "+QUEUED", "_"]
    assert cache.dbsize() == 0


@pytest.mark.parametrize("words", [("HINCRBY", "f", 1), ("APPEND", "a")], ids=lambda it: it[0])
def test_a_write_and_its_expire_are_one_statement_each(node, cache, words):
    def statements(key):
        before = metric(node, "phantomdb_statements_total")
        cache.execute_command(words[0], key, *words[1:])
        assert cache.expire(key, 500)
        return metric(node, "phantomdb_statements_total") - before

    # Background work adds some, so one such round is enough.
    assert [key for key in KEYS if all(statements(key) > 2 for _ in range(20))] == []


def test_a_blocked_consumer_learns_that_its_stream_has_expired(node, cache):
    with ExitStack() as stack:
        consumers = {key: stack.enter_context(Raw(node.resp.port)) for key in KEYS}
        for key, raw in consumers.items():
            raw("XGROUP", "CREATE", key, "g", 0, "MKSTREAM")
            raw.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", key, ">")
        wait_until(node, "all wait", lambda: cache.info("clients")["blocked_clients"] == len(KEYS))
        assert all(cache.expire(key, 0) for key in KEYS)
        assert {raw.read().split()[0] for raw in consumers.values()} == {"-UNBLOCKED"}


def test_wrong_passwords_count_together(node):
    def statuses(connections, user, password):
        secret = base64.b64encode(f"{user}:{password}".encode()).decode()
        for connection in connections:
            connection.request("GET", "/none*/_count", headers={"authorization": f"Basic {secret}"})
        for connection in connections:
            response = connection.getresponse()
            response.read()
            yield response.status

    with login_role(node) as login, search_connections(node) as connections:
        began = time.monotonic()
        found = [it for _ in range(4) for it in statuses(connections, login["username"], "wrong")]
        most = FREE_GUESSES + (time.monotonic() - began) / APART_S
        assert FREE_GUESSES <= found.count(401) == len(found) - found.count(429) <= most
        wait_until(
            node,
            "the right password works",
            lambda: set(statuses(connections, *login.values())) == {200},
        )


def test_large_values_pass_through_every_process(cache):
    fields = {b"%d" % it: bytes(400_000) for it in range(4)}
    for key in KEYS[:6]:
        cache.hset(key, mapping=fields)
        assert cache.hgetall(key) == fields


def test_a_waiting_pop_comes_before_the_pushers_next_command(node, cache):
    with Raw(node.resp.port) as raw:
        for key in KEYS:
            raw.send("BLPOP", key, 0)
            wait_until(node, "the pop waits", lambda: cache.info("clients")["blocked_clients"] == 1)
            assert (cache.rpush(key, "x"), cache.llen(key)) == (1, 0)
            assert raw.read() == [key.encode(), b"x"]


def test_a_tracker_learns_of_the_writes_of_all_processes(node, cache):
    with Raw(node.resp.port) as raw:
        raw.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON")])
        assert {raw("SCARD", key) for key in KEYS} == {":0"}
        for key in KEYS:
            cache.sadd(key, 1)
        assert {raw.read()[1][1][0].decode() for _ in KEYS} == set(KEYS)


def test_events_and_the_memory_limit_cover_all_keys(node, cache):
    with Raw(node.resp.port) as raw:
        raw("SUBSCRIBE", "__keyevent@0__:hset")
        cache.config_set("notify-keyspace-events", "Eh")
        for key in KEYS:
            cache.hset(key, "f", 1)
            assert raw.read()[2] == key.encode()
        cache.config_set("notify-keyspace-events", "")
    with Raw(node.resp.port) as raw, memory_limit(cache, 1, "noeviction"):
        wait_until(node, "the cache is full", lambda: raw("RPUSH", "list", 1).startswith("-OOM"))
        assert {raw("HSET", key, "g", 1)[:4] for key in KEYS} == {"-OOM"}


def test_a_new_role_does_not_get_the_sessions_of_its_namesake(node, cache):
    cache.hset("first", "f", 1)
    with login_role(node, "phantom_cache") as login, session(node) as db:
        with client(node, **login) as member:
            assert {member.hlen(key) for key in KEYS} == {0}
        name = login["username"]
        db.execute(f"ALTER ROLE {name} RENAME TO former_{name}")
        db.execute(f"CREATE ROLE {name} LOGIN PASSWORD '{login['password']}'")
        with client(node, **login) as other:
            for key in KEYS:
                with pytest.raises(redis.exceptions.NoPermissionError):
                    other.hlen(key)


def test_searches_are_spread_and_a_scroll_continues_on_any_connection(node):
    index = new_name()
    with searchers(node) as senders:
        for at, send in enumerate(senders):
            send("PUT", f"/{index}/_doc/{at}", {f"field{at}": 1})
            body = {"query": {"term": {f"field{at}": 1}}}
            assert {ids(it("POST", f"/{index}/_search", body))[0] for it in senders} == {str(at)}
        with waking_each_process(node, 30):
            for send in senders * 30:
                send("POST", f"/{index}/_count", {})

        for opener in senders:
            page = opener("POST", f"/{index}/_search?%73croll=1m", {"size": 1})
            body = {"scroll_id": page["_scroll_id"]}
            pages = [ids(it("POST", "/_search/scroll", body)) for it in senders]
            assert pages == [["1"], ["2"], ["3"], ["4"], ["5"], []]


def test_remote_shards_answer_every_process_also_after_one_was_killed(tmp_path):
    with cluster_of(tmp_path, 2) as cluster:
        node = cluster.nodes[0]
        ok(node, "PUT", "/a", {"settings": {"number_of_shards": 4, "number_of_replicas": 0}})
        wait_green(node, "a")
        for at in range(20):
            ok(node, "PUT", f"/a/_doc/{at}", {"text": "x " * 20_000})

        def check():
            with searchers(node) as senders, client(node) as cache:
                assert {len(ids(it("POST", "/a/_search", {"size": 30}))) for it in senders} == {20}
                assert len({cache.hincrby(key, "n") for key in KEYS}) == 1

        check()
        former = set(children_of(node))
        max(former, key=lambda it: it.pid).kill()
        wait_until(
            node, "all are replaced", lambda: len(set(children_of(node)) - former) == PROCESSES
        )
        check()
        assert former.isdisjoint(children_of(node))


def test_the_first_miss_of_a_followed_key_allows_its_fill(node, cache):
    with session(node) as db:
        db.execute("CREATE TABLE pages (id int PRIMARY KEY); INSERT INTO pages VALUES (1)")
        for key in KEYS:
            db.execute(f"ALTER TABLE pages SET (phantom.follow_prefix = '{key}:')")
            assert cache.get(f"{key}:1") is None
            cache.set(f"{key}:1", "x")
            assert cache.get(f"{key}:1") == b"x"
            db.execute("ALTER TABLE pages RESET (phantom.follow_prefix)")
            cache.rpush("list", 1)
