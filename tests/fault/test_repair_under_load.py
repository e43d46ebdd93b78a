"""Transfers go on while files are damaged, and while nodes die inside their repairs."""

import json
import os
import struct

import pytest
from kit.cluster import crashing, damage
from kit.cluster.damage import (
    CLEAN,
    NEEDLE_ROW,
    RIGHT,
    SUM,
    fill,
    flip,
    index_file,
    log_segment,
    needle_of,
    record_of,
    rows,
    running,
    verify,
    wait_healthy,
    wait_metric,
)
from kit.cluster.members import own_rows, wait_said
from kit.cluster.nodes import ROWS_GROUP, leader_of, session, wait_until
from kit.search.indexes import ids, ok
from kit.transactions.bank import ACCOUNTS, Books, Tellers, audit, open_bank

from phantomdb.client.admin import Admin

pytestmark = pytest.mark.timeout(900)

#: A vector whose bytes can be found in a file, and the query for its row.
VECTOR = [0.123, *[0] * 511]
NEAREST = f"SELECT k FROM points ORDER BY v <-> '{VECTOR}' LIMIT 1"
ZEBRAS = "/d/_search?q=k:zebra&_source=k"


def add_indexes(nodes):
    """Make a search index and a vector index, each large enough to get its file at once."""
    settings = {"number_of_shards": 1, "number_of_replicas": 2}
    ok(nodes[0], "PUT", "/d", {"settings": settings})
    pads = [os.urandom(100).hex() for _ in range(3_000)]
    ok(nodes[0], "PUT", "/d/_doc/the-key", {"k": "zebra", "pad": pads})
    with session(nodes[0]) as db:
        db.execute("CREATE EXTENSION IF NOT EXISTS vector")
        db.execute("CREATE TABLE points (k int PRIMARY KEY, v vector(512))")
        db.execute(f"INSERT INTO points SELECT generate_series(1, 600), '{[1] * 512}'")
        db.execute(f"INSERT INTO points VALUES (0, '{VECTOR}')")
        db.execute("CREATE INDEX ON points USING hnsw (v vector_l2_ops)")


def manifest_of(node):
    return max(node.directory.glob("manifest-*"))


#: Where a byte is flipped in each kind of file, and the log line that ends its repair.
KINDS = [
    (lambda it: (index_file(it, "indexes"), 40), "damage found"),
    (lambda it: (index_file(it, "vectors"), 40), "damage found"),
    (lambda it: (manifest_of(it), 100), "damage found"),
    (lambda it: (it.directory / "CURRENT", 20), "damage found"),
    (needle_of, "the repair has ended"),
    (lambda it: (log_segment(it), 70), "rejoined as node"),
    (lambda it: (damage.table_of(it, damage.APPLIED), 5), "rejoined as node"),
]


@pytest.mark.parametrize("leads", [True, False], ids=["leader", "follower"])
def test_transfers_go_on_while_the_scrub_finds_each_kind_of_file_damaged(tmp_path, leads):
    with running(tmp_path, "--scrub-interval-s", "3", serves_search=True) as cluster:
        nodes, books = cluster.nodes, Books()
        add_indexes(nodes)
        open_bank(cluster, shards=3)
        fill(
            nodes,
            setup=["SELECT create_distributed_table('cold', 'k', colocate_with => 'accounts')"],
        )
        with Tellers(cluster, books, pause_s=0.2):
            for place, words in KINDS:
                books.wait_for(3, through=nodes)
                leader = leader_of(cluster, ROWS_GROUP)
                node = next(it for it in nodes if (it is leader) == leads)
                before = node.log.read_text().count(words)
                flip(*place(node))

                def is_repaired(node=node, words=words, before=before):
                    return node.log.read_text().count(words) > before

                wait_until(node, words, is_repaired, seconds=120)
                wait_healthy(nodes)
                assert rows(node, SUM) == RIGHT
            books.wait_for(3, through=nodes)
            assert verify(nodes[0]) == CLEAN
        audit(nodes, books)
        assert all(ok(it, "GET", "/d/_count?q=k:zebra")["count"] == 1 for it in nodes)


def shard_leaders(node, table):
    """Return the name of the leader of each shard of a table."""
    shards = json.loads(Admin(node.admin).ask("GET", "/v1/shards"))
    return {it["shard"]: it["leader"] for it in shards if it["table"].endswith(f".{table}")}


