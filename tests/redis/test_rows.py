"""Keys that are rows of tables or follow them, the rights of roles, and the sweeper."""

import itertools
import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import psycopg
import pytest
import redis
import trio
from kit.cluster.certified import certified_cluster, made_certificates
from kit.cluster.nodes import STATEMENT_S, wait_until
from kit.redis.resp import Raw, client, login_role, memory_limit
from kit.sharding.splits import halve

from phantomdb.server.node.world import RealWorld
from phantomdb.server.redis.store.tables import SHARDS, Tables
from phantomdb.tools.processes import free_ports

#: The node remembers a key's misses for ten seconds, so tests of fills take rows of their own.
UNUSED_IDS = itertools.count(1_000)


@pytest.fixture
def things(db):
    db.execute("""
        CREATE TABLE "odd ""things" (
            id int PRIMARY KEY, r text UNIQUE, stock int CHECK (stock >= 0), price numeric,
            tags text[], extra jsonb, is_new bool DEFAULT true, data bytea);
        ALTER TABLE "odd ""things"
            SET (phantom.key_prefix = 'thing:', phantom.follow_prefix = 'view:');
        INSERT INTO "odd ""things" (id, r, stock) VALUES (1, 'one', 5), (2, 'two', 0)""")
    yield '"odd ""things"'
    db.execute('DROP TABLE "odd ""things"')


@pytest.mark.usefixtures("things")
def test_a_row_survives_a_round_trip_through_json(raw):
    row = (
        r"""{"id":3,"r":"'); --é","stock":null,"price":0.10000000000000000001,"""
        r""""tags":["a\"\\",null],"""
        r""""extra":{"a": [1.10, "x"]},"is_new":false,"data":"\\x00ff"}"""
    )
    assert raw("SET", "thing:3", row) == "+OK"
    assert raw("GET", "thing:3").decode() == row
    assert raw("SET", "thing:3", '{"stock": 1}', "NX") == "$-1"
    assert raw("SET", "thing:4", '{"stock": 1}', "XX") == "$-1"
    assert raw("HSET", "thing:3", "stock", 2, "r", "three") == ":1"
    assert raw("HDEL", "thing:3", "price", "nosuch") == ":1"
    assert raw("HMGET", "thing:3", "stock", "price", "is_new") == [b"2", "$-1", b"false"]
    assert raw("MSET", "plain", 1, "thing:4", "{}") == "+OK"
    plain, row, nothing = raw("MGET", "plain", "thing:4", "thing:x")
    assert (plain, json.loads(row)["is_new"], nothing) == (b"1", True, "$-1")
    assert raw("FLUSHALL") == "+OK"
    assert raw("DEL", "thing:3", "plain", "thing:4", "thing:5", "thing:x") == ":2"


def test_a_key_follows_the_new_type_of_its_column(raw, db, things):
    large = 1 << 40
    assert raw("GET", "thing:1")
    assert raw("HGET", "thing:1", "r") == b"one"
    assert raw("DEL", "thing:2") == ":1"
    db.execute(f"ALTER TABLE {things} ALTER id TYPE bigint; UPDATE {things} SET id = {large}")
    assert raw("HGET", f"thing:{large}", "r") == b"one"
    assert json.loads(raw("GET", f"thing:{large}"))["id"] == large
    assert raw("DEL", f"thing:{large}") == ":1"


