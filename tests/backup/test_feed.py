"""The change feed on one node: what a window contains, resets, holds, and bad input."""

import json
import os

import psycopg
import pytest
from kit.backup.backups import apply_lines, attempt, rows_of, run
from kit.cluster.certified import certified_cluster, made_certificates
from kit.cluster.nodes import session
from kit.sharding.splits import halve
from kit.sharding.spread import distribute

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.client.admin import Admin
from phantomdb.feed import Gap, Source
from phantomdb.feed.lines import lines


@pytest.fixture
def db(sharding_node):
    with session(sharding_node) as db:
        db.execute("CREATE SCHEMA fed")
        db.execute("CREATE TABLE fed.t (k int PRIMARY KEY, v text)")
        yield db
        db.execute("DROP SCHEMA fed CASCADE")


@pytest.fixture
def source(sharding_node):
    with Source(Admin(sharding_node.admin)) as source:
        yield source


def printed(window):
    return [json.loads(line) for line in lines(window)]


def changes(source, after, upto=None):
    found = source.window(["fed.t"], after, upto).changes()
    return sorted(found, key=lambda it: (it.ts, int(it.key["k"])))


def test_a_window_has_every_version_with_the_row_before_it(db, source):
    distribute(db, "fed.t", "k", shards=4)
    db.execute("INSERT INTO fed.t VALUES (1, 'old')")
    start = source.now()
    db.execute("UPDATE fed.t SET v = NULL")
    db.execute("UPDATE fed.t SET v = v")
    middle = source.now()
    db.execute("BEGIN; INSERT INTO fed.t VALUES (7, 'never'); ROLLBACK")
    db.execute(
        "BEGIN; INSERT INTO fed.t VALUES (8, 'brief'); DELETE FROM fed.t WHERE k = 8; COMMIT"
    )
    db.execute("BEGIN; DELETE FROM fed.t; INSERT INTO fed.t VALUES (2, 'a'), (3, 'b'); COMMIT")
    found = changes(source, start)
    old, empty = {"k": "1", "v": "old"}, {"k": "1", "v": None}
    assert [(it.before, it.after) for it in found] == [
        (old, empty),
        (empty, empty),
        (empty, None),
        (None, {"k": "2", "v": "a"}),
        (None, {"k": "3", "v": "b"}),
    ]
    assert len({it.ts for it in found[2:]}) == 1, "a transaction has one timestamp in all shards"
    assert changes(source, start, middle) + changes(source, middle) == found
    assert [it.after for it in changes(source, None, start)] == [old]


def test_a_large_transaction_appears_whole_at_its_commit(db, source):
    start = source.now()
    with db.transaction():
        db.execute("INSERT INTO fed.t SELECT n, repeat('x', 10000) FROM generate_series(1, 300) n")
        db.execute("UPDATE fed.t SET v = 'last' WHERE k = 1")
        open_at = source.now()
        assert changes(source, start, open_at) == []
    found = changes(source, open_at)
    assert [int(it.key["k"]) for it in found] == list(range(1, 301))
    assert {(it.before, it.ts > open_at) for it in found} == {(None, True)}
    assert (found[0].after["v"], len({it.ts for it in found})) == ("last", 1)
    assert changes(source, start, open_at) == []


def test_the_versions_of_one_key_may_fill_many_pages(db, source):
    start = source.now()
    for number in range(12):
        row = f"(1, repeat('{number % 10}', 100000))"
        db.execute(f"INSERT INTO fed.t VALUES {row} ON CONFLICT (k) DO UPDATE SET v = excluded.v")
    found = printed(source.window(["fed.t"], start))
    assert [it["after"]["v"][0] for it in found[:-1]] == list("012345678901")
    assert rows_of(apply_lines(found), "fed.t") == db.execute("TABLE fed.t").fetchall()


