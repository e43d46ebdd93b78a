"""Time passes for keys while the cluster is down and in a backup, whatever one wall clock says."""

import time

import pytest
from kit.backup.backups import back_up, restored
from kit.cluster.nodes import running_cluster, wait_until
from kit.cluster.shims.troubled import Trouble
from kit.redis.resp import client

DAY_S = 86_400


def store(node):
    with client(node) as cache:
        cache.set("code", 481516, ex=3_600)
        cache.hset("cart", "item", 1)
        cache.expire("cart", 3_600)
        cache.set("kept", 1, ex=3 * DAY_S)
        return cache.pexpiretime("kept")


def check_a_day_later(node, kept_until):
    with client(node) as cache:
        assert (cache.get("code"), cache.hgetall("cart"), cache.keys()) == (None, {}, [b"kept"])
        assert 2 * DAY_S - 600 < cache.ttl("kept") <= 2 * DAY_S
        assert cache.pexpiretime("kept") == kept_until
        assert cache.set("code", 1, nx=True, ex=100)
        assert 40 < cache.ttl("code") <= 100


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_keys_expire_while_all_nodes_are_down(tmp_path, nodes):
    trouble, names = Trouble(tmp_path, clocks=True), [f"n{at + 1}" for at in range(nodes)]
    trouble.move_clock(names, seconds=0)
    options = {"nodes": nodes, "command": trouble.command, "serves_resp": True}
    with running_cluster(tmp_path, **options) as cluster:
        kept_until = store(cluster.nodes[0])
        for node in cluster.nodes:
            node.kill()
        trouble.move_clock(names, seconds=DAY_S)
        # A majority is enough.
        returning = cluster.nodes[: nodes // 2 + 1]
        for node in returning:
            node.start()
        for node in returning:
            node.wait_ready()
        check_a_day_later(returning[-1], kept_until)


@pytest.mark.slow
def test_a_restore_revives_no_expired_key(tmp_path):
    with running_cluster(tmp_path / "old", nodes=1, serves_resp=True) as cluster:
        kept_until = store(cluster.nodes[0])
        back_up(cluster.nodes[0], tmp_path / "backup")
    trouble = Trouble(tmp_path, clocks=True)
    trouble.move_clock(["n1"], seconds=DAY_S)
    options = {"command": trouble.command, "serves_resp": True}
    with restored(tmp_path / "backup", tmp_path / "new", **options) as cluster:
        check_a_day_later(cluster.nodes[0], kept_until)


@pytest.mark.slow
def test_one_wrong_wall_clock_of_three_neither_expires_nor_keeps_a_key(tmp_path):
    trouble = Trouble(tmp_path, clocks=True)
    trouble.move_clock(["n1", "n2", "n3"], seconds=0)
    with running_cluster(tmp_path, command=trouble.command, serves_resp=True) as cluster:
        store(cluster.nodes[0])
        for node in cluster.nodes:
            for seconds in (DAY_S, -DAY_S):
                trouble.move_clock([node.name], seconds=seconds)
                with client(node) as cache:
                    cache.set("brief", 1, pxat=int(time.time() * 1_000) + 1_500)
                    assert cache.exists("brief")
                    wait_until(node, "the key expires", lambda it=cache: not it.exists("brief"))
                    assert cache.exists("code", "cart", "kept") == 3
            trouble.move_clock([node.name], seconds=0)
            cluster.watch(1.0)
