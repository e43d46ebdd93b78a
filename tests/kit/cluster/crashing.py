"""The shipped node, which kills itself just after a chosen step of a repair or a rejoin.

Run as a program, this is that node. It dies once for each file `crash-after-STEP` in its directory.
"""

import inspect
import os
import signal
import sys
from pathlib import Path

from phantomdb.cli import main
from phantomdb.core import Node
from phantomdb.core.integrity import Integrity
from phantomdb.server.node import replacement

COMMAND = (sys.executable, "-P", __file__)
#: The steps in order, each with the class or module that has it.
REPAIR = {"empty": Integrity, "discard": Integrity, "install_chunk": Node}
REJOIN = {
    "_ask_to_join": replacement.Replacement,
    "_set_aside": replacement.Replacement,
    "claim": replacement,
    "store_welcome": replacement,
}


def trigger(directory, step):
    """Return the file that makes a node die after a step. The node removes it."""
    return Path(directory) / f"crash-after-{step}"


def _crashing(function, path):
    def after(result):
        if path.exists():
            path.unlink()
            os.kill(os.getpid(), signal.SIGKILL)
        return result

    async def awaited(*arguments):
        return after(await function(*arguments))

    return awaited if inspect.iscoroutinefunction(function) else lambda *it: after(function(*it))


if __name__ == "__main__":
    data = sys.argv[sys.argv.index("--data") + 1]
    for name, owner in (REPAIR | REJOIN).items():
        setattr(owner, name, _crashing(getattr(owner, name), trigger(data, name)))
    main(["start", *sys.argv[1:]])