def test_a_new_spelling_of_a_key_is_a_delete_and_an_insert(db, source):
    db.execute("CREATE TABLE fed.n (k numeric PRIMARY KEY); INSERT INTO fed.n VALUES (1.0), (2.0)")
    first = source.window(["fed.n"], None)
    db.execute("UPDATE fed.n SET k = k * 1.0")
    db.execute("DELETE FROM fed.n WHERE k = 2")
    copy = apply_lines(printed(first) + printed(source.window(["fed.n"], first.upto)))
    assert rows_of(copy, "fed.n") == [("1.00",)]


@pytest.mark.parametrize(("column", "value"), [("fed.stage", "new"), ("fed.held", "({new})")])
def test_a_renamed_label_resets_the_table_and_a_new_one_does_not(db, source, column, value):
    db.execute("CREATE TYPE fed.stage AS ENUM ('new'); CREATE TYPE fed.held AS (s fed.stage[])")
    db.execute(f"CREATE TABLE fed.e (k {column} PRIMARY KEY); INSERT INTO fed.e VALUES ('{value}')")
    first = source.window(["fed.e"], None)
    db.execute("ALTER TYPE fed.stage ADD VALUE 'done'")
    assert not source.window(["fed.e"], first.upto).tables[0].is_reset
    db.execute("ALTER TYPE fed.stage RENAME VALUE 'new' TO 'open'")
    copy = apply_lines(printed(first) + printed(source.window(["fed.e"], first.upto)))
    assert rows_of(copy, "fed.e") == [(value.replace("new", "open"),)]


def test_values_are_the_text_that_sql_gives(db, source):
    db.execute("CREATE TYPE fed.mood AS ENUM ('sad', 'glad')")
    values = [
        "true",
        "1.5::float8",
        "'NaN'::float4",
        "12345678901234567890.10",
        "E'\"\\\\\\n\\x01é'::text",
        "'\\x00ff'::bytea",
        "'2030-01-31 04:00+01'::timestamptz",
        "'{\"a\": [null]}'::jsonb",
        "'{1,NULL}'::int[]",
        "'glad'::fed.mood",
    ]
    listed = ", ".join(f"{value} AS c{at}" for at, value in enumerate(values))
    db.execute(f"CREATE TABLE fed.typed AS SELECT 0 AS gone, {listed}")
    db.execute("ALTER TABLE fed.typed DROP COLUMN gone")
    result = db.execute("TABLE fed.typed").pgresult
    texts = [result.get_value(0, at).decode() for at in range(len(values))]
    window = source.window(["fed.typed"], None)
    [change] = window.changes()
    assert (list(change.after.values()), list(change.key)) == (texts, ["rowid"])
    assert list(printed(window)[0]["after"].values()) == [True, 1.5, *texts[2:]]


@pytest.mark.parametrize(
    ("statement", "is_reset"),
    [
        ("TRUNCATE fed.t", True),
        ("ALTER TABLE fed.t ALTER k TYPE bigint", True),
        ("ALTER TABLE fed.t ADD n int DEFAULT 5", True),
        ("SELECT create_distributed_table('fed.t', 'k', shard_count => 4)", True),
        ("DROP TABLE fed.t; CREATE TABLE fed.t (k int PRIMARY KEY, v text)", True),
        ("ALTER TABLE fed.t DROP v; ALTER TABLE fed.t ADD v text", True),
        ("ALTER TABLE fed.t RENAME TO u; ALTER TABLE fed.u RENAME TO t", False),
        ("CREATE INDEX ON fed.t (v)", False),
    ],
)
def test_a_change_that_leaves_no_versions_resets_the_table(db, source, statement, is_reset):
    db.execute("INSERT INTO fed.t VALUES (1, 'a'), (2, 'b')")
    first = source.window(["fed.t"], None)
    db.execute(statement)
    db.execute("INSERT INTO fed.t VALUES (3, 'c')")
    second = source.window(["fed.t"], first.upto)
    assert second.tables[0].is_reset == is_reset
    copy = apply_lines(printed(first) + printed(second))
    assert rows_of(copy, "fed.t") == sorted(db.execute("TABLE fed.t"))


