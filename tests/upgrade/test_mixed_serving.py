"""The features of Redis and search that need release level 1 wait for the last node."""

import sys

import pytest
from kit.cluster import running_cluster, wait_until
from kit.resp import Raw
from kit.search import ok, refusal
from upgrade.test_mixed_functions import START

COMMANDS = [
    ["CONFIG", "SET", "notify-keyspace-events", "Eh"],
    ["FUNCTION", "LOAD", "#!lua name=it\nredis.register_function('f', function() end)"],
    ["SETBIT", "plain", 40_000_000, 1],
    ["EVAL", "return redis.call('setbit', KEYS[1], 40000000, 1)", 1, "scripted"],
]
UNSIZED = {"mappings": {"properties": {"v": {"type": "dense_vector"}}}}
BODIES = {
    "/unsized": UNSIZED,
    "/logs": {"mappings": {"properties": {"line": {"type": "match_only_text"}}}},
    "/books": {"mappings": {"properties": {"title": {"type": "text", "analyzer": "german"}}}},
    # No node could create an index that one of these applied to.
    "/_template/unsized": {"index_patterns": "a*", **UNSIZED},
    "/_index_template/unsized": {"index_patterns": "b*", "template": UNSIZED},
    "/_component_template/unsized": {"template": UNSIZED},
    "/plain/_mapping": {"properties": {"at": {"type": "date", "format": "HH:mm:ss.SSSSSS"}}},
    # An older node could create no index once the table of templates had one of these.
    "/_ilm/policy/kept": {"policy": {"phases": {}}},
    "/_cluster/settings": {"persistent": {"compatibility.hide_distribution": True}},
}


@pytest.mark.slow
def test_events_functions_policies_and_settings_wait_for_the_last_node(tmp_path):
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START, str(is_old), "start")
    with running_cluster(
        tmp_path, command=command, serves_resp=True, serves_search=True
    ) as cluster:
        first, _, old = cluster.nodes
        ok(first, "PUT", "/plain")
        with Raw(first.resp.port) as raw:
            assert all("newer release" in it for it in raw.pipeline(COMMANDS))
            assert all("newer release" in refusal(first, "PUT", *it)[1] for it in BODIES.items())
            old.stop()
            is_old.unlink()
            old.start()
            old.wait_ready()
            wait_until(first, "events are allowed", lambda: raw(*COMMANDS[0]) == "+OK")
            assert raw.pipeline(COMMANDS[1:]) == [b"it", ":0", ":0"]
            assert all(ok(first, "PUT", *it)["acknowledged"] for it in BODIES.items())
