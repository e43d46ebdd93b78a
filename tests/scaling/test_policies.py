"""Usage, policies and plans on one node, through the command line and the admin API."""

import json
from collections.abc import Iterator

import pytest
from kit.cluster.availability import command, get, wait_decided
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.scaling import crowd, decisions, scaler, set_policy, wait_paused, wait_plan

from phantomdb.base.errors import Refused, UsageError
from phantomdb.client.admin import Absent, Admin
from phantomdb.tools.processes import NodeProcess


@pytest.fixture(scope="module")
def lone_node(tmp_path_factory) -> Iterator[NodeProcess]:
    with running_cluster(tmp_path_factory.mktemp("scaling"), nodes=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def node(lone_node) -> Iterator[NodeProcess]:
    yield lone_node
    admin = Admin(lone_node.admin)
    admin.exchange("DELETE", "/v1/scale/action")
    for policy in get(lone_node, "/v1/scale/policies"):
        admin.ask("DELETE", "/v1/scale/policies", {"name": policy["name"]})


@pytest.mark.slow
def test_usage_is_in_the_status_and_the_metrics(node):
    def is_measured():
        db.execute("UPDATE busy SET n = n + 1")  # Only work on a table counts as load.
        [member] = get(node, "/cluster")["members"]
        node.watch(0.05)
        return member["usage"]["connections"] == 3 and all(member["usage"].values())

    with crowd(node, 2), session(node) as db:
        db.execute("CREATE TABLE busy AS SELECT generate_series(1, 500) AS n")
        wait_until(node, "all figures are measured", is_measured)
        assert metric(node, "phantomdb_usage_connections") == 3
        lines = [line.split() for line in command(node, "status").stdout.splitlines()]
    at = lines.index(["member", "cpu", "%", "disk", "%", "connections", "statements/s"])
    assert lines[at + 2][0::3] == ["n1", "3"]
    assert any(it["connections"] == 3 for it in get(node, "/v1/scale/usage")["history"])


@pytest.mark.slow
def test_a_policy_recommends_with_its_reason_and_changes_nothing(node):
    options = ["--metric=connections", "--target=2", "--min-nodes=1", "--for=1", "--json"]
    made = command(node, "scale", "policy", "set", "advice", *options)
    policy = json.loads(made.stdout)
    assert (policy["low"], policy["high"], policy["mode"]) == (1.2, 2.5, "recommend")
    assert "never shrinks below 3" in made.stderr
    with crowd(node, 7):
        wait_decided(node, "policy advice: recommendation to grow from 1 to", "above the high mark")
        plan = wait_plan(node, "it asks for four", lambda it: it["policies"][0]["wanted"] == 4)
        shown = command(node, "scale", "plan").stdout
    assert (plan["wanted"], plan["action"]) == (1, None)
    assert "Policy advice only recommends: grow from 1 to 4 nodes." in shown
    assert sum("recommendation" in what for what in decisions(node, "advice")) == 1


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ({"min_nodes": 6, "max_nodes": 5}, "minimum of 6 nodes is above the maximum of 5"),
        ({"min_nodes": 0}, "at least 1 node"),
        ({"max_nodes": 33}, "3 to 32 nodes"),
        ({"min_nodes": 1, "max_nodes": 2}, "3 to 32 nodes"),
        ({"max_nodes": 4.5}, "must be of type int"),
        ({"target": 0}, "above 0"),
        ({"target": 10**400}, "below 1,000,000,000"),
        ({"target": "5"}, "must be a number"),
        ({"target": None}, "must be a number"),
        ({"metric": "cpu", "target": 150}, "below 100 percent"),
        ({"metric": "heat"}, "one of cpu, disk, connections, statements"),
        ({"low": 11}, "between the low mark"),
        ({"high": 10}, "between the low mark"),
        ({"for_s": 0}, "1 to 900 seconds"),
        ({"for_s": 901}, "1 to 900 seconds"),
        ({"cooldown_s": -1}, "cooldown"),
        ({"mode": "manual"}, "one of recommend, auto"),
        ({"name": "a b"}, "not a valid policy name"),
        ({"paused": "x"}, "unknown key"),
    ],
)
def test_nonsense_is_refused(lone_node, fields, said):
    with pytest.raises(UsageError, match=said):
        set_policy(lone_node, **{"name": "nonsense"} | fields)
    assert get(lone_node, "/v1/scale/policies") == []


def test_automatic_policies_cannot_contradict_each_other(node):
    set_policy(node, "small", min_nodes=1, max_nodes=4)
    with pytest.raises(UsageError, match="policy small keeps 1 to 4 nodes"):
        set_policy(node, "large", min_nodes=5)
    set_policy(node, "large", min_nodes=5, mode="recommend")
    with pytest.raises(Absent, match="the policies are: small, large"):
        Admin(node.admin).ask("DELETE", "/v1/scale/policies", {"name": "medium"})


def test_a_decision_that_has_not_begun_ends_with_its_policy_and_late_reports_are_refused(node):
    def report(action, event):
        Admin(node.admin).ask("POST", "/v1/scale/action", {"id": action["id"], "event": event})

    set_policy(node, "floor", min_nodes=5)
    first = wait_plan(node, "it decides", lambda it: it["action"])["action"]
    assert (first["from"], first["to"], first["state"]) == (1, 5, "decided")
    set_policy(node, "floor", min_nodes=4)
    with pytest.raises(Absent):
        report(first, "begun")
    second = wait_plan(node, "it decides again", lambda it: it["action"])["action"]
    assert second["to"] == 4
    with pytest.raises(Refused, match="in the state decided"):
        report(second, "released")
    Admin(node.admin).ask("PATCH", "/config", {"pause": True})
    with pytest.raises(Refused, match="maintenance mode is on"):
        report(second, "begun")
    Admin(node.admin).ask("PATCH", "/config", {"pause": None})


@pytest.mark.slow
def test_a_decision_is_withdrawn_once_its_load_is_gone(node):
    set_policy(node, "brief", target=1, min_nodes=1)
    with crowd(node, 3):
        wait_plan(node, "it decides", lambda it: it["action"])
    wait_plan(node, "it withdraws", lambda it: not it["action"])
    assert list(decisions(node, "brief"))[-1].startswith("no longer grow from 1 to")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("script", "said"),
    [
        ("echo over quota >&2; exit 1", "exited with code 1: over quota"),
        ("sleep 100", "has not finished within 2 s"),
        ('echo {\\"nodes\\": []}', "only 1 of 3 nodes after 1 s"),
    ],
)
def test_a_provider_that_fails_hangs_or_brings_no_node_pauses_the_policy(node, script, said):
    options = f"--command=/bin/sh -c '{script}'", "--provider-timeout=2", "--join-timeout=1"
    set_policy(node, "floor")
    with scaler(node, "--provider=command", *options) as running:
        assert said in wait_paused(node)
        wait_until(node, "it says so", lambda: "floor is paused" in running.log.read_text())
        assert running.process.poll() is None
    running.log.unlink()
    assert said in decisions(node, "floor")["paused, as it could not grow from 1 to 3 nodes"]
    assert metric(node, "phantomdb_scaling_paused_policies") == 1
    assert get(node, "/v1/scale/plan")["action"] is None
    assert command(node, "scale", "policy", "resume", "floor").returncode == 0
    wait_plan(node, "it decides again", lambda it: it["action"])
