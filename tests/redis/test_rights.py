"""A role's rights hold in scripts, transactions and subscriptions, and after they change."""

import time

import pytest
from kit.cluster.nodes import running_cluster, wait_until
from kit.redis.resp import Raw, login_role, without_connect

from phantomdb.server.admin.login import APART_S


@pytest.fixture
def member(cache_node, cache):  # noqa: ARG001 - it creates the cache's roles
    """Give the name of a role that may use keys and scripts, and its connection."""
    with (
        login_role(cache_node, "phantom_cache", "phantom_scripts") as login,
        Raw(cache_node.resp.port) as raw,
    ):
        assert authenticate(raw, login["username"]) == "+OK"
        yield login["username"], raw


def authenticate(raw, role):
    """Return the reply to AUTH. Wrong passwords of earlier tests may throttle this host."""
    reply = raw("AUTH", role, "a long one")
    if "too many wrong passwords" not in reply:
        return reply
    time.sleep(APART_S)
    return raw("AUTH", role, "a long one")


def log_in(node, role):
    with Raw(node.resp.port) as raw:
        return authenticate(raw, role)


def test_a_script_has_no_more_rights_than_its_client(cache_node, raw):
    with login_role(cache_node, "phantom_scripts") as login, Raw(cache_node.resp.port) as runner:
        assert authenticate(runner, login["username"]) == "+OK"
        raw("SUBSCRIBE", "orders")
        for words in ("'publish', 'orders', 'x'", "'flushall'", "'keys', '*'", "'dbsize'"):
            for call in ("call", "pcall"):
                assert runner("EVAL", f"return redis.{call}({words})", 0).startswith("-NOPERM")
        assert "not allowed from script" in runner("EVAL", "redis.call('config', 'resetstat')", 0)
        assert raw("PING") == [b"pong", b""]


def test_a_reader_cannot_run_a_write_that_would_change_nothing(cache_node, raw, db):
    raw("SADD", "t", 1)
    with login_role(cache_node) as login, Raw(cache_node.resp.port) as reader:
        role = login["username"]
        db.execute(f"GRANT USAGE ON SCHEMA kv TO {role}; GRANT SELECT ON kv.keys0 TO {role}")
        assert [authenticate(reader, role), reader("SCARD", "t")] == ["+OK", ":1"]
        assert raw("SADD", "t", 1) == ":0"
        assert reader("SADD", "t", 1).startswith("-NOPERM")


def test_a_script_of_a_member_publishes(member, raw):
    raw("SUBSCRIBE", "orders")
    assert member[1]("EVAL", "return redis.call('publish', 'orders', 'x')", 0) == ":1"
    assert raw.read() == [b"message", b"orders", b"x"]


@pytest.mark.parametrize("command", ["SUBSCRIBE", "PSUBSCRIBE"])
def test_a_subscriber_that_loses_its_right_is_closed(member, db, raw, command):
    role, subscriber = member
    subscriber(command, "payments")
    db.execute(f"REVOKE phantom_cache FROM {role}")
    with pytest.raises(EOFError):
        subscriber.read()
    assert raw("PUBLISH", "payments", "private") == ":0"


def test_a_subscriber_that_changes_to_a_role_without_the_right_is_closed(cache_node, raw):
    raw("HELLO", 3)
    raw("SUBSCRIBE", "payments")
    with login_role(cache_node) as login:
        assert authenticate(raw, login["username"]) == "+OK"
        with pytest.raises(EOFError):
            raw.read()


def test_exec_checks_the_rights_of_queued_commands_again(cache_node, member, db, raw):
    role, queuing = member
    queuing.pipeline([["MULTI"], ["PUBLISH", "orders", "x"]])
    with Raw(cache_node.resp.port) as witness:
        # All connections of a role see a change together, and this one is closed by it.
        witness.pipeline([["AUTH", role, "a long one"], ["SUBSCRIBE", "orders"]])
        db.execute(f"REVOKE phantom_cache FROM {role}")
        with pytest.raises(EOFError):
            witness.read()
    assert queuing("EXEC").startswith("-NOPERM")
    assert raw("PUBLISH", "orders", "x") == ":0"


