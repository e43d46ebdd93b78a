import errno
import socket
import stat
from pathlib import Path

import pytest

from phantomdb.base.world import Address
from phantomdb.server.node import world
from phantomdb.server.node.world import RealNetwork, RealWorld, memory_bound_files, memory_of

HERE = Address("127.0.0.1", 0)


def test_an_address_in_use_is_refused() -> None:
    listener = RealNetwork().bind(HERE)
    with pytest.raises(OSError, match="in use"):
        RealNetwork().bind(listener.address)
    listener.close()


def test_systemd_is_notified_with_the_ready_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", f"@{tmp_path}")
    with (
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd,
        (tmp_path / "line").open("w") as out,
    ):
        systemd.bind(f"\0{tmp_path}")
        RealWorld.say("ready", out.fileno())
        assert systemd.recv(100) == b"READY=1"
    assert (tmp_path / "line").read_text() == "ready\n"


def test_a_listener_that_was_given_away_is_not_closed_here() -> None:
    listener = RealNetwork().bind(HERE)
    taken = socket.socket(fileno=listener.detach())
    listener.close()
    assert taken.getsockname() == ("127.0.0.1", listener.address.port)
    taken.close()


def test_a_unix_socket_is_private_and_removed_with_its_listener(
    tmp_path: Path,
) -> None:
    path = tmp_path / ".s.PGSQL.5432"
    listener = RealNetwork().bind_path(path)
    assert stat.S_ISSOCK(path.stat().st_mode)
    assert stat.S_IMODE(path.stat().st_mode) == 0o700
    with pytest.raises(OSError, match="in use"):
        RealNetwork().bind_path(path)
    assert listener.name == str(path)
    listener.close()
    assert not path.exists()


def test_the_socket_of_a_successor_is_not_removed(tmp_path: Path) -> None:
    path = tmp_path / ".s.PGSQL.5432"
    former = RealNetwork().bind_path(path)
    # The former node's reactor has closed the listener, but that node is still draining.
    socket.socket(fileno=former.detach()).close()
    successor = RealNetwork().bind_path(path)
    former.close()
    assert path.exists()
    successor.close()
    assert not path.exists()


def test_the_stale_socket_of_a_dead_process_is_removed(tmp_path: Path) -> None:
    path = tmp_path / ".s.PGSQL.5432"
    dead = RealNetwork().bind_path(path)
    socket.socket(fileno=dead.detach()).close()
    assert path.exists()
    RealNetwork().bind_path(path).close()
    path.write_text("somebody's notes")
    with pytest.raises(OSError, match="in use"):
        RealNetwork().bind_path(path)
    assert path.read_text() == "somebody's notes"


async def test_numbers_and_names_have_numeric_addresses() -> None:
    network = RealNetwork()
    for host in ("127.0.0.1", "::1"):
        assert await network.resolve(Address(host, 7)) == [Address(host, 7)]
    found = await network.resolve(Address("localhost", 7))
    assert {address.host for address in found} <= {"127.0.0.1", "::1"}
    assert found
    with pytest.raises(OSError, match=r"not known|resolution|No address"):
        await network.resolve(Address("absent.invalid", 7))


MEMINFO = "MemTotal:       24662012 kB\nMemFree:         1048576 kB\n"
MACHINE_BYTES = 24662012 << 10


@pytest.mark.parametrize(
    ("bounds", "wanted"),
    [
        ([], MACHINE_BYTES),
        (["max\n", ""], MACHINE_BYTES),
        (["536870912\n", "max\n"], 512 << 20),
        (["1073741824\n", "536870912\n"], 512 << 20),
        (["9223372036854771712\n"], MACHINE_BYTES),
        (["0\n", "-1\n", "lots\n"], MACHINE_BYTES),
    ],
)
def test_memory_is_the_machines_or_the_least_of_its_cgroups(bounds: list[str], wanted: int) -> None:
    assert memory_of(MEMINFO, bounds) == wanted


def test_a_machine_that_does_not_tell_its_memory_is_taken_for_a_small_one() -> None:
    assert memory_of("", []) == 1 << 30
    assert memory_of("", ["1048576"]) == 1 << 20


def test_memory_limits_are_read_from_all_parent_cgroups_of_both_versions() -> None:
    roots = ["memory.max", "memory/memory.limit_in_bytes"]
    assert memory_bound_files("") == [*roots, "memory.high"]
    assert memory_bound_files("0::/a.slice/b.service\n") == [
        *roots,
        "a.slice/memory.max",
        "a.slice/b.service/memory.max",
        "memory.high",
        "a.slice/memory.high",
        "a.slice/b.service/memory.high",
    ]
    version_1 = "9:cpu,cpuacct:/x\n4:memory:/docker/77\n1:name=systemd:/y\n"
    assert memory_bound_files(version_1) == [
        *roots,
        "memory/docker/memory.limit_in_bytes",
        "memory/docker/77/memory.limit_in_bytes",
        "memory.high",
    ]
    assert memory_bound_files("0::/../../elsewhere\nnonsense\n") == [*roots, "memory.high"]


def test_this_machine_has_memory() -> None:
    assert RealWorld.memory_bytes() >= 64 << 20


@pytest.mark.parametrize(
    ("own", "files", "cores"),
    [
        ("0::/\n", {}, 16),
        ("0::/\n", {"cpu.max": "max 100000\n"}, 16),
        ("0::/\n", {"cpu.max": "200000 100000\n"}, 2),
        ("0::/\n", {"cpu.max": "150000 100000\n"}, 2),
        ("0::/\n", {"cpu.max": "1000 100000\n"}, 1),
        ("0::/\n", {"cpu.max": "6400000 100000\n"}, 16),
        ("0::/\n", {"cpu.max": "100000 0\n"}, 16),
        ("0::/a/b\n", {"a/cpu.max": "300000 100000\n", "a/b/cpu.max": "max 100000\n"}, 3),
        ("0::/a/b\n", {"a/cpu.max": "300000 100000\n", "a/b/cpu.max": "50000 50000\n"}, 1),
        ("1:cpu:/\n", {"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, 16),
        (
            "1:cpu,cpuacct:/a\n",
            {"cpu/a/cpu.cfs_quota_us": "400000\n", "cpu/a/cpu.cfs_period_us": "100000\n"},
            4,
        ),
    ],
)
def test_a_cgroups_cpu_quota_limits_the_cores(
    own: str, files: dict[str, str], cores: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, text in (files | {"own": own}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(world, "_CGROUPS", tmp_path)
    monkeypatch.setattr(world, "_OWN_CGROUPS", tmp_path / "own")
    monkeypatch.setattr("os.sched_getaffinity", lambda _: set(range(16)))
    assert RealWorld.cores() == cores


def test_the_wildcard_of_both_versions_works_on_a_kernel_without_ipv6(monkeypatch) -> None:
    real = socket.socket

    def only_ipv4(family, kind):
        if family == socket.AF_INET6:
            raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")
        return real(family, kind)

    monkeypatch.setattr(socket, "socket", only_ipv4)
    listener = RealNetwork().bind(Address("::", 0))
    listener.close()
    assert listener.address.host == "0.0.0.0"
    with pytest.raises(OSError, match="not supported"):
        RealNetwork().bind(Address("::1", 0))
