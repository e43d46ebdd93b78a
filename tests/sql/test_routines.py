"""Routines and triggers beyond one session's statements: restarts, COPY, limits and rights.

Most tests also run on PostgreSQL 15, which shows that their expectations are its behaviour.
"""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace

import psycopg
import pytest
import redis
from kit.cluster.gauges import metric, wait_zero
from kit.cluster.nodes import WAIT_S, session
from kit.harness.marks import slow_except
from kit.redis import resp
from kit.sql.databases import fresh_database
from psycopg import errors

SITES = ["postgresql", "one node", "three nodes", "shards"]
everywhere = pytest.mark.parametrize("site", slow_except(SITES, []), indirect=True)
quickly = pytest.mark.parametrize("site", slow_except(SITES, ["one node"]), indirect=True)


class Site:
    """A fresh database. Its sessions connect to its nodes in turn."""

    def __init__(self, kind, databases, stack):
        self.kind = kind
        self._databases, self._stack = databases, stack

    def connect(self):
        self._databases.append(self._databases.pop(0))
        db = self._stack.enter_context(self._databases[0].connect())
        db.execute("SET statement_timeout = '60s'")
        return db

    def distribute(self, db, **columns):
        for table, column in columns.items() if self.kind == "shards" else ():
            db.execute(f"SELECT create_distributed_table('{table}', '{column}', shard_count => 4)")


@pytest.fixture
def site(request):
    given = request.getfixturevalue
    if request.param == "postgresql":
        ports = [given("oracle")]
    elif request.param == "one node":
        ports = [given("node").pg.port]
    else:
        ports = [node.pg.port for node in given("shared_cluster").nodes]
    with fresh_database(ports[0]) as database, ExitStack() as stack:
        yield Site(request.param, [replace(database, port=port) for port in ports], stack)


def rows(db, query):
    return sorted(db.execute(query).fetchall())


def function(signature, body, attributes=""):
    return f"CREATE OR REPLACE FUNCTION {signature} LANGUAGE plpgsql {attributes} AS $${body}$$;"


def trigger(name, when, body, level="ROW"):
    made = function(f"{name}() RETURNS trigger", f"BEGIN {body} END")
    return f"{made} CREATE TRIGGER {name} {when} FOR EACH {level} EXECUTE FUNCTION {name}();"


#: Records a call in three ways. A restart must undo the row and the notification.
NOTE = (
    "INSERT INTO audit VALUES ({0}); PERFORM pg_notify('audit', {0}::text); RAISE NOTICE 'noted';"
)
CONTENDED = {
    "where": (
        function("noted(who int) RETURNS bool", f"BEGIN {NOTE.format('who')} RETURN true; END"),
        "AND noted({})",
    ),
    "before": (trigger("t", "BEFORE UPDATE ON hot", f"{NOTE.format('NEW.who')} RETURN NEW;"), ""),
    "after": (trigger("t", "AFTER UPDATE ON hot", f"{NOTE.format('NEW.who')} RETURN NULL;"), ""),
}


@pytest.mark.slow
@pytest.mark.parametrize("is_large", [False, True], ids=["small", "with intents"])
@pytest.mark.parametrize("caller", CONTENDED)
@pytest.mark.parametrize("site", SITES[1:], indirect=True)
def test_a_statement_that_runs_again_has_its_effects_once(site, caller, is_large):
    routine, condition = CONTENDED[caller]
    db, sessions, rounds = site.connect(), 20, 3
    db.execute(
        f"""CREATE TABLE hot (id int PRIMARY KEY, n int, who int); INSERT INTO hot VALUES (1, 0);
        CREATE TABLE audit (who int NOT NULL); CREATE TABLE ballast (n int NOT NULL, t text);
        {routine}"""
    )
    site.distribute(db, hot="id", audit="who")
    db.execute("LISTEN audit")

    def update(number, own):
        notices = []
        own.add_notice_handler(notices.append)
        for who in range(number * rounds, (number + 1) * rounds):
            with own.transaction():
                if is_large and who % 20 == 0:
                    own.execute(
                        "INSERT INTO ballast SELECT generate_series(1, 6000), repeat('x', 1000)"
                    )
                own.execute(
                    f"UPDATE hot SET n = n + 1, who = {who} WHERE id = 1 {condition.format(who)}"
                )
        return len(notices)

    with ThreadPoolExecutor(sessions) as pool:
        noticed = list(pool.map(update, range(sessions), [site.connect() for _ in range(sessions)]))
    total = sessions * rounds
    heard = [int(it.payload) for it in db.notifies(timeout=WAIT_S, stop_after=total)]
    assert rows(db, "SELECT n FROM hot") == [(total,)]
    assert [who for (who,) in rows(db, "TABLE audit")] == sorted(heard) == list(range(total))
    # As in PostgreSQL, a function in WHERE runs again after the wait for its row.
    most = 2 * rounds if caller == "where" else rounds
    assert all(rounds <= count <= most for count in noticed), noticed


