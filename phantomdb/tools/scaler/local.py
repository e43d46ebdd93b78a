"""A provider whose machines are processes on this one, listening on loopback.

    DIRECTORY/NAME/       the node's data
    DIRECTORY/NAME.json   its cluster and its ports, written before it first starts
    DIRECTORY/NAME.pid    its process id. The process holds a lock on this file while it runs.
    DIRECTORY/NAME.log    its log, which stays after a release

The nodes outlive the runner. A process is signalled only while it holds its lock, so a reused
process id is never hit.
"""

import fcntl
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from itertools import count as numbers
from pathlib import Path
from typing import IO

import msgspec

from phantomdb.base.errors import InUse, UsageError
from phantomdb.base.world import Address, Clock, Random
from phantomdb.client import view
from phantomdb.tools import processes
from phantomdb.tools.processes import Deadline
from phantomdb.tools.scaler.provider import Members, ProviderFailed

_PREFIX = "auto"
_HOST = "127.0.0.1"
_POLL_S = 0.1
#: The time limit of a health check.
_CHECK_S = 2.0
#: Starts its arguments as an orphan, which writes its own id to the file `$0` before it runs.
_DETACH = """sh -c 'echo $$ >"$0" && exec "$@"' "$0" "$@" &"""


@dataclass(frozen=True, slots=True)
class _Record:
    """A node that this provider has started."""

    name: str
    cluster: str
    pg: int
    peer: int
    admin: int

    def is_among(self, members: Members) -> bool:
        """Whether it is a member, and not only the namesake of one."""
        return members.peers.get(self.name) == f"{_HOST}:{self.peer}"


