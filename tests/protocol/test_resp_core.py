"""The core's half of the Redis protocol: internal sessions, frames, the shortcut, table options."""

import socket
import subprocess
from contextlib import ExitStack

import psycopg
import pytest
from kit.cluster.nodes import session, wait_until
from kit.redis.sql_bridge import TABLE, Wire, frame, running_bridge

from phantomdb.core.resp import kv_id

WRONG_TYPE = "-WRONGTYPE Operation against a key holding the wrong kind of value"


@pytest.fixture(scope="module")
def bridge(tmp_path_factory):
    with running_bridge(tmp_path_factory.mktemp("bridge")) as node:
        with session(node) as db:
            db.execute(TABLE)
        yield node


@pytest.fixture
def wire(bridge):
    with Wire(bridge) as wire:
        yield wire


@pytest.fixture
def db(bridge):
    with session(bridge) as db:
        yield db


def sql(wire, *statements):
    """Return each statement's count and rows, and whether a block is open; or the error."""
    return wire.value("SQL", repr([(text, parameters) for text, *parameters in statements]))


def counters(wire):
    return wire.value("USES")[1]


# Internal sessions.


def test_values_cross_an_internal_session_unchanged(wire):
    values = [b"\0\xff", "é'\\", -(2**63), 1.5, True, None]
    text = "SELECT $1::bytea, $2::text, $3::int8, $4::float8, $5::bool, $6::int2, '[1]'::jsonb"
    assert sql(wire, (text, *values)) == ([(1, [[*values, "[1]"]])], False)
    for name, items in [("bytea", [b'"\\', b""]), ("text", ['a"\\,', "NULL", None])]:
        [(_, rows)], _ = sql(wire, (f"SELECT * FROM unnest($1::{name}[])", items))
        assert rows == [[item] for item in items]
    large = b"x" * (3 << 20)
    assert sql(wire, ("SELECT $1::bytea", large))[0] == [(1, [[large]])]


def test_a_call_is_atomic_and_closing_rolls_back(bridge, wire, db):
    db.execute("CREATE TABLE atomic (k int PRIMARY KEY)")
    insert = "INSERT INTO atomic VALUES ($1)"
    assert sql(wire, (insert, 1), (insert, 1), ("SELECT 7",)).startswith("-23505")
    assert sql(wire, ("SELECT 7",), (insert, 1)) == ([(1, [[7]]), (1, [])], False)
    with Wire(bridge) as other:
        assert sql(other, ("BEGIN",), (insert, 2)) == ([(0, []), (1, [])], True)
    # It would wait for the lock if the transaction were still open.
    assert sql(wire, (insert, 2), ("SELECT count(*) FROM atomic",))[0][1] == (1, [[2]])


def test_more_texts_than_stay_prepared_give_their_own_results(wire):
    results, _ = sql(wire, *[(f"SELECT {number % 600}",) for number in range(700)])
    assert [rows for _, rows in results] == [[[number % 600]] for number in range(700)]


def test_a_session_has_the_rights_of_its_role_in_its_database(wire, db):
    db.execute("CREATE ROLE guest")
    db.execute("CREATE DATABASE elsewhere")
    wire.call("CONNECT", "guest", "elsewhere")
    who = "SELECT current_user::text, current_database()"
    assert sql(wire, (who,))[0] == [(1, [["guest", "elsewhere"]])]
    assert wire.call("CONNECT", "guest", "nowhere").startswith("-3D000")
    wire.call("CONNECT", "guest", "")
    assert sql(wire, ("SELECT * FROM kv.keys0",)).startswith("-42501")


# Functions.


def test_the_functions_hash_add_and_read_the_clock(db):
    assert db.execute("SELECT phantom.kv_id('k')").fetchone() == (kv_id(b"k"),)
    assert db.execute("SELECT phantom.kv_add('-5', 7)").fetchone() == (b"2",)
    for value in ("", " 1", "+1", "01", "-0", "1.0", str(2**63)):
        with pytest.raises(psycopg.errors.InvalidTextRepresentation):
            db.execute("SELECT phantom.kv_add($1, 1)", [value.encode()])
    with pytest.raises(psycopg.errors.NumericValueOutOfRange, match="would overflow"):
        db.execute(f"SELECT phantom.kv_add('{2**63 - 1}', 1)")
    skew = "SELECT abs(phantom.clock() - extract(epoch FROM now()) * 1000) < 60000"
    assert db.execute(skew).fetchone() == (True,)
    db.execute("CREATE VIEW hashed AS SELECT phantom.kv_id('k') AS id")
    assert "phantom.kv_id(" in db.execute("SELECT pg_get_viewdef('hashed')").fetchone()[0]


