"""A client that caches keys learns of every change: by any node, by the shortcut, and by SQL."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from kit.cluster.nodes import running_cluster, wait_until
from kit.redis.resp import Raw, login_role

OPTIONS = """TRACKINGINFO; GETREDIR; CACHING yes; TRACKING x; TRACKING on x; TRACKING on PREFIX a;
TRACKING on REDIRECT -1; TRACKING on REDIRECT x; TRACKING on REDIRECT; TRACKING on BCAST OPTIN;
TRACKING on OPTIN OPTOUT; TRACKING on; GETREDIR; CACHING no; TRACKING on BCAST; TRACKING on OPTIN;
CACHING x; CACHING no; CACHING yes; TRACKINGINFO; TRACKING on OPTOUT; TRACKING off;
TRACKING on BCAST PREFIX a PREFIX ab; TRACKING on BCAST PREFIX b PREFIX a;
TRACKING on BCAST PREFIX bc; TRACKING on BCAST PREFIX c; TRACKINGINFO; TRACKING on"""
#: The options, the commands of the tracking client, and then those of another.
CASES = [
    ("", "MGET a b c; HGET h f; TTL t", "SET a 1; DEL b; HSET h f 1; SET other 1; DEL t"),
    ("", "GET a; GET b; LLEN l", "SET a 2 NX; LPOP l; COPY b c; EXPIRE a 100"),
    ("", "MULTI; GET a; INCR n; EXEC; EVAL redis.call('get','b') 1 b", "MSET a 2 b 2 n 2"),
    ("", "GET a; CLIENT TRACKING off", "SET a 2"),
    ("", "GET a", "FLUSHDB"),
    ("OPTIN", "GET a; CLIENT CACHING yes; MULTI; GET b; EXEC; GET c", "MSET a 2 b 2 c 2"),
    ("OPTOUT", "GET a; CLIENT CACHING no; GET b; GET c", "MSET a 2 b 2 c 2"),
    ("BCAST PREFIX a PREFIX c", "GET b", "MSET a 2 ab 2 b 2; SADD c 1"),
]
ALL = "all"


def commands(text):
    return [it.split() for it in text.split(";")]


@contextmanager
def tracking(port, *options, login=()):
    with Raw(port) as raw:
        raw("HELLO", 3, *(("AUTH", *login) if login else ()))
        assert raw("CLIENT", "TRACKING", "on", *options) == "+OK"
        yield raw


def invalidated(reader):
    """Return the keys of all invalidations so far. A script of the client itself brings them."""
    keys = set()
    for words in (["EVAL", "return 1", 0], ["PING"]):
        reader.send(*words)
        while isinstance(reply := reader.read(), tuple):
            _, named = reply[1]
            keys |= {ALL} if named == "_" else {it.decode() for it in named}
    return keys


def test_the_options_get_the_replies_of_redis(same_replies):
    same_replies([["CLIENT", *it] for it in commands(OPTIONS)] + commands("RESET; CLIENT GETREDIR"))


def test_options_that_cannot_be_kept_are_refused(raw):
    assert "NOLOOP" in raw("CLIENT", "TRACKING", "on", "NOLOOP")
    assert "256 prefixes" in raw("CLIENT", "TRACKING", "on", "BCAST", *["PREFIX", "a"] * 257)
    assert "not allowed" in raw.pipeline(commands("MULTI; CLIENT TRACKING on"))[1]


@pytest.mark.parametrize(("options", "reads", "writes"), CASES)
def test_the_same_keys_are_invalidated_once(cache_node, redis_port, options, reads, writes):
    def outcome(port):
        with Raw(port) as writer:
            writer.pipeline(commands("FLUSHALL; MSET a 1 b 1"))
            with tracking(port, *options.split()) as reader:
                reader.pipeline(commands(reads))
                writer.pipeline(commands(writes))
                first = invalidated(reader)
                writer("SET", "a", 3)
                return first, invalidated(reader)

    assert outcome(cache_node.resp.port) == outcome(redis_port)


def test_an_invalidation_follows_the_reply_and_reaches_a_blocked_client(cache_node, raw):
    message = (">", [b"invalidate", [b"a"]])
    with tracking(cache_node.resp.port) as reader:
        assert reader.pipeline(commands("GET a; SET a 1")) == ["_", "+OK"]
        assert (reader("PING"), reader.read()) == (message, "+PONG")
        assert (invalidated(reader), reader("GET", "a")) == (set(), b"1")
        reader.send("BLPOP", "never", 0)
        raw("SET", "a", 2)
        assert reader.read() == message


def test_a_subscriber_gets_redirected_invalidations_until_it_leaves(cache_node, raw):
    with Raw(cache_node.resp.port) as subscriber:
        number = subscriber("CLIENT", "ID")[1:]
        subscriber("SUBSCRIBE", "__redis__:invalidate")
        with tracking(cache_node.resp.port, "REDIRECT", number) as reader:
            reader("MGET", "a", "b")
            raw("SET", "a", 1)
            assert subscriber.read() == [b"message", b"__redis__:invalidate", [b"a"]]
            subscriber.__exit__()
            wait_until(cache_node, "it has left", lambda: not raw("CLIENT", "LIST", "ID", number))
            raw("SET", "b", 1)
            assert reader.read() == (">", [b"tracking-redir-broken", f":{number}"])


@pytest.fixture
def prices(db, cache):  # noqa: ARG001 - it empties the cache
    db.execute("""
        CREATE TABLE prices (gone int, cents int, id int PRIMARY KEY)
          WITH (phantom.key_prefix = 'price:', phantom.follow_prefix = 'label:');
        ALTER TABLE prices DROP gone;
        INSERT INTO prices VALUES (10, 1), (20, 2)""")
    yield db
    db.execute("DROP TABLE prices")


def test_sql_invalidates_rows_in_any_spelling_and_their_followers(cache_node, prices):
    with tracking(cache_node.resp.port) as reader:
        reader("MGET", "price:1", "price:01", "label:1", "price:2", "price:3")
        with prices.transaction(force_rollback=True):
            prices.execute("DELETE FROM prices")
        prices.execute("UPDATE prices SET cents = 11 WHERE id = 1")
        assert invalidated(reader) == {"price:1", "price:01", "label:1"}
        prices.execute("UPDATE prices SET id = 3 WHERE id = 2")
        assert invalidated(reader) == {"price:2", "price:3"}
        reader.pipeline(commands("GET label:3; DEL price:3"))
        assert (reader("PING"), reader.read()) == ((">", [b"invalidate", [b"label:3"]]), "+PONG")
        for change in ("ADD note text", "RESET (phantom.key_prefix, phantom.follow_prefix)"):
            prices.execute(f"ALTER TABLE prices {change}")
            assert invalidated(reader) == {ALL}


@pytest.mark.slow
def test_a_role_learns_no_key_of_a_row_that_it_may_not_read(cache_node, prices, raw):
    port = cache_node.resp.port
    with login_role(cache_node, "phantom_cache", "phantom_scripts") as login:
        role = login["username"]
        for change, is_named in (
            ("SELECT", False),
            (f"GRANT SELECT ON prices TO {role}", True),
            ("ALTER TABLE prices RESET (phantom.follow_prefix), ENABLE ROW LEVEL SECURITY", False),
        ):
            prices.execute(change)
            with (
                tracking(port, "BCAST", "PREFIX", "p", login=login.values()) as listener,
                tracking(port, login=login.values()) as guesser,
            ):
                guesser("MGET", "price:1", "price:9", "plain")
                prices.execute("UPDATE prices SET cents = cents + 1 WHERE id = 1")
                assert invalidated(listener) == ({"price:1"} if is_named else {ALL})
                assert invalidated(guesser) == ({"price:1"} if is_named else {"price:1", "price:9"})

        with tracking(port, login=login.values()) as reader:
            number = raw("CLIENT", "ID")[1:]
            assert "does not exist" in reader("CLIENT", "TRACKING", "on", "REDIRECT", number)
            prices.execute(f"REVOKE phantom_cache FROM {role}")
            with pytest.raises(EOFError):
                reader.read()
        raw("AUTH", *login.values())
        assert raw("CLIENT", "TRACKING", "on").startswith("-NOPERM")


@pytest.mark.slow
def test_expiry_and_floods_of_changes_invalidate(cache_node, raw):
    raw("SET", "brief", 1, "PX", 2_000)
    with tracking(cache_node.resp.port, "BCAST") as reader:
        assert reader.read() == (">", [b"invalidate", [b"brief"]])
        raw("SET", "large", bytes(3_000_000))
        assert invalidated(reader) == {"large"}
        raw("APPEND", "large", 1)
        assert invalidated(reader) == {ALL}
        raw("MSET", *range(20_002))
        assert invalidated(reader) == {ALL}
        raw("SET", "c", 1)
        assert invalidated(reader) == {"c"}


@pytest.mark.slow
def test_a_cache_follows_the_writes_of_other_nodes_and_is_dropped_without_them(tmp_path):
    def write(node):
        with Raw(node.resp.port) as writer:
            for _ in range(150):
                writer("INCR", "n")

    with running_cluster(tmp_path, nodes=3, serves_resp=True) as cluster:
        *others, own = cluster.nodes
        with tracking(own.resp.port) as reader, ThreadPoolExecutor() as pool:
            writes = pool.map(write, others)
            # It reads only after an invalidation, so a missed one would leave it waiting.
            reader.send("GET", "n")
            while (reply := reader.read()) != b"300":
                if isinstance(reply, tuple):
                    reader.send("GET", "n")
            list(writes)
            for node in others:
                node.kill()
            while reader.read() != (">", [b"invalidate", "_"]):
                pass
