"""Runs nodes and other programs as child processes, for the demo, restores and the tests.

Nodes are started as a user would, with the `phantomdb` command of the running interpreter.

- A node is ready when it prints its ready line; nothing sleeps for a fixed time.
- Every wait has a deadline, and ends at once if the node exits.
- Each child has its own process group, so Ctrl-C reaches only the parent. Leaving a `Cluster`
  always ends all of its processes.
- A node keeps its ports, so it can be killed and restarted at the same addresses.
"""

import os
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Self

import msgspec

from phantomdb.base.errors import PhantomError
from phantomdb.base.world import Address, Clock, Random

#: The command line. `-P` keeps the current directory off the path, so the installed package runs.
PHANTOMDB = (sys.executable, "-P", "-m", "phantomdb")
#: Starts a node.
COMMAND = (*PHANTOMDB, "start")
#: How long a node may take until it serves; recovery of a large log is the longest part.
START_S = 60.0
#: How long a node may take to stop by itself; its own grace for sessions is 5 s.
STOP_S = 15.0
#: Engine memory per node, small enough for three nodes on a shared machine.
MEMORY_BYTES = 128 << 20
#: Statement memory per node, enough for a few large queries.
SQL_MEMORY_BYTES = 1 << 30
#: The end of a log that is shown when a node fails, in bytes.
LOG_TAIL_BYTES = 2_000
#: Ports are searched from here to the range that the system gives to outgoing connections.
_PORT_FIRST = 10_000
_PORT_LAST = 32_767
#: The longest ready line, in bytes; it holds four short fields.
_READY_BYTES_MAX = 4_096


class NodeFailed(PhantomError):
    """A node exited unexpectedly, or did not become ready."""


class _ReadyLine(msgspec.Struct):
    """The line that a node prints once it serves."""

    pg: str


class Deadline:
    """A moment on a clock's monotonic scale."""

    def __init__(self, clock: Clock, seconds: float) -> None:
        self._clock = clock
        self._end_ns = clock.monotonic_ns() + round(seconds * 1e9)

    @property
    def left_s(self) -> float:
        """Seconds until the deadline; 0 once it has passed."""
        return max(0.0, (self._end_ns - self._clock.monotonic_ns()) / 1e9)


def _launch(
    command: Sequence[str],
    log: Path,
    *,
    environment: Mapping[str, str] | None = None,
    pipes_stdout: bool = False,
) -> subprocess.Popen[bytes]:
    """Start a program in a process group of its own, and append its output to `log`."""
    with log.open("ab") as file:
        return subprocess.Popen(  # noqa: S603 - our own command, no shell
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE if pipes_stdout else file,
            stderr=file,
            env=environment,
            process_group=0,
        )