def test_a_blocked_pop_takes_nothing_after_a_revocation(cache_node, member, db, raw):
    role, popping = member
    popping.send("BLPOP", "jobs", 0)
    wait_until(cache_node, "it blocks", lambda: b"flags=b" in raw("CLIENT", "LIST"))
    db.execute(f"REVOKE phantom_cache FROM {role}")
    raw("RPUSH", "jobs", "private")
    assert popping.read().startswith("-NOPERM")
    assert raw("LLEN", "jobs") == ":1"


@pytest.mark.parametrize("change", ["ALTER ROLE {} NOLOGIN", "DROP ROLE {}"])
def test_a_role_that_may_not_log_in_loses_even_a_blocked_connection(cache_node, member, db, change):
    role, popping = member
    popping.send("BLPOP", "jobs", 0)
    db.execute(change.format(role))
    with pytest.raises(EOFError):  # noqa: PT012 - the pop may first see that its role is gone
        assert popping.read().startswith("-")
        popping.read()
    assert log_in(cache_node, role).startswith("-WRONGPASS")


def test_an_expired_password_admits_no_new_connection(cache_node, member, db):
    role, _ = member
    db.execute(f"ALTER ROLE {role} VALID UNTIL '2001-01-01'")
    assert log_in(cache_node, role).startswith("-WRONGPASS")


def test_a_role_needs_connect_on_the_database(cache_node, member, db):
    role, connected = member
    with without_connect(db):
        assert "no CONNECT privilege" in log_in(cache_node, role)
        with pytest.raises(EOFError):
            connected.read()
        db.execute(f"GRANT CONNECT ON DATABASE postgres TO {role}")
        assert log_in(cache_node, role) == "+OK"
        db.execute(f"REVOKE CONNECT ON DATABASE postgres FROM {role}")


@pytest.mark.slow
def test_flushall_needs_the_right_before_any_key_was_written(tmp_path):
    with running_cluster(tmp_path, nodes=1, serves_resp=True) as cluster:
        node = cluster.nodes[0]
        with login_role(node) as login, Raw(node.resp.port) as stranger:
            assert authenticate(stranger, login["username"]) == "+OK"
            assert stranger("FLUSHALL").startswith("-NOPERM")


def test_only_a_role_that_may_use_keys_creates_the_tables_of_a_database(cache_node, member, db):
    exists = "SELECT to_regclass('kv.keys13') IS NOT NULL"
    db.execute("DROP TABLE IF EXISTS kv.keys13, kv.items13")
    with login_role(cache_node, "phantom_scripts") as login, Raw(cache_node.resp.port) as stranger:
        assert authenticate(stranger, login["username"]) == "+OK"
        stranger("SELECT", 13)
        for words in ["GET", "k"], ["SET", "k", 1], ["DBSIZE"], ["FLUSHDB"], ["EVAL", "", 1, "k"]:
            assert stranger(*words).startswith("-NOPERM"), words
    assert db.execute(exists).fetchone() == (False,)
    assert member[1].pipeline([["SELECT", 13], ["GET", "k"]]) == ["+OK", "$-1"]
    assert db.execute(exists).fetchone() == (True,)
    db.execute("DROP TABLE kv.keys13, kv.items13")


def test_a_write_of_a_remembered_key_needs_the_right(cache_node, raw):
    with login_role(cache_node) as login, Raw(cache_node.resp.port) as stranger:
        assert authenticate(stranger, login["username"]) == "+OK"
        for words in (["LPOP", "l", 9], ["RPUSH", "l", 1], ["LPOP", "l", 0], ["SADD", "l", 1]):
            raw("RPUSH", "l", "private")
            assert stranger(*words).startswith("-NOPERM"), words


def test_only_operators_change_functions_and_a_call_has_its_callers_rights(cache_node, raw):
    code = "#!lua name=spy\nredis.register_function('spy', function() redis.call('get', 'a') end)"
    assert raw("FUNCTION", "LOAD", "REPLACE", code) == b"spy"
    with login_role(cache_node, "phantom_scripts") as login, Raw(cache_node.resp.port) as caller:
        assert authenticate(caller, login["username"]) == "+OK"
        for words in (["LOAD", "REPLACE", code], ["DELETE", "spy"], ["FLUSH"], ["RESTORE", ""]):
            assert caller("FUNCTION", *words).startswith("-NOPERM")
        assert caller("FCALL", "spy", 0).startswith("-NOPERM permission denied")