def test_a_value_is_not_rounded_to_the_former_type_of_its_column(raw, db, things):
    for type_name, stored in (("real", b"1.2345679"), ("numeric", b"1.23456789012")):
        db.execute(f"ALTER TABLE {things} ALTER price TYPE {type_name}")
        raw("HSET", "thing:1", "price", "1.23456789012")
        assert raw("HGET", "thing:1", "price") == stored


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (["SET", "thing:1", '{"stock": -1}'], "violates check constraint"),
        (
            ["MSET", "plain", 1, "thing:1", '{"stock": 1}', "thing:2", '{"r": "one"}'],
            "duplicate key",
        ),
        (["SET", "thing:1", '{"stock": "many"}'], "invalid input syntax"),
        (["SET", "thing:1", '{"id": 2}'], "must match the key"),
        (["SET", "thing:1", '{"stock\\" = 0 --": 1}'], "does not exist"),
        (["SET", "thing:1", "[" * 100_000], "must be a JSON object"),
        (["SET", "thing:1", '{"r": "\\ud800"}'], "must be a JSON object"),
        (["SET", "thing:1", '{"r": "\\u0000"}'], "ERR"),
        (["SET", "thing:1", "{}", "EX", 5], "cannot expire"),
        (["HINCRBY", "thing:1", "stock", -6], "violates check constraint"),
        (["HINCRBY", "thing:1", "id", 10], "must match the key"),
        (["RENAME", "plain", "thing:1"], "not supported"),
        (["XADD", "view:1", "*", "f", 1], "can only hold a string"),
        (["LPUSH", "view:1", "x"], "can only hold a string"),
    ],
    ids=lambda it: str(it)[:40],
)
def test_a_refused_write_changes_nothing_and_leaves_its_transaction(raw, db, things, words, error):
    before = db.execute(f"SELECT * FROM {things} ORDER BY id").fetchall()
    assert error in raw(*words)
    *_, (first, refusal, last) = raw.pipeline(
        [["MULTI"], ["INCR", "n"], words, ["INCR", "n"], ["EXEC"]]
    )
    assert (first, error in refusal, last) == (":1", True, ":2")
    assert db.execute(f"SELECT * FROM {things} ORDER BY id").fetchall() == before
    assert raw("KEYS", "*") == [b"n"]


@pytest.mark.slow
def test_scripts_and_watch_see_concurrent_changes_of_a_row(cache, raw, db, things):
    add = "redis.call('hset', KEYS[1], 'stock', redis.call('hget', KEYS[1], 'stock') + 1)"
    with ThreadPoolExecutor(1) as pool:
        adding = pool.submit(lambda: [cache.eval(add, 1, "thing:2") for _ in range(20)])
        for _ in range(20):
            db.execute(f"UPDATE {things} SET stock = stock + 1 WHERE id = 2")
        adding.result()
    assert raw("HGET", "thing:2", "stock") == b"40"
    raw("WATCH", "thing:2")
    db.execute(f"UPDATE {things} SET stock = 0 WHERE id = 2")
    assert raw.pipeline([["MULTI"], ["INCR", "n"], ["EXEC"]])[-1] == "*-1"


def test_only_a_fill_after_a_miss_of_an_existing_row_is_kept(raw, db, things):
    assert (raw("SET", "view:1", "blind"), raw("GET", "view:1")) == ("+OK", "$-1")
    assert (raw("SET", "view:1", "a"), raw("APPEND", "view:1", "b")) == ("+OK", ":2")
    assert (raw("MGET", "view:1", "view:9"), raw("KEYS", "*")) == ([b"ab", "$-1"], [b"view:1"])
    assert (raw("SET", "view:9", "no row"), raw("GET", "view:9")) == ("+OK", "$-1")
    assert raw("HINCRBY", "thing:1", "stock", 1) == ":6"
    assert raw("EXISTS", "view:1") == ":0"
    db.execute(f"ALTER TABLE {things} RESET (phantom.follow_prefix)")
    assert raw("GET", "view:1") == "$-1"


@pytest.mark.parametrize(
    "write",
    [
        "UPDATE {t} SET r = 'never' WHERE id = {id}",
        "UPDATE {t} SET stock = 9 WHERE stock = 77",
        "DELETE FROM {t} WHERE id = {id}; INSERT INTO {t} (id, r) VALUES ({id}, 'never')",
        "TRUNCATE {t}; INSERT INTO {t} (id, r) VALUES ({id}, 'never')",
    ],
    ids=["by key", "by scan", "replace", "truncate"],
)
def test_a_fill_is_dropped_if_the_row_was_locked_since_its_miss(raw, db, things, write):
    for steps in (
        "miss fill",
        "write rollback miss fill",
        "write miss fill rollback",
        "miss write fill rollback",
        "write miss rollback fill",
        "miss write rollback fill",
    ):
        key = f"view:{(row := next(UNUSED_IDS))}"
        db.execute(f"INSERT INTO {things} (id, stock) VALUES ({row}, 77)")
        sql = {"write": "BEGIN; " + write.format(t=things, id=row), "rollback": "ROLLBACK"}
        commands = {"miss": ("GET", key), "fill": ("SET", key, "page")}
        for step in steps.split():
            db.execute(sql[step]) if step in sql else raw(*commands[step])
        assert raw("GET", key) == (b"page" if steps.endswith("miss fill") else "$-1"), steps


