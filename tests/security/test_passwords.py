"""Password authentication, with unmodified drivers and with wrong passwords."""

import asyncio
import os
import socket
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import asyncpg
import psycopg
import pytest
from kit.clients.frontend import startup
from kit.cluster.certified import Made, certified_cluster, made_certificates
from psycopg.rows import TupleRow

from phantomdb.tools.processes import NodeProcess

#: How long a program may take, in seconds.
PATIENCE_S = 45


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Made:
    return made_certificates(tmp_path_factory.mktemp("certs"))


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, made: Made) -> Iterator[NodeProcess]:
    """Give a node that trusts nobody, with a role `ada` whose password is `pencil`."""
    directory = tmp_path_factory.mktemp("strict")
    with certified_cluster(directory, made) as [node]:
        with owner(node, made) as db:
            db.execute("CREATE ROLE ada LOGIN PASSWORD 'pencil'")
        yield node


def owner(node: NodeProcess, made: Made) -> psycopg.Connection[TupleRow]:
    """Connect as the first superuser, by a certificate."""
    words = made.client("postgres")
    return psycopg.connect(host="localhost", port=node.pg.port, autocommit=True, **words)


def session(
    node: NodeProcess, password: str = "pencil", **words: str
) -> psycopg.Connection[TupleRow]:
    """Connect as `ada`, by a password."""
    given: dict[str, Any] = {"host": "localhost", "port": node.pg.port, "dbname": "postgres"}
    given |= {"user": "ada", "password": password, "sslmode": "require", "connect_timeout": 40}
    return psycopg.connect(**given | words, autocommit=True)


def refusal(node: NodeProcess, **words: str) -> str:
    """Return the error with which psycopg is refused."""
    with pytest.raises(psycopg.OperationalError) as caught:
        session(node, **words)
    return str(caught.value)


def test_the_right_password_is_accepted(node: NodeProcess, made: Made) -> None:
    authority = made.client("ada")["sslrootcert"]
    verified = {"sslmode": "verify-full", "sslrootcert": authority, "channel_binding": "require"}
    for words in [{}, {"channel_binding": "disable"}, {"channel_binding": "require"}, verified]:
        with session(node, **words) as db:
            assert db.execute("SELECT current_user").fetchone() == ("ada",)


def test_all_failed_logins_get_the_same_error(node: NodeProcess, made: Made) -> None:
    with owner(node, made) as db:
        db.execute("CREATE ROLE silent LOGIN")
        db.execute("CREATE ROLE former LOGIN PASSWORD 'pencil' VALID UNTIL '2020-01-01'")
        db.execute("CREATE ROLE team PASSWORD 'pencil'")
    for user, password in [
        ("ada", "pencils"),
        ("nobody_at_all", "pencil"),
        ("silent", "pencil"),
        ("former", "pencil"),
        ("team", "pencils"),
    ]:
        said = refusal(node, user=user, password=password)
        assert f'password authentication failed for user "{user}"' in said
    # Only an authenticated client learns that the role may not log in.
    assert 'role "team" is not permitted to log in' in refusal(node, user="team")
    assert "must be encrypted" in refusal(node, sslmode="disable")


def test_a_role_that_does_not_exist_has_a_salt_that_stays(node: NodeProcess) -> None:
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols(["postgresql"])

    def salt(user: str) -> bytes:
        with (
            socket.create_connection(("localhost", node.pg.port), timeout=PATIENCE_S) as plain,
            context.wrap_socket(plain) as secure,
        ):
            secure.sendall(startup(user=user, database="postgres"))
            return _challenge(secure)

    assert salt("nobody_at_all") == salt("nobody_at_all")
    assert len({salt(user) for user in ("nobody_at_all", "nobody_else", "ada")}) == 3


