"""Nothing that an older node would misread enters the key tables while one is a member."""

import sys

import pytest
from kit.cluster import running_cluster, session, wait_until
from kit.resp import Raw

#: Runs a node that announces only the core's features, while the file in its first argument exists.
START = """
import pathlib, sys
from phantomdb import core
from phantomdb.cli import main
from phantomdb.core.messages.cache import STREAMS
if pathlib.Path(sys.argv.pop(1)).exists() and "n3" in sys.argv:
    core.FEATURES &= ~STREAMS
main()
"""
NEW = [
    ["XADD", "x", "1-1", "f", 1],
    ["XGROUP", "CREATE", "y", "g", 0, "MKSTREAM"],
    ["SADD", "t", bytes(5_000)],
    ["CONFIG", "SET", "cluster-enabled", "no"],
]
ROOT_BYTES = "SELECT length(value) FROM kv.keys0 WHERE id = phantom.kv_id('z')"


@pytest.mark.slow
def test_streams_long_members_and_ranks_wait_for_the_last_node(tmp_path):
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START, str(is_old), "start")
    with running_cluster(tmp_path, command=command, serves_resp=True) as cluster:
        first, _, old = cluster.nodes
        with Raw(first.resp.port) as raw:
            raw("ZADD", "z", *(part for it in range(1_000) for part in (it, it)))
            assert raw("ZRANK", "z", 900) == ":900"
            old.stop()
            assert all("need a newer release" in it for it in raw.pipeline(NEW))
            with session(first) as db:
                assert db.execute(ROOT_BYTES).fetchone() == (0,)
            is_old.unlink()
            old.start()
            old.wait_ready()
            wait_until(first, "streams are allowed", lambda: raw(*NEW[0]) == b"1-1")
            assert raw.pipeline(NEW[1:]) == ["+OK", ":1", "+OK"]
            assert (raw("ZREM", "z", 0), raw("ZRANK", "z", 900)) == (":1", ":899")
            with session(first) as db:
                assert db.execute(ROOT_BYTES).fetchone() > (0,)
