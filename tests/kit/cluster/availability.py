"""A cluster as its operators and balancers see it: the admin API, the command line, HAProxy."""

import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from kit.cluster.nodes import LOOK_S, wait_until
from kit.harness.named import TARGET

from phantomdb.base.world import Address
from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.server.node.world import RealWorld
from phantomdb.tools import haproxy
from phantomdb.tools.processes import Cluster, NodeProcess, free_ports


def status(node: NodeProcess, path: str) -> int:
    """Ask as a balancer does."""
    return Admin(node.admin).exchange("OPTIONS", path)[0]


def get(node: NodeProcess, path: str) -> Any:
    """Return the JSON of a path."""
    return json.loads(Admin(node.admin).ask("GET", path))


def wait_status(node: NodeProcess, path: str, wanted: int) -> None:
    """Wait for a status."""
    wait_until(node, f"{path} of {node.name} is {wanted}", lambda: status(node, path) == wanted)


def settled(nodes: Sequence[NodeProcess]) -> list[NodeProcess]:
    """Wait until all know that one is the primary and the others stream; that one is the first."""
    names, found = {node.name for node in nodes}, list(nodes)

    def is_settled() -> bool:
        found.sort(key=lambda node: status(node, "/primary"))
        wanted = dict.fromkeys(names, "streaming") | {found[0].name: "running"}
        views = [view.ask(node.admin, LOOK_S).members for node in nodes]
        seen = [
            {
                it.name: it.state
                for it in members
                if it.name in names and it.host and it.lag is not None
            }
            for members in views
        ]
        return all(it == wanted for it in seen) and status(found[0], "/primary") == 200

    wait_until(nodes[0], "the cluster has settled", is_settled)
    return found


def switch(nodes: Sequence[NodeProcess]) -> NodeProcess:
    """Let another node be the primary, and lead all groups; returns that."""
    old, *others = settled(nodes)
    voters = {it.name for it in view.ask(old.admin, LOOK_S).members if it.is_voter}
    new = next(node for node in others if node.name in voters)
    api = TARGET.admin_api(old.admin) if TARGET else Admin(old.admin)
    said = api.ask("POST", "/switchover", {"leader": old.name, "candidate": new.name})
    assert said == f'Successfully switched over to "{new.name}"'
    return new


def wait_decided(node: NodeProcess, what: str, why: str) -> None:
    """Wait for a decision row with these words."""

    def is_there() -> bool:
        code, text = Admin(node.admin).exchange("GET", "/v1/decisions")
        return code == 200 and any(
            what in it["what"] and why in it["why"] for it in json.loads(text)
        )

    wait_until(node, f"it is written that {what}: {why}", is_there)


def command(node: NodeProcess, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run a `phantomdb` command against a node's admin API, with these variables alone."""
    whole = [sys.executable, "-P", "-m", "phantomdb", *words, "--address", str(node.admin)]
    return subprocess.run(
        whole, check=False, capture_output=True, text=True, env=variables, input=""
    )


@contextmanager
def balanced(cluster: Cluster) -> Iterator[haproxy.Frontends]:
    """Run HAProxy with the file of `phantomdb proxy haproxy`."""
    ports = free_ports(4, RealWorld.make().random)
    made = command(settled(cluster.nodes)[0], "proxy", "haproxy", "--ports", *map(str, ports))
    assert made.returncode == 0, made.stderr
    file = cluster.directory / "haproxy.cfg"
    file.write_text(made.stdout)
    fronts = haproxy.Frontends(*(Address("127.0.0.1", port) for port in ports))
    with haproxy.running(file):
        routed(cluster, fronts)
        yield fronts


def routed(cluster: Cluster, fronts: haproxy.Frontends) -> list[NodeProcess]:
    """Wait until HAProxy knows what all nodes are; the primary is the first."""
    found: list[NodeProcess] = []

    def is_routed() -> bool:
        found[:] = settled(cluster.nodes)
        first, *rest = (node.name for node in found)
        wanted = {"primary": {first}, "replicas": {*rest}, "nodes": {first, *rest}}
        return haproxy.servers_up(fronts.stats) == wanted

    wait_until(cluster.nodes[0], "HAProxy routes", is_routed)
    return found