@pytest.mark.slow
@pytest.mark.parametrize("table", ["fed.t", "fed.keyless"])
def test_a_feed_has_each_change_once_and_in_order_across_splits(db, source, table):
    db.execute("CREATE TABLE fed.keyless (k int, v text) PARTITION BY RANGE (k)")
    db.execute("CREATE TABLE fed.part PARTITION OF fed.keyless DEFAULT")
    db.execute(f"SELECT create_distributed_table('{table}', 'k', 'hash', 'none', 1)")
    db.execute(f"INSERT INTO {table} SELECT generate_series(1, 20), 0")
    starts = []
    for number in (1, 2, 3):
        starts.append(source.now())
        db.execute(f"UPDATE {table} SET v = {number}")
        halve(db, table)

    for first, start in enumerate(starts):
        window, by_key = source.window([table], start), {}
        assert not window.tables[0].is_reset
        for it in window.changes():
            by_key.setdefault(str(it.key), []).append((int(it.before["v"]), int(it.after["v"])))
        assert list(by_key.values()) == [[(0, 1), (1, 2), (2, 3)][first:]] * 20


@pytest.mark.slow
def test_a_feed_follows_a_schema_into_a_home_and_out(db, source):
    db.execute("CREATE TABLE fed.keyless (k int, v text)")
    tables, copy, after = ["fed.t", "fed.keyless"], {}, None
    for number, move in enumerate([None, "distribute", None, "undistribute", None]):
        if move:
            db.execute(f"SELECT citus_schema_{move}('fed')")
        for table in tables:
            db.execute(f"INSERT INTO {table} VALUES ({number}, ''); UPDATE {table} SET v = v || k")
            db.execute(f"DELETE FROM {table} WHERE k = {number - 2}")
        window = source.window(tables, after)
        if after:
            assert {it.is_reset for it in window.tables} == {bool(move)}
        copy, after = apply_lines(printed(window), copy), window.upto
        for table in tables:
            assert rows_of(copy, table) == sorted(db.execute(f"TABLE {table}"))


@pytest.mark.parametrize(
    ("other", "swap"),
    [
        ("fed.u", "ALTER TABLE fed.t RENAME TO retired; ALTER TABLE fed.u RENAME TO t"),
        ("staged.t", "DROP TABLE fed.t; ALTER TABLE staged.t SET SCHEMA fed"),
        ("staged.t", "DROP SCHEMA fed CASCADE; ALTER SCHEMA staged RENAME TO fed"),
    ],
)
def test_a_table_that_takes_over_the_name_resets_the_copy(db, source, other, swap):
    db.execute(f"CREATE SCHEMA staged; CREATE TABLE {other} (k int PRIMARY KEY, v text)")
    try:
        distribute(db, other, "k", shards=2)
        db.execute(f"INSERT INTO fed.t VALUES (1, 'old'); INSERT INTO {other} VALUES (2, 'new')")
        first, before_swap = source.window(["fed.t"], None), source.now()
        db.execute(swap)
        second = source.window(["fed.t"], first.upto)
        assert rows_of(apply_lines(printed(first) + printed(second)), "fed.t") == [(2, "new")]
        assert not source.window(["fed.t"], second.upto).tables[0].is_reset
        with pytest.raises(PhantomError, match="had another name"):
            source.window(["fed.t"], first.upto, before_swap)
    finally:
        db.execute("DROP SCHEMA IF EXISTS staged CASCADE")


