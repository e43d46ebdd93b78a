"""Transfers across shards stay atomic while their gateways and leaders are killed and paused.

Every node is a gateway and leads a third of the shards, so each fault hits both roles.
`PHANTOM_TRANSFERS_S` makes the run longer, `PHANTOM_SEED` draws another order.
"""

import os
import random
import time

import pytest
from kit.cluster.nodes import running_cluster, wait_ready
from kit.sharding.spread import wait_spread
from kit.transactions.bank import Books, Tellers, audit, open_bank

SECONDS = float(os.environ.get("PHANTOM_TRANSFERS_S", "120"))
SEED = int(os.environ.get("PHANTOM_SEED", "1"))


def restart(nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_ready()


def kill_one(cluster, books, victim, others):
    """The survivors must finish the victim's commits without it."""
    with Tellers(cluster, books):
        books.wait_for(10, through=cluster.nodes)
        victim.kill()
        books.wait_for(10, through=others)
    audit(others, books)
    restart([victim])


def bounce_one(cluster, books, victim, others):
    """The victim returns at once, and takes its shards back under load."""
    with Tellers(cluster, books):
        books.wait_for(10, through=cluster.nodes)
        victim.kill()
        restart([victim])
        wait_spread(cluster)
        books.wait_for(10, through=[victim, *others])


def pause_one(cluster, books, victim, others):
    """The victim wakes up with commits that the others have decided meanwhile."""
    with Tellers(cluster, books):
        books.wait_for(10, through=cluster.nodes)
        victim.pause()
        try:
            others[0].watch(3)  # Longer than an election, and than recovery's patience.
            books.wait_for(10, through=others)
        finally:
            victim.resume()
        wait_ready(victim)
        books.wait_for(10, through=cluster.nodes)


def kill_all(cluster, books, victim, others):
    """No coordinator is left, so the logs alone decide."""
    with Tellers(cluster, books):
        books.wait_for(10, through=cluster.nodes)
        for node in (victim, *others):
            node.kill()
    restart(cluster.nodes)


@pytest.mark.timeout(600 + SECONDS)
def test_transfers_are_atomic_and_durable_under_kills_and_pauses(tmp_path, record_property):
    draw = random.Random(SEED)
    faults = [kill_one, pause_one, bounce_one, kill_all, kill_one, pause_one]
    books, rounds = Books(), 0
    with running_cluster(tmp_path) as cluster:
        open_bank(cluster)
        end = time.monotonic() + SECONDS
        while rounds < len(faults) or time.monotonic() < end:
            victim, *others = draw.sample(cluster.nodes, 3)
            faults[rounds % len(faults)](cluster, books, victim, others)
            audit(cluster.nodes, books)
            wait_spread(cluster)
            rounds += 1
    assert books.sums_read >= rounds
    record_property("faults", rounds)
    record_property("sums", books.sums_read)
    record_property("acknowledged", len(books.acknowledged))
    record_property("refused", len(books.refused))
    record_property("unknown", books.tried - len(books.acknowledged) - len(books.refused))
