"""Backups, dumps, recovery, moves and crashes keep the rows of split shards."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from kit.backup.backups import back_up, restored, run
from kit.cluster.damage import verify
from kit.cluster.nodes import running_cluster, session, wait_ready, wait_until
from kit.sharding.splits import halve, halving
from kit.sql.databases import Database, fresh_database
from kit.transactions import bank
from kit.transactions.steady import settled
from kit.transactions.waiting import result

from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(600)
PATIENT = (*COMMAND, "--network", "shared")

PEOPLE = """
    CREATE TABLE people (id int PRIMARY KEY, email text UNIQUE);
    SELECT create_distributed_table('people', 'id', shard_count => 2);
    INSERT INTO people SELECT g, 'e' || g FROM generate_series(1, 100) g"""


def split_between_deletes(db):
    db.execute("DELETE FROM people WHERE id > 75")
    halve(db, "people")
    db.execute("DELETE FROM people WHERE id > 50")


def assert_whole(port, name="postgres"):
    """Check the rows and the unique index, also after further splits."""
    repeat = """
        INSERT INTO people SELECT -g, 'e' || g FROM generate_series(1, 100) g
        ON CONFLICT DO NOTHING"""
    with Database(port, name).connect() as db:
        for shards in (3, 4, 5):
            assert settled(lambda: db.execute("TABLE people").rowcount) == 50
            assert result(db, "SELECT shard_count FROM citus_tables") == [(shards,)]
            halve(db, "people")
        assert db.execute(repeat).rowcount == 50


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    with running_cluster(directory, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node], folder = cluster.nodes, directory / "backups"
        db.execute(PEOPLE)
        back_up(node, folder)
        split_between_deletes(db)
        back_up(node, folder, "follow")
        yield SimpleNamespace(node=node, folder=folder)


def test_a_backup_follows_a_split(site, tmp_path):
    with restored(site.folder, tmp_path) as cluster:
        assert_whole(cluster.nodes[0].pg.port)
        assert verify(cluster.nodes[0]) == (0, [])


def test_a_database_with_split_shards_is_restored_beside_itself(site, tmp_path):
    words = "--into", site.node.pg, "--database=postgres", "--as=earlier"
    run("restore", site.folder, *words, cwd=tmp_path)
    assert_whole(site.node.pg.port, "earlier")


def test_a_dump_keeps_the_number_of_shards(site, tmp_path):
    port, archive = site.node.pg.port, tmp_path / "dump"
    subprocess.run(["pg_dump", "-Fc", "-f", archive, Database(port, "postgres").url], check=True)
    with fresh_database(port) as copy:
        subprocess.run(["pg_restore", "-e", "-d", copy.url, archive], check=True)
        assert_whole(port, copy.name)


def test_the_last_of_three_nodes_recovers_split_shards(tmp_path):
    with running_cluster(tmp_path / "old", command=PATIENT) as old:
        with session(old.nodes[0]) as db:
            db.execute(PEOPLE)
            split_between_deletes(db)
        old.watch(5)  # Each leader sends its frontier once a second.
        for node in old.nodes:
            node.kill()
    run("recover", old.nodes[0].directory, "--data", tmp_path / "new/n1", "--yes")
    with running_cluster(tmp_path / "new", nodes=1) as new:
        assert_whole(new.nodes[0].pg.port)
        assert verify(new.nodes[0]) == (0, [])


def test_children_go_to_the_named_nodes_and_move_by_their_ids(tmp_path):
    children = "SELECT shardid, groupid FROM pg_dist_placement ORDER BY 1 OFFSET 1"
    with running_cluster(tmp_path, command=PATIENT) as cluster, session(cluster.nodes[0]) as db:

        def wait_on(*nodes):
            def has_arrived():
                return tuple(node for _, node in result(db, children)) == nodes

            wait_until(cluster.nodes[0], f"the children are on {nodes}", has_arrived)

        db.execute(f"SET phantom.shard_copies = 1; {PEOPLE}")
        db.execute(halving(db, "people").replace(")", ", ARRAY[3, 2], 'force_logical')"))
        wait_on(3, 2)
        db.execute(f"SELECT citus_move_shard_placement({result(db, children)[0][0]}, 3, 1)")
        wait_on(1, 2)
        assert db.execute("TABLE people").rowcount == 100


def test_transfers_stay_whole_while_shards_split_and_nodes_die(tmp_path):
    books = bank.Books()
    with running_cluster(tmp_path, command=PATIENT) as cluster, session(cluster.nodes[0]) as db:
        bank.open_bank(cluster, shards=2)
        with bank.Tellers(cluster, books, pause_s=0.1), ThreadPoolExecutor(1) as thread:
            for delay_s, victim in zip((0, 0.1, 0.3, 0.6), cluster.nodes[1:] * 2, strict=True):
                books.wait_for(20)
                splitting = thread.submit(db.execute, halving(db, "accounts"))
                cluster.watch(delay_s)
                victim.kill()
                splitting.result()
                victim.start()
                wait_ready(victim)
            books.wait_for(20)
        bank.audit(cluster.nodes, books)
        assert result(db, "SELECT max(shard_count) FROM citus_tables") == [(6,)]
        assert verify(cluster.nodes[0]) == (0, [])
