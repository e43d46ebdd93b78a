"""A node with certificates trusts no client of its own machine, and says what to pass."""

import http.client
import socket
from contextlib import closing
from pathlib import Path

import psycopg
import pytest
from kit.cluster.availability import command
from kit.cluster.certified import certified_cluster, certified_nodes, made_certificates
from kit.cluster.nodes import wait_until

from phantomdb.client import view
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

#: Istio's sidecar passes all remote clients on from the second.
SOURCES = ["127.0.0.1", "127.0.0.6"]


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    return made_certificates(tmp_path_factory.mktemp("certs"))


@pytest.fixture(scope="module")
def ports():
    return dict(zip(("resp", "search"), free_ports(2, RealWorld.make().random), strict=True))


@pytest.fixture(scope="module")
def certified(tmp_path_factory, made, ports):
    options = (f"--listen-{name}=127.0.0.1:{port}" for name, port in ports.items())
    with certified_cluster(tmp_path_factory.mktemp("logins"), made, *options) as [node]:
        yield node


def first_reply(port, source, request):
    with socket.create_connection(("127.0.0.1", port), 45, (source, 0)) as client:
        client.sendall(request)
        return client.recv(1_000)


def status_of(port, source, path):
    with closing(http.client.HTTPConnection("127.0.0.1", port, 45, (source, 0))) as client:
        client.request("GET", path)
        return client.getresponse().status


@pytest.mark.parametrize("source", SOURCES)
def test_no_listener_admits_a_local_client_without_a_login(certified, ports, source):
    startup = b"\0\0\0\x17\0\3\0\0user\0postgres\0\0"
    assert b"C28000" in first_reply(certified.pg.port, source, startup)
    assert first_reply(ports["resp"], source, b"SET k v\r\n").startswith(b"-")
    assert status_of(ports["search"], source, "/_cat/indices") == 401
    for path in ("/v1/audit", "/ui"):
        assert status_of(certified.admin.port, source, path) == 401
    for path in ("/liveness", "/readiness", "/primary", "/cluster", "/metrics", "/history"):
        assert status_of(certified.admin.port, source, path) == 200


def test_tls_alone_is_no_login(certified):
    with pytest.raises(psycopg.OperationalError, match="no password supplied"):
        psycopg.connect(f"postgresql://postgres@{certified.pg}?sslmode=require&passfile=/none")


def test_a_command_says_how_to_log_in(certified, made):
    refused = command(certified, "stop", "--yes")
    assert (refused.returncode, "pass --certs" in refused.stderr) == (3, True)
    certs = Path(made.client("postgres")["sslcert"]).parent
    assert command(certified, "audit", f"--certs={certs}").returncode == 0


@pytest.mark.slow
def test_a_node_that_cannot_check_logins_yet_says_how_to_stop_it(tmp_path):
    made = made_certificates(tmp_path)
    certs = Path(made.client("postgres")["sslcert"]).parent
    with certified_nodes(tmp_path, [made, None]) as [node, _]:
        wait_until(node, "it answers", lambda: bool(view.ask(node.admin, 10)))
        assert "SIGTERM stops it" in command(node, "stop", "--yes", f"--certs={certs}").stderr
        assert "cannot tell" in command(node, "proxy", "haproxy", "--bind=192.0.2.1").stderr


@pytest.mark.parametrize("bind", ["0.0.0.0", "::", "192.0.2.1", "proxy.example"])
def test_haproxy_is_not_configured_to_pass_strangers_in(node, bind):
    refused = command(node, "proxy", "haproxy", f"--bind={bind}")
    assert (refused.returncode, refused.stdout) == (3, "")
    assert "would be a superuser" in refused.stderr


def test_haproxy_binds_to_loopback_or_to_any_address_in_front_of_logins(node, certified):
    assert "bind 127.0.0.1:5000" in command(node, "proxy", "haproxy").stdout
    assert (
        "bind 192.0.2.1:5000" in command(certified, "proxy", "haproxy", "--bind=192.0.2.1").stdout
    )


@pytest.mark.slow
def test_haproxy_is_not_configured_in_front_of_one_insecure_member(tmp_path):
    with certified_cluster(tmp_path, made_certificates(tmp_path), nodes=3) as [first, _, last]:
        last.stop()
        last.start("--insecure")
        last.wait_ready()
        wait_until(first, "it knows all", lambda: not view.ask(first.admin, 10).problems())
        refused = command(first, "proxy", "haproxy", "--bind=192.0.2.1")
        assert f"the node at {last.admin} needs no login" in refused.stderr


@pytest.mark.slow
def test_a_listener_of_both_ip_versions_sees_each_clients_own_address(tmp_path):
    made, [port] = made_certificates(tmp_path), free_ports(1, RealWorld.make().random)

    def address_seen(role, host):
        login = made.client(role) | {"host": "localhost", "hostaddr": host, "port": port}
        with psycopg.connect(**login) as db:
            return db.execute("SELECT host(inet_client_addr())").fetchone()[0]

    with certified_cluster(tmp_path, made) as [node]:
        with psycopg.connect(host="localhost", port=node.pg.port, **made.client("postgres")) as db:
            db.execute(
                "CREATE ROLE four LOGIN; ALTER ROLE four SET phantom.login_from = '127.0.0.0/8'"
            )
        node.stop()
        node.start(f"--listen-pg={node.pg},[::]:{port}")
        node.wait_ready()
        assert address_seen("postgres", "::1") == "::1"
        assert address_seen("four", "127.0.0.1") == "127.0.0.1"
        with pytest.raises(psycopg.OperationalError, match="four"):
            address_seen("four", "::1")
