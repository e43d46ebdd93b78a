"""The files for systemd and Docker, HAProxy's name resolution, and a node under systemd."""

import socket
import struct
import subprocess
import threading
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import yaml
from kit.cluster.nodes import LOOK_S, WAIT_S, wait_until

from phantomdb.base.world import Address
from phantomdb.cli.start import start
from phantomdb.client import view
from phantomdb.server.node.world import RealWorld
from phantomdb.tools import haproxy
from phantomdb.tools.processes import Cluster, free_ports

DEPLOY = Path(__file__).parents[2] / "docs" / "operate" / "deploy"
WORLD = RealWorld.make()


def test_systemd_accepts_the_unit_and_the_node_its_configuration():
    command = ["systemd-analyze", "verify", DEPLOY / "systemd" / "phantomdb.service"]
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    assert "phantomdb" not in done.stderr, "an unknown key is only a warning"
    options = start.make_context("start", [f"--config={DEPLOY / 'systemd' / 'node.toml'}"]).params
    assert options["data"] == "/var/lib/phantomdb"


def test_compose_gives_valid_options_and_publishes_only_on_loopback():
    services = yaml.safe_load((DEPLOY / "docker" / "compose.yaml").read_text())["services"]
    for service in services.values():
        options = start.make_context("start", service["command"][1:]).params
        assert [it.host for it in options["join"]] == list(services)
        assert all(port.startswith("127.0.0.1:") for port in service["ports"])
    build = services["n1"]["build"]
    root = DEPLOY / "docker" / build["context"]
    lines = (root / build["dockerfile"]).read_text().splitlines()
    copied = [word for line in lines if line.startswith("COPY") for word in line.split()[1:-1]]
    assert "Cargo.lock" in copied
    assert all((root / name).exists() for name in copied)


@pytest.mark.slow
def test_a_starting_node_extends_the_timeout_of_systemd(tmp_path, monkeypatch):
    monkeypatch.setenv("NOTIFY_SOCKET", f"@{tmp_path}")
    cluster = Cluster(tmp_path, nodes=1, clock=WORLD.clock, random=WORLD.random)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(f"\0{tmp_path}")
        systemd.settimeout(WAIT_S)
        with cluster:
            messages = [systemd.recv(1_000).decode()]
            while messages[-1] != "READY=1":
                messages.append(systemd.recv(1_000).decode())
    assert "EXTEND_TIMEOUT_USEC=60000000\nSTATUS=starting" in messages
    assert "EXTEND_TIMEOUT_USEC=3600000000\nSTATUS=opening the data directory" in messages


@contextmanager
def name_server(answer):
    """Serve DNS on loopback: every name has the IPv4 address `answer[0]`."""
    stop = threading.Event()

    def serve():
        while not stop.is_set():
            try:
                query, client = server.recvfrom(1_000)
            except TimeoutError:
                continue
            question = query[12 : query.index(b"\0", 12) + 5]
            is_ipv4 = question[-4:-2] == b"\0\1"
            record = struct.pack(">HHHIH", 0xC00C, 1, 1, 1, 4) + socket.inet_aton(answer[0])
            header = query[:2] + struct.pack(">5H", 0x8180, 1, is_ipv4, 0, 0)
            server.sendto(header + question + record * is_ipv4, client)

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        server.settimeout(0.1)
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield Address(*server.getsockname())
        finally:
            stop.set()
            thread.join()


@pytest.mark.slow
def test_haproxy_follows_a_name_to_its_new_address(node, tmp_path):
    [member] = view.ask(node.admin, LOOK_S).members
    named = replace(member, host="n1.test", api_url=f"http://n1.test:{node.admin.port}/")
    fronts = haproxy.Frontends(
        *(Address("127.0.0.1", port) for port in free_ports(4, WORLD.random))
    )
    answer, file = [node.admin.host], tmp_path / "haproxy.cfg"

    def wait_routed(to):
        wait_until(
            node, f"it routes to {to}", lambda: haproxy.servers_up(fronts.stats)["nodes"] == to
        )

    with name_server(answer) as dns:
        file.write_text(haproxy.configuration([named], fronts, nameservers=[dns]))
        with haproxy.running(file):
            wait_routed({"n1"})
            answer[0] = "127.0.0.2"  # The node does not listen there.
            wait_routed(set())
