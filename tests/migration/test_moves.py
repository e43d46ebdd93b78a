"""Whole moves: what arrives, and what is left at the source."""

import re
from pathlib import Path
from string.templatelib import Template

import pytest
from kit.clients.pg_tools import dump
from kit.cluster.nodes import running_cluster
from kit.redis.resp import client
from kit.sql.databases import Database
from kit.sql.postgres import POSTGRES_BIN, postgres_programs, postgres_server
from kit.streams.migrating import contents, objects, pair_of, run
from psycopg.sql import as_string

from phantomdb.base.errors import Refused
from phantomdb.tools.migration import endpoints, record, stream
from phantomdb.tools.migration.endpoints import Endpoint

pytestmark = pytest.mark.slow
SHOP = """
    CREATE ROLE moved_staff;
    CREATE ROLE moved_clerk LOGIN PASSWORD 'a long one' IN ROLE moved_staff;
    ALTER ROLE moved_clerk IN DATABASE moved SET search_path = "odd; 'one'", public;
    ALTER DATABASE moved SET timezone = 'Asia/Tokyo';
    REVOKE TEMPORARY ON DATABASE moved FROM PUBLIC;
    CREATE SCHEMA "odd; 'one'" CREATE TABLE "%s ""$1"" é" ("a b" serial PRIMARY KEY, json text);
    CREATE SEQUENCE unused START 7;
    CREATE TABLE items (
        id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text,
        size int GENERATED ALWAYS AS (length(name)) STORED);
    CREATE TABLE sales (item int REFERENCES items ON DELETE CASCADE, day date NOT NULL)
        PARTITION BY RANGE (day);
    CREATE TABLE old_sales PARTITION OF sales DEFAULT;
    CREATE TABLE audit (name text);
    CREATE TABLE old_audit (name text NOT NULL) INHERITS (audit);
    CREATE TABLE older_audit () INHERITS (audit);
    ALTER TABLE older_audit ALTER name SET NOT NULL;
    CREATE TABLE doubled (n int, twice int GENERATED ALWAYS AS (2 * n) STORED);
    CREATE UNLOGGED TABLE carts (item int REFERENCES items);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN INSERT INTO public.audit VALUES (NEW.name); RETURN NEW; END $$;
    CREATE TRIGGER note AFTER INSERT ON items FOR EACH ROW EXECUTE FUNCTION note();
    ALTER TABLE items ENABLE ALWAYS TRIGGER note;
    INSERT INTO items (name) SELECT 'item ' || n FROM generate_series(1, 50) n;
    INSERT INTO sales SELECT id, date '2024-01-01' + id FROM items;
    INSERT INTO old_audit VALUES ('old');
    INSERT INTO doubled VALUES (1);
    ALTER TABLE items ADD CONSTRAINT recent CHECK (id > 10) NOT VALID;
    COMMENT ON CONSTRAINT recent ON items IS 'it''s new';
    CREATE FUNCTION counted() RETURNS bigint LANGUAGE plpgsql STABLE
        AS $$ BEGIN RETURN (SELECT n FROM public.total); END $$;
    CREATE MATERIALIZED VIEW summary AS SELECT counted() WITH NO DATA;
    CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n, to_timestamp(0)::text AS t FROM items;
    CREATE MATERIALIZED VIEW unfilled AS SELECT 1 AS n WITH NO DATA;
    GRANT ALL ON items TO moved_staff;
    REVOKE DELETE ON items FROM moved_staff"""
WRITES = """
    INSERT INTO items (name) VALUES ('late');
    INSERT INTO "odd; 'one'"."%s ""$1"" é" DEFAULT VALUES;
    DELETE FROM items WHERE id = 20;
    UPDATE audit SET name = 'same' WHERE name < 'item 2';
    UPDATE doubled SET n = 5;
    INSERT INTO carts VALUES (1);
    REFRESH MATERIALIZED VIEW total;
    REFRESH MATERIALIZED VIEW summary"""
ALIKE = (
    "INSERT INTO items (name) VALUES ('new') RETURNING *, nextval('unused')",
    "SELECT count(*), current_setting('TimeZone') FROM audit",
    "SELECT tgenabled FROM pg_trigger WHERE tgname = 'note'",
    "SELECT obj_description(oid, 'pg_constraint') FROM pg_constraint WHERE conname = 'recent'",
    "SELECT attnotnull FROM pg_attribute WHERE attrelid = 'older_audit'::regclass AND attnum = 1",
    "SELECT rolpassword, rolcanlogin FROM pg_authid WHERE rolname ~ '^moved_' ORDER BY rolname",
    "SELECT setconfig FROM pg_db_role_setting WHERE setrole = 'moved_clerk'::regrole",
    "SELECT has_table_privilege('moved_clerk', 'items', p) FROM unnest('{SELECT,DELETE}'::_text) p",
    "SELECT has_database_privilege('moved_clerk', 'moved', 'TEMP')",
    "SELECT count(*) FROM pg_class WHERE relreplident = 'f'",
)


