"""The folder for the temporary files of a node and its child processes.

It is in the data directory, because a container may have no other writable place, and because
these files hold rows. The core's spill files are in the data directory itself.
"""

import logging
import os
import shutil
from pathlib import Path

logger = logging.getLogger("phantomdb.node.launch")

FOLDER = "scratch"
#: Python's `tempfile` reads the first, and SQLite prefers the second.
_VARIABLES = ("TMPDIR", "SQLITE_TMPDIR")


def prepare(directory: str) -> None:
    """Empty the folder, and direct temporary files there. The caller has locked the directory."""
    folder = Path(directory, FOLDER).absolute()
    shutil.rmtree(folder, ignore_errors=True)
    try:
        folder.mkdir(mode=0o700, exist_ok=True)
    except OSError as error:
        # A node must start on a full disk, so that rows can be deleted.
        logger.warning("cannot create %s: %s", folder, error.strerror)
        folder = folder.parent
    os.environ.update(dict.fromkeys(_VARIABLES, str(folder)))
