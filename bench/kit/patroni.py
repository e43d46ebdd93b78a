"""Patroni 4 beside us: three members over PostgreSQL 15, with etcd as their store.

It is installed for a run into a folder that PostgreSQL's user can read, and runs as that user with
the system's Python. Members are ended by their pids.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from kit.etcd import Etcd
from kit.harness.offline import install
from kit.sql.postgres import POSTGRES_BIN

from phantomdb.base.world import Address
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

PYTHON = "/usr/bin/python3"
PACKAGES = ("patroni[etcd3]==4.1.6", "psycopg[binary]")
#: Its defaults: a lease of 30 s, a loop of 10 s, and commits that wait for no replica.
DEFAULTS: dict[str, object] = {}
#: The shortest timeouts that it accepts, and synchronous commits as in PhantomDB.
FASTEST = {
    "ttl": 20,
    "loop_wait": 1,
    "retry_timeout": 3,
    "synchronous_mode": "quorum",
    "synchronous_mode_strict": True,
}


class Member:
    """Patroni and its PostgreSQL."""

    def __init__(self, folder: Path, name: str, pg: Address, admin: Address) -> None:
        self.name, self.pg, self.admin = name, pg, admin
        self._folder = folder
        self._process: subprocess.Popen[bytes] | None = None

    def configure(self, scope: str, etcd: Etcd, settings: Mapping[str, object]) -> None:
        """Write its file, in the part of YAML that is JSON."""
        said = {
            "scope": scope,
            "name": self.name,
            "restapi": {"listen": str(self.admin), "connect_address": str(self.admin)},
            "etcd3": {"hosts": [str(member.client) for member in etcd.members]},
            # Else a primary that was killed may never follow again.
            "bootstrap": {"dcs": {**settings, "postgresql": {"use_pg_rewind": True}}},
            "postgresql": {
                "listen": str(self.pg),
                "connect_address": str(self.pg),
                "data_dir": str(self._folder / self.name),
                "bin_dir": str(POSTGRES_BIN),
                "authentication": {
                    "superuser": {"username": "postgres"},
                    "replication": {"username": "replicator"},
                },
                "parameters": {"unix_socket_directories": str(self._folder)},
                "pg_hba": [f"host {it} all 127.0.0.1/32 trust" for it in ("all", "replication")],
                "basebackup": {"checkpoint": "fast"},
            },
        }
        (self._folder / f"{self.name}.yml").write_text(json.dumps(said))

    def start(self) -> None:
        """Start Patroni, which starts the rest."""
        variables = {"PYTHONPATH": str(self._folder / "packages"), "HOME": str(self._folder)}
        with (self._folder / f"{self.name}.log").open("ab") as log:
            self._process = subprocess.Popen(
                [PYTHON, "-m", "patroni", f"{self.name}.yml"],
                cwd=self._folder,
                env=variables,
                stdout=log,
                stderr=log,
                user="postgres",
                group="postgres",
            )

    def kill(self) -> None:
        """Kill both with SIGKILL, as if their machine had failed."""
        if self._process is None:
            return
        self._process.kill()
        self._process.wait()
        self._process = None
        lock = self._folder / self.name / "postmaster.pid"
        with suppress(FileNotFoundError):
            first = lock.read_text().split()[0]
            children = subprocess.run(
                ["pgrep", "-P", first], check=False, capture_output=True
            ).stdout
            for pid in (first, *children.split()):
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)


@contextmanager
def installed() -> Iterator[Path]:
    """Give a folder with Patroni installed, which can also hold its members' data."""
    with TemporaryDirectory(prefix="phantomdb-patroni-") as top:
        shutil.chown(top, "postgres")
        pip = [sys.executable, "-m", "pip", "--python", PYTHON, "install", "--quiet"]
        install([*pip, "--target", f"{top}/packages", *PACKAGES])
        yield Path(top)


@contextmanager
def running_patroni(
    folder: Path, etcd: Etcd, scope: str, settings: Mapping[str, object]
) -> Iterator[list[Member]]:
    """Start three members; a balancer tells when they serve."""
    endpoints = (Address("127.0.0.1", port) for port in free_ports(6, RealWorld.make().random))
    members = [Member(folder, f"{scope}{n}", next(endpoints), next(endpoints)) for n in (1, 2, 3)]
    with ExitStack() as stack:
        for member in members:
            member.configure(scope, etcd, settings)
            member.start()
            stack.callback(member.kill)
        yield members
