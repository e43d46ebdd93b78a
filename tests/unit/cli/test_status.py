import json
import sys
from pathlib import Path

from click.testing import CliRunner
from kit.cluster.nodes import running_cluster
from kit.unit import stand_in

from phantomdb.base.world import Address
from phantomdb.cli.status import status
from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

GOOD = (sys.executable, "-S", "-E", stand_in.__file__, "good")


def test_a_healthy_cluster_is_shown_and_the_command_succeeds(tmp_path: Path):
    with running_cluster(tmp_path, nodes=1, command=GOOD) as cluster:
        result = CliRunner().invoke(status, ["--address", str(cluster.nodes[0].admin)])
    assert result.exit_code == 0
    assert "healthy" in result.stdout
    for word in ("member", "n1", "leader", "running", "group", "replica", "applied", "lag"):
        assert word in result.stdout


def test_json_output_is_one_object(tmp_path: Path):
    with running_cluster(tmp_path, nodes=1, command=GOOD) as cluster:
        result = CliRunner().invoke(status, ["--address", str(cluster.nodes[0].admin), "--json"])
    [line] = result.stdout.splitlines()
    told = json.loads(line)
    assert told["healthy"] is True
    assert told["members"][0]["name"] == "n1"
    assert told["groups"][1]["replicas"] == [{"node": "n1", "applied": 7, "lag": 0}]


def test_a_group_without_a_leader_makes_the_command_fail(tmp_path: Path):
    with running_cluster(tmp_path, nodes=1, command=GOOD) as cluster:
        [node] = cluster.nodes
        groups = [{"id": 2, "leader": None, "term": 3, "replicas": []}]
        told = json.dumps({"members": [], "groups": groups})
        node.directory.with_suffix(".cluster").write_text(told)
        result = CliRunner().invoke(status, ["--address", str(node.admin)])
        as_json = CliRunner().invoke(status, ["--address", str(node.admin), "--json"])
    assert result.exit_code == as_json.exit_code == 1
    assert "group 2 has no leader" in result.stdout
    assert json.loads(as_json.stdout)["problems"] == ["group 2 has no leader"]


def test_an_unreachable_node_is_reported_with_a_hint():
    [port] = free_ports(1, RealWorld.make().random)
    result = CliRunner().invoke(status, ["--address", f"127.0.0.1:{port}"])
    assert result.exit_code == 3
    assert "no response" in result.stderr
    assert "--listen-admin" in result.stderr
    assert result.stdout == ""


def test_an_address_without_a_port_is_a_mistake_of_usage():
    result = CliRunner().invoke(status, ["--address", "localhost"])
    assert result.exit_code == 2
    assert "HOST:PORT" in result.stderr


def test_a_login_is_used_only_to_ask_for_the_details_of_damage(monkeypatch):
    def cluster(*damage):
        member = {"name": "n1", "role": "leader", "state": "running", "host": "h", "port": 1}
        member |= {"api_url": "", "timeline": 1, "lag": 0, "damage": damage}
        return json.dumps({"members": [member], "groups": []})

    def shown(*damage):
        seen = view.read(cluster(*damage).encode(), Address("127.0.0.1", 1))
        monkeypatch.setattr(view, "look", lambda *_: seen)
        return CliRunner().invoke(status, [], env={"PHANTOMDB_TOKEN": "t"}).stdout

    tokens = []

    def ask(admin, *_):
        tokens.append(admin.token)
        return cluster("rows of salaries differ")

    monkeypatch.setattr(Admin, "ask", ask)
    assert ("healthy" in shown(), tokens) == (True, [])
    assert ("salaries" in shown("withheld"), tokens) == (True, ["t"])