def test_a_fill_is_kept_while_other_rows_are_written_and_statistics_collected(raw, db, things):
    key = f"view:{(row := next(UNUSED_IDS))}"
    db.execute(f"INSERT INTO {things} (id) VALUES ({row})")
    assert raw("GET", key) == "$-1"
    db.execute(f"ANALYZE {things}")
    with db.transaction():
        db.execute(f"UPDATE {things} SET stock = 1 WHERE id = 1")
        assert raw.pipeline([["SET", key, "page"], ["GET", key]]) == ["+OK", b"page"]


@pytest.mark.slow
def test_a_fill_is_dropped_while_a_large_transaction_has_written_its_row(raw, db, things):
    written, other = next(UNUSED_IDS), next(UNUSED_IDS)
    db.execute(f"INSERT INTO {things} (id) VALUES ({written}), ({other})")
    with db.transaction(force_rollback=True):
        # Beyond a size, a transaction's writes are stored at once, and hold no locks.
        db.execute(
            f"INSERT INTO {things} (id, data) "
            "SELECT -it, repeat('x', 100000)::bytea FROM generate_series(1, 100) it"
        )
        db.execute(f"UPDATE {things} SET data = repeat('y', 3000000)::bytea WHERE id = {written}")
        for key in (f"view:{written}", f"view:{other}"):
            assert raw.pipeline([["GET", key], ["SET", key, "page"]]) == ["$-1", "+OK"]
    assert raw("MGET", f"view:{written}", f"view:{other}") == ["$-1", b"page"]


def test_a_fill_needs_a_miss_on_its_own_connection(cache_node, raw, db, things):
    db.execute(f"INSERT INTO {things} (id) VALUES (21)")
    with Raw(cache_node.resp.port) as refresher, db.transaction():
        db.execute(f"SELECT FROM {things} WHERE id = 21 FOR SHARE")  # A reader is no writer.
        assert raw.pipeline([["GET", "view:21"], ["SET", "view:21", "new"]]) == ["$-1", "+OK"]
        assert refresher("GET", "view:21") == b"new"
        assert refresher.pipeline([["SET", "view:21", "old"], ["GET", "view:21"]]) == ["+OK", "$-1"]


def test_a_round_trip_keeps_both_kinds_of_null(raw, db, things):
    db.execute(f"UPDATE {things} SET extra = 'null' WHERE id = 1")
    for key in ("thing:1", "thing:2"):
        assert raw("SET", key, raw("GET", key)) == "+OK"
    found = db.execute(f"SELECT extra::text FROM {things} ORDER BY id").fetchall()
    assert found == [("null",), (None,)]


def test_a_transaction_does_not_read_a_page_of_a_row_that_it_has_changed(raw, things):  # noqa: ARG001
    raw.pipeline([["GET", "view:2"], ["SET", "view:2", "page"]])
    commands = [["MULTI"], ["GET", "view:2"], ["DEL", "thing:2"], ["GET", "view:2"], ["EXEC"]]
    assert raw.pipeline(commands)[-1] == [b"page", ":1", "$-1"]


@pytest.mark.slow
def test_a_role_has_only_what_was_granted(cache_node, raw, db, things):
    def is_denied(*words):
        return str(raw(*words)).startswith("-NOPERM")

    raw("SET", "key", 1)
    with login_role(cache_node) as login:
        role = login["username"]
        assert raw("AUTH", role, login["password"]) == "+OK"
        keys = ["GET key", "HSET h a 1", "FLUSHALL", "SCAN 0", "SUBSCRIBE c", "PUBLISH c m"]
        others = ["GET thing:1", "EVAL return(1) 0", "SCRIPT FLUSH", "CONFIG SET maxmemory 1"]
        assert [it for it in keys + others if not is_denied(*it.split())] == []
        assert raw("CLIENT", "KILL", "USER", "default") == ":0"
        db.execute(f"GRANT SELECT ON {things} TO {role}; GRANT phantom_scripts TO {role}")
        assert raw("HGET", "thing:1", "r") == b"one"
        assert is_denied("DEL", "thing:1")
        assert is_denied("EVAL", "return redis.call('get', 'key')", 0)
        db.execute(f"GRANT phantom_cache TO {role}")
        assert (raw("GET", "key"), raw("HSET", "h", "a", 1)) == (b"1", ":1")
        db.execute(f"REVOKE phantom_cache, phantom_scripts FROM {role}")
        assert is_denied("HGET", "h", "a")
        wait_until(cache_node, "scripts are denied", lambda: is_denied("EVAL", "return 1", 0))
        db.execute(f"REVOKE ALL ON {things} FROM {role}; DROP ROLE {role}")
        with pytest.raises(EOFError):
            raw.read()
        db.execute(f"CREATE ROLE {role} LOGIN PASSWORD '{login['password']}' IN ROLE phantom_cache")
        with client(cache_node, **login) as again:
            assert again.hget("h", "a") == b"1"


