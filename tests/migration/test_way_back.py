"""After `finish --keep-way-back` the source follows the cluster, and `back` returns to it."""

from pathlib import Path

import pytest
from kit.cluster.nodes import wait_until
from kit.sql import typed_tables
from kit.sql.postgres import postgres_programs, postgres_server
from kit.sql.vectors import pgvector_programs
from kit.streams.migrating import contents, pair_of, run

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]

VECTORS = ("vector", "halfvec", "sparsevec")
SCHEMA = """
    CREATE TABLE items (id serial PRIMARY KEY, name text);
    CREATE TABLE audit (name text);
    CREATE TABLE documents (body json);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN INSERT INTO public.audit VALUES (NEW.name); RETURN NEW; END $$;
    CREATE TRIGGER note AFTER INSERT ON items FOR EACH ROW EXECUTE FUNCTION note();
    ALTER TABLE items ENABLE ALWAYS TRIGGER note;
    INSERT INTO items (name) VALUES ('a'); INSERT INTO documents VALUES ('1');
    CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM items
"""
GUARDED = """
    CREATE ROLE moved_owner; CREATE TABLE guarded (k int);
    ALTER TABLE guarded OWNER TO moved_owner, ENABLE ROW LEVEL SECURITY;
"""
SETTINGS = """
    SELECT tgenabled::text, relreplident::text, (SELECT count(*) FROM pg_publication),
        (SELECT count(*) FROM pg_subscription)
    FROM pg_trigger, pg_class WHERE tgname = 'note' AND relname = 'audit'
"""


def assert_dismantled(pair):
    for database in (pair.source, pair.target):
        assert run(database, SETTINGS) == [("A", "d", 0, 0)]
        assert run(database, "TABLE pg_replication_slots") == []


def test_the_application_returns_with_all_that_it_wrote_to_the_cluster(pair, node):
    run(pair.source, SCHEMA)
    pair.start()
    assert "has no way back" in pair.command("back", code=3)
    assert "only migrate back copies it" in pair.command("finish", "--keep-way-back")
    assert "this move is finished" in pair.command("finish", code=3)

    run(pair.target, "INSERT INTO items (name) VALUES ('b'); UPDATE audit SET name = 'c'")
    run(pair.target, "UPDATE documents SET body = '2'; REFRESH MATERIALIZED VIEW counted")
    wait_until(node, "the source follows", lambda: run(pair.source, "TABLE audit") == [("c",)] * 2)
    assert pair.command("status", "--json")["state"] == "reversed"

    run(pair.target, "CREATE TABLE later AS SELECT 1 AS n")
    assert "public.later: the source lacks it" in pair.command("back", code=3)
    run(pair.source, "CREATE TABLE later (n int); INSERT INTO audit VALUES ('stray')")
    assert "the source has 3 rows, and the cluster 2" in pair.command("back", code=3)
    run(pair.source, "DELETE FROM audit WHERE name = 'stray'")
    with pair.target.begun() as writer:
        writer.execute("UPDATE items SET name = 'd'")
        assert "still being written" in pair.command("back", code=3)

    pair.command("back")
    pair.assert_moved()
    assert_dismantled(pair)
    assert run(pair.source, "INSERT INTO items DEFAULT VALUES RETURNING id") == [(3,)]


def test_a_way_back_is_checked_first_and_can_be_abandoned(pair):
    run(pair.source, SCHEMA)
    pair.start()
    run(pair.source, "ALTER DATABASE moved SET log_min_messages = error")
    wrong = pair.target.url.replace("postgres@", "stranger:zebra4711@")
    said = pair.command("finish", "--keep-way-back", "--cluster-for-source", wrong, code=3)
    assert "there can be no way back" in said
    [(data,)] = run(pair.source, "SHOW data_directory")
    log = Path(data).with_name("log").read_text()
    assert "could not connect to the publisher" in log
    assert "zebra" not in said + log
    assert pair.command("status", "--json")["state"] == "streaming"

    pair.command("finish", "--keep-way-back")
    assert "way back is ended" in pair.command("abandon")
    assert_dismantled(pair)