@everywhere
@pytest.mark.parametrize("step", ["100", "(SELECT step FROM steps)"], ids=["pure", "session"])
def test_indexes_and_shards_follow_columns_that_only_a_trigger_assigns(site, step):
    db = site.connect()
    db.execute(
        """CREATE TABLE t (id int PRIMARY KEY, tag int UNIQUE, note text);
        CREATE TABLE steps AS SELECT 100 AS step;
        INSERT INTO t SELECT n, n FROM generate_series(1, 20) n"""
    )
    site.distribute(db, t="id")
    body = f"NEW.id := NEW.id + {step}; NEW.tag := -NEW.id; RETURN NEW;"
    db.execute(trigger("moves", "BEFORE INSERT OR UPDATE ON t", body))
    db.execute("UPDATE t SET note = 'by key' WHERE id = 1")
    db.execute("UPDATE t SET note = 'by scan' WHERE id BETWEEN 2 AND 20")
    db.execute("INSERT INTO t VALUES (21, 21)")
    other, expected = site.connect(), [(n, -n) for n in range(101, 122)]
    assert rows(other, "SELECT id, tag FROM t") == expected
    for key, tag in expected:
        for condition in (f"id = {key}", f"tag = {tag}"):
            assert rows(other, f"SELECT id, tag FROM t WHERE {condition}") == [(key, tag)]
    assert rows(other, "SELECT tag FROM t WHERE tag > 0") == []


@quickly
def test_copy_fires_row_triggers_for_each_row_and_statement_triggers_once(site):
    db, count = site.connect(), 200 if site.kind == "one node" else 3_000
    db.execute(
        "CREATE TABLE t (id int PRIMARY KEY, v text); CREATE TABLE log (what text, n bigint);"
        + trigger("a", "BEFORE INSERT ON t", "NEW.v := upper(NEW.v); RETURN NEW;")
        + trigger("b", "BEFORE INSERT ON t", "IF NEW.id = 0 THEN RETURN NULL; END IF; RETURN NEW;")
        + trigger("c", "AFTER INSERT ON t", "INSERT INTO log VALUES ('row', NEW.id); RETURN NULL;")
        + trigger(
            "d",
            "BEFORE INSERT ON t",
            "INSERT INTO log SELECT 'before', count(*) FROM t; RETURN NULL;",
            "STATEMENT",
        )
        + trigger(
            "e",
            "AFTER INSERT ON t REFERENCING NEW TABLE AS added",
            "INSERT INTO log SELECT 'after', count(*) FROM added WHERE v ~ '^X'; RETURN NULL;",
            "STATEMENT",
        )
    )
    site.distribute(db, t="id")
    with db.cursor() as cursor:
        with cursor.copy("COPY t FROM STDIN") as copy:
            for n in range(count + 1):
                copy.write_row((n, "x" * 500))
        assert cursor.rowcount == count
    expected = [("after", count), ("before", 0), *(("row", n + 1) for n in range(count))]
    assert rows(db, "TABLE log") == expected


@pytest.mark.parametrize(
    "level", slow_except(["READ COMMITTED", "SERIALIZABLE"], ["READ COMMITTED"])
)
@pytest.mark.parametrize("site", slow_except(SITES[1:], ["one node"]), indirect=True)
def test_small_writes_of_a_large_transaction_share_their_log_entries(site, level, request):
    given = request.getfixturevalue
    node = given("node") if site.kind == "one node" else given("shared_cluster").nodes[0]
    db, other = site.connect(), site.connect()
    wait_zero(node, "phantomdb_open_intents")
    db.execute("CREATE TABLE t (id int PRIMARY KEY, n int UNIQUE, v text)")
    db.execute("INSERT INTO t VALUES (0, 0), (-1, -1)")
    site.distribute(db, t="id")
    fill = """DO $$ BEGIN FOR i IN {} LOOP
        INSERT INTO t SELECT i, max(n) + 1, repeat('x', 40000) FROM t WHERE id > i - 3;
    END LOOP; END $$"""
    summary, before = "SELECT count(*), min(n), max(n) FROM t", [(2, -1, 0)]
    for end, expected in (("ROLLBACK", before), ("COMMIT", [(151, -5, 150)])):
        db.execute(f"BEGIN ISOLATION LEVEL {level}; DELETE FROM t WHERE id = -1")
        db.execute(fill.format("1..150"))
        assert 0 < metric(node, "phantomdb_open_intents") <= 20
        db.execute(f"SAVEPOINT s; {fill.format('151..190')}; ROLLBACK TO s; RELEASE s")
        db.execute("UPDATE t SET n = -5 WHERE n = 1")
        assert rows(other, summary) == before
        db.execute(end)
        assert rows(other, summary) == expected


