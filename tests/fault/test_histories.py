"""Histories at SERIALIZABLE have no cycle, even with real-time edges, wrong clocks and faults.

`PHANTOM_FAULTS` raises the number of faults, and `PHANTOM_SEED` draws others.
"""

import itertools
import os
import random
from collections import Counter
from dataclasses import replace

import pytest
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.shims.troubled import Trouble
from kit.sharding.spread import wait_spread
from kit.soak.faults import faulty_cluster
from kit.transactions.bank import wait_resolved
from kit.transactions.histories import clients
from kit.transactions.histories.checker import find_cycle
from kit.transactions.histories.clients import History, ListClients, create_lists, final_lists

FAULTS = int(os.environ.get("PHANTOM_FAULTS", "4"))
SEED = int(os.environ.get("PHANTOM_SEED", "1"))


def assert_indexes_are_used(db):
    indexes = {"index": "index", "index_below": "index", "join": "index", "gin": "gin"}
    for (path, index), batch in itertools.product(indexes.items(), range(2)):
        plan = str(db.execute(f"EXPLAIN {clients.search_query(path, batch, 1)}").fetchall())
        assert f"{clients.table_of(batch)}_{index}" in plan, plan


@pytest.mark.timeout(300 + 60 * FAULTS)
def test_serializable_histories_have_no_cycle(tmp_path, record_property):
    draw = random.Random(SEED)
    trouble = Trouble(tmp_path, clocks=True)
    history = History()
    with faulty_cluster(tmp_path, command=trouble.command) as cluster:
        with session(cluster.nodes[0]) as db:
            create_lists(db)
            assert_indexes_are_used(db)
        wait_spread(cluster)
        faults = [cluster.kill, cluster.cut, cluster.pause, cluster.cut_one_link]

        with ListClients(cluster, history, "serializable", SEED):
            for turn in range(FAULTS):
                # Each turn's fast clock is ahead of all timestamps so far.
                offsets_s = draw.sample([-60, 0, 60 * (turn + 1)], 3)
                for node, offset_s in zip(cluster.nodes, offsets_s, strict=True):
                    trouble.move_clock([node.name], seconds=offset_s)
                history.wait_for(15, through=cluster.nodes)
                with faults[turn % len(faults)](draw) as victims:
                    history.wait_for(15, through=[it for it in cluster.nodes if it not in victims])
            history.wait_for(15, through=cluster.nodes)
        wait_resolved(cluster.nodes)
        final = final_lists(cluster.nodes[0])

    assert find_cycle(history.transactions, final, real_time=True) == []
    writers = [it for it in history.transactions if it.acknowledged_at and it.appends]
    kinds = Counter(it.reads[0].path if it.reads else "autocommit" for it in writers)
    assert set(kinds) == {"autocommit", "key", *clients.PATHS}
    record_property("transactions", len(history.transactions))
    record_property("refused", sum(it.is_refused for it in history.transactions))
    record_property("acknowledged writers", dict(kinds))


def test_the_same_clients_cause_cycles_at_repeatable_read(tmp_path):
    history = History()
    with running_cluster(tmp_path) as cluster:
        with session(cluster.nodes[0]) as db:
            create_lists(db)
        with ListClients(cluster, history, "repeatable read", SEED):
            history.wait_for(400)
        final = final_lists(cluster.nodes[0])

    def without_returned_rows(read):
        return replace(read, keys=[it for it in read.keys if it not in read.found], found={})

    assert find_cycle(history.transactions, final, real_time=False)
    # Phantoms alone close a cycle too.
    for it in history.transactions:
        it.reads = [without_returned_rows(read) for read in it.reads]
    assert find_cycle(history.transactions, final, real_time=False)


def key_on(db, node):
    """Return the key of a list whose only copy is on a node."""
    keys = [*clients.keys_of(0), *clients.keys_of(2), *clients.keys_of(4)]
    query = """
        SELECT k FROM unnest($1::int[]) k, citus_shards
        WHERE shardid = get_shard_id_for_distribution_column('spread_lists', k) AND nodeport = $2"""

    def find():
        return db.execute(query, [keys, node.pg.port]).fetchone()

    wait_until(node, "it has a shard", find)
    return find()[0]


def test_autocommit_writers_cause_real_time_cycles_only_without_strict_order(tmp_path):
    trouble = Trouble(tmp_path, clocks=True)
    history = History()
    with running_cluster(tmp_path, command=trouble.command) as cluster:
        fast, slow, _ = cluster.nodes
        with session(fast) as reader, session(fast) as first, session(slow) as second:
            # Replication would carry the fast clock to the other nodes with each commit.
            first.execute("SET phantom.shard_copies = 1")
            create_lists(first)
            keys = [key_on(first, node) for node in (fast, slow)]
            trouble.move_clock([fast.name], seconds=3_600)

            def read_around_two_commits():
                with history.record(reader) as reading:
                    reader.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
                    clients.look_up(reader, reading, keys[0])
                    for db, key in zip((first, second), keys, strict=True):
                        with history.record(db) as writing:
                            clients.append(db, writing, key)
                    clients.search(reader, reading, "index", keys[1] // clients.BATCH_KEYS, 1)
                    reader.execute("COMMIT")

            def cycle_with(setting):
                second.execute(f"RESET ALL; SET {setting}")
                for _ in range(60):
                    read_around_two_commits()
                return find_cycle(history.transactions, final_lists(fast), real_time=True)

            assert not cycle_with("default_transaction_isolation = serializable")
            assert not cycle_with("phantom.strict_order = on")
            assert cycle_with("phantom.strict_order = off")
            assert not find_cycle(history.transactions, final_lists(fast), real_time=False)