class Program:
    """A command whose process can be killed and started again. It also runs inside `with`."""

    def __init__(self, command: Sequence[str], log: Path) -> None:
        self.log = log
        self._command = command
        self._process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self.kill()

    @property
    def process(self) -> subprocess.Popen[bytes]:
        """The process that was started last."""
        assert self._process is not None, "the program was started"
        return self._process

    def start(self, *options: str, environment: Mapping[str, str] | None = None) -> None:
        """Start the process, with extra options for this run."""
        self._process = _launch([*self._command, *options], self.log, environment=environment)

    def kill(self) -> None:
        """Send SIGKILL if it runs, and wait until the process is gone."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def stop(self) -> int:
        """Send SIGTERM, and return the exit code."""
        self.process.terminate()
        return self.process.wait(STOP_S)


class NodeProcess:
    """One node: a directory and ports, with a process that can be killed and restarted."""

    def __init__(
        self,
        name: str,
        directory: Path,
        *,
        pg: Address,
        peer: Address,
        admin: Address,
        join: Sequence[Address | str],
        clock: Clock,
        command: Sequence[str] = COMMAND,
        memory_bytes: int = MEMORY_BYTES,
        sql_memory_bytes: int = SQL_MEMORY_BYTES,
        resp: Address | None = None,
        search: Address | None = None,
        pg_read: Address | None = None,
    ) -> None:
        self.name = name
        self.directory = directory
        self.log = directory.with_suffix(".log")
        self.pg = pg
        self.peer = peer
        self.admin = admin
        #: The address of the Redis listener, if there is one.
        self.resp = resp
        self.search = search
        self.pg_read = pg_read
        self._clock = clock
        self._command = [
            *command,
            *("--data", str(directory), "--name", name),
            *("--memory", str(memory_bytes), "--sql-memory", str(sql_memory_bytes)),
            *("--listen-pg", str(pg), "--listen-peer", str(peer), "--listen-admin", str(admin)),
            *(("--listen-resp", str(resp)) if resp else ()),
            *(("--listen-search", str(search)) if search else ()),
            *(("--listen-pg-read", str(pg_read)) if pg_read else ()),
            *(("--join", ",".join(map(str, join))) if list(join) not in ([], [peer]) else ()),
        ]
        self._process: subprocess.Popen[bytes] | None = None
        self._killer: subprocess.Popen[bytes] | None = None
        self._is_stopping = False

    @property
    def pid(self) -> int:
        """The ID of the running process."""
        return self._running().pid

    @property
    def is_running(self) -> bool:
        """Whether the process exists, even if it is paused."""
        return self._process is not None and self._process.poll() is None

    @property
    def is_wanted(self) -> bool:
        """Whether the node was started, and has been neither killed nor stopped since."""
        return self._process is not None and self._killer is None and not self._is_stopping

    def start(self, *options: str, environment: Mapping[str, str] | None = None) -> None:
        """Start the process, with extra options for this run. See `wait_ready`."""
        assert not self.is_running, f"{self.name} runs"
        self._is_stopping = False
        self.directory.mkdir(parents=True, exist_ok=True)
        self._process = _launch(
            [*self._command, *options], self.log, environment=environment, pipes_stdout=True
        )

    def wait_ready(self, seconds: float = START_S) -> None:
        """Wait for the ready line; raises `NodeFailed` with the end of the log."""
        process = self._running()
        assert process.stdout is not None, "stdout is a pipe"
        deadline = Deadline(self._clock, seconds)
        out = process.stdout.fileno()
        line = b""
        while not line.endswith(b"\n"):
            readable, _, _ = select.select([out], [], [], deadline.left_s)
            data = os.read(out, _READY_BYTES_MAX) if readable else b""
            line += data
            if not readable:
                raise self._failed(f"is not ready after {seconds:g} s")
            if not data:
                raise self._failed(f"ended with exit code {process.wait()} before it was ready")
        try:
            reported = Address.parse(msgspec.json.decode(line, type=_ReadyLine).pg)
        except ValueError as error:
            raise self._failed(f"printed {line[:200]!r} instead of the ready line") from error
        if reported != self.pg:
            raise self._failed(f"listens on {reported}, not on {self.pg}")

    def watch(self, seconds: float) -> None:
        """Wait for `seconds`. Raises `NodeFailed` at once if the node exits."""
        try:
            code = self._running().wait(timeout=seconds)
        except subprocess.TimeoutExpired:
            return
        raise self._failed(f"ended with exit code {code}")

    def kill_soon(self) -> None:
        """Have a helper process send SIGKILL a few milliseconds from now.

        Returns at once, so that the kill interrupts the caller's next operation. Call `kill`
        afterwards to make sure that it has happened.
        """
        command = ["sh", "-c", f"kill -9 {self.pid}"]
        self._killer = subprocess.Popen(command, process_group=0)  # noqa: S603 - a number

    def kill(self) -> None:
        """Send SIGKILL, and wait until the process is gone."""
        process = self._running()
        process.kill()
        process.wait()
        self._close()

    def pause(self) -> None:
        """Send SIGSTOP. The node's connections stay open but silent."""
        self._running().send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Resume a paused process."""
        self._running().send_signal(signal.SIGCONT)

    def ask_to_stop(self) -> None:
        """Send SIGTERM, resuming the process if it is paused. See `wait_stopped`."""
        self._is_stopping = True
        if self.is_running:
            self._running().send_signal(signal.SIGTERM)
            self._running().send_signal(signal.SIGCONT)

    def wait_stopped(self, seconds: float = STOP_S) -> int | None:
        """Wait for the process to exit, and kill it after `seconds`.

        Returns the exit code, which is negative for a signal, or `None` if it was not running.
        """
        if self._process is None:
            return None
        try:
            code = self._process.wait(timeout=seconds)
        except subprocess.TimeoutExpired:
            self._process.kill()
            code = self._process.wait()
        self._close()
        return code

    def stop(self, seconds: float = STOP_S) -> int | None:
        """Send SIGTERM and wait, as `wait_stopped` does."""
        self.ask_to_stop()
        return self.wait_stopped(seconds)

    def log_tail(self) -> str:
        """Return the end of the node's log."""
        if not self.log.exists():
            return ""
        with self.log.open("rb") as log:
            log.seek(max(0, log.seek(0, os.SEEK_END) - LOG_TAIL_BYTES))
            return log.read().decode(errors="replace")

    def _running(self) -> subprocess.Popen[bytes]:
        assert self._process is not None, f"{self.name} was not started"
        return self._process

    def _close(self) -> None:
        process = self._running()
        assert process.returncode is not None, f"{self.name} has ended"
        if process.stdout is not None:
            process.stdout.close()
        if self._killer is not None:
            self._killer.wait()
        self._process = self._killer = None

    def _failed(self, what: str) -> NodeFailed:
        return NodeFailed(f"{self.name} {what}", hint=f"{self.log}:\n{self.log_tail()}".rstrip())