@everywhere
def test_a_loop_fills_and_reads_large_arrays(site):
    """Copying an array for each element would take hours."""
    site.connect().execute(
        """DO $$ DECLARE a numeric[] := '{1}'; b text[]; BEGIN
            FOR i IN 2..300000 LOOP a[i] := a[cardinality(a)] + 1; b := b || i::text; END LOOP;
            ASSERT a[300000] = 300000 AND b[299999] = '300000';
        END $$"""
    )


@pytest.mark.slow
@pytest.mark.parametrize("become", ["SET ROLE {}", "SELECT set_config('role', '{}', false)"])
@pytest.mark.parametrize("site", ["three nodes"], indirect=True)
def test_a_role_can_be_set_as_soon_as_another_node_has_created_it(site, become):
    sessions = [site.connect() for _ in range(3)]
    for number in range(30):
        admin, db, name = sessions[number % 3], sessions[number % 3 - 1], f"newcomer_{number}"
        admin.execute(f"CREATE ROLE {name}")
        db.execute(become.format(name))
        assert rows(db, "SELECT current_user") == [(name,)]
        db.execute(f"RESET ROLE; DROP ROLE {name}")


@everywhere
def test_copy_shows_earlier_rows_to_a_trigger_and_is_undone_by_its_error(site):
    db = site.connect()
    body = "SELECT count(*) + 1 INTO NEW.n FROM t; ASSERT NEW.id > 0; RETURN NEW;"
    db.execute(
        "CREATE TABLE t (id int PRIMARY KEY, n int);" + trigger("a", "BEFORE INSERT ON t", body)
    )
    site.distribute(db, t="id")

    def load(data):
        with db.cursor() as cursor, cursor.copy("COPY t (id) FROM STDIN") as copy:
            copy.write(data)

    load("7\n5\n6\n")
    with pytest.raises(errors.AssertFailure):
        load("8\n0\n")
    assert rows(db, "TABLE t") == [(5, 2), (6, 3), (7, 1)]


@pytest.mark.slow
@pytest.mark.parametrize("site", ["shards"], indirect=True)
def test_distributing_a_table_keeps_its_triggers_and_fires_none(site):
    db = site.connect()
    db.execute(
        "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 50);"
        + trigger("a", "BEFORE INSERT OR UPDATE OR DELETE ON t", "RAISE 'fired';")
        + trigger("b", "AFTER INSERT OR DELETE OR TRUNCATE ON t", "RAISE 'fired';", "STATEMENT")
    )
    site.distribute(db, t="id")
    db.execute("SELECT alter_distributed_table('t', shard_count => 2)")
    db.execute("SELECT undistribute_table('t')")
    assert rows(db, "SELECT count(*) FROM t") == [(50,)]
    with pytest.raises(errors.RaiseException):
        db.execute("DELETE FROM t WHERE id = 1")


