"""Commands read as many rows as Redis documents steps, and a pipeline shares its commits."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster
from kit.redis.resp import Raw, frame

from phantomdb.server.redis.store.tables import SHARDS

READ = "phantomdb_keys_read_total"
#: Each reads a bounded number of rows, or few more for each level of a tree. N is half the size.
BOUNDED = {
    "RPUSH l done; LREM l -1 done": 100,
    "LPUSH l done; LREM l 1 done": 100,
    "LPOS l 3; LPOS l LAST RANK -1; LINDEX l N": 100,
    "LINSERT l AFTER 2 new; LREM l 1 new": 150,
    "SINTER t few; SINTERCARD 2 t few; SDIFF few t": 100,
    "ZINTER 2 z few; ZINTERCARD 2 z t2; ZDIFF 2 few z": 100,
    "ZRANK z N": 600,
    "ZREVRANK z N": 600,
    "ZRANGE z N N": 600,
    "ZRANGEBYSCORE z 0 +inf LIMIT N 2": 600,
    "ZCOUNT z 7 (LAST": 1_200,
    "ZINCRBY z 1 N; ZINCRBY z -1 N": 100,
    "XRANGE x N + COUNT 2; XLEN x; XREAD COUNT 2 STREAMS x N": 100,
    "XADD x * f 1; XREADGROUP GROUP g bo COUNT 2 STREAMS x >": 100,
    "XPENDING x g; XPENDING x g - + 2 bo; XAUTOCLAIM x g bo 0 N COUNT 2": 150,
}
#: Each reads its collection once.
WHOLE = ["LRANGE l 0 -1", "HGETALL h", "SMEMBERS t", "ZRANGE z 0 -1", "XRANGE x - +"]


@pytest.fixture(scope="module")
def cache_node(tmp_path_factory):
    """Run a node whose counters include no sweeps of the databases that other tests have made."""
    with running_cluster(tmp_path_factory.mktemp("costs"), nodes=1, serves_resp=True) as cluster:
        yield cluster.nodes[0]


def fill(raw, size):
    for first in range(0, size, 1_000):
        numbers = range(first, first + 1_000)
        pairs = [part for it in numbers for part in (it, it)]
        raw.pipeline([["RPUSH", "l", *numbers], ["SADD", "t", *numbers]])
        raw.pipeline([["HSET", "h", *pairs], ["ZADD", "z", *pairs]])
        raw.pipeline([["MULTI"], *(["XADD", "x", f"{it}-1", "f", 1] for it in numbers), ["EXEC"]])
    raw.pipeline([["SADD", "few", 1, 2], ["SADD", "t2", 3], ["XGROUP", "CREATE", "x", "g", 0]])
    for _ in range(0, size, 1_000):
        raw("XREADGROUP", "GROUP", "g", "ann", "COUNT", 900, "STREAMS", "x", ">")


def rows_read(node, raw, text, size):
    """Return the rows that commands read. Background work adds some, so the least counts."""
    numbers = {"N": size // 2 + 77, "LAST": size - 1, "(LAST": f"({size - 1}"}
    counts = []
    for _ in range(3):
        before = metric(node, READ)
        for command in text.split(";"):
            reply = raw(*(numbers.get(word, word) for word in command.split()))
            assert not isinstance(reply, str) or not reply.startswith(("-", "$-", "*-")), command
        counts.append(metric(node, READ) - before)
    return min(counts)


def check_costs(node, raw, size):
    whole = {it: rows_read(node, raw, it, size) / size for it in WHOLE}
    assert {it: ratio for it, ratio in whole.items() if not 1 <= ratio < 1.2} == {}
    counts = {it: rows_read(node, raw, it, size) for it in BOUNDED}
    assert {it: count for it, count in counts.items() if count > BOUNDED[it]} == {}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("size", [1_000, pytest.param(100_000, marks=pytest.mark.slow)])
def test_commands_read_only_the_rows_that_they_need(cache_node, raw, size):
    fill(raw, size)
    check_costs(cache_node, raw, size)


def test_the_first_member_is_found_without_passing_those_that_were_removed(cache_node, raw):
    raw("ZADD", "z", *(part for it in range(300) for part in (10**9 + it, f"later{it}")))
    for first in range(0, 4_000, 1_000):
        raw("ZADD", "z", *(part for it in range(first, first + 1_000) for part in (it, it)))
        assert raw("ZREMRANGEBYSCORE", "z", 0, first + 1_000) == ":1000"
    assert rows_read(cache_node, raw, "ZRANGEBYSCORE z -inf +inf LIMIT 0 1", 0) < 400


@pytest.fixture(params=[1, 4], ids=["one shard", "four shards"])
def database(request, raw, db):
    """Select a database whose tables have a number of shards, and give its number."""
    raw.pipeline([["CONFIG", "SET", "key-shards", request.param], ["SELECT", 7], ["HLEN", "none"]])
    raw("CONFIG", "SET", "key-shards", SHARDS)
    yield 7
    db.execute("DROP TABLE kv.keys7, kv.items7")


@pytest.mark.slow
def test_statistics_of_the_tables_make_no_command_read_more(cache_node, raw, db, database):
    analyze = f"ANALYZE kv.keys{database}, kv.items{database}"
    db.execute(analyze)  # These are outdated at once.
    fill(raw, 10_000)
    check_costs(cache_node, raw, 10_000)
    raw("FLUSHDB")
    fill(raw, 10_000)
    db.execute(analyze)
    check_costs(cache_node, raw, 10_000)


def commits(node):
    paths = ("one_group", "several_groups")
    return sum(metric(node, f'phantomdb_commits_total{{path="{it}"}}') for it in paths)


@pytest.mark.parametrize("words", [("SET",), ("HSET", "field")], ids=lambda it: it[0])
def test_concurrent_pipelines_take_about_one_commit_each(cache_node, raw, database, words):
    with Raw(cache_node.resp.port) as other:
        other("SELECT", database)
        before = commits(cache_node)
        for start in range(0, 320, 32):
            for at, client in enumerate((raw, other)):
                keys = range(start + 16 * at, start + 16 * at + 16)
                client.socket.sendall(b"".join(frame(words[0], k, *words[1:], 1) for k in keys))
            assert len({it.read() for it in (raw, other) for _ in range(16)}) == 1
    assert 10 <= commits(cache_node) - before <= 25
    assert raw("DBSIZE") == ":320"


def test_no_reader_sees_a_later_set_of_a_pipeline_without_the_earlier(cache_node, raw, database):
    def write(name):
        with Raw(cache_node.resp.port) as writer:
            writer("SELECT", database)
            for value in range(1, 31):
                sets = [["SET", f"{name}{at % 8}", 2 * value + at // 8] for at in range(12)]
                assert set(writer.pipeline(sets)) == {"+OK"}

    def values(name):
        found = raw("MGET", *(f"{name}{at}" for at in range(8)))
        return [0 if it == "$-1" else int(it) for it in found]

    with ThreadPoolExecutor(4) as pool:
        writing = [pool.submit(write, name) for name in "abcd"]
        while not all(it.done() for it in writing):
            assert (seen := values("a")) == sorted(seen, reverse=True)
    assert [it.result() for it in writing] == [None] * 4
    assert [values(name) for name in "abcd"] == [[61] * 4 + [60] * 4] * 4


def test_pipelines_that_fill_several_rounds_at_once_lose_no_write(cache_node, raw, database):
    with ExitStack() as stack:
        clients = [stack.enter_context(Raw(cache_node.resp.port)) for _ in range(30)]
        assert {it("SELECT", database) for it in clients} == {"+OK"}
        own = [[f"{number}:{at}" for at in range(20)] for number in range(len(clients))]
        for value in range(4):
            for client, keys in zip(clients, own, strict=True):
                client.socket.sendall(b"".join(frame("SET", it, value) for it in ("hot", *keys)))
        assert {it.read() for it in clients for _ in range(4 * 21)} == {"+OK"}
    assert raw("MGET", "hot", *(it for keys in own for it in keys)) == [b"3"] * 601


@pytest.mark.parametrize(
    "words", [("LRANGE", "l", 0, 99), ("EVAL", "return redis.call('incr', KEYS[1])", 1, "n")]
)
def test_a_pipeline_of_one_command_shares_its_statements(cache_node, raw, words):
    raw("RPUSH", "l", *range(1_000))
    counts = []
    for total in (60, 120, 180):
        before = metric(cache_node, "phantomdb_statements_total")
        assert raw.pipeline([words] * 60)[-1] in ([b"%d" % it for it in range(100)], f":{total}")
        counts.append(metric(cache_node, "phantomdb_statements_total") - before)
    assert min(counts) < 60


def test_a_repeated_range_of_a_list_sees_the_writes_between(raw):
    raw("RPUSH", "l", *range(1_000))
    first = ["LRANGE", "l", 0, 9]
    replies = raw.pipeline([first, ["LRANGE", "l", 1, 10], first, ["LPOP", "l"], first])
    assert [it[0] for it in replies if isinstance(it, list)] == [b"0", b"1", b"0", b"1"]


def test_a_repeated_write_of_a_small_key_is_one_statement(cache_node, raw):
    for words in (["HINCRBY", "h", "f", 1], ["RPUSH", "l", 1]):
        counts = []
        for total in range(1, 6):
            before = metric(cache_node, "phantomdb_statements_total")
            assert raw(*words) == f":{total}"
            counts.append(metric(cache_node, "phantomdb_statements_total") - before)
        assert min(counts) == 1


def test_a_renewed_time_to_live_is_one_statement_and_starts_anew(cache_node, raw):
    raw("HSET", "h", "f", 1)
    counts = []
    for seconds in (500, 100, 400, 200, 300):
        before = metric(cache_node, "phantomdb_statements_total")
        assert raw("EXPIRE", "h", seconds) == ":1"
        counts.append(metric(cache_node, "phantomdb_statements_total") - before)
        expires = raw("PEXPIRETIME", "h")
        raw("HINCRBY", "h", "f", 1)
        assert raw("PEXPIRETIME", "h") == expires
        assert seconds - 50 < int(raw("TTL", "h")[1:]) <= seconds
    assert min(counts) == 1


@pytest.mark.parametrize(
    ("later", "seconds"),
    [
        ("APPEND s b", 900),
        ("SET s b KEEPTTL", 900),
        ("EXPIRE s 100 NX", 900),
        ("EXPIRE s 1000 GT", 1_000),
        ("EXPIRE s 100", 100),
        ("PERSIST s", -1),
        ("GETEX s PERSIST", -1),
        ("GETSET s b", -1),
        ("GETDEL s", -2),
    ],
)
def test_a_later_command_of_its_transaction_sees_that_time_to_live(raw, later, seconds):
    for earlier in (["APPEND", "s", "a"], ["GETDEL", "s"]):
        raw(*earlier), raw(*earlier)  # The first may find that another test has left its row.
        raw.pipeline(
            [["MULTI"], ["APPEND", "s", "a"], ["EXPIRE", "s", 900], later.split(), ["EXEC"]]
        )
        assert int(raw("TTL", "s")[1:]) == pytest.approx(seconds, abs=20 * (seconds > 0))


def test_a_write_that_seems_to_change_nothing_checks_the_stored_row(raw, db):
    for change in ("DELETE FROM kv.keys0", "UPDATE kv.keys0 SET expires = 1"):
        assert [raw("SADD", "t", 1) for _ in range(3)][1:] == [":0", ":0"]
        db.execute(change)
        assert raw("SADD", "t", 1) == ":1"

    # This row has no version.
    assert [raw("LPOP", "s") for _ in range(2)] == ["$-1"] * 2
    db.execute("INSERT INTO kv.keys0 VALUES (phantom.kv_id('s'), 1, 'old')")
    assert all(raw("LPOP", "s").startswith("-WRONGTYPE") for _ in range(2))
    db.execute("DELETE FROM kv.keys0")
    assert raw("APPEND", "s", "a") == ":1"


def test_a_write_of_a_remembered_row_keeps_an_update_in_sql(raw, db):
    def update(assignment):
        raw("DEL", "n")
        # The first may find an outdated row, and is then not remembered.
        assert [raw("APPEND", "n", digit) for digit in "20"] == [":1", ":2"]
        db.execute(f"UPDATE kv.keys0 SET {assignment} WHERE id = phantom.kv_id('n')")

    update("value = phantom.kv_add(value, 5)")
    assert (raw("APPEND", "n", 1), raw("GET", "n")) == (":3", b"251")
    update("value = '7'")
    assert raw("GETDEL", "n") == b"7"
    update("expires = phantom.clock() + 900000")
    assert (raw("APPEND", "n", 1), int(raw("TTL", "n")[1:]) > 0) == (":3", True)


def test_watch_notices_an_update_in_sql(raw, db):
    raw("SET", "n", 1), raw("WATCH", "n")
    db.execute("UPDATE kv.keys0 SET value = '5' WHERE id = phantom.kv_id('n')")
    raw("MULTI"), raw("SET", "n", 2), raw("EXEC")
    assert raw("GET", "n") == b"5"


@pytest.mark.parametrize(("keys", "statements"), [(16, 1), (17, 2)])
def test_a_write_after_a_transaction_wastes_no_attempt(cache_node, raw, keys, statements):
    counts = []
    for _ in range(5):
        raw("RPUSH", 0, 1), raw("RPUSH", 0, 1)
        raw.pipeline([["MULTI"], *(["RPUSH", key, 1] for key in range(keys)), ["EXEC"]])
        before = metric(cache_node, "phantomdb_statements_total")
        raw("RPUSH", 0, 1)
        counts.append(metric(cache_node, "phantomdb_statements_total") - before)
    assert min(counts) == statements


def test_a_few_keys_are_locked_by_one_statement_and_written_by_another(cache_node, raw):
    counts = []
    for _ in range(5):
        before = metric(cache_node, "phantomdb_statements_total")
        raw.pipeline([["MULTI"], *(["RPUSH", key, 1] for key in range(15)), ["EXEC"]])
        counts.append(metric(cache_node, "phantomdb_statements_total") - before)
    assert min(counts) == 2


def test_such_a_write_sees_what_has_happened_to_the_key_meanwhile(raw, db):
    assert [raw("APPEND", "s", "a"), raw("SET", "s", "bb"), raw("APPEND", "s", "c")][2] == ":3"
    assert [raw("GETDEL", "s"), raw("SET", "s", "bb"), raw("APPEND", "s", "c")][2] == ":3"
    for change in ("DELETE FROM kv.keys0", "UPDATE kv.keys0 SET expires = 1"):
        for words, reply in ((["RPUSH", "l", 1], ":1"), (["LPOP", "l", 9], "*-1")):
            raw("RPUSH", "l", 1)
            raw("RPUSH", "l", 1)
            db.execute(change)
            assert raw(*words) == reply


def test_such_a_write_waits_for_a_lock_and_then_sees_its_holders_change(cache_node, raw, db):
    assert raw("RPUSH", "l", 1) == ":1"
    with db.transaction(), Raw(cache_node.resp.port) as other:
        db.execute("DELETE FROM kv.keys0 WHERE id = phantom.kv_id('l')")
        raw.send("RPUSH", "l", 2)
        assert [other("RPUSH", "beside", it) for it in range(2)] == [":1", ":2"]
    assert (raw.read(), raw("LRANGE", "l", 0, -1)) == (":1", [b"2"])


def test_transactions_on_different_keys_of_a_shard_share_commits(cache_node, raw):
    with ExitStack() as stack:
        clients = [stack.enter_context(Raw(cache_node.resp.port)) for _ in range(30)]
        for at, client in enumerate(clients):
            client.pipeline([["MULTI"], ["SADD", f"a{at}", 1], ["SADD", f"b{at}", 1]])
        before = commits(cache_node)
        cache_node.pause()  # So that all arrive together.
        for client in clients:
            client.send("EXEC")
        cache_node.resume()
        assert [it.read() for it in clients] == [[":1", ":1"]] * 30
    assert commits(cache_node) - before <= 10
    assert raw("DBSIZE") == ":60"
