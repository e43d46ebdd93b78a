"""Upgrades a release's Redis keys node by node: `python tests/upgrade/roll_keys.py PYTHON`.

PYTHON is the interpreter of the previous release. In each mixed state, every node must read what
any other has written.
"""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

from kit.cluster.nodes import running_cluster, session, wait_caught_up, wait_until
from kit.redis.resp import client
from upgrade.roll import START

#: Each node adds this many elements to each collection in each state, too many for a key's row.
STEP = 300
PAGES = """
CREATE TABLE items (id int PRIMARY KEY, title text) WITH (phantom.follow_prefix = 'page:');
INSERT INTO items SELECT it, 'first' FROM generate_series(0, 9999) it"""
SHARDS = "SELECT shard_count FROM citus_tables WHERE table_name::text = 'kv.keys0'"


def add(node, numbers):
    with client(node) as cache:
        cache.zadd("z", {it: it for it in numbers})
        cache.hset("h", mapping={it: it for it in numbers})
        cache.rpush("l", *numbers)
        cache.xadd("x", {"last": numbers[-1]})
        pipeline = cache.pipeline(transaction=False)
        for number in numbers:
            pipeline.set(f"s:{number}", number, ex=3_600)
        pipeline.execute()


def check(node, count):
    expected = [b"%d" % it for it in range(count)]
    with client(node) as cache:
        assert cache.zrange("z", 0, -1) == cache.lrange("l", 0, -1) == expected
        assert cache.hgetall("h") == {it: it for it in expected}
        assert cache.mget(f"s:{it}" for it in range(count)) == expected
        assert 3_000 < cache.ttl("s:0") <= 3_600
        assert cache.xrevrange("x", count=1)[0][1] == {b"last": expected[-1]}
        assert cache.zrank("z", count - 7) == count - 7
        assert cache.zrange("z", count - 7, count - 7) == [expected[-7]]


def check_fills(node, rows):
    """Check that a fill is kept, and that a change of its row removes it."""
    with client(node) as cache, session(node) as db:

        def is_kept():
            key = f"page:{next(rows)}"
            return cache.get(key) is None and cache.set(key, "page") and cache.get(key) == b"page"

        wait_until(node, "a fill is kept", is_kept)  # None is in the first seconds after a start.
        cache.get(key := f"page:{(row := next(rows))}")
        cache.set(key, "page")
        db.execute(f"UPDATE items SET title = 'second' WHERE id = {row}")
        assert cache.get(key) is None


def main(python, top):
    interpreter, count, rows = top / "interpreter", 0, iter(range(10_000))
    interpreter.write_text(python)
    command = ("sh", "-c", START, str(interpreter))
    with running_cluster(top, command=command, serves_resp=True) as cluster:
        nodes = cluster.nodes
        add(nodes[0], range(count := STEP))
        with session(nodes[0]) as db:
            db.execute(PAGES)
            [shards] = db.execute(SHARDS)
        interpreter.write_text(sys.executable)
        for node in nodes:
            node.stop()
            node.start()
            node.wait_ready()
            wait_caught_up(cluster, node)
            for writer in nodes:
                add(writer, range(count, count := count + STEP))
            for reader in nodes:
                check(reader, count)
                check_fills(reader, rows)
            print(f"{node.name}: all nodes read {count} elements")  # noqa: T201
        with session(nodes[0]) as db:
            assert db.execute(SHARDS).fetchone() == shards


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