def test_a_rows_version_changes_with_its_own_writes_alone(db):
    db.execute("CREATE TABLE versioned (k int PRIMARY KEY, v int)")
    db.execute("INSERT INTO versioned VALUES (1, 0), (2, 0)")
    version = "SELECT phantom.row_version() FROM versioned WHERE k = 1"
    first = db.execute(version).fetchone()
    db.execute("UPDATE versioned SET v = 1 WHERE k = 2")
    assert db.execute(version).fetchone() == first
    db.execute("UPDATE versioned SET v = 0 WHERE k = 1")
    assert db.execute(version).fetchone() > first
    with pytest.raises(psycopg.errors.FeatureNotSupported):
        db.execute("SELECT phantom.row_version() FROM versioned")


@pytest.mark.parametrize("shards", [0, 4], ids=["local", "distributed"])
def test_a_lock_token_changes_with_write_locks_on_its_row_alone(bridge, db, shards):
    table = f"watched{shards}"
    db.execute(f"CREATE TABLE {table} (k int PRIMARY KEY, v int)")
    if shards:
        db.execute(f"SELECT create_distributed_table('{table}', 'k', shard_count => {shards})")
    db.execute(f"INSERT INTO {table} SELECT it, it FROM generate_series(1, 9) it")
    token = f"SELECT phantom.lock_token() FROM {table} WHERE k = 1"
    first = db.execute(token).fetchone()
    with session(bridge) as other:
        with other.transaction():
            other.execute(f"UPDATE {table} SET v = 0 WHERE k > 1")
            other.execute(f"SELECT FROM {table} WHERE k = 1 FOR SHARE")
            assert db.execute(token).fetchone() == first
        with other.transaction(force_rollback=True):
            other.execute(f"UPDATE {table} SET v = 0 WHERE v = 1")
            with pytest.raises(psycopg.errors.LockNotAvailable):
                db.execute(token)
    assert first != db.execute(token).fetchone() == db.execute(token).fetchone()
    for misuse in (
        token.replace("k = 1", "v = 1"),
        f"{token} FOR SHARE",
        token.partition("FROM")[0],
    ):
        with pytest.raises(psycopg.errors.FeatureNotSupported):
            db.execute(misuse)


# The shortcut.


def test_the_shortcut_answers_plain_commands_in_order(wire):
    expected = {
        "GET a": None,
        "SET a 1": "+OK",
        "set a 2": "+OK",
        "MSET b 3 c x": "+OK",
        "SET a 9 NX": None,
        "SET a 9 XX": "+python SET",
        "INCRBY a 5": 7,
        "INCR c": "+python INCR",
        "DECR new": -1,
        "MGET a none c a": [b"7", None, b"x", b"7"],
        "SETEX t 100 v": "+OK",
        "TTL a": -1,
        "PTTL none": -2,
        "EXISTS a a none": 2,
        "DEL a b b none": 2,
        "MSET d 1 d 2": "+python MSET",
        "SET d 1 EX 0": "+python SET",
        "GET b": None,
        "PING": "+PONG",
    }
    assert dict(zip(expected, wire.pipeline(*expected), strict=True)) == expected
    assert 0 < wire.call("TTL", "t") <= 100


@pytest.mark.parametrize("padding", [0, 300_000], ids=["lookup", "statement"])
def test_expired_rows_are_absent_and_collections_have_the_wrong_type(wire, db, padding):
    def store():
        db.execute("DELETE FROM kv.keys0")
        text = "INSERT INTO kv.keys0 VALUES (phantom.kv_id($1), $2, $3, phantom.clock() + $4)"
        for key, kind, ttl_ms in [(b"old", 2, 0), (b"hash", 2, None), (b"follower", 6, None)]:
            db.execute(text, [key, kind, b"1" * padding, ttl_ms])

    store()
    reads = wire.pipeline("GET hash", "GET old", "TTL old", "MGET hash", "EXISTS old follower hash")
    assert reads == [WRONG_TYPE, None, -2, [None], 1]
    writes = wire.pipeline("INCR hash", "INCR old", "TTL old", "SET follower x NX", "SET hash y")
    assert writes == [WRONG_TYPE, 1, -1, "+OK", "+OK"]
    assert wire.call("MGET", "hash", "follower") == [b"y", b"x"]
    store()
    assert wire.call("DEL", "old", "hash", "follower") == 1


