"""Runs a fresh PostgreSQL 15, as an oracle in tests and as a peer in benchmarks.

A server has a directory and a port of its own, is ready when it answers, and is ended by its pid.
"""

import os
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from kit.clients.frontend import Frontend
from kit.harness.offline import provide_from_conda_forge

from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

#: The minor release that the tests compare with, whichever the machine has installed.
POSTGRES_RELEASE = (
    os.environ.get("PHANTOM_POSTGRES")
    or (Path(__file__).parents[3] / "ci/postgres-release").read_text().strip()
)
#: Where `ci/postgres` unpacks its server and its client programs.
POSTGRES_BIN = Path(f"/var/tmp/phantomdb-postgres-{POSTGRES_RELEASE}/usr/lib/postgresql/15/bin")
#: How long it may take until it answers, in seconds.
START_S = 45.0
#: Between two attempts to connect, in seconds.
ATTEMPT_S = 0.02
#: An oracle needs speed, not durability. Its other settings match PhantomDB's defaults.
SETTINGS = {
    "fsync": "off",
    "full_page_writes": "off",
    "autovacuum": "off",
    "jit": "off",
    "timezone": "UTC",
    "log_timezone": "UTC",
    "lc_messages": "C",
    "log_min_messages": "fatal",
    "max_connections": "50",
    "shared_buffers": "32MB",
    "max_stack_depth": "7MB",
}


def has_postgres() -> bool:
    """Whether PostgreSQL 15 can run here."""
    return (POSTGRES_BIN / "postgres").exists() and os.geteuid() == 0


def is_postgres_before(release: str) -> bool:
    """Whether the PostgreSQL of the tests is older than a release, such as "15.20"."""
    return [*map(int, POSTGRES_RELEASE.split("."))] < [*map(int, release.split("."))]


def postgres_programs(version: int) -> Path | None:
    """Return the `bin` of another major version, installing conda-forge's if possible."""
    # The user `postgres` must be able to read it, which rules out root's own cache.
    prefix = Path(f"/var/tmp/phantomdb-postgres-{version}")
    is_installed = provide_from_conda_forge(prefix, "postgres", f"postgresql={version}")
    return prefix / "bin" if is_installed and os.geteuid() == 0 else None


#: Overrides for benchmarks: every commit is durable, as in PhantomDB.
DURABLE = {"fsync": "on", "full_page_writes": "on", "synchronous_commit": "on"}


class Server(NamedTuple):
    """A running server: its port and its main process."""

    port: int
    pid: int


@contextmanager
def postgres(**overrides: str) -> Iterator[int]:
    """Run a fresh PostgreSQL 15 and give its port; `overrides` are settings."""
    with postgres_server(**overrides) as server:
        yield server.port


@contextmanager
def postgres_server(programs: Path = POSTGRES_BIN, /, **overrides: str) -> Iterator[Server]:
    """Run a fresh PostgreSQL, by default 15; `overrides` are settings."""
    initdb = [str(programs / "initdb"), "--lc-collate=C", "--lc-ctype=C.UTF-8", "-EUTF8"]
    with _server(programs, [*initdb, "-A", "trust"], overrides) as server:
        yield server


@contextmanager
def replicated_postgres(**overrides: str) -> Iterator[list[Server]]:
    """Run a primary and two synchronous standbys. A commit waits for one of them."""
    with ExitStack() as stack:
        quorum = {"synchronous_standby_names": "ANY 1 (*)"}
        servers = [stack.enter_context(postgres_server(**overrides | quorum))]
        source = ("-h", "127.0.0.1", "-p", str(servers[0].port))
        for slot in ("first", "second"):
            copy = [
                str(POSTGRES_BIN / "pg_basebackup"),
                *source,
                "-R",
                "-c",
                "fast",
                "-C",
                "-S",
                slot,
            ]
            servers.append(stack.enter_context(_server(POSTGRES_BIN, copy, overrides)))
        yield servers


@contextmanager
def _server(programs: Path, fill: list[str], overrides: dict[str, str]) -> Iterator[Server]:
    """Run a server on the data directory that the command `fill` writes."""
    # Under /tmp: its own user must reach it, and pytest's directories are root's alone.
    with TemporaryDirectory(prefix="phantomdb-oracle-") as top:
        Path(top).chmod(0o755)
        home = Path(top) / "data"
        home.mkdir(mode=0o700)
        subprocess.run(["chown", "postgres", str(home)], check=True)
        run = [*fill, "--no-sync", "-U", "postgres", "-D", str(home)]
        subprocess.run(run, check=True, capture_output=True, user="postgres", group="postgres")
        [port] = free_ports(1, RealWorld.make().random)
        arguments = [str(programs / "postgres"), "-D", str(home), "-p", str(port)]
        for name, value in (SETTINGS | {"unix_socket_directories": str(home)} | overrides).items():
            arguments += ["-c", f"{name}={value}"]
        with (Path(top) / "log").open("wb") as log:
            server = subprocess.Popen(
                arguments, stdout=log, stderr=log, user="postgres", group="postgres"
            )
        try:
            _wait(server, port)
            yield Server(port, server.pid)
        finally:
            server.send_signal(signal.SIGINT)  # Fast shutdown.
            try:
                server.wait(10)
            except subprocess.TimeoutExpired:
                server.kill()
                server.wait()


def _wait(server: subprocess.Popen[bytes], port: int) -> None:
    end = time.monotonic() + START_S
    while True:
        with suppress(OSError, EOFError), Frontend.connect(port) as db:
            if not db.greeting.errors:  # It listens before it serves, and says so.
                return
        assert server.poll() is None, "PostgreSQL ended before it was ready"
        assert time.monotonic() < end, f"PostgreSQL is not ready after {START_S:g} s"
        time.sleep(ATTEMPT_S)