class Cluster:
    """A context manager for the nodes of one cluster. Leaving it stops them all."""

    def __init__(
        self,
        directory: Path,
        *,
        nodes: int,
        clock: Clock,
        random: Random,
        command: Sequence[str] = COMMAND,
        memory_bytes: int = MEMORY_BYTES,
        sql_memory_bytes: int = SQL_MEMORY_BYTES,
        serves_resp: bool = False,
        serves_search: bool = False,
        serves_readers: bool = False,
    ) -> None:
        assert nodes > 0, "a cluster needs at least one node"
        ports = free_ports((3 + serves_resp + serves_search + serves_readers) * nodes, random)
        addresses = [Address("127.0.0.1", port) for port in ports]
        optional = iter(addresses[3 * nodes :])
        self._clock = clock
        self._random = random
        self._new_node = partial(
            NodeProcess,
            clock=clock,
            command=command,
            memory_bytes=memory_bytes,
            sql_memory_bytes=sql_memory_bytes,
        )
        self.directory = directory
        self.nodes = tuple(
            self._new_node(
                f"n{at + 1}",
                directory / f"n{at + 1}",
                pg=addresses[3 * at],
                peer=addresses[3 * at + 1],
                admin=addresses[3 * at + 2],
                join=addresses[1 : 3 * nodes : 3],
                resp=next(optional) if serves_resp else None,
                search=next(optional) if serves_search else None,
                pg_read=next(optional) if serves_readers else None,
            )
            for at in range(nodes)
        )

    def __enter__(self) -> Self:
        """Start all nodes and wait until they serve; raises `NodeFailed`."""
        try:
            for node in self.nodes:
                node.start()
            deadline = Deadline(self._clock, START_S)
            for node in self.nodes:
                node.wait_ready(deadline.left_s)
        except BaseException:
            self.end()
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """End all nodes."""
        self.end()

    def add(
        self, *options: str, name: str = "", join: str | None = None, wait: bool = True
    ) -> NodeProcess:
        """Start one more node with an empty directory, and wait until it serves if `wait`.

        `options` are for this run. `join` is the text of `--join`, by default the address of a
        running node. Raises `NodeFailed`.
        """
        if join is None:
            join = str(next(node.peer for node in self.nodes if node.is_running))
        # A stopped node keeps its ports, though they look free.
        taken = {
            address.port for node in self.nodes for address in (node.pg, node.peer, node.admin)
        }
        taken |= {
            address.port
            for node in self.nodes
            for address in (node.resp, node.search, node.pg_read)
            if address
        }
        ports = [port for port in free_ports(4 + len(taken), self._random) if port not in taken]
        pg, peer, admin, search = (Address("127.0.0.1", port) for port in ports[:4])
        folder = f"n{len(self.nodes) + 1}"
        node = self._new_node(
            name or folder,
            self.directory / folder,
            pg=pg,
            peer=peer,
            admin=admin,
            join=[join],
            search=search if self.nodes[0].search else None,
        )
        self.nodes += (node,)
        node.start(*options)
        if wait:
            node.wait_ready()
        return node

    def node(self, name: str) -> NodeProcess:
        """Return the node of that name; the newest, if one has replaced another."""
        return next(node for node in reversed(self.nodes) if node.name == name)

    def watch(self, seconds: float) -> None:
        """Wait for `seconds`.

        Raises `NodeFailed` at once if a node that should be running has exited.
        """
        wanted = [node for node in self.nodes if node.is_wanted]
        for node in wanted:
            node.watch(0)
        if wanted:
            wanted[0].watch(seconds)

    def end(self) -> list[int | None]:
        """Stop all nodes, killing those that take too long, and return their exit codes."""
        try:
            for node in self.nodes:
                node.ask_to_stop()
            deadline = Deadline(self._clock, STOP_S)
            codes = [node.wait_stopped(deadline.left_s) for node in self.nodes]
        except BaseException:
            # After a second interrupt, skip the grace period but still end every process.
            for node in self.nodes:
                node.wait_stopped(0)
            raise
        return codes


def free_ports(count: int, random: Random) -> list[int]:
    """Return free ports on the loopback interface.

    They lie below the ephemeral range. Inside it, a peer that dials a stopped node could be
    assigned that very port, connect to itself, and keep it.
    """
    first = _PORT_FIRST + int(random.random() * (_PORT_LAST - _PORT_FIRST) / 2)
    ports: list[int] = []
    for port in range(first, _PORT_LAST):
        if len(ports) == count:
            break
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            ports.append(port)
    if len(ports) < count:
        raise PhantomError(f"no {count} free ports between {first} and {_PORT_LAST}")
    return ports
