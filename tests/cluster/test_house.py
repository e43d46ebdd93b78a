"""A node and its host: signals, file permissions, and directories of other users."""

import os
import signal
import stat
import subprocess
from pathlib import Path

import pytest
from kit.clients.frontend import Frontend
from kit.cluster.nodes import running_cluster, wait_until

from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import COMMAND, NodeProcess, free_ports

#: How long a node may take to refuse, in seconds.
REFUSE_S = 45
LISTENERS = ("pg", "peer", "admin")
#: The data directory is made by the node itself, under a umask that takes nothing away.
UNDER_NO_UMASK = ("sh", "-c", 'umask 0; exec "$@"', "sh", *COMMAND)
#: This umask removes the owner's own rights, so new files could not be opened again.
UNDER_A_HARSH_UMASK = ("sh", "-c", 'umask 0777; exec "$@"', "sh", *COMMAND)


def refused(directory: Path, *options: str) -> tuple[int, str]:
    """Start a node that must refuse; returns its exit code and what it said."""
    ports = free_ports(3, RealWorld.make().random)
    listeners = [
        f"--listen-{listener}=127.0.0.1:{port}"
        for listener, port in zip(LISTENERS, ports, strict=True)
    ]
    ended = subprocess.run(
        [*COMMAND, "--data", str(directory), *listeners, *options],
        capture_output=True,
        text=True,
        timeout=REFUSE_S,
        check=False,
    )
    assert ended.stdout == "", "a node that refuses is never ready"
    return ended.returncode, ended.stderr


def modes(directory: Path) -> dict[str, int]:
    """Rights of everything below a directory, and its own."""
    below = [path for path in directory.rglob("*") if path.exists()]
    return {str(path): stat.S_IMODE(path.stat().st_mode) for path in (directory, *below)}


@pytest.mark.parametrize(
    "name", ["SIGHUP", "SIGUSR1", "SIGUSR2", "SIGALRM", "SIGPIPE", "SIGVTALRM", "SIGPROF", "SIGIO"]
)
def test_a_stray_signal_does_not_stop_a_node(node: NodeProcess, name: str) -> None:
    with Frontend.connect(node.pg.port) as db:
        os.kill(node.pid, signal.Signals[name])
        assert db.query("SELECT 1").values() == [("1",)]
    with Frontend.connect(node.pg.port) as db:
        assert db.query("SELECT 2").values() == [("2",)], "new clients are served too"
    assert node.is_running


@pytest.mark.parametrize(
    ("name", "said"), [("SIGHUP", "reload requested"), ("SIGUSR1", '\\"log_bytes\\":')]
)
def test_a_node_logs_its_response_to_a_signal(node: NodeProcess, name: str, said: str) -> None:
    before = node.log.read_text().count(said)
    os.kill(node.pid, signal.Signals[name])
    wait_until(node, f"it says {said}", lambda: node.log.read_text().count(said) > before)


@pytest.mark.slow
@pytest.mark.parametrize("command", [UNDER_NO_UMASK, UNDER_A_HARSH_UMASK], ids=["0", "0777"])
def test_files_are_their_owners_alone_whatever_the_umask(
    tmp_path: Path, command: tuple[str, ...]
) -> None:
    with running_cluster(tmp_path, nodes=1, command=command) as cluster:
        [node] = cluster.nodes
        with Frontend.connect(node.pg.port) as db:
            db.query("CREATE TABLE kept (k int PRIMARY KEY)")
            db.query("INSERT INTO kept VALUES (1)")
        found = modes(node.directory)
        for path, mode in found.items():
            assert mode == (0o700 if Path(path).is_dir() else 0o600), f"{path} is {mode:04o}"
        assert len(found) > len(("n1", "LOCK", "CURRENT", "log", "tables", "candidate"))


def test_a_folder_that_others_could_read_is_closed_to_them(tmp_path: Path) -> None:
    open_to_all = tmp_path / "n1"
    open_to_all.mkdir()
    open_to_all.chmod(0o755)
    with running_cluster(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        assert node.directory == open_to_all
        assert modes(open_to_all)[str(open_to_all)] == 0o700


@pytest.mark.slow
@pytest.mark.parametrize("mode", [0o777, 0o775, 0o1777, 0o702])
def test_a_folder_that_others_may_write_to_is_refused(tmp_path: Path, mode: int) -> None:
    data = tmp_path / "data"
    data.mkdir()
    data.chmod(mode)
    code, said = refused(data)
    assert code == 3
    assert f"{data}: others may write to it (mode {mode:04o})" in said
    assert "chmod 700" in said
    assert list(data.iterdir()) == [], "nothing was put there"
    assert stat.S_IMODE(data.stat().st_mode) == mode


@pytest.mark.slow
def test_a_formed_folder_that_others_may_write_to_is_refused_too(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        assert node.stop() == 0
        node.directory.chmod(0o770)
        code, said = refused(node.directory)
        assert code == 3
        assert "others may write to it" in said
        node.directory.chmod(0o700)
        node.start()
        node.wait_ready()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a folder away")
def test_a_folder_of_another_user_is_refused(tmp_path: Path) -> None:
    data = tmp_path / "data"
    data.mkdir()
    os.chown(data, 12_345, 12_345)
    code, said = refused(data)
    assert code == 3
    assert f"{data}: it belongs to user 12345" in said
    assert list(data.iterdir()) == []


@pytest.mark.slow
@pytest.mark.parametrize("name", ["thesis.tex", ".bashrc", "tables.txt", "\udcff"])
def test_a_folder_with_other_peoples_files_is_refused(tmp_path: Path, name: str) -> None:
    data = tmp_path / "data"
    data.mkdir()
    (data / name).write_text("mine")
    code, said = refused(data)
    assert code == 3
    assert "which no node created" in said
    assert [path.name for path in data.iterdir()] == [name], "nothing was put beside it"
    assert (data / name).read_text() == "mine"


@pytest.mark.slow
def test_a_fresh_file_system_is_accepted_as_empty(tmp_path: Path) -> None:
    (tmp_path / "n1" / "lost+found").mkdir(parents=True)
    with running_cluster(tmp_path, nodes=1) as cluster:
        assert (cluster.nodes[0].directory / "lost+found").is_dir()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["a\n", "", "a b", "é", "n1\x1b[31m", "x" * 64, "a/b"])
def test_an_invalid_name_is_a_usage_error(tmp_path: Path, name: str) -> None:
    code, said = refused(tmp_path / "data", "--name", name)
    assert code == 2
    assert "is not a valid name" in said
    assert not (tmp_path / "data").exists()
