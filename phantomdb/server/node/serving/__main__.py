"""The entry point of a serving process. Only a node runs it.

The arguments are the node's process id, three sockets, the node's name, and the modules to load
while the node is still starting.
"""

import importlib
import logging
import sys

from phantomdb.server.children.confinement import confine
from phantomdb.server.node.logs import to_stderr


def main() -> None:
    """Serve until the node closes the sockets."""
    sockets, (name, *modules) = confine(socket_count=3)
    to_stderr(name)
    try:
        try:
            from phantomdb.server.node.serving.child import serve  # noqa: PLC0415 - once it is confined

            for module in modules:
                importlib.import_module(module)
            serve(*sockets)
        except* EOFError:
            pass
    except Exception:
        logging.getLogger("phantomdb.node.serving").exception("the serving process failed")
        sys.exit(1)


if __name__ == "__main__":
    main()
