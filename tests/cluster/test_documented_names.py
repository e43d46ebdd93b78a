"""A node serves the paths and JSON keys that docs/reference/http.md shows.

tests/tidy compares the manual's flags, variables, routes, metrics and Python names with the code.
"""

import http.client
import re
from pathlib import Path

import pytest
from kit.cluster.gauges import answer_of
from kit.cluster.nodes import wait_until

PAGE = (Path(__file__).parents[2] / "docs" / "reference" / "http.md").read_text()
#: The keys that the table of routes shows, and that an idle cluster has.
ROUTE_KEYS = {
    "/v1/sessions": "sessions missing",
    "/v1/rebalance/plan": "nodes moves",
    "/v1/regions": "survive prefer unmet misplaced regions links",
    "/v1/whoami": "role login",
    "/v1/scale/usage": "members history",
    "/v1/scale/plan": "nodes wanted why policies action",
    "/v1/trends": "step_s blocks",
    "/v1/diagnostics": "kernel machine python log",
    "/v1/now": "ts time_us",
}


def section(heading):
    return PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0]


def keys_of(value):
    """Return the keys of a JSON value, at any depth."""
    if isinstance(value, dict):
        return set(value).union(*map(keys_of, value.values()))
    return set().union(*map(keys_of, value)) if isinstance(value, list) else set()


def status_of(node, method, path):
    connection = http.client.HTTPConnection(node.admin.host, node.admin.port, timeout=30)
    try:
        connection.request(method, path)
        return connection.getresponse().status
    finally:
        connection.close()


def test_each_health_check_is_served(node):
    paths = set(re.findall(r"`(/[\w-]*)`", section("Health checks")))
    assert {"/", "/liveness", "/master", "/standby-leader"} <= paths
    for path in paths:
        for method in ("GET", "HEAD", "OPTIONS"):
            assert status_of(node, method, path) in (200, 503), f"{method} {path}"


def test_the_cluster_has_each_field_that_is_never_absent(shared_cluster):
    text = section("`/cluster`")
    shown = set(re.findall(r'"(\w+)":', text))
    for names, meaning in re.findall(r"(?m)^\| (`.+?`) \| (.*)", text):
        if "absent" not in meaning and names != "`damage`":
            shown.update(re.findall(r"`(\w+)`", names))
    assert {"members", "scope", "is_voter"} <= shown

    # Some keys appear only once the members have reported.
    node = shared_cluster.nodes[0]
    wait_until(node, f"it has {shown}", lambda: shown <= keys_of(answer_of(node, "/cluster")))
    cluster_id = int(answer_of(node, "/patroni")["database_system_identifier"])
    assert answer_of(node, "/cluster")["cluster"] == f"{cluster_id:016x}"


@pytest.mark.parametrize(("path", "keys"), ROUTE_KEYS.items())
def test_a_route_has_its_keys(node, path, keys):
    [row] = re.findall(rf"(?m)^\| `{path}` \|.*", PAGE)
    assert set(keys.split()) <= set(re.findall(r"`(\w+)`", row)) & answer_of(node, path).keys()