def assert_alike(pair):
    pair.assert_moved()
    for query in ALIKE:
        assert run(pair.target, query) == run(pair.source, query) != [], query


def move_shop(pair):
    run(pair.source, SHOP)
    assert pair.command("start", "--set-replica-identity", "--json")["state"] == "streaming"
    run(pair.source, WRITES)
    assert pair.command("finish", "--json")["tables"]["public.old_sales"] == 49
    assert_alike(pair)


@pytest.mark.smoke
def test_a_database_arrives_with_its_late_writes_and_behaves_alike(pair):
    move_shop(pair)


@pytest.mark.parametrize("version", [16, 17, 18])
def test_newer_versions_move_too(version, node):
    programs = postgres_programs(version)
    if not programs:
        pytest.skip("needs micromamba and root")
    with (
        postgres_server(programs, wal_level="logical") as server,
        pair_of(server.port, [node], programs) as pair,
    ):
        said = pair.command("start", code=3, PATH=str(POSTGRES_BIN))
        assert f"pg_dump of PostgreSQL {version}" in said
        run(pair.source, "CREATE ROLE moved_a; GRANT postgres TO moved_a WITH SET FALSE")
        move_shop(pair)
        assert run(pair.target, "SELECT pg_has_role('moved_a', 'postgres', 'MEMBER')") == [(False,)]


def test_a_move_survives_a_crash_after_each_of_its_commits(pair, monkeypatch):
    class Crash(BaseException):
        pass

    changes = re.compile(r"CREATE|ALTER|DROP|UPDATE|DELETE|setval|replication_slot\(")
    original = Endpoint.run
    pending, seen = set(), set()

    def crashing(self, statement, *parameters):
        if pending and not self._session().info.transaction_status:
            seen.update(pending)
            pending.clear()
            raise Crash
        text = as_string(statement) if isinstance(statement, Template) else statement
        if changes.search(text) and (text, str(parameters)) not in seen:
            pending.add((text, str(parameters)))
        return original(self, statement, *parameters)

    def crashes_of(command):
        for crashes in range(100):
            try:
                command()
            except Crash:
                run(pair.source, "UPDATE audit SET name = name WHERE false")
            else:
                return crashes
        raise AssertionError("the command makes no progress")

    run(pair.source, SHOP)
    with monkeypatch.context() as patch:
        patch.setattr(Endpoint, "run", crashing)
        assert crashes_of(pair.start) >= 10
        run(pair.source, WRITES)
        assert crashes_of(pair.finish) >= 10
    assert_alike(pair)


def test_abandon_leaves_the_source_as_it_was(pair):
    run(pair.source, f"{SHOP}; ALTER TABLE audit REPLICA IDENTITY NOTHING")
    before = dump(pair.source)
    pair.command("start", "--set-replica-identity", "--no-wait")
    assert len(pair.leftovers()) == 2
    run(pair.source, "CREATE TABLE later (n int); UPDATE later SET n = 1; DROP TABLE later")

    other = pair.source.url.replace("moved", "postgres")
    assert "another source" in pair.command("abandon", other, "--database=moved", code=2)
    with pair.endpoints() as both:
        record.lock(*both)
        assert "another phantomdb migrate" in pair.command("abandon", code=3)

    pair.command("abandon")
    assert pair.leftovers() == []
    assert dump(pair.source) == before
    assert "no move" in pair.command("status", code=3)


def test_a_table_keeps_the_identity_that_another_publication_needs(pair):
    run(pair.source, "CREATE TABLE t (n int); INSERT INTO t VALUES (1)")
    pair.start()
    run(pair.source, "CREATE PUBLICATION theirs FOR ALL TABLES")
    pair.command("abandon")
    assert run(pair.source, "UPDATE t SET n = 2 RETURNING n; DROP PUBLICATION theirs") == [(2,)]


def test_a_busy_or_keyless_table_is_never_published(pair, monkeypatch):
    monkeypatch.setattr(endpoints, "ATTEMPTS_MAX", 2)
    run(pair.source, "CREATE TABLE t (n int); CREATE TABLE u (n int PRIMARY KEY)")
    with pair.source.begun() as reader:
        reader.execute("TABLE t")
        with pytest.raises(Refused, match="long transaction"):
            pair.start()

    publish = stream.publish

    def racing(*arguments):
        run(pair.source, "ALTER TABLE u DROP CONSTRAINT u_pkey")
        publish(*arguments)

    monkeypatch.setattr(stream, "publish", racing)
    with pytest.raises(Refused, match=r"public\.u has no usable replica identity"):
        pair.start()
    assert pair.leftovers() == []