def test_the_source_follows_unlogged_tables_too(pair):
    run(pair.source, f"{SCHEMA}; CREATE UNLOGGED TABLE carts (item int REFERENCES items)")
    pair.start()
    pair.command("finish", "--keep-way-back")
    run(pair.target, "TRUNCATE items CASCADE; INSERT INTO carts VALUES (NULL)")
    run(pair.target, "REFRESH MATERIALIZED VIEW counted")
    pair.command("back")
    pair.assert_moved()


def test_status_lists_the_tables_that_the_source_does_not_follow(pair, node):
    run(pair.source, "CREATE TABLE t (k int PRIMARY KEY, v json) PARTITION BY LIST (k)")
    run(pair.source, "CREATE TABLE early PARTITION OF t FOR VALUES IN (1)")
    pair.start()
    pair.command("finish", "--keep-way-back")
    run(pair.target, "CREATE TABLE later (n int); CREATE TABLE rest PARTITION OF t DEFAULT")
    active = "SELECT active FROM pg_replication_slots"
    wait_until(node, "the source follows", lambda: run(pair.target, active) == [(True,)])
    listed = {it["object"] for it in pair.command("status", "--json")["findings"]}
    pair.command("abandon")
    assert listed == {"table public.later", "table public.rest"}


@pytest.mark.parametrize(
    ("version", "restriction"),
    [
        (16, "REVOKE INSERT ON guarded FROM moved_owner"),
        (17, ""),
        (18, "ALTER TABLE guarded FORCE ROW LEVEL SECURITY"),
    ],
    ids=["16", "17", "18"],
)
def test_newer_versions_follow_the_cluster_too(version, restriction, node):
    programs = postgres_programs(version)
    if not programs:
        pytest.skip("needs micromamba and root")
    with (
        postgres_server(programs, wal_level="logical") as server,
        pair_of(server.port, [node], programs) as pair,
    ):
        run(pair.source, SCHEMA)
        run(pair.source, GUARDED + restriction)
        pair.command("start", "--set-replica-identity")
        assert ("as a superuser" in pair.command("finish", "--keep-way-back")) == bool(restriction)
        run(pair.target, "INSERT INTO items (name) VALUES ('b'); INSERT INTO guarded VALUES (1)")
        run(pair.target, "UPDATE audit SET name = 'c'; REFRESH MATERIALIZED VIEW counted")
        wait_until(node, "it follows", lambda: run(pair.source, "TABLE audit") == [("c",)] * 2)
        pair.command("back")
        pair.assert_moved()
        assert_dismantled(pair)


@pytest.mark.timeout(900)
def test_every_type_of_postgresql_makes_the_round_trip(pair):
    bases = [it for it in typed_tables.SAMPLES if not it.startswith(VECTORS)]
    prelude = typed_tables.PRELUDE.replace("EXTENSION vector", "DOMAIN vector AS text")
    assert_round_trip(pair, prelude, bases)


def test_every_type_of_pgvector_makes_the_round_trip(node, monkeypatch):
    programs = pgvector_programs()
    if not programs:
        pytest.skip("needs micromamba and root")
    monkeypatch.setenv("PATH", str(programs), prepend=":")  # The move needs its pg_dump.
    bases = [it for it in typed_tables.SAMPLES if it.startswith(VECTORS)]
    with (
        postgres_server(programs, wal_level="logical") as server,
        pair_of(server.port, [node], programs) as pair,
    ):
        assert_round_trip(pair, typed_tables.PRELUDE, bases)


def assert_round_trip(pair, prelude, bases):
    with pair.source.connect() as db:
        db.execute(prelude)
        for base in bases:
            typed_tables.create_values(db, base)
        pair.start()
        for base in bases:
            typed_tables.fill_values(db, base)
    original = contents(pair.source)
    assert "only migrate back" not in pair.command("finish", "--keep-way-back")

    # A change of its key deletes a row at the source, and inserts the cluster's values.
    moves = ";".join(f"UPDATE {it} SET k = -1 - k" for it in original)
    run(pair.target, moves)
    pair.command("back")
    run(pair.source, moves)
    assert contents(pair.source) == original
