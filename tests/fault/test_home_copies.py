"""Backups, dumps, recovery and moves keep the rows of homes, and the homes themselves."""

import subprocess
from types import SimpleNamespace

import pytest
from kit.backup.backups import back_up, restored, run
from kit.clients import pg_tools
from kit.cluster.damage import verify
from kit.cluster.nodes import running_cluster, session
from kit.sql.databases import Database, fresh_database
from kit.transactions import bank
from kit.transactions.steady import settled
from kit.transactions.waiting import result

from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(600)
PATIENT = (*COMMAND, "--network", "shared")

#: For a database with a home. The schema `empty` gets the last group.
TENANTS = """
    CREATE TABLE notes AS SELECT 'kept' AS note;
    SET citus.enable_schema_based_sharding = on;
    CREATE SCHEMA shop;
    CREATE SCHEMA empty;
    CREATE TABLE shop.people (id serial PRIMARY KEY, email text UNIQUE);
    CREATE TABLE shop.visits (person int REFERENCES shop.people) PARTITION BY RANGE (person);
    CREATE TABLE shop.all_visits PARTITION OF shop.visits DEFAULT;
    INSERT INTO shop.people (email) VALUES ('ann'), ('gone')"""
CHANGES = "DELETE FROM shop.people WHERE id = 2; INSERT INTO shop.visits VALUES (1), (1)"
GROUPS = """
    SELECT string_agg(table_name::text, ' ' ORDER BY table_name::text)
    FROM phantom_shards GROUP BY raft_group ORDER BY 1"""


def tenants_of(node):
    return Database(node.pg.port, "tenants")


def create_tenants(node):
    with session(node) as db:
        db.execute("SET phantom.database_homes = on")
        db.execute("CREATE DATABASE tenants")
    with tenants_of(node).connect() as db:
        db.execute(TENANTS)


def assert_whole(database):
    """Check the rows and keys, and that old and new tables share their three homes."""
    with database.connect() as db:
        query = "SELECT email, note FROM notes, shop.people LEFT JOIN shop.visits ON person = id"
        assert settled(lambda: db.execute(query).fetchall()) == [("ann", "kept")] * 2
        assert result(db, "INSERT INTO shop.people (email) VALUES ('ann')") == "23505"
        assert result(db, "INSERT INTO shop.people DEFAULT VALUES RETURNING id > 2") == [(True,)]
        assert result(db, "DELETE FROM shop.people") == "23503"
        for schema in ("public", "shop", "empty"):
            db.execute(f"CREATE TABLE {schema}.late AS SELECT 1")
        assert result(db, GROUPS) == [
            ("empty.late",),
            ("late notes",),
            ("shop.all_visits shop.late shop.people shop.visits",),
        ]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    with running_cluster(directory, nodes=1) as cluster:
        [node], folder = cluster.nodes, directory / "backups"
        create_tenants(node)
        back_up(node, folder)
        pg_tools.run(tenants_of(node), "-c", CHANGES)
        back_up(node, folder, "follow")
        yield SimpleNamespace(node=node, folder=folder)


def restore_into(site, scratch, *words):
    run("restore", site.folder, "--into", site.node.pg, "--database=tenants", *words, cwd=scratch)


def test_a_restored_cluster_has_its_homes(site, tmp_path):
    with restored(site.folder, tmp_path) as cluster:
        assert_whole(tenants_of(cluster.nodes[0]))
        assert verify(cluster.nodes[0]) == (0, [])


def test_a_restored_database_has_its_homes(site, tmp_path):
    restore_into(site, tmp_path, "--as=earlier")
    assert_whole(Database(site.node.pg.port, "earlier"))


@pytest.mark.parametrize("has_default_privileges", [False, True])
def test_a_restored_table_joins_the_home_of_its_schema(site, tmp_path, has_default_privileges):
    with tenants_of(site.node).connect() as db:
        db.execute("SET citus.enable_schema_based_sharding = on; CREATE SCHEMA saved")
        try:
            db.execute("CREATE TABLE saved.live ()")
            if has_default_privileges:
                db.execute("ALTER DEFAULT PRIVILEGES IN SCHEMA saved GRANT ALL ON TABLES TO PUBLIC")
            restore_into(site, tmp_path, "--table=shop.visits", "--as=saved.t")
            assert result(db, "TABLE saved.t") == [(1,), (1,)]
            assert ("saved.live saved.t saved.t_all_visits",) in result(db, GROUPS)
        finally:
            db.execute("DROP SCHEMA saved CASCADE")


def test_a_dump_keeps_the_homes_of_schemas(site, tmp_path):
    lines = pg_tools.dump(tenants_of(site.node))
    archive = tmp_path / "dump"
    subprocess.run(["pg_dump", "-Fc", "-f", archive, tenants_of(site.node).url], check=True)
    with fresh_database(site.node.pg.port, has_home=True) as copy:
        subprocess.run(["pg_restore", "-e", "-d", copy.url, archive], check=True)
        assert pg_tools.dump(copy) == lines
        assert_whole(copy)


def test_the_last_of_three_nodes_recovers_its_homes(tmp_path):
    with running_cluster(tmp_path / "old", command=PATIENT) as old:
        survivor = old.nodes[0]
        create_tenants(survivor)
        pg_tools.run(tenants_of(survivor), "-c", CHANGES)
        old.watch(5)  # Each leader sends its frontier once a second.
        for node in old.nodes:
            node.kill()
    run("recover", survivor.directory, "--data", tmp_path / "new/n1", "--yes")
    with running_cluster(tmp_path / "new", nodes=1) as new:
        assert_whole(tenants_of(new.nodes[0]))
        with tenants_of(new.nodes[0]).connect() as db:
            assert result(db, "SELECT nextval('shop.people_id_seq') > 100000") == [(True,)]
        assert verify(new.nodes[0]) == (0, [])


def test_transfers_stay_whole_while_their_schema_moves_into_a_home_and_out(tmp_path):
    books = bank.Books()
    with running_cluster(tmp_path, command=PATIENT) as cluster, session(cluster.nodes[1]) as db:
        # This schema comes first in the search path of the tellers.
        db.execute("CREATE SCHEMA postgres")
        bank.open_accounts(db)
        db.execute("CREATE INDEX ON accounts (balance)")
        # A smaller schema would not move online.
        db.execute("CREATE TABLE padding AS SELECT repeat('x', 400000)")
        moves = {"distribute": [("accounts padding transfers",)], "undistribute": []}
        with bank.Tellers(cluster, books, pause_s=0.1):
            books.wait_for(20)
            for call, groups in moves.items():
                db.execute(f"SELECT citus_schema_{call}('postgres')")
                assert result(db, GROUPS) == groups
                books.wait_for(20)
        bank.audit(cluster.nodes, books)
        assert books.sums_read > 0
        assert verify(cluster.nodes[0]) == (0, [])