def test_a_database_that_takes_over_the_name_resets_the_copy(sharding_node, db):
    for name in ("live", "staged"):
        db.execute(f"CREATE DATABASE {name}")
        with psycopg.connect(db.info.dsn, dbname=name, autocommit=True) as other:
            other.execute(f"CREATE TABLE t AS SELECT '{name}'::text AS v")
    try:
        with Source(Admin(sharding_node.admin), "live") as source:
            first = printed(source.window(["t"], None))
            db.execute("DROP DATABASE live WITH (FORCE)")
            db.execute("ALTER DATABASE staged RENAME TO live")
            second = printed(source.window(["t"], int(first[-1]["resolved"])))
        assert rows_of(apply_lines(first + second), "t") == [("staged",)]
    finally:
        for name in ("live", "staged"):
            db.execute(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")


def test_a_reader_gets_one_audit_row_however_often_it_polls(sharding_node, db, source):
    admin = Admin(sharding_node.admin)
    db.execute("INSERT INTO fed.t SELECT n, repeat('x', 10000) FROM generate_series(1, 200) n")
    db.execute("CREATE TABLE fed.secret (k int)")
    oids = [str(source.window([it], None).tables[0].oid) for it in ("fed.t", "fed.secret")]

    def audited():
        rows = json.loads(admin.ask("GET", "/v1/audit?limit=50"))
        found = [(it["role"], it["detail"]["tables"]) for it in rows if "tables" in it["detail"]]
        return [it for it in found if it[1].keys() & set(oids)]

    wanted = [("postgres", {oids[0]: "fed.t"}), ("postgres", {oids[1]: "fed.secret"})]
    for after in (None, source.now(), source.now()):
        list(source.window(["fed.t"], after).changes())
    assert audited() == wanted

    # A reader that begins at a cursor is audited too, with the tables that it really reads.
    page = source.connection.ask(dict, "POST", "/v1/changes", {"tables": ["fed.t", "fed.secret"]})
    db.execute("CREATE ROLE keeper SUPERUSER LOGIN PASSWORD 'secret'")
    try:
        body = {"tables": ["a", "b"], "to": page["to"], "cursor": page["cursor"]}
        Admin(sharding_node.admin, user="keeper", password="secret").ask(
            "POST", "/v1/changes", body
        )
    finally:
        db.execute("DROP ROLE keeper")
    assert audited()[-1] == ("keeper", wanted[0][1] | wanted[1][1])


def test_the_pages_of_a_backup_are_audited_once_even_without_a_plan(quiet_node):
    def audited():
        rows = json.loads(Admin(quiet_node.admin).ask("GET", "/v1/audit?limit=50"))
        return [(it["act"], it["detail"]) for it in rows]

    # A shared node would remember an earlier reader of changes, and not audit this one.
    with Source(Admin(quiet_node.admin)) as source:
        plan, later = source.connection.ask(dict, "POST", "/v1/backup/plan"), str(source.now())
        for upto in (plan["to"], later):
            for part in plan["parts"][:2]:
                source.connection.request("POST", "/v1/backup/page", {"part": part, "to": upto})
        assert audited()[-2:] == [
            ("POST /v1/backup/plan", {"read": "full backup", "ts": plan["to"]}),
            ("POST /v1/backup/page", {"read": "full backup", "ts": later}),
        ]
        body = {"part": plan["parts"][1], "from": plan["to"], "to": later}
        source.connection.request("POST", "/v1/backup/page", body)
        assert {"read": "backup of changes"} in [detail for _, detail in audited()]


def test_a_mark_resumes_only_in_its_own_cluster(sharding_node, db, source):
    mark = printed(source.window(["fed.t"], None))[-1]
    db.execute("INSERT INTO fed.t VALUES (1, 'a')")
    feed = ("feed", "fed.t", "--address", sharding_node.admin, "--once", "--from")
    assert run(*feed, mark["mark"])[0]["key"] == {"k": 1}
    done = attempt(*feed, f"{mark['resolved']}@{'0' * 16}")
    assert (done.returncode, done.stdout, "without --from" in done.stderr) == (3, "", True)


def test_the_command_resumes_after_a_mark_and_leaves_a_hold(sharding_node, db, source):
    db.execute("INSERT INTO fed.t VALUES (1, 'a')")
    feed = ("feed", "fed.t", "--address", sharding_node.admin, "--once", "--name", "mine")
    row, mark = run(*feed)
    after = {"k": 1, "v": "a"}
    assert row == {
        "table": "fed.t",
        "key": {"k": 1},
        "before": None,
        "after": after,
        "ts": row["ts"],
    }
    db.execute("DELETE FROM fed.t")
    assert [it.get("before") for it in run(*feed, "--from", mark["resolved"])] == [after, None]
    [hold] = [it for it in source.holds() if it.name == "mine"]
    assert (hold.kind, hold.at, hold.detail) == ("feed", int(mark["resolved"]), "fed.t")
    assert (source.release("mine"), source.release("mine")) == (True, False)


def test_tables_of_another_database_are_read_there(sharding_node, db):
    db.execute("CREATE DATABASE fed")
    try:
        with psycopg.connect(db.info.dsn, dbname="fed", autocommit=True) as other:
            other.execute("CREATE TYPE m AS ENUM ('x'); CREATE TABLE \"T t\" AS SELECT 'x'::m AS v")
        with Source(Admin(sharding_node.admin), "fed") as source:
            assert [it.after for it in source.window(['"T t"'], None).changes()] == [{"v": "x"}]
    finally:
        db.execute("DROP DATABASE fed WITH (FORCE)")


@pytest.mark.parametrize(
    ("body", "sqlstate"),
    [
        ({"tables": ["missing"]}, "42P01"),
        ({"tables": ["fed.t; DROP TABLE fed.t"]}, "42602"),
        ({"tables": ["fed.t_pkey"]}, "42P01"),
        ({"tables": ["pg_class"]}, "42P01"),
        ({"tables": ["fed.v"]}, "42809"),
        ({"tables": []}, "22023"),
        ({"tables": [1]}, "22023"),
        ({"tables": ["fed.t"], "database": "missing"}, "3D000"),
        ({"tables": ["fed.t"], "from": "soon"}, "22023"),
        ({"tables": ["fed.t"], "from": "9" * 18}, "22023"),
        ({"tables": ["fed.t"], "from": "5", "to": "4"}, "22023"),
        ({"tables": ["fed.t"], "cursor": "1:2:3:4"}, "22023"),
    ],
)
def test_a_bad_request_is_refused(sharding_node, db, body, sqlstate):
    db.execute("CREATE VIEW fed.v AS TABLE fed.t")
    status, text = Admin(sharding_node.admin).exchange("POST", "/v1/changes", body)
    assert (status, json.loads(text)["sqlstate"]) == (400, sqlstate), text


def test_a_client_does_not_continue_in_another_cluster(source):
    source.connection.cluster = "0" * 16
    with pytest.raises(Refused, match="not to cluster 0000"):
        source.now()


def test_only_administrators_read_changes(sharding_node, db):
    db.execute("CREATE ROLE watcher LOGIN PASSWORD 'secret'")
    db.execute("CREATE ROLE phantom_monitor ROLE watcher")
    try:
        with Source(Admin(sharding_node.admin, user="watcher", password="secret")) as source:
            source.holds()
            for act in (lambda: source.window(["fed.t"], None), lambda: source.hold("x")):
                with pytest.raises(PhantomError, match="phantom_admin"):
                    act()
    finally:
        db.execute("DROP ROLE watcher, phantom_monitor")


@pytest.mark.slow
@pytest.mark.usefixtures("db")
def test_a_start_before_the_oldest_version_is_a_gap(sharding_node, source):
    sharding_node.watch(16)  # The horizon first moves within two rounds of collection.
    with pytest.raises(Gap):
        source.window(["fed.t"], 1)
    done = attempt("feed", "fed.t", "--address", sharding_node.admin, "--from", "1")
    assert (done.returncode, done.stdout, "72000" in done.stderr) == (3, "", True)


@pytest.mark.slow
def test_backups_and_feeds_log_in_over_tls(tmp_path):
    made = made_certificates(tmp_path / "certificates")
    with certified_cluster(tmp_path, made) as [node]:
        words = made.client("postgres")
        certs = tmp_path / "certificates" / "client-postgres-0"
        with psycopg.connect(host="localhost", port=node.pg.port, **words) as db:
            db.execute("CREATE TABLE t AS SELECT 1 AS k")
            db.execute("CREATE ROLE keeper SUPERUSER LOGIN PASSWORD 'secret'")
        remote = ("--address", node.admin, "--certs", certs)
        assert run("feed", "t", "--once", *remote)[0]["after"] == {"k": 1}
        (certs / "client.crt").unlink()
        create = ("backup", "create", tmp_path / "backups", *remote, "--user", "keeper")
        assert "28P01" in attempt(*create, env=os.environ | {"PHANTOMDB_PASSWORD": "wrong"}).stderr
        assert run(*create, env=os.environ | {"PHANTOMDB_PASSWORD": "secret"})[0]["bytes"]


PARTITIONED = """
    SET search_path = fed;
    CREATE TABLE p (k int NOT NULL, v text{key}) PARTITION BY RANGE (k);
    CREATE TABLE low (gone int, v text, k int PRIMARY KEY);
    ALTER TABLE low DROP gone;
    ALTER TABLE p ATTACH PARTITION low FOR VALUES FROM (0) TO (10);
    CREATE TABLE rest PARTITION OF p DEFAULT PARTITION BY HASH (k);
    CREATE TABLE even PARTITION OF rest FOR VALUES WITH (MODULUS 2, REMAINDER 0);
    CREATE TABLE odd PARTITION OF rest FOR VALUES WITH (MODULUS 2, REMAINDER 1);
    INSERT INTO p SELECT n, 'v' || n FROM generate_series(5, 20) n;
    INSERT INTO t VALUES (70, 'outside')"""
NEW = "CREATE TABLE new PARTITION OF p FOR VALUES FROM (20) TO (30)"
MOVED_OUT = ["DELETE FROM p WHERE k = 20", NEW, "INSERT INTO p VALUES (20, 'again')"]
DETACH = "ALTER TABLE p DETACH PARTITION low"


@pytest.mark.parametrize("key", [", PRIMARY KEY (k)", ""])
@pytest.mark.parametrize(
    ("statements", "is_reset"),
    [
        (["UPDATE p SET k = k + 100 WHERE k % 3 = 0", "UPDATE p SET v = NULL"], False),
        (["ALTER TABLE low RENAME TO lower"], False),
        (MOVED_OUT, False),
        ([";".join(MOVED_OUT)], True),
        (["TRUNCATE odd"], True),
        (["DROP TABLE even"], True),
        ([DETACH], True),
        ([DETACH, "ALTER TABLE p ATTACH PARTITION low FOR VALUES FROM (0) TO (10)"], True),
        (["ALTER TABLE p ATTACH PARTITION t FOR VALUES FROM (70) TO (80)"], True),
    ],
)
def test_a_copy_of_a_partitioned_table_stays_equal_to_it(db, source, key, statements, is_reset):
    db.execute(PARTITIONED.format(key=key))
    first = source.window(["fed.p"], None)
    for statement in statements:
        db.execute(statement)
    second = source.window(["fed.p"], first.upto)
    copy = apply_lines(printed(first) + printed(second))
    assert rows_of(copy, "fed.p") == sorted(db.execute("TABLE p"))
    assert second.tables[0].is_reset == is_reset


def test_a_cursor_goes_through_all_shards_of_all_partitions(db, source):
    db.execute(PARTITIONED.format(key=", PRIMARY KEY (k)"))
    distribute(db, "fed.p", "k", shards=4)
    start = source.now()
    db.execute("UPDATE p SET v = repeat(v, 100000)")
    found = [(int(it.key["k"]), it.after["v"]) for it in source.window(["fed.p"], start).changes()]
    assert sorted(found) == sorted(db.execute("TABLE p"))
