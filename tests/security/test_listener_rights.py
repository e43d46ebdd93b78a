"""Each listener of a node that trusts nobody: with no login, the wrong role, and the right one.

docs/operate/security.md has the rules. test_admin_rights.py goes through every admin route.
"""

import base64
import http.client
import json
import os
import ssl
import subprocess
import sys
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
import redis
from kit.cluster.certified import Made, certified_cluster, made_certificates
from kit.cluster.console import PAGES
from kit.cluster.members import listed
from kit.cluster.nodes import wait_until
from redis.backoff import NoBackoff
from redis.retry import Retry

from phantomdb.base.world import Address
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import COMMAND, NodeProcess, free_ports

pytestmark = pytest.mark.slow

PASSWORD = "a long one"
WORLD = RealWorld.make()
SETUP = f"""
    CREATE ROLE phantom_monitor;
    CREATE ROLE guest LOGIN PASSWORD '{PASSWORD}';
    CREATE ROLE member LOGIN PASSWORD '{PASSWORD}' IN ROLE phantom_monitor, phantom_cache;
    CREATE TABLE secrets AS SELECT 7 AS n;
    GRANT USAGE ON SCHEMA es TO member;
    GRANT SELECT ON secrets, es.notes TO member
"""


@dataclass
class Guarded:
    node: NodeProcess
    made: Made
    ports: dict[str, int]

    @property
    def authority(self) -> str:
        return self.made.client("postgres")["sslrootcert"]

    def sql(self, listener, **login):
        host = str(self.made.folder) if listener == "unix" else "localhost"
        words = {"sslmode": "verify-full", "sslrootcert": self.authority, "dbname": "postgres"}
        words |= {"host": host, "port": self.ports[listener], "passfile": "/nonexistent"}
        return psycopg.connect(autocommit=True, **words | login)

    def cache(self, role=None, *, is_plain=False):
        login = {"username": role, "password": PASSWORD} if role else {}
        tls = {} if is_plain else {"ssl": True, "ssl_ca_certs": self.authority}
        options = {"retry": Retry(NoBackoff(), 0), "socket_timeout": 45}
        return redis.Redis("localhost", self.ports["resp"], **login, **tls, **options)

    def status(self, listener, request, role=None, body=None, *, is_plain=False):
        """Send a request with a role's password, or as `postgres` with its certificate."""
        context, headers = ssl.create_default_context(cafile=self.authority), {}
        if role == "postgres":
            files = self.made.client(role)
            context.load_cert_chain(files["sslcert"], files["sslkey"])
        elif role:
            both = base64.b64encode(f"{role}:{PASSWORD}".encode()).decode()
            headers["authorization"] = f"Basic {both}"
        port = self.ports[listener]
        connection = http.client.HTTPSConnection("localhost", port, timeout=60, context=context)
        if is_plain:
            connection = http.client.HTTPConnection("localhost", port, timeout=60)
        with closing(connection):
            headers["content-type"] = "application/json"
            connection.request(*request.split(), body and json.dumps(body), headers)
            return connection.getresponse().status


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    folder = tmp_path_factory.mktemp("rights")
    made = made_certificates(folder)
    ports = dict(zip(("pg-read", "resp", "search"), free_ports(3, WORLD.random), strict=True))
    options = [f"--listen-{name}=127.0.0.1:{port}" for name, port in ports.items()]
    options += [f"--listen-unix={folder}", "--distrust-loopback"]
    with certified_cluster(folder, made, *options) as [node]:
        ports |= {"pg": node.pg.port, "unix": node.pg.port, "admin": node.admin.port}
        found = Guarded(node, made, ports)
        assert found.status("search", "PUT /notes/_doc/1", "postgres", {"n": 7}) == 201
        with found.sql("pg", **made.client("postgres")) as db:
            db.execute(SETUP)
        yield found


@pytest.mark.parametrize("listener", ["pg", "pg-read", "unix"])
def test_sql_needs_a_login_and_a_grant(guarded, listener):
    for user in ("postgres", "member"):
        with pytest.raises(psycopg.OperationalError, match="password"):
            guarded.sql(listener, user=user)
    if listener != "unix":
        with pytest.raises(psycopg.OperationalError, match=r"encrypt|TLS|SSL"):
            guarded.sql(listener, user="member", password=PASSWORD, sslmode="disable")
    with (
        guarded.sql(listener, user="guest", password=PASSWORD) as db,
        pytest.raises(psycopg.errors.InsufficientPrivilege),
    ):
        db.execute("SELECT n FROM secrets")
    with guarded.sql(listener, user="member", password=PASSWORD) as db:
        assert db.execute("SELECT n FROM secrets").fetchall() == [(7,)]
        with pytest.raises(psycopg.Error) as refused:
            db.execute("DELETE FROM secrets")
        assert refused.value.sqlstate in ("42501", "25006")


def test_the_read_listener_takes_no_write_of_a_superuser(guarded):
    with (
        guarded.sql("pg-read", **guarded.made.client("postgres")) as db,
        pytest.raises(psycopg.errors.ReadOnlySqlTransaction),
    ):
        db.execute("DELETE FROM secrets")


