"""The open file descriptors of a process, read from `/proc`."""

import os
from contextlib import suppress
from pathlib import Path


def open_descriptors(pid: int) -> dict[int, str]:
    """Return the target of each descriptor, leaving out those that close during the listing.

    A target is a path, a path followed by " (deleted)", or a name such as `socket:[123]`.
    """
    targets = {}
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            targets[int(link.name)] = os.readlink(link)  # noqa: PTH115 - a socket's is no path
    return targets