def test_an_edited_schema_replaces_what_is_refused(pair, tmp_path):
    run(
        pair.source,
        """CREATE TABLE pages (id int PRIMARY KEY, body xml);
        CREATE TABLE places (id int, at point) PARTITION BY LIST (id);
        CREATE TABLE other_places PARTITION OF places DEFAULT;
        INSERT INTO pages VALUES (1, '<a b="c"/>');
        SELECT lo_create(0)""",
    )
    file = tmp_path / "schema.sql"
    file.write_text("CREATE TABLE public.pages (id int PRIMARY KEY)")
    start = "start", f"--schema-file={file}", "--skip-large-objects", "--json"
    lacking = {"table public.pages", "table public.other_places"}
    assert objects(pair.command(*start, code=3), "refused") == lacking

    file.write_text("CREATE TABLE pages (id int PRIMARY KEY, body text)", encoding="utf-8-sig")
    assert pair.command(*start, "--skip-table=places", "--schema-only")["state"] == "schema"
    run(pair.target, "INSERT INTO pages VALUES (2)")
    assert "it has rows in the cluster" in pair.command("start", code=3)
    run(pair.target, "DELETE FROM pages")
    pair.command("start")
    pair.command("finish")
    assert contents(pair.target) == {"public.pages": contents(pair.source)["public.pages"]}


@pytest.mark.usefixtures("source_port")
def test_an_owner_moves_a_database_and_its_password_shows_nowhere(node, tmp_path):
    spy = tmp_path / "pg_dump"
    spy.write_text(f'#!/bin/sh\necho "$@" >> $0.log\nexec {POSTGRES_BIN}/pg_dump "$@"\n')
    spy.chmod(0o755)
    with postgres_server(wal_level="logical") as it, pair_of(it.port, [node], tmp_path) as pair:
        [(rules,)] = run(pair.source, "SHOW hba_file")
        Path(rules).write_text("host all postgres all trust\nhost all all all scram-sha-256\n")
        run(
            pair.source,
            r"""SELECT pg_reload_conf();
            CREATE ROLE moved_owner LOGIN REPLICATION PASSWORD 'hunter2 ''\';
            ALTER DATABASE moved OWNER TO moved_owner;
            SET ROLE moved_owner;
            CREATE TABLE t (id serial); INSERT INTO t DEFAULT VALUES""",
        )
        url = f"{pair.source.url}&user=moved_owner"
        whole = f"{url}&password=hunter2%20'%5C"
        said = pair.command("start", f"{url}&password=hunter2", code=3)
        said += pair.command("start", whole, "--set-replica-identity", "--schema-only")
        said += pair.command("start", whole, "--source-for-nodes", f"{whole}x", code=3)
        assert said.count("password authentication failed") == 2
        assert "Every node must reach the source" in said
        route = f"--source-for-nodes=localhost:{it.port}"
        said += pair.command("start", url, route, PGPASSWORD="hunter2 '\\")
        assert set(run(pair.source, "SELECT usename FROM pg_stat_replication")) == {
            ("moved_owner",)
        }
        said += pair.command("status", whole) + str(contents(pair.target))
        said += pair.command("finish", whole)
        pair.assert_moved()
    assert "differs  passwords" in said
    assert "hunter2" not in said + spy.with_suffix(".log").read_text() + node.log.read_text()


def test_status_shows_a_conflict_with_its_lag_and_then_a_lost_slot(pair):
    run(pair.source, "CREATE TABLE t (id int PRIMARY KEY)")
    pair.start()
    name = pair.command("status", "--json")["subscription"]
    run(pair.target, "INSERT INTO t VALUES (1)")
    run(pair.source, "INSERT INTO t SELECT generate_series(1, 1000)")
    assert f"ALTER SUBSCRIPTION {name} ENABLE" in pair.command("finish", code=3)
    status = pair.command("status", "--json", code=1)
    assert status["state"] == "paused"
    assert status["retained_bytes"] >= status["lag_bytes"] > 0

    with pair.endpoints() as (source, _):
        stream.drop_slot(source, name)
    for command, code in ("status", 1), ("start", 3), ("finish", 3):
        assert "stream is lost" in pair.command(command, code=code)
    assert f"DROP PUBLICATION {name}" in pair.command("abandon", "--source-is-lost")
    run(pair.source, f"DROP PUBLICATION {name}")


def test_a_database_moves_into_the_first_one_beside_redis_keys(source_port, tmp_path):
    with (
        running_cluster(tmp_path, nodes=1, serves_resp=True, serves_search=True) as cluster,
        pair_of(source_port, cluster.nodes) as pair,
        client(cluster.nodes[0]) as cache,
    ):
        cache.set("kept", 1)
        pair.target = Database(pair.target.port, "postgres")
        run(pair.source, "CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES")
        for command in "start", "status", "finish":
            assert "postgres" in pair.command(command, "--database=postgres")
        assert run(pair.target, "TABLE t") == [(1,)]
        assert cache.exists("kept")
