"""Changes of size that are interrupted, opposed or short of a quorum."""

import subprocess
import sys

import pytest
from kit.cluster.availability import command, get
from kit.cluster.members import wait_members
from kit.cluster.nodes import SYSTEM_GROUP, leader_of, running_cluster
from kit.cluster.scaling import (
    decisions,
    local_scaler,
    scaler,
    set_policy,
    wait_paused,
    wait_plan,
    wait_rest,
)
from kit.transactions.bank import open_bank

from phantomdb.client.admin import Admin

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


def test_the_wave_loses_no_write_although_the_runner_is_killed(tmp_path):
    demo = [
        sys.executable,
        "-P",
        "-m",
        "phantomdb",
        "demo",
        "--load=wave",
        f"--directory={tmp_path}",
    ]
    done = subprocess.run(demo, check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("kill -9 of `scale run`") == 2
    assert " 5 ooooo" in done.stdout
    assert "shrunk to 3 nodes" in done.stdout
    assert "6 of 6 checks hold" in done.stdout


def test_a_node_leaves_only_if_it_is_the_providers_and_all_others_are_up(tmp_path):
    with running_cluster(tmp_path) as cluster:
        open_bank(cluster)
        extra = cluster.add()
        wait_members(cluster.nodes)
        down = leader_of(cluster, SYSTEM_GROUP)
        node = next(it for it in cluster.nodes if it not in (down, extra))
        set_policy(node, "idle")

        # The local provider has started none of these nodes.
        with local_scaler(node, tmp_path / "scaled"):
            wait_plan(node, "it waits", lambda it: it["action"] and it["action"]["waiting"])
        assert "cannot release any" in command(node, "scale", "plan").stdout

        # This provider would release n4, and fails at its first attempt.
        program = tmp_path / "provider"
        program.write_text(f"""#!/bin/sh
            cd {tmp_path}
            case $1 in
            victim) echo '{{"name": "n4"}}' ;;
            release) cat >>released; [ -e mended ] ;;
            esac
        """)
        program.chmod(0o700)
        down.kill()
        wait_plan(node, "the outage is seen", lambda it: it["why"].startswith(down.name))
        with scaler(node, "--provider=command", f"--command={program}"):
            wait_plan(node, "the decision is withdrawn", lambda it: not it["action"])
            assert [it["membership"] for it in get(node, "/cluster")["members"]] == ["up"] * 4
            down.start()
            down.wait_ready()
            assert "release` has exited with code 1" in wait_paused(node)
            assert "n4" not in (tmp_path / "released").read_text().partition('"join"')[0]
            assert extra.wait_stopped() == 0
            (tmp_path / "mended").touch()
            Admin(node.admin).ask("POST", "/v1/scale/resume", {"name": "idle"})
            wait_rest(node, 3)
        assert list(decisions(node, "idle"))[-1] == "shrunk to 3 nodes, and released n4"


def test_a_drain_that_an_operator_cancels_pauses_the_policy(tmp_path):
    with running_cluster(tmp_path, nodes=4) as cluster:
        node, admin = cluster.nodes[0], Admin(cluster.nodes[0].admin)
        open_bank(cluster, shards=32)
        set_policy(node, "idle")
        action = wait_plan(node, "it decides", lambda it: it["action"])["action"]
        admin.ask(
            "POST", "/v1/scale/action", {"id": action["id"], "event": "begun", "victim": "n4"}
        )
        admin.ask("DELETE", "/v1/nodes/drain", {"name": "n4"})
        assert wait_paused(node) == "the drain of n4 was cancelled"
        wait_members(cluster.nodes)