class LocalProvider:
    """Starts and stops nodes in a directory."""

    def __init__(
        self,
        directory: Path,
        clock: Clock,
        random: Random,
        sleep: Callable[[float], object],
        *,
        timeout_s: float,
        config: Path | None = None,
    ) -> None:
        """`config` is the nodes' `--config`. Without one they get little memory."""
        self._directory = directory.absolute()
        self._clock = clock
        self._random = random
        self._sleep = sleep
        self._timeout_s = timeout_s
        sizes = f"--memory={processes.MEMORY_BYTES}", f"--sql-memory={processes.SQL_MEMORY_BYTES}"
        self._options = (f"--config={config.absolute()}",) if config else sizes

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Create the directory, and keep other runners out of it. Raises `InUse`, `UsageError`."""
        try:
            self._directory.mkdir(parents=True, exist_ok=True)
            file = (self._directory / "scale.lock").open("ab")
        except OSError as error:
            raise UsageError(f"cannot use {self._directory}: {error.strerror}") from error
        with file:
            if not _try_lock(file):
                raise InUse(f"another `phantomdb scale run` uses {self._directory}")
            yield

    def restore(self, members: Members) -> None:
        """Start the members again that have stopped, as after a reboot."""
        with _failing():
            for record in self._records(members):
                if record.is_among(members):
                    self._start(record, members)

    def nodes(self, members: Members) -> Sequence[str]:
        """Return the nodes that are members, or are trying to join."""
        with _failing():
            return [record.name for record in self._current(members)]

    def grow(self, count: int, members: Members) -> None:
        """Start nodes, and wait until they serve. One that takes long is left to join later."""
        with _failing():
            records = self._current(members)
            while len(records) < count:
                records.append(self._create(members))
            for record in records:
                self._start(record, members)
            deadline = Deadline(self._clock, self._timeout_s)
            for record in (record for record in records if not record.is_among(members)):
                while deadline.left_s and not view.is_ready(Address(_HOST, record.admin), _CHECK_S):
                    if not self._is_running(record.name):
                        raise ProviderFailed(
                            f"{record.name} has exited: {self._last_words(record)}"
                        )
                    self._sleep(_POLL_S)

    def victim(self, candidates: Sequence[str], members: Members) -> str | None:
        """Return the newest of the nodes that were started here."""
        with _failing():
            own = [record.name for record in self._records(members) if record.is_among(members)]
        return next((name for name in reversed(own) if name in candidates), None)

    def release(self, name: str, members: Members) -> None:
        """Stop a node that was started here, and delete its data."""
        with _failing():
            if name not in [record.name for record in self._records(members)]:
                return
            for number in (signal.SIGTERM, signal.SIGKILL):
                self._signal(name, number)
                deadline = Deadline(self._clock, processes.STOP_S)
                while deadline.left_s and self._is_running(name):
                    self._sleep(_POLL_S)
            if self._is_running(name):
                raise ProviderFailed(f"{name} does not stop")
            with suppress(FileNotFoundError):
                shutil.rmtree(self._directory / name)
            self._file(name, "pid").unlink(missing_ok=True)
            self._file(name, "json").unlink()

    def _file(self, name: str, suffix: str) -> Path:
        return self._directory / f"{name}.{suffix}"

    def _records(self, members: Members) -> list[_Record]:
        """Return the records of this cluster's nodes, oldest first."""
        records = []
        for path in self._directory.glob(f"{_PREFIX}[0-9]*.json"):
            try:
                record = msgspec.json.decode(path.read_bytes(), type=_Record)
            except ValueError as error:
                raise ProviderFailed(f"{path} is damaged") from error
            if record.cluster == members.cluster and record.name == path.stem:
                records.append(record)
        return sorted(records, key=lambda record: (len(record.name), record.name))

    def _current(self, members: Members) -> list[_Record]:
        """Leave out the nodes that failed to join, or that an operator has removed."""
        records = self._records(members)
        return [
            record
            for record in records
            if record.is_among(members) or self._is_running(record.name)
        ]

    def _create(self, members: Members) -> _Record:
        # Logs stay, so a name is not used twice.
        used = {path.name.partition(".")[0] for path in self._directory.iterdir()} | {
            *members.peers
        }
        name = next(name for n in numbers(1) if (name := f"{_PREFIX}{n}") not in used)
        # The ports of a node that is starting or stopped look free.
        taken = {
            port
            for record in self._records(members)
            for port in (record.pg, record.peer, record.admin)
        }
        free = [
            port for port in processes.free_ports(3 + len(taken), self._random) if port not in taken
        ]
        record = _Record(name, members.cluster, *free[:3])
        with self._file(name, "new").open("w") as file:
            json.dump(asdict(record), file)
            file.flush()
            os.fsync(file.fileno())
        self._file(name, "new").rename(self._file(name, "json"))
        return record

    def _start(self, record: _Record, members: Members) -> None:
        """Start a node unless it runs."""
        name, pid_file = record.name, self._file(record.name, "pid")
        others = [peer for other, peer in members.peers.items() if other != name]
        command = [
            *processes.COMMAND,
            *self._options,
            *(f"--data={self._directory / name}", f"--name={name}", f"--join={','.join(others)}"),
            *(f"--listen-pg={_HOST}:{record.pg}", f"--listen-peer={_HOST}:{record.peer}"),
            f"--listen-admin={_HOST}:{record.admin}",
        ]
        # The runner's login and its service manager are not the node's.
        hidden = "PHANTOMDB_", "NOTIFY_SOCKET"
        environment = {
            key: value for key, value in os.environ.items() if not key.startswith(hidden)
        }
        with pid_file.open("ab") as lock, self._file(name, "log").open("ab") as log:
            if _try_lock(lock):
                lock.truncate(0)
                subprocess.run(  # noqa: S603 - the script is constant, and gets words as arguments
                    ["/bin/sh", "-c", _DETACH, str(pid_file), *command],
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    env=environment,
                    pass_fds=[lock.fileno()],
                    start_new_session=True,
                    check=True,
                )

    def _is_running(self, name: str) -> bool:
        with self._file(name, "pid").open("ab") as file:
            return not _try_lock(file)

    def _signal(self, name: str, number: int) -> None:
        if self._is_running(name) and (pid := self._file(name, "pid").read_text().strip()):
            with suppress(ProcessLookupError):
                os.kill(int(pid), number)

    def _last_words(self, record: _Record) -> str:
        log = self._file(record.name, "log")
        lines = log.read_text(errors="replace").splitlines()
        plain = [line for line in lines[-2:] if line and not line.startswith("{")]
        return f"{' '.join(plain)} (see {log})".strip()


def _try_lock(file: IO[bytes]) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


@contextmanager
def _failing() -> Iterator[None]:
    try:
        yield
    except (OSError, subprocess.SubprocessError) as error:
        raise ProviderFailed(str(error)) from error
