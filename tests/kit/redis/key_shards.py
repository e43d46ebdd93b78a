"""Finds and kills the leaders of the shards that hold Redis's keys."""

from collections import Counter

from kit.cluster.nodes import LOOK_S, ROWS_GROUP, wait_until
from kit.redis.resp import client

from phantomdb.client import view


def shard_leaders(cluster, asked):
    groups = view.ask(asked.admin, LOOK_S).groups
    return [cluster.node(it.leader) for it in groups if it.id > ROWS_GROUP and it.leader]


def create_key_table(node, shards=1):
    """Create the tables of database 0."""
    with client(node) as cache:
        cache.config_set("key-shards", shards)
        assert cache.hlen("none") == 0


def a_follower(cluster):
    """Create the key table with one shard, and return a node that does not lead that."""
    first = cluster.nodes[0]
    create_key_table(first)
    wait_until(first, "the shard has a leader", lambda: shard_leaders(cluster, first))
    return next(it for it in cluster.nodes if it not in shard_leaders(cluster, first))


def kill_a_shard_leader(cluster, gateway):
    """Kill a node other than `gateway` that leads a shard."""
    found = []

    def is_found():
        found[:] = [it for it in shard_leaders(cluster, gateway) if it is not gateway]
        return bool(found)

    wait_until(gateway, "another node leads a shard", is_found)
    victim = Counter(found).most_common(1)[0][0]
    victim.kill()
    return victim
