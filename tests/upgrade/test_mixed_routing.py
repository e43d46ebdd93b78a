"""No document gets a routing while a node that would misread it is a member."""

import sys

import pytest
from kit.cluster import running_cluster, wait_until
from kit.search import ok, refusal, send

#: Runs a node that lacks the feature, while the file in its first argument exists.
START = """
import pathlib, sys
from phantomdb import core
from phantomdb.cli import main
from phantomdb.core.messages.search import ROUTING
if pathlib.Path(sys.argv.pop(1)).exists() and "n3" in sys.argv:
    core.FEATURES &= ~ROUTING
main()
"""
ROUTED = "PUT", "/books/_doc/2?routing=r", {}


@pytest.mark.slow
def test_routing_waits_for_the_last_node(tmp_path):
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START, str(is_old), "start")
    with running_cluster(tmp_path, command=command, serves_search=True) as cluster:
        first, _, old = cluster.nodes
        ok(first, "PUT", "/books/_doc/1", {})
        assert "needs a newer release" in refusal(first, *ROUTED)[1]
        old.stop()
        is_old.unlink()
        old.start()
        old.wait_ready()
        wait_until(first, "routing is allowed", lambda: send(first.search, *ROUTED)[0] < 300)
        docs = ok(old, "POST", "/books/_mget", {"ids": ["1", "2"]})["docs"]
        assert [(it["found"], it.get("_routing")) for it in docs] == [(True, None), (True, "r")]