@pytest.mark.slow
def test_an_untrusted_client_needs_tls_and_a_password_or_a_certificate(tmp_path):
    made, [port] = made_certificates(tmp_path), free_ports(1, RealWorld.make().random)
    options = ("--listen-resp", f"127.0.0.1:{port}")
    files = made.client("postgres")
    tls = {"ssl": True, "ssl_ca_certs": files["sslrootcert"], "retry": None}
    with certified_cluster(tmp_path, made, *options), Raw(port) as plain:
        for words in (["GET", "a"], ["AUTH", "x"], ["HELLO", 3], ["INFO"], ["MULTI"]):
            assert plain(*words).startswith("-NOAUTH")
        for password in (None, "wrong"):
            with (
                redis.Redis("localhost", port, password=password, **tls) as cache,
                pytest.raises(redis.AuthenticationError),
            ):
                cache.ping()
        certificate = {"ssl_certfile": files["sslcert"], "ssl_keyfile": files["sslkey"]}
        with redis.Redis("localhost", port, **tls, **certificate) as cache:
            assert cache.client_info()["user"] == "postgres"


@pytest.mark.slow
def test_the_sweeper_deletes_expired_keys_and_orphaned_items_alone(cache_node, cache, db):
    for key in ("kept", "deleted", "overwritten", "expired"):
        cache.rpush(key, *range(300))
    cache.pipeline().delete("deleted").pexpire("expired", 1).execute()
    cache.set("overwritten", 1)
    counts = "SELECT (SELECT count(*) FROM kv.keys0), (SELECT count(*) FROM kv.items0)"
    wait_until(cache_node, "rows are swept", lambda: db.execute(counts).fetchone() == (2, 300))
    assert cache.lrange("kept", 0, -1) == [b"%d" % number for number in range(300)]


@pytest.mark.slow
def test_the_sweeper_spares_the_items_of_a_dump_whose_keys_are_not_restored_yet(
    cache_node, raw, db
):
    url = f"postgresql://postgres@{db.info.host}:{db.info.port}/postgres"

    def psql(script):
        command = ["psql", "--quiet", "--set", "ON_ERROR_STOP=1", url]
        subprocess.run(command, input=script, text=True, check=True, timeout=STATEMENT_S)

    def is_swept():
        return db.execute("SELECT count(*) FROM kv.items0").fetchone() == (0,)

    raw.pipeline([["SELECT", 4], ["RPUSH", "list", *range(300)], ["SELECT", 0]])
    command = ["pg_dump", "--clean", "--table", "kv.*4", url]
    dump = subprocess.check_output(command, text=True, timeout=STATEMENT_S)
    at = dump.index("COPY kv.keys4")
    # Each half of the dump would have one of psql's paired restrictions.
    first, second = (re.sub(r"(?m)^\\(un)?restrict.*", "", it) for it in (dump[:at], dump[at:]))
    psql(first)
    for _ in range(3):  # So that a whole walk over the databases lies between the halves.
        raw.pipeline([["RPUSH", "garbage", *range(300)], ["DEL", "garbage"]])
        wait_until(cache_node, "database 0 is swept", is_swept)
    psql(second)
    assert raw.pipeline([["SELECT", 4], ["LINDEX", "list", 299]]) == ["+OK", b"299"]
    db.execute("DROP TABLE kv.keys4, kv.items4")