@pytest.mark.slow
@pytest.mark.parametrize("site", SITES[2:], indirect=True)
def test_an_index_agrees_with_its_table_whatever_its_function_does(site):
    """PostgreSQL trusts IMMUTABLE, and this corrupts its index."""
    tokyo, lima, admin = site.connect(), site.connect(), site.connect()
    body = """BEGIN FOR i IN 1..2000 LOOP END LOOP; RETURN moment::text || '{}';
        EXCEPTION WHEN OTHERS THEN RETURN 'failed'; END"""
    signature = "shown(moment timestamptz) RETURNS text"
    admin.execute(
        function(signature, body.format("a"), "IMMUTABLE")
        + "CREATE TABLE t (id int PRIMARY KEY, at timestamptz);"
        + "CREATE UNIQUE INDEX ON t (shown(at))"
    )
    site.distribute(admin, t="id")
    tokyo.execute("SET TimeZone = 'Asia/Tokyo'")
    lima.execute("SET TimeZone = 'America/Lima'")
    fill = "INSERT INTO t SELECT n + {}, to_timestamp(n * 3600) FROM generate_series(1, 20) n"
    for offset, suffix in enumerate("bca"):
        tokyo.execute(fill.format(offset * 100))
        lima.execute("DELETE FROM t WHERE id % 2 = 0")
        admin.execute(function(signature, body.format(suffix), "IMMUTABLE"))
        with pytest.raises(errors.UniqueViolation):
            lima.execute(fill.format(1_000))
        tokyo.execute("DELETE FROM t")
    # An entry that was left behind would refuse one of these rows.
    for db in (lima, tokyo, admin):
        assert db.execute(fill.format(2_000)).rowcount == 20
        admin.execute("DELETE FROM t")


@pytest.mark.parametrize("site", slow_except(SITES[1:], ["one node"]), indirect=True)
@pytest.mark.parametrize("zones", [("UTC", "Asia/Tokyo"), ("Asia/Tokyo", "UTC"), ("9", "UTC")])
def test_an_index_keeps_the_time_zone_of_its_definition(site, zones):
    own, other = site.connect(), site.connect()
    for db, zone in zip((own, other), zones, strict=True):
        db.execute(f"SET TimeZone = '{zone}'")
    body = "BEGIN RETURN extract(hour FROM at); END"
    own.execute(
        function("hour_of(at timestamptz) RETURNS int", body, "IMMUTABLE")
        + "CREATE TABLE t (id int PRIMARY KEY, at timestamptz);"
        + "CREATE UNIQUE INDEX ON t (hour_of(at))"
    )
    site.distribute(own, t="id")
    insert = "INSERT INTO t VALUES (%s, '2024-01-01 00:00Z')"
    for first, second in [(own, other), (other, own)]:
        first.execute(insert, [1])
        with pytest.raises(errors.UniqueViolation):
            second.execute(insert, [2])
        assert own.execute(f"{insert} ON CONFLICT (hour_of(at)) DO NOTHING", [2]).rowcount == 0
        for db, zone in zip((own, other), zones, strict=True):
            query = f"SELECT id FROM t WHERE hour_of(at) = {0 if zone == 'UTC' else 9}"
            assert db.execute(query).fetchall() == [(1,)]
            assert ("Index" in str(db.execute(f"EXPLAIN {query}").fetchall())) == (db is own)
        second.execute("DELETE FROM t")
        other.execute("ALTER TABLE t ADD r float8 DEFAULT random(); ALTER TABLE t DROP r")


@everywhere
def test_every_node_uses_a_replaced_function_at_once(site):
    db, others = site.connect(), [site.connect(), site.connect()]
    db.execute(
        "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1);"
        + trigger("a", "BEFORE UPDATE ON t", "NEW.v := version_of(); RETURN NEW;")
    )
    site.distribute(db, t="id")
    for version in range(5):
        db.execute(function("version_of() RETURNS int", f"BEGIN RETURN {version}; END"))
        for other in others:
            for query in ("SELECT version_of()", "UPDATE t SET v = -1 WHERE id = 1 RETURNING v"):
                assert other.execute(query, prepare=True).fetchall() == [(version,)]


RECURSIONS = {
    "pure": function("f(n int) RETURNS int", "BEGIN RETURN f(n + 1); END"),
    "session": function("f(n int) RETURNS int", "BEGIN DELETE FROM t; RETURN f(n + 1); END"),
    "per row": function("f(n int) RETURNS int", "BEGIN RETURN (SELECT max(f(id)) FROM t); END"),
    "dynamic": function("f(n int) RETURNS int", "BEGIN EXECUTE 'SELECT f(1)'; END"),
    "sql": "CREATE FUNCTION f(n int) RETURNS int LANGUAGE sql AS 'SELECT f(n + 1)'",
    "trigger": "CREATE FUNCTION f(int) RETURNS void LANGUAGE sql AS 'UPDATE t SET id = id';"
    + trigger("again", "AFTER UPDATE ON t", "UPDATE t SET id = id; RETURN NULL;"),
}