def test_redis_needs_a_login_and_a_role_for_each_kind_of_command(guarded):
    commands = ["GET k", "SET k 1", "FLUSHALL", "PUBLISH news 1", "KEYS *", "SUBSCRIBE news"]
    special = ["EVAL return(1) 0", "CONFIG SET maxmemory 1"]
    for role, is_plain, refused, error in (
        (None, False, commands + special, redis.AuthenticationError),
        ("member", True, commands, redis.AuthenticationError),
        ("guest", False, commands + special, redis.exceptions.NoPermissionError),
        ("member", False, special, redis.exceptions.NoPermissionError),
    ):
        for command in refused:
            with guarded.cache(role, is_plain=is_plain) as cache, pytest.raises(error):
                cache.execute_command(*command.split())
    with guarded.cache("member") as cache:
        assert (cache.set("k", 1), cache.get("k")) == (True, b"1")


def test_search_needs_a_login_and_a_grant(guarded):
    reads = ["GET /notes/_search", "GET /notes/_count", "GET /notes/_doc/1"]
    writes = {"PUT /notes/_doc/2": {"n": 8}, "DELETE /notes": None, "PUT /other": None}
    for request, body in (dict.fromkeys([*reads, "GET /", "GET /_cat/indices"]) | writes).items():
        assert guarded.status("search", request, None, body) == 401, request
        assert guarded.status("search", request, "member", body, is_plain=True) == 401, request
    for request in reads:
        assert [guarded.status("search", request, it) for it in ("guest", "member")] == [403, 200]
    for request, body in writes.items():
        assert {guarded.status("search", request, it, body) for it in ("guest", "member")} == {403}


def test_the_admin_api_and_the_console_need_a_login_and_a_role(guarded):
    for request in ("GET /v1/shards", *(f"GET /ui/{page}" for page in PAGES)):
        found = [guarded.status("admin", request, it) for it in (None, "guest", "member")]
        assert found == [401, 403, 200], request
        assert guarded.status("admin", request, "member", is_plain=True) == 401
    assert guarded.status("admin", "GET /ui", "postgres") == 200
    assert [guarded.status("admin", "POST /reload", it) for it in (None, "member")] == [401, 403]
    for path in ("/readiness", "/cluster", "/metrics"):
        assert guarded.status("admin", f"GET {path}", is_plain=True) == 200


@pytest.mark.parametrize("certificate", ["none", "of another authority"])
def test_a_peer_needs_a_certificate_of_the_cluster(guarded, tmp_path, certificate):
    options = ()
    if certificate != "none":
        options = ("--certs", str(made_certificates(tmp_path).node("stranger")))
    pg, peer, admin = (Address("127.0.0.1", port) for port in free_ports(3, WORLD.random))
    addresses = {"pg": pg, "peer": peer, "admin": admin, "join": [guarded.node.peer]}
    stranger = NodeProcess(
        "stranger", tmp_path / "stranger", **addresses, clock=WORLD.clock, command=COMMAND + options
    )
    stranger.start()
    try:
        wait_until(stranger, "it is turned away", lambda: "no handshake" in stranger.log_tail())
    finally:
        stranger.kill()
    assert listed(guarded.node).keys() == {"n1"}


def test_the_acceptance_suite_runs_on_such_a_cluster_and_leaves_nothing(guarded, tmp_path):
    files = guarded.made.client("postgres")
    with guarded.sql("pg", **files) as db, guarded.cache("member") as cache:
        db.execute(f"CREATE ROLE tester SUPERUSER LOGIN PASSWORD '{PASSWORD}'")
        cache.set("kept", 1)
        objects = """SELECT datname FROM pg_database UNION ALL SELECT rolname FROM pg_roles
            UNION ALL SELECT relname FROM pg_class WHERE relname !~ '^(keys|items)' ORDER BY 1"""
        before = db.execute(objects).fetchall()
        named = {
            f"{it.upper()}_PORT": guarded.ports[it] for it in ("pg", "admin", "resp", "search")
        }
        named |= {"HOST": "localhost", "USER": "tester", "PASSWORD": PASSWORD, "RESULTS": tmp_path}
        named["CERTS"] = guarded.made.folder / "node-n1"
        variables = {f"PHANTOMDB_TEST_{name}": str(value) for name, value in named.items()}
        variables |= {"PYTHON": sys.executable, "PYTEST_ADDOPTS": ""}
        chosen = (
            "basic_connection or rollback or has_leader or test_cache_ or test_term or failover"
        )
        script = Path(__file__).parents[1] / "integration" / "run_integration_tests.sh"
        done = subprocess.run(
            [script, "report", "-k", f"({chosen}) and not throughput and not 1000"],
            env=os.environ | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        assert "Cluster: the one at localhost" in done.stdout
        for name in ("transaction_rollback", "cache_database_sync", "cluster_has_leader", "term"):
            assert f"| test_{name} " in done.stdout
        assert "| test_automatic_failover" not in done.stdout
        assert db.execute(objects).fetchall() == before
        assert cache.get("kept") == b"1"