def flip_accounts(nodes, node, *, leads):
    """Damage the newest version of each account in the shards that a node leads, or follows.

    No client may run meanwhile, or the blocks would be cached before they are damaged.
    """
    notes = [os.urandom(5_000) for _ in range(ACCOUNTS)]
    with session(node) as db:
        db.execute("ALTER TABLE accounts ADD note bytea")
        db.cursor().executemany("UPDATE accounts SET note = $2 WHERE id = $1", enumerate(notes))
        shard = "SELECT get_shard_id_for_distribution_column('accounts', {})"
        shards = [db.execute(shard.format(it)).fetchone()[0] for it in range(ACCOUNTS)]
    damage.flush(nodes)
    leaders = shard_leaders(node, "accounts")
    for path, data in damage.table_files(node).items():
        for note, shard in zip(notes, shards, strict=True):
            if (leaders[shard] == node.name) == leads and note[100:120] in data:
                flip(path, data.index(note[100:120]))


def flip_in_index(node, folder, text):
    path = index_file(node, folder)
    flip(path, path.read_bytes().index(text))
    return path


@pytest.mark.parametrize("leads", [True, False], ids=["leader", "follower"])
def test_transfers_go_on_while_each_kind_of_file_is_damaged_where_it_is_read(tmp_path, leads):
    """Without a scrub, only the clients' reads and the starts of nodes can find the damage."""
    with running(tmp_path, "--scrub-interval-s", "0", serves_search=True) as cluster:
        nodes, books = cluster.nodes, Books()
        add_indexes(nodes)
        open_bank(cluster, shards=3)

        def victim(leader=None):
            leader = leader or leader_of(cluster, ROWS_GROUP).name
            return next(it for it in nodes if (it.name == leader) == leads)

        with Tellers(cluster, books, pause_s=0.2):
            books.wait_for(3, through=nodes)
            node = victim(*shard_leaders(nodes[0], "d").values())
            path = flip_in_index(node, "indexes", b"the-key")
            assert ids(ok(node, "GET", ZEBRAS)) == ["the-key"]
            wait_said(node, f"{path.name} is damaged")

            node = victim()
            path = flip_in_index(node, "vectors", struct.pack("<f", VECTOR[0]))
            assert own_rows(node, NEAREST) == [(0,)]
            wait_said(node, f"{path.name} is damaged")

        flip_accounts(nodes, node, leads=leads)
        with Tellers(cluster, books, pause_s=0.2):
            wait_metric(node, "repairs_total", 1)
            for place in (
                lambda it: (log_segment(it), 70),
                lambda it: (manifest_of(it), 100),
            ):
                wait_healthy(nodes)
                books.wait_for(3, through=nodes)
                node = victim()
                wait_until(node, "it can rejoin", lambda it=node: record_of(it).peers)
                rejoins = node.log.read_text().count("rejoined as")
                node.kill()
                flip(*place(node))
                node.start()
                node.wait_ready(120)
                assert node.log.read_text().count("rejoined as") == rejoins + 1
            wait_healthy(nodes)
            books.wait_for(3, through=nodes)
            assert verify(nodes[0]) == CLEAN
        audit(nodes, books)


@pytest.mark.parametrize(
    ("fault", "steps"),
    [
        # A purge passes a damaged block of its own rows. Only a lost footer needs the discard.
        ("table", ["empty", "install_chunk"]),
        ("footer", ["discard"]),
        ("row", ["install_chunk"]),
        ("CURRENT", crashing.REJOIN),
    ],
)
def test_a_node_that_is_killed_after_each_step_of_its_repair_loses_nothing(tmp_path, fault, steps):
    with running(tmp_path, command=crashing.COMMAND) as cluster:
        *others, node = nodes = cluster.nodes
        books = Books()
        open_bank(cluster, shards=3)
        fill(nodes)
        wait_until(node, "it can rejoin", lambda: record_of(node).node)
        for step in steps:
            crashing.trigger(node.directory, step).touch()

        with Tellers(cluster, books, pause_s=0.2):
            if fault == "CURRENT":
                node.kill()
                flip(node.directory / "CURRENT", 20)
                node.start()
            elif fault in ("table", "footer"):
                path, offset = needle_of(node)
                flip(path, offset if fault == "table" else path.stat().st_size - 20)
                verify(others[0], "--only", "files")
            else:
                damage.plant(node, b"BAD")
                verify(others[0], "--only", "replicas")
            for step in steps:
                wait_until(
                    others[0], f"it dies after {step}", lambda: not node.is_running, seconds=120
                )
                node.kill()
                books.wait_for(3, through=others)
                node.start()
            node.wait_ready(120)
            wait_healthy(nodes)
            books.wait_for(3, through=nodes)
            assert verify(node) == CLEAN

        assert not any(crashing.trigger(node.directory, it).exists() for it in steps)
        assert len(record_of(node).repairs) <= 1
        audit(nodes, books)
        assert own_rows(node, NEEDLE_ROW) == [(damage.NEEDLE,)]
