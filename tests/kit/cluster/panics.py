"""Panics in the core: finds those that a node has contained, and injects planned ones.

    with running_cluster(tmp_path, command=panics.COMMAND) as cluster:
        panics.inject(cluster.nodes[0], "executor")

Run as a program, this is the shipped node with a socket through which a test arms a fail point.
"""

import os
import socket
import sys
import threading
from collections.abc import Sequence
from pathlib import Path

from phantomdb.tools.processes import NodeProcess

COMMAND = (sys.executable, "-P", __file__)


def contained(node: NodeProcess) -> list[str]:
    """Return the lines of a node's log that report a contained panic."""
    log = node.log.read_text(errors="replace") if node.log.exists() else ""
    return [line for line in log.splitlines() if "contained a panic" in line]


def check(nodes: Sequence[NodeProcess]) -> None:
    """Fail if a node has contained a panic that no test has injected. Each is a bug."""
    found = [line for node in nodes for line in contained(node) if "injected at" not in line]
    assert not found, "\n".join(found)


def inject(node: NodeProcess, fail_point: str, *, skipped: int = 0) -> None:
    """Make a node panic once at a fail point, after it has been passed `skipped` times."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as connection:
        connection.settimeout(45)
        connection.connect(_address(node.pid))
        connection.send(f"{skipped} {fail_point}".encode())
        assert connection.recv(1), "the node has not armed the fail point"


def _address(pid: int) -> str:
    return f"\0{Path(__file__).stem}-{pid}"


def _serve(listener: socket.socket) -> None:
    while True:
        with listener.accept()[0] as connection:
            skipped, fail_point = connection.recv(100).decode().split(" ", 1)
            _core.inject_panic(fail_point, int(skipped))
            connection.send(b"!")


if __name__ == "__main__":
    from phantomdb import _core
    from phantomdb.cli import main

    _listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    _listener.bind(_address(os.getpid()))
    _listener.listen()
    threading.Thread(target=_serve, args=(_listener,), daemon=True).start()
    main(["start", *sys.argv[1:]])
