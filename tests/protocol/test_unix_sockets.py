"""Unix sockets, and their access permissions."""

import json
import os
import socket
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from kit.cluster.certified import add_roles, certified_cluster, made_certificates
from kit.cluster.nodes import running_cluster, wait_ready
from psycopg.rows import TupleRow

from phantomdb.client.admin import Admin
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import COMMAND, NodeProcess, free_ports

#: How long a program may take, in seconds.
PATIENCE_S = 45


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Name a folder that is not there yet."""
    return tmp_path / "sockets"


@pytest.fixture
def node(tmp_path: Path, folder: Path) -> Iterator[NodeProcess]:
    command = (*COMMAND, "--listen-unix", str(folder))
    with running_cluster(tmp_path, nodes=1, command=command) as cluster:
        [node] = cluster.nodes
        with connected(node, folder, user="postgres") as db:
            db.execute("CREATE ROLE alice SUPERUSER LOGIN PASSWORD 'pencil'")
        yield node


def path_of(node: NodeProcess, folder: Path) -> Path:
    return folder / f".s.PGSQL.{node.pg.port}"


def connected(
    node: NodeProcess, folder: Path, user: str = "alice", **words: str
) -> psycopg.Connection[TupleRow]:
    given: dict[str, Any] = {"host": str(folder), "port": node.pg.port, "dbname": "postgres"}
    return psycopg.connect(**given | words, user=user, autocommit=True)


def start(*options: str) -> tuple[int, str]:
    """Start a node that is refused; its exit code and what it says."""
    ended = subprocess.run(
        [*COMMAND, *options], capture_output=True, text=True, check=False, timeout=PATIENCE_S
    )
    return ended.returncode, ended.stderr


def test_psql_and_psycopg_are_served_by_a_socket_of_its_user(
    node: NodeProcess, folder: Path
) -> None:
    path = path_of(node, folder)
    assert [stat.S_IMODE(it.stat().st_mode) for it in (folder, path)] == [0o700, 0o700]
    words = f"host={folder} port={node.pg.port} user=alice dbname=postgres"
    ended = subprocess.run(
        ["psql", "-XAtd", words, "-c", "SELECT 40 + 2", "-c", r"\conninfo"],
        env={"PATH": os.environ["PATH"], "HOME": "/nonexistent"},
        capture_output=True,
        text=True,
        check=False,
        timeout=PATIENCE_S,
    )
    assert ended.returncode == 0, ended.stderr
    assert ended.stdout.splitlines()[0] == "42"
    assert f'via socket in "{folder}"' in ended.stdout
    with connected(node, folder) as db:
        assert db.execute("SELECT current_user").fetchone() == ("alice",)
        db.execute("CREATE TABLE t (k int PRIMARY KEY, v text)")
        db.execute("INSERT INTO t VALUES (1, repeat('x', 1000000))")
        row = db.execute("SELECT v FROM t WHERE k = %s", (1,)).fetchone()
        assert row == ("x" * 1_000_000,)
        db.cancel_safe()  # It comes by the same socket, and finds nothing to end.
        assert db.execute("SELECT 1").fetchone() == (1,)


@pytest.mark.slow
def test_a_socket_that_a_killed_node_left_is_removed_and_one_that_stops_leaves_none(
    node: NodeProcess, folder: Path
) -> None:
    path = path_of(node, folder)
    node.kill()
    assert stat.S_ISSOCK(path.stat().st_mode)
    node.start()
    node.wait_ready()
    wait_ready(node)
    with connected(node, folder) as db:
        assert db.execute("SELECT 1").fetchone() == (1,)
    assert node.stop() == 0
    assert not path.exists()


@pytest.mark.slow
def test_a_socket_that_somebody_serves_is_refused_and_left_alone(
    tmp_path: Path, folder: Path
) -> None:
    folder.mkdir()
    folder.chmod(0o755)
    pg, peer, admin = free_ports(3, RealWorld.make().random)
    path = folder / f".s.PGSQL.{pg}"
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(str(path))
        other.listen()
        code, said = start(
            *("--data", str(tmp_path / "n1"), "--listen-unix", str(folder)),
            *("--listen-pg", f"127.0.0.1:{pg}", "--listen-peer", f"127.0.0.1:{peer}"),
            *("--listen-admin", f"127.0.0.1:{admin}"),
        )
        assert (code, said) == (8, f"phantomdb: {path} is in use\n")
        with socket.socket(socket.AF_UNIX) as asking:
            asking.connect(str(path))
    # An existing folder keeps its permissions, since others may use it too.
    assert stat.S_IMODE(folder.stat().st_mode) == 0o755


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("--distrust-loopback",)], ids=["trusting", "strict"])
def test_a_socket_is_as_trusted_as_this_machine(
    tmp_path: Path, folder: Path, options: tuple[str, ...]
) -> None:
    made = made_certificates(tmp_path)
    listening = ("--listen-unix", str(folder))
    with certified_cluster(tmp_path, made, *listening, *options) as [node]:
        add_roles(node, made, "alice")
        if not options:
            with connected(node, folder) as db:
                assert db.execute("SELECT 1").fetchone() == (1,)
            return
        # A Unix socket has no client certificates, but it cannot be eavesdropped on either.
        with pytest.raises(psycopg.OperationalError, match="no password supplied"):
            connected(node, folder)
        words = made.client("alice")
        with psycopg.connect(host="localhost", port=node.pg.port, **words) as db:
            db.execute("ALTER ROLE alice PASSWORD 'pencil'")
        with connected(node, folder, password="pencil") as db:
            assert db.execute("SELECT current_user").fetchone() == ("alice",)


def test_a_client_cannot_hide_behind_the_name_of_the_console(
    node: NodeProcess, folder: Path
) -> None:
    with connected(node, folder, application_name="phantomdb console") as db, db.transaction():
        listed = json.loads(Admin(node.admin).ask("GET", "/v1/sessions"))["sessions"]
        assert [session["pid"] for session in listed] == [db.info.backend_pid]
