"""Tests have no route out. Each case changes only a namespace of its own, and sends no packet."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster.far import require_own_networks
from kit.harness import offline

ROOT = Path(__file__).parents[2]
#: A machine's device, whose other end is in the same namespace. It has no routes yet.
DEVICE = """
ip link add {0} type veth peer name ph_end
for it in {0} ph_end; do ip link set $it addrgenmode none arp off; ip link set $it up; done
"""
MACHINE = DEVICE.format("eth0") + "ip route add default dev eth0"
#: The port stays bound until the worker ends, which is after all workers have run their tests.
BINDS_A_PORT = """
import socket
listener = socket.socket()

def test_it():
    listener.bind(("127.0.0.1", 20000))
"""


def python_after(setup, *arguments, **variables):
    """Run Python in a fresh namespace that shell commands have prepared."""
    require_own_networks()
    inherited = {
        name: it for name, it in os.environ.items() if not name.startswith(("PYTEST_", "PHANTOM_"))
    }
    script = f'ip link set lo up\n{setup}\nexec "$@"'
    return subprocess.run(
        ["unshare", "--net", "sh", "-ec", script, "-", sys.executable, "-P", *arguments],
        cwd=ROOT,
        env=inherited | {"PYTHONPATH": "tests"} | variables,
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )


def printed(setup, code, **variables):
    done = python_after(setup, "-c", f"from kit.harness.offline import *\n{code}", **variables)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


def test_this_run_has_no_route_out():
    offline.require_isolation()


@pytest.mark.parametrize(
    ("device", "route", "found"),
    [
        ("ph_0", "route add 240.1.0.0/24 dev ph_0", None),
        ("ph_0", "route add blackhole default", None),
        ("ph_0", "route add default dev ph_0", "IPv4 default"),
        ("ph_0", "route add default dev ph_0 table 7", "IPv4 default"),
        ("ph_0", "-6 route add default dev ph_0", "IPv6 default"),
        ("ph_0", "-6 route add fd00::/8 via fe80::1 dev ph_0", "IPv6 fd00::/8"),
        ("eth0", "route add 240.1.0.0/24 dev eth0", "IPv4 240.1.0.0/24"),
    ],
)
def test_routes_out_are_found_in_every_table_and_version(device, route, found):
    setup = f"{DEVICE.format(device)}ip {route}"
    routes = printed(setup, "for it in routes_out(): print(it)")
    assert found in routes if found else not routes


@pytest.mark.parametrize("places", ["near_places(1)", "far_places(Between(0), 1)"])
def test_no_network_is_created_beside_a_route_out(places):
    done = python_after(MACHINE, "-c", f"from kit.cluster.far import *\nwith {places}: pass")
    assert "NotIsolated: needs a network with no route out" in done.stderr


def test_only_an_installation_runs_in_the_original_network():
    code = "isolate(); install(['ip', 'route']); print(routes_out())"
    installer, caller = printed(MACHINE, code)
    assert installer.startswith("default dev eth0")
    assert caller == "[]"


def test_the_script_gives_a_command_only_loopback():
    done = python_after(MACHINE, offline.__file__, "ip", "-brief", "link", "show", "up")
    assert [line.split()[0] for line in done.stdout.splitlines()] == ["lo"]


def test_without_namespaces_a_command_runs_only_if_the_user_chooses_so():
    setup = f'{MACHINE}\nset -- setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin "$@"'
    command = offline.__file__, "echo", "ran"
    refused = python_after(setup, *command)
    assert (refused.returncode, refused.stdout) == (1, "")
    assert "cannot create a network namespace" in refused.stderr
    assert python_after(setup, *command, PHANTOM_HOST_NETWORK="1").stdout == "ran\n"


@pytest.mark.slow
@pytest.mark.parametrize("workers", [0, 1])
def test_a_bare_pytest_leaves_the_machines_network(workers):
    test = f"{__file__}::{test_this_run_has_no_route_out.__name__}"
    done = python_after(MACHINE, "-m", "pytest", f"-n{workers}", "--no-skips", test)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.slow
def test_parallel_workers_can_bind_the_same_port(tmp_path):
    (tmp_path / "test_binding.py").write_text(BINDS_A_PORT)
    options = (
        "-p",
        "kit.harness.acceptance",
        "--numprocesses=2",
        "--dist=each",
        f"--rootdir={tmp_path}",
    )
    done = python_after("", "-m", "pytest", *options, tmp_path)
    assert "2 passed" in done.stdout, done.stdout + done.stderr
