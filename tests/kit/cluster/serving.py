"""A node's serving process, and the shipped node with faults in that process.

Run as a program, this is a node whose search bodies `"spin"`, `"hang"` and `"allocate"` loop in
Python, loop in C, and ask for 8 GiB. Its serving process imports this module to get those faults.
"""

import sys
from contextlib import suppress
from pathlib import Path

import psutil

from phantomdb.cli import main
from phantomdb.server.node.serving.supervisor import Listening

FAULTY = (sys.executable, "-P", __file__)


def children_of(node) -> list[psutil.Process]:
    """Return the live serving processes of a node."""
    return [it for it in psutil.Process(node.pid).children() if is_alive(it)]


def child_of(node) -> psutil.Process:
    """Return a node's serving process."""
    [child] = children_of(node)
    return child


def is_alive(process: psutil.Process) -> bool:
    """Whether a process has not ended. An orphan may never be reaped."""
    with suppress(psutil.NoSuchProcess):
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    return False


def _add_faults() -> None:
    from phantomdb.server.search import values  # noqa: PLC0415 - only in the serving process

    loads = values.loads

    def faulty_loads(text):
        while text == b'"spin"':
            pass
        if text == b'"hang"':
            sum(range(1 << 60))
        if text == b'"allocate"':
            bytes(8 << 30)
        return loads(text)

    values.loads = faulty_loads


if __name__ == "__main__":
    sys.path.append(str(Path(__file__).parent))  # The serving process gets this path.
    modules = Listening.modules.fget
    Listening.modules = property(lambda it: ["serving", *modules(it)])
    main(["start", *sys.argv[1:]])
elif __name__ == "serving":
    _add_faults()
