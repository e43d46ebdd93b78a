"""A slot follows rows wherever they are stored, and whenever they commit."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from kit.backup.backups import attempt, run
from kit.cluster.availability import command
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.sharding.rebalancing import local_groups
from kit.sharding.splits import halve
from kit.sql.databases import Database
from kit.streams.publications import CREATE_SLOT, Stream, decoder_held, end_lsn, slot
from kit.transactions.steady import settled

from phantomdb.tools.processes import COMMAND

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]

SCHEMA = "CREATE TABLE t (k int PRIMARY KEY, v text); CREATE PUBLICATION p FOR ALL TABLES"
DISTRIBUTE = "SELECT create_distributed_table('t', 'k', shard_count => 3)"


def new_rows(database, **options):
    with Stream(database, **options) as stream:
        return [it[3] for it in stream.changes()]


@pytest.mark.parametrize("key", ["PRIMARY KEY", ""])
def test_homes_and_reference_tables_send_their_writes_but_not_their_moves(database, db, node, key):
    db.execute(f"""
        CREATE SCHEMA shop; SET search_path = shop; {SCHEMA.replace("PRIMARY KEY", key)};
        ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES (1)
    """)
    db.execute(CREATE_SLOT)
    moves = (
        "citus_schema_distribute('shop')",
        "citus_schema_undistribute('shop')",
        "create_reference_table('t')",
        "undistribute_table('t')",
        "create_distributed_table('t', NULL)",
        "undistribute_table('t')",
    )
    with decoder_held(node):
        for number, move in enumerate(moves):
            db.execute(f"SELECT {move}")
            db.execute(f"UPDATE t SET v = {number}")
    assert new_rows(database) == [f"1,{number}" for number in range(len(moves))]


def test_a_split_sends_no_rows_and_loses_no_write(database, db, node):
    db.execute(f"{SCHEMA}; {DISTRIBUTE}; INSERT INTO t VALUES (1), (2), (3)")
    db.execute(CREATE_SLOT)
    with decoder_held(node):
        for number in range(4):
            halve(db, "t")
            db.execute(f"UPDATE t SET v = {number} WHERE k = 1")
    assert new_rows(database) == [f"1,{number}" for number in range(4)]


def test_each_write_during_a_redistribution_is_sent_once(database, db):
    db.execute(f"{SCHEMA}; INSERT INTO t SELECT generate_series(1, 3000), repeat('x', 300)")
    db.execute(CREATE_SLOT)
    written = []
    with database.connect() as mover, ThreadPoolExecutor() as threads:
        for move in (DISTRIBUTE, "SELECT alter_distributed_table('t', shard_count => 5)"):
            moving = threads.submit(mover.execute, move)
            while not moving.done():
                settled(lambda: db.execute(f"UPDATE t SET v = {len(written)} WHERE k = 1"))
                written.append(f"1,{len(written)}")
            moving.result()
    assert new_rows(database) == written != []


def test_unique_values_are_swapped_across_shards(pair):
    pair.both("CREATE TABLE t (k int PRIMARY KEY, u int UNIQUE)")
    pair.source.execute(DISTRIBUTE)
    pair.source.execute("INSERT INTO t SELECT k, k FROM generate_series(1, 9) k")
    pair.subscribe()
    for write in ("UPDATE t SET u = -u; UPDATE t SET u = 10 + u", "UPDATE t SET k = -k"):
        pair.source.execute(write)
        pair.assert_equal("t")


@pytest.mark.parametrize("size", [1, 300_000])
def test_a_prepared_transaction_stalls_no_slot_and_is_sent_at_its_commit(database, db, size):
    db.execute(SCHEMA)
    db.execute(DISTRIBUTE)
    db.execute(CREATE_SLOT)
    for name, keys in (("kept", "11, 30"), ("undone", "31, 50")):
        db.execute(f"""
            BEGIN; SELECT pg_logical_emit_message(true, '', '{name}');
            INSERT INTO t SELECT generate_series({keys}), repeat('x', {size});
            PREPARE TRANSACTION '{name}'
        """)
    try:
        db.execute("INSERT INTO t VALUES (1)")
        db.execute(CREATE_SLOT.replace("'s'", "'later'"))
        assert new_rows(database, messages="on") == ["1,~"]
    finally:
        db.execute("ROLLBACK PREPARED 'undone'")
        db.execute("COMMIT PREPARED 'kept'")
    with Stream(database, name="later", messages="on") as stream:
        found = [it[0] for it in stream.read()]
    assert found == ["Begin", "Message", "Relation", *["INSERT"] * 20, "Commit"]


def test_a_slot_survives_the_move_of_a_shard_and_is_lost_when_it_is_abandoned(tmp_path):
    patient = (*COMMAND, "--network", "shared")
    with running_cluster(tmp_path, command=patient) as cluster, session(cluster.nodes[0]) as db:
        first, second, lost = cluster.nodes
        database = Database(first.pg.port, "postgres")
        db.execute(f"SET phantom.shard_copies = 1; {SCHEMA}")
        settled(lambda: db.execute(DISTRIBUTE))
        db.execute(CREATE_SLOT)
        placed = "SELECT shardid FROM citus_shards WHERE nodeport = $1"
        [(shard,)] = db.execute(placed, [second.pg.port])
        with decoder_held(first):
            db.execute("INSERT INTO t SELECT generate_series(10, 29), 'a'")
            db.execute("UPDATE t SET v = 'b'")
            move = "SELECT citus_move_shard_placement($1, '127.0.0.1', $2, '127.0.0.1', $3)"
            db.execute(move, [shard, second.pg.port, first.pg.port])
        assert sorted(new_rows(database)) == [f"{k},{v}" for k in range(10, 30) for v in "ab"]

        shards = run("shard", "list", "--address", first.admin)
        groups = {it["group"] for it in shards if it["replicas"] == [lost.name]}
        abandon = "shard", "abandon", *groups, "--yes", "--address", first.admin
        lost.kill()
        wait_until(first, "it is abandoned", lambda: attempt(*abandon).returncode == 0)
        wait_until(first, "the loss", lambda: slot(db).wal_status == "lost", seconds=120)
        with pytest.raises(psycopg.Error, match="its changes are gone"):
            Stream(database)

        db.execute(CREATE_SLOT.replace("'s'", "'anew'"))
        db.execute("INSERT INTO t SELECT generate_series(30, 49)")
        assert len(new_rows(database, name="anew")) == 20


@pytest.mark.parametrize("had_slots", [False, True])
def test_the_position_does_not_fall_when_shards_leave_a_node(tmp_path, had_slots):
    with running_cluster(tmp_path) as cluster:
        first, _, drained = cluster.nodes
        with session(first) as db, session(drained) as beside:
            db.execute(SCHEMA)
            db.execute(DISTRIBUTE)
            db.execute("INSERT INTO t SELECT generate_series(1, 3000), repeat('x', 300)")
            if had_slots:
                db.execute(CREATE_SLOT)
                db.execute("SELECT pg_drop_replication_slot('s')")
            before = end_lsn(db)
            wait_until(drained, "it has all rows", lambda: end_lsn(beside) >= before)

            command(first, "node", "drain", drained.name)
            wait_until(drained, "its shards are gone", lambda: local_groups(drained) <= {1, 2})
            assert end_lsn(beside) >= before

            db.execute("UPDATE t SET v = repeat('y', 300)")
            after = end_lsn(db)
            wait_until(drained, "it counts writes elsewhere", lambda: end_lsn(beside) >= after)

        drained.kill()
        drained.start()
        drained.wait_ready()
        with session(drained) as beside:
            assert end_lsn(beside) >= after
