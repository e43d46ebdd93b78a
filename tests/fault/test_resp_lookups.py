"""Reads that the core answers without a statement are as fresh and as atomic as SQL's."""

from concurrent.futures import ThreadPoolExecutor

from kit.cluster.nodes import running_cluster, wait_until
from kit.redis.key_shards import create_key_table
from kit.redis.resp import Raw

#: Enough keys to have some in each of the four shards.
KEYS = [f"key:{number}" for number in range(16)]


def set_all(raw, value):
    return raw("MSET", *(word for key in KEYS for word in (key, value))) == "+OK"


def test_a_paused_leader_answers_with_no_old_value_when_it_resumes(tmp_path):
    with running_cluster(tmp_path, serves_resp=True) as cluster:
        create_key_table(cluster.nodes[0], shards=4)
        for number, paused in enumerate(cluster.nodes):
            other = cluster.nodes[number - 1]
            with Raw(other.resp.port) as writer:
                wait_until(other, "the old values are set", lambda w=writer: set_all(w, "old"))
                # A connection each, since a read that needs a statement takes later ones along.
                readers = [Raw(paused.resp.port) for _ in KEYS]
                assert {raw("GET", key) for raw, key in zip(readers, KEYS, strict=True)} == {b"old"}
                paused.pause()
                try:
                    wait_until(other, "the others lead", lambda w=writer: set_all(w, "new"))
                    for raw, key in zip(readers, KEYS, strict=True):
                        raw.send("GET", key)
                finally:
                    paused.resume()
            for raw in readers:
                with raw:
                    assert raw.read() == b"new"


def test_a_read_sees_all_of_an_acknowledged_commit_across_shards(tmp_path):
    def write(port):
        with Raw(port) as raw:
            for value in range(1, 500):
                assert set_all(raw, value)
                # The commit is acknowledged while its parts are still only prepared.
                assert raw("GET", KEYS[value % len(KEYS)]) == b"%d" % value

    with running_cluster(tmp_path, nodes=1, serves_resp=True) as cluster:
        create_key_table(cluster.nodes[0], shards=4)
        port, seen = cluster.nodes[0].resp.port, set()
        with Raw(port) as raw, ThreadPoolExecutor() as pool:
            assert set_all(raw, 0)
            writer = pool.submit(write, port)
            while not writer.done():
                values = set(raw("MGET", *KEYS))
                assert len(values) == 1
                seen |= values
            writer.result()
        assert len(seen) > 1