@pytest.mark.parametrize("site", slow_except(SITES[:3], ["one node"]), indirect=True)
@pytest.mark.parametrize("kind", slow_except(RECURSIONS, ["pure", "session"]))
def test_endless_recursion_is_an_error_that_leaves_the_session_usable(site, kind):
    db = site.connect()
    db.execute(f"CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); {RECURSIONS[kind]}")
    for _ in range(2):
        with pytest.raises(errors.StatementTooComplex):
            db.execute("SELECT f(1)")
    assert rows(db, "TABLE t") == [(1,)]


_SPIN = "BEGIN LOOP BEGIN LOOP {} END LOOP; EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END"
LOOPS = {
    "block": f"DO $${_SPIN.format('')}$$",
    "writes": f"DO $${_SPIN.format('UPDATE t SET v = v + 1 WHERE id = 1;')}$$",
    "sleep": f"DO $${_SPIN.format('PERFORM pg_sleep(100);')}$$",
    "function": "SELECT spin() FROM t",
    "trigger": "DELETE FROM t WHERE id = 1",
}


@pytest.mark.parametrize("site", slow_except(SITES[:3], ["one node"]), indirect=True)
@pytest.mark.parametrize("kind", slow_except(LOOPS, ["block", "trigger"]))
def test_an_endless_loop_obeys_the_timeout_and_cancellation(site, kind):
    db, other = site.connect(), site.connect()
    other.execute(
        "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0);"
        + function("spin() RETURNS int", _SPIN.format(""))
        + trigger("spins", "BEFORE DELETE ON t", "PERFORM spin();")
    )
    with ThreadPoolExecutor(1) as pool:
        running, is_over = pool.submit(db.execute, LOOPS[kind]), threading.Event()
        running.add_done_callback(lambda _: is_over.set())
        # A request that arrives before the statement cancels nothing.
        while not is_over.wait(0.2):
            assert rows(other, "SELECT 1") == [(1,)]
            db.cancel_safe()
    with pytest.raises(errors.QueryCanceled, match="user request"):
        running.result()
    db = site.connect()
    db.execute("SET statement_timeout = '300ms'")
    with pytest.raises(errors.QueryCanceled, match="statement timeout"):
        db.execute(LOOPS[kind])
    assert rows(other, "UPDATE t SET id = 1 WHERE id = 1 RETURNING v") == [(0,)]


@pytest.mark.slow
@pytest.mark.parametrize("site", ["one node"], indirect=True)
@pytest.mark.parametrize(
    "body",
    [
        "BEGIN LOOP RETURN NEXT repeat('x', 100000); END LOOP; END",
        "DECLARE t text := 'x'; BEGIN LOOP t := t || t; END LOOP; END",
    ],
    ids=["rows", "variable"],
)
def test_endless_growth_is_an_error(site, body):
    db = site.connect()
    db.execute(function("grow() RETURNS SETOF text", body))
    with pytest.raises((errors.OutOfMemory, errors.ProgramLimitExceeded)):
        db.execute("SELECT count(*) FROM grow()")
    assert rows(db, "SELECT 1") == [(1,)]


@pytest.fixture
def clerk(site):
    """Give the session of a role with few rights, and a superuser's."""
    admin, db = site.connect(), site.connect()
    admin.execute(
        """CREATE ROLE routine_clerk; CREATE TABLE secrets AS SELECT 's' AS v;
        CREATE TABLE inbox (v text); GRANT INSERT ON inbox TO routine_clerk"""
    )
    db.execute("SET ROLE routine_clerk")
    yield db, admin
    db.close()
    admin.execute("DROP SCHEMA public CASCADE; DROP ROLE routine_clerk")


@quickly
def test_a_routine_has_its_callers_rights_unless_it_is_a_security_definer(clerk):
    db, admin = clerk
    body = "BEGIN RETURN (SELECT v || 1 / n || current_user FROM secrets); END"
    admin.execute(
        function("invoker(n int) RETURNS text", body)
        + function("definer(n int) RETURNS text", body, "SECURITY DEFINER")
        + function("who() RETURNS text", "BEGIN RETURN current_user; END", "SECURITY DEFINER")
        + function("become() RETURNS void", "BEGIN SET ROLE postgres; END", "SECURITY DEFINER")
        + "CREATE FUNCTION inlined() RETURNS SETOF secrets LANGUAGE sql STABLE AS 'TABLE secrets'"
    )
    assert rows(admin, "SELECT invoker(1)") == rows(db, "SELECT definer(1)") == [("s1postgres",)]
    assert rows(db, "SELECT who(), current_user") == [("postgres", "routine_clerk")]
    with pytest.raises(errors.DivisionByZero):
        db.execute("SELECT definer(0)")
    handled = "BEGIN PERFORM definer(0); EXCEPTION WHEN OTHERS THEN PERFORM FROM secrets; END"
    for refused in ("invoker(1)", "* FROM inlined()", "become()", "definer(1), v FROM secrets"):
        with pytest.raises(errors.InsufficientPrivilege):
            db.execute(f"SELECT {refused}")
    with pytest.raises(errors.InsufficientPrivilege):
        db.execute(f"DO $${handled}$$")
    assert rows(db, "SELECT current_user") == [("routine_clerk",)]