def _challenge(secure: ssl.SSLSocket) -> bytes:
    """Begin the SCRAM exchange, and return the server's salt."""
    assert secure.recv(4096).startswith(b"R")
    first = b"n,,n=,r=abc"
    body = b"SCRAM-SHA-256\0" + len(first).to_bytes(4, "big") + first
    secure.sendall(b"p" + (len(body) + 4).to_bytes(4, "big") + body)
    return secure.recv(4096).split(b",")[1]


def test_a_password_changes_at_once(node: NodeProcess, made: Made) -> None:
    with owner(node, made) as db:
        db.execute("CREATE ROLE eve LOGIN PASSWORD 'one'")
        with session(node, user="eve", password="one") as own:
            own.execute("ALTER ROLE eve PASSWORD 'two'")
        assert "authentication failed" in refusal(node, user="eve", password="one")
        session(node, user="eve", password="two").close()
        # A verifier in PostgreSQL's format is accepted too.
        [kept] = db.execute("SELECT rolpassword FROM pg_authid WHERE rolname = 'eve'").fetchone()
        db.execute(f"CREATE ROLE eva LOGIN PASSWORD '{kept}'")
        session(node, user="eva", password="two").close()
        db.execute("ALTER ROLE eve NOLOGIN")
        assert "is not permitted to log in" in refusal(node, user="eve", password="two")
        db.execute("DROP ROLE eve, eva")
        assert "authentication failed" in refusal(node, user="eve", password="two")


def test_a_role_has_a_connection_limit_and_its_own_settings(node: NodeProcess, made: Made) -> None:
    with owner(node, made) as db:
        db.execute("CREATE ROLE few LOGIN PASSWORD 'pencil' CONNECTION LIMIT 1")
        db.execute("ALTER ROLE few SET timezone = 'Asia/Tokyo'")
    with session(node, user="few") as own:
        assert own.execute("SHOW timezone").fetchone() == ("Asia/Tokyo",)
        assert 'too many connections for role "few"' in refusal(node, user="few")
    with session(node, user="few", options="-c timezone=UTC") as own:
        assert own.execute("SHOW timezone").fetchone() == ("UTC",)


def test_asyncpg_knows_the_password(node: NodeProcess) -> None:
    async def current() -> object:
        connection = await asyncpg.connect(
            host="localhost",
            port=node.pg.port,
            user="ada",
            password="pencil",
            database="postgres",
            ssl="require",
        )
        try:
            return await connection.fetchval("SELECT current_user")
        finally:
            await connection.close()

    assert asyncio.run(current()) == "ada"


def test_psql_lists_roles(node: NodeProcess, made: Made) -> None:
    with owner(node, made) as db:
        db.execute("CREATE ROLE listed NOLOGIN CONNECTION LIMIT 7")
        db.execute("CREATE ROLE member LOGIN IN ROLE listed")
    ended = subprocess.run(
        [
            "psql",
            "-XAtd",
            f"host=localhost port={node.pg.port} user=ada dbname=postgres",
            "-c",
            r"\du",
        ],
        env={"PATH": os.environ["PATH"], "HOME": "/nonexistent", "PGPASSWORD": "pencil"},
        capture_output=True,
        text=True,
        check=False,
        timeout=PATIENCE_S,
    )
    assert ended.returncode == 0, ended.stderr
    assert "listed|Cannot login" in ended.stdout
    assert "member||{listed}" in ended.stdout


def test_no_password_is_in_what_a_node_writes(tmp_path: Path, made: Made) -> None:
    """On this node every statement counts as slow, and is logged."""
    own = Made(made.authority, tmp_path)
    slow = ("--slow-statement-ms", "1")
    with certified_cluster(tmp_path, own, *slow) as [node]:
        with owner(node, own) as db:
            db.execute("CREATE ROLE ada LOGIN PASSWORD 'graphite'")
            db.execute("ALTER ROLE ada PASSWORD 'graphite'")
        session(node, password="graphite").close()
        assert "authentication failed" in refusal(node, password="graphites")
        node.stop()
        log = node.log.read_text()
        assert "CREATE ROLE ada LOGIN PASSWORD" in log, "it was told"
        assert "graphite" not in log