def test_the_shortcut_obeys_grants_and_revocations(wire, db):
    db.execute("CREATE ROLE reader")
    assert wire.call("SET", "secret", "1") == "+OK"
    wire.call("CONNECT", "reader", "")
    for change, reply in [
        ("GRANT SELECT ON kv.keys0 TO reader", "+python GET"),
        ("GRANT USAGE ON SCHEMA kv TO reader", b"1"),
        ("REVOKE SELECT ON kv.keys0 FROM reader", "+python GET"),
    ]:
        db.execute(change)
        assert wire.pipeline("GET secret", "SET secret 2") == [reply, "+python SET"], change


def test_eviction_learns_of_uses_and_can_stop_writes(wire):
    wire.call("CONFIGURE", "free")
    before = counters(wire)
    wire.pipeline("SET hot 12345", "GET hot", "GET cold")
    [(_, hot), (_, cold)], after = wire.value("USES", "hot", "cold")
    assert (hot, cold) == (6, 0)
    grown = {name: after[name] - before[name] for name in ("hits", "misses", "bytes_written")}
    assert grown == {"hits": 1, "misses": 1, "bytes_written": 8 + 3 + 5}
    wire.call("CONFIGURE", "full")
    replies = wire.pipeline("SET hot 1", "INCR hot", "GET hot", "DEL hot")
    wire.call("CONFIGURE", "free")
    assert replies == ["+python SET", "+python INCR", b"12345", 1]


def test_concurrent_sets_share_statements_and_a_locked_key_holds_up_only_its_own(bridge, wire, db):
    assert wire.call("SET", "locked", "0") == "+OK"
    with ExitStack() as stack:
        others = [stack.enter_context(Wire(bridge)) for _ in range(20)]
        assert all(other.call("PING") == "+PONG" for other in others)
        with db.transaction():
            db.execute("DELETE FROM kv.keys0 WHERE id = phantom.kv_id('locked')")
            wire.socket.sendall(frame("SET", "locked", "1"))
            for number, other in enumerate(others):
                sets = [(f"own{number}", "early"), ("common", "x"), (f"own{number}", str(number))]
                other.socket.sendall(b"".join(frame("SET", *it) for it in sets))
            assert {other.read() for other in others for _ in range(3)} == {"+OK"}
    assert wire.read() == "+OK"
    values = wire.call("MGET", "locked", "common", *(f"own{number}" for number in range(20)))
    assert values == [b"1", b"x", *(b"%d" % number for number in range(20))]


# Frames and limits.