@everywhere
def test_a_revoked_function_is_refused_even_when_it_is_prepared_or_nested(clerk):
    db, admin = clerk
    admin.execute(
        "CREATE FUNCTION one() RETURNS int LANGUAGE sql IMMUTABLE RETURN 1;"
        + function("nested() RETURNS int", "BEGIN RETURN one(); END")
    )
    calls = ["SELECT one()", "SELECT nested()"]
    assert [db.execute(call, prepare=True).fetchone() for call in calls] == [(1,), (1,)]
    admin.execute("REVOKE EXECUTE ON FUNCTION one FROM PUBLIC")
    for call in calls:
        with pytest.raises(errors.InsufficientPrivilege, match="function one"):
            db.execute(call, prepare=True)


@everywhere
def test_a_trigger_needs_no_execute_right_and_writes_as_its_caller_or_definer(clerk):
    db, admin = clerk
    body = "INSERT INTO secrets VALUES (NEW.v); RETURN NULL;"
    admin.execute(trigger("keep", "AFTER INSERT ON inbox", body))
    with pytest.raises(errors.InsufficientPrivilege, match="table secrets"):
        db.execute("INSERT INTO inbox VALUES ('a')")
    admin.execute("ALTER FUNCTION keep SECURITY DEFINER; REVOKE ALL ON FUNCTION keep FROM PUBLIC")
    db.execute("INSERT INTO inbox VALUES ('b')")
    assert rows(admin, "TABLE secrets") == [("b",), ("s",)]
    for bypass in (
        "SET session_replication_role = replica",
        "ALTER TABLE inbox DISABLE TRIGGER keep",
    ):
        with pytest.raises(errors.InsufficientPrivilege):
            db.execute(bypass)


@quickly
def test_an_error_names_each_function_and_line(site):
    db = site.connect()
    db.execute(function("inner_one(n int) RETURNS int", "BEGIN\nNULL;\nRAISE 'no';\nEND"))
    with pytest.raises(psycopg.Error) as raised:
        db.execute("DO $$BEGIN\nPERFORM inner_one(1);\nEND$$")
    assert [it for it in raised.value.diag.context.splitlines() if it.startswith("PL/pgSQL")] == [
        "PL/pgSQL function inner_one(integer) line 3 at RAISE",
        "PL/pgSQL function inline_code_block line 2 at PERFORM",
    ]


@pytest.mark.slow
def test_writes_through_redis_keys_fire_triggers(cache_node):
    with session(cache_node) as db, resp.client(cache_node) as client:
        db.execute(
            """CREATE SCHEMA fired; SET search_path = fired;
            CREATE TABLE users (id int PRIMARY KEY, name text, credit int DEFAULT 0);
            CREATE TABLE log (what text, credit int);"""
            + trigger(
                "tidy",
                "BEFORE INSERT OR UPDATE ON users",
                "ASSERT NEW.credit >= 0, 'in debt'; NEW.name := initcap(NEW.name); RETURN NEW;",
            )
            + trigger(
                "logged",
                "AFTER INSERT OR UPDATE OR DELETE ON users",
                "INSERT INTO fired.log VALUES (TG_OP, NEW.credit); RETURN NULL;",
            )
        )
        try:
            db.execute("ALTER TABLE users SET (phantom.key_prefix = 'fired:')")
            client.set("fired:1", json.dumps({"name": "ada"}))
            assert client.hget("fired:1", "name") == b"Ada"
            with client.pipeline() as multi:
                multi.hincrby("fired:1", "credit", 2).hincrby("fired:1", "credit", 3).execute()
            with pytest.raises(redis.ResponseError, match="in debt"):
                client.hset("fired:1", "credit", -1)
            client.delete("fired:1")
            logged = [("DELETE", None), ("INSERT", 0), ("UPDATE", 2), ("UPDATE", 5)]
            assert rows(db, "TABLE log") == logged
        finally:
            db.execute("DROP SCHEMA fired CASCADE")