@pytest.mark.slow
def test_a_volatile_policy_without_expiring_keys_refuses_growth(cache_node, raw, cache):
    cache.sadd("large", *range(1_000))
    with memory_limit(cache, 1_000, "volatile-lru"):
        wait_until(cache_node, "writes get OOM", lambda: raw("SET", "a", 1).startswith("-OOM"))
        assert raw("EVAL", "return redis.call('sadd', 'large', 'x')", 0).startswith("-OOM")
        assert (raw("SREM", "large", 1), raw("SCARD", "large")) == (":1", ":999")
        cache.config_set("maxmemory-policy", "allkeys-random")
        wait_until(cache_node, "the set is evicted", lambda: raw("EXISTS", "large") == ":0")
    assert raw("SET", "a", 1) == "+OK"


def test_dropped_tables_are_created_again(raw, db):
    raw.pipeline([["SELECT", 5], ["HSET", "h", "a", 1]])
    db.execute("DROP TABLE kv.keys5, kv.items5")
    assert (raw("GET", "h"), raw("HSET", "h", "a", 1)) == ("$-1", ":1")


def lanes_and_shards(db, rows):
    """Return the distinct pairs of a lane and a shard, for rows of database 6."""

    async def query(text):
        return SimpleNamespace(rows=db.execute(text).fetchall())

    tables = Tables(SimpleNamespace(query=query))
    trio.run(tables.read_shards)
    pairs = {(tables.shard_of(6, row_id[8:]), shard) for row_id, shard in rows}
    assert len(dict(pairs)) == len(pairs)
    return pairs


def test_a_setting_shards_only_new_tables_and_each_shard_has_one_lane(raw, db):
    shards = "SELECT id, get_shard_id_for_distribution_column('kv.keys{}', id) FROM kv.keys{}"
    pairs = [part for number in range(100) for part in (b"\0%d" % number, 1)]
    assert raw("CONFIG", "SET", "key-shards", 3) == "+OK"
    try:
        raw.pipeline([["MSET", *pairs], ["SELECT", 6], ["MSET", *pairs]])
    finally:
        raw("CONFIG", "SET", "key-shards", SHARDS)
    assert len({shard for _, shard in db.execute(shards.format(0, 0))}) == 1
    assert len(lanes_and_shards(db, db.execute(shards.format(6, 6)))) == 3
    halve(db, "kv.keys6")
    assert len(lanes_and_shards(db, db.execute(shards.format(6, 6)))) == 4
    assert raw("EXISTS", *pairs[::2]) == ":100"
    db.execute("DROP TABLE kv.keys6, kv.items6")


def test_a_key_that_sql_has_locked_delays_no_other_key(cache_node, raw, db):
    locked, *others = range(15)
    raw("RPUSH", locked, 1)
    with Raw(cache_node.resp.port) as waiting:
        with db.transaction():
            db.execute("SELECT FROM kv.keys0 FOR UPDATE")
            waiting.send("RPUSH", locked, 2)
            assert {raw("RPUSH", key, 1) for key in others} == {":1"}
        assert waiting.read() == ":2"


def test_policies_apply_to_the_keys_of_rows(cache_node, raw, db, things):
    enable = f"ALTER TABLE {things} ENABLE ROW LEVEL SECURITY"
    with pytest.raises(psycopg.errors.InvalidTableDefinition):
        db.execute(enable)
    db.execute(f"ALTER TABLE {things} RESET (phantom.follow_prefix)")
    with login_role(cache_node) as login:
        db.execute(f"GRANT ALL ON {things} TO {login['username']}")
        assert raw("AUTH", *login.values()) == "+OK"
        assert raw("HGET", "thing:2", "r") == b"two"
        db.execute(f"{enable}; CREATE POLICY stocked ON {things} USING (stock > 0)")
        assert raw("HGET", "thing:1", "r") == b"one"
        assert [raw(it, "thing:2") for it in ("GET", "EXISTS", "DEL")] == ["$-1", ":0", ":0"]
        assert raw("HSET", "thing:1", "stock", 0).startswith("-NOPERM")
        assert raw("SET", "thing:2", '{"stock": 9}').startswith("-")
        assert db.execute(f"SELECT stock FROM {things} ORDER BY id").fetchall() == [(5,), (0,)]
        db.execute(f"REVOKE ALL ON {things} FROM {login['username']}")