@pytest.mark.parametrize(
    ("broken", "why"),
    [
        (b"*x\r\n", "invalid multibulk length"),
        (b"*1048577\r\n", "invalid multibulk length"),
        (b"*1\r\n$16777217\r\n", "invalid bulk length"),
        (b"*1\r\n$-1\r\n", "invalid bulk length"),
        (b"*1\r\n\r\n", "expected '$', got '\\r'"),
        (b"*1\r\n$1\r\nabc", "expected CRLF after bulk data"),
        (b'GET "a\r\n', "unbalanced quotes in request"),
        (b"a" * 70_000, "too big inline request"),
        (b"POST / HTTP/1.1\r\nSET a 1\r\n", "this port does not serve HTTP"),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_a_broken_frame_closes_its_connection_alone(bridge, wire, broken, why):
    with Wire(bridge) as other:
        other.socket.sendall(b"SET 'in line' \"\\x41\"\r\n" + broken)
        assert other.input.read() == f"+OK\r\n-ERR Protocol error: {why}\r\n".encode()
    assert wire.call("GET", "in line") == b"A"


def test_a_pipeline_that_is_written_whole_before_any_read_is_answered(wire):
    key, value, count = "k" * 1_000, b"v" * 1_000, 20_000
    assert wire.call("SET", key, value) == "+OK"
    wire.socket.sendall(frame("GET", key) * count)
    assert all(wire.read() == value for _ in range(count))


@pytest.mark.parametrize("is_subscriber", [False, True], ids=["pipeline", "subscriber"])
def test_a_client_that_never_reads_is_dropped(bridge, wire, is_subscriber):
    key = "k" * 1_000
    wire.call("SET", key, "v" * 100_000)
    before = counters(wire)["slow_clients"]
    with Wire(bridge) as slow:
        if is_subscriber:
            slow.socket.sendall(frame("FLOOD", "100"))
        else:
            with pytest.raises(ConnectionError):
                slow.socket.sendall(frame("GET", key) * 100_000)
        wait_until(bridge, "it is dropped", lambda: counters(wire)["slow_clients"] == before + 1)


def test_a_half_closed_client_is_answered_and_its_blocking_command_ends(wire):
    wire.socket.sendall(b"SET half 1\r\nWAIT\r\nGET half\r\n")
    assert wire.read() == "+OK"
    wire.socket.shutdown(socket.SHUT_WR)
    assert wire.input.read() == b"+python WAIT\r\n$1\r\n1\r\n"


# Table options.


def test_prefixes_take_keys_from_the_shortcut_and_survive_a_dump(bridge, wire, db):
    db.execute("CREATE TABLE users (id int PRIMARY KEY, name text)")
    db.execute("ALTER TABLE users SET (phantom.key_prefix = 'u:', phantom.follow_prefix = 'page')")
    db.execute("SELECT create_distributed_table('users', 'id', shard_count => 4)")
    bound = [("public", "users", "u:", "page", "id", (("id", "integer"), ("name", "text")))]
    assert wire.value("BINDINGS") == bound
    replies = wire.pipeline("GET u:1", "MGET x page1", "GET u")
    assert replies == ["+python GET", "+python MGET", None]
    connect = ["-h", bridge.pg.host, "-p", str(bridge.pg.port), "-U", "postgres"]
    dump = subprocess.check_output(["pg_dump", *connect, "-t", "users"], timeout=60)
    db.execute("DROP TABLE users")
    assert wire.value("BINDINGS") == []
    subprocess.run(["psql", *connect, "-qv", "ON_ERROR_STOP=1"], input=dump, check=True, timeout=60)
    assert wire.value("BINDINGS") == bound
    db.execute("ALTER TABLE users RESET (phantom.key_prefix)")
    options = db.execute("SELECT reloptions FROM pg_class WHERE relname = 'users'").fetchone()
    assert options == (["phantom.follow_prefix=page"],)
    assert wire.call("GET", "u:1") is None
    db.execute("DROP TABLE users")


@pytest.mark.parametrize(
    ("statements", "sqlstate"),
    [
        ("ALTER TABLE t SET (phantom.follow_prefix = 'taken:more')", "42710"),
        ("CREATE TABLE u (k int PRIMARY KEY) WITH (phantom.key_prefix = 'ta')", "42710"),
        ("ALTER TABLE t SET (phantom.key_prefix = '')", "22023"),
        ("ALTER TABLE t SET (phantom.key_prefix)", "22023"),
        ("ALTER TABLE t SET (phantom.prefix = 'x')", "22023"),
        ("CREATE TABLE u (k int); ALTER TABLE u SET (phantom.key_prefix = 'x')", "42P16"),
        ("CREATE TABLE u (a int, b int, PRIMARY KEY (a, b)) WITH (phantom.key_prefix=x)", "42P16"),
        ("CREATE TEMP TABLE u (k int PRIMARY KEY) WITH (phantom.key_prefix = 'x')", "42P16"),
        ("CREATE VIEW u AS SELECT 1; ALTER TABLE u SET (phantom.key_prefix = 'x')", "22023"),
        (
            (
                "CREATE ROLE owner; ALTER TABLE t OWNER TO owner; SET LOCAL ROLE owner; "
                "ALTER TABLE t SET (phantom.follow_prefix = 'x')"
            ),
            "42501",
        ),
    ],
)
def test_a_prefix_that_cannot_work_is_refused(db, statements, sqlstate):
    with db.transaction(force_rollback=True):
        db.execute("CREATE TABLE t (k int PRIMARY KEY) WITH (phantom.key_prefix = 'taken:')")
        with pytest.raises(psycopg.Error) as refused:
            db.execute(statements)
    assert refused.value.sqlstate == sqlstate, refused.value
